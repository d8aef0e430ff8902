package loader

import (
	"cmp"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/backoff"
)

// state is the status of a feed, which is stored as JSON in the table feed.
type state struct {
	Paused  bool      `json:"paused,omitempty"`
	Stopped string    `json:"stopped,omitempty"` // reason why the feed was stopped
	Begun   time.Time `json:"begun"`             // when the feed was created or resumed; lateness counts from here

	Next     time.Time       `json:"next,omitzero"`  // time of the next scheduled run or retry
	Asked    int64           `json:"asked"`          // number of requested runs
	Answered int64           `json:"answered"`       // number of requested runs that have finished
	Again    wire.FeedRange  `json:"again,omitzero"` // range of an HTTP or PostgreSQL source to reload
	Running  *wire.FeedRun   `json:"running,omitempty"`
	Last     *wire.FeedRun   `json:"last,omitempty"`
	LastLoad *wire.FeedRun   `json:"last_load,omitempty"` // last run that read any lines
	LastData time.Time       `json:"last_data,omitzero"`  // when lines were last read
	Failures int             `json:"failures,omitempty"`  // consecutive failed runs
	Through  time.Time       `json:"through,omitzero"`    // an HTTP source has been fetched up to this time
	Loads    int64           `json:"loads"`               // counts the changes that the post-load SQL has to process
	Total    wire.FeedCounts `json:"total"`

	Published int64 `json:"published,omitempty"` // the value of Loads when a feed with to.table.snapshot last replaced its table's rows

	OrdersSource string `json:"orders_source,omitempty"` // the cursor.Source of the latest query that has returned totals of orders
}

func (s *state) isHalted() bool { return s.Paused || s.Stopped != "" }

// isDue reports whether the feed needs a run: to finish an interrupted run, on request, or by its schedule.
func (s *state) isDue(now time.Time) bool {
	unfinished := s.Running != nil && !s.Paused
	requested := s.Asked > s.Answered
	scheduled := !s.Next.IsZero() && !now.Before(s.Next)
	return unfinished || !s.isHalted() && (requested || scheduled)
}

func addCounts(sum *wire.FeedCounts, more wire.FeedCounts) {
	sum.Lines, sum.Rows, sum.Present, sum.Rejected = sum.Lines+more.Lines, sum.Rows+more.Rows, sum.Present+more.Present, sum.Rejected+more.Rejected
	sum.Corrected, sum.Moved = sum.Corrected+more.Corrected, sum.Moved+more.Moved
}

// recordPart adds the counts of a stored part (a batch of lines) to the current run and the totals. It increments Loads, so that
// the post-load SQL runs, and updates LastData if the part had lines.
func (s *state) recordPart(c wire.FeedCounts, now time.Time) {
	s.Running = cmp.Or(s.Running, &wire.FeedRun{Began: now})
	addCounts(&s.Running.FeedCounts, c)
	addCounts(&s.Total, c)
	if s.Loads++; c.Lines > 0 {
		s.LastData = now
	}
}

// endRun closes the current run and schedules the next run. failure is nil if the run succeeded. The next run comes before the
// scheduled time if this run has postponed files that may still be written to, or if it has failed and retries remain.
func (s *state) endRun(f feed.Feed, now time.Time, failure error) {
	run := s.Running
	run.FetchedPages, run.FetchedRows = 0, 0
	run.Ended, s.Running, s.Last, s.Next = now, nil, run, f.Schedule.Next(now)
	if run.Lines > 0 {
		s.LastLoad = run
	}
	var retryDelay time.Duration
	if failure == nil {
		if s.Failures, run.File = 0, ""; run.Waiting > 0 {
			retryDelay = max(time.Second, time.Duration(*cmp.Or(f.From.Settle, new(feed.Span))))
		}
	} else {
		run.Error = failure.Error()
		if tries := s.Failures % (*f.Retries + 1); tries < *f.Retries {
			retryDelay = backoff.Delay(tries+1, 30*time.Second, 32*time.Minute)
		}
		s.Failures++
	}
	if at := now.Add(retryDelay); retryDelay > 0 && (s.Next.IsZero() || at.Before(s.Next)) {
		s.Next = at
	}
}

// lateAfter returns how long a feed may go without new data before it counts as late. By default, that is the longest gap
// in the schedule, but at least a day, plus two hours. A feed without a schedule is never late by default.
func lateAfter(f feed.Feed, from time.Time) time.Duration {
	longest := f.Schedule.Longest(from)
	if f.Late != 0 || longest == 0 {
		return time.Duration(cmp.Or(f.Late, feed.Never))
	}
	return max(longest, 24*time.Hour) + 2*time.Hour
}

// entry is a stored feed: its ID, definition and state.
type entry struct {
	id int32
	*definition
	state
}

// definition is a parsed feed definition. parseErr is set if this node cannot parse a definition that a newer xpd has
// accepted.
type definition struct {
	feed.Feed

	late     time.Duration // see lateAfter
	parseErr error
}

func parseDefinition(name, text string, now time.Time) *definition {
	f, err := feed.Parse(text)
	if err != nil {
		return &definition{feed.Feed{Name: name, Text: text, Retries: new(0)}, time.Duration(feed.Never), err}
	}
	return &definition{f, lateAfter(f, now), nil}
}

// evaluate returns the status (paused, stopped, failing, late, running or waiting) and, if the feed needs attention, the reason.
// The reason never quotes the content of a file.
func (e entry) evaluate(now time.Time) (status, reason string) {
	idleSince := e.Begun
	if e.LastData.After(idleSince) {
		idleSince = e.LastData
	}
	switch {
	case e.Paused:
		return "paused", ""
	case e.Stopped != "":
		return "stopped", "stopped by too many rejected rows"
	case e.Failures > *e.Retries:
		return "failing", "still failing after all retries"
	case now.Sub(idleSince) > e.late:
		return "late", "late: no new data since " + idleSince.UTC().Format("2006-01-02 15:04 UTC")
	case e.Running != nil:
		return "running", ""
	case e.Failures > 0:
		return "failing", ""
	}
	return "waiting", ""
}

func (e entry) status(now time.Time) wire.Feed {
	s := wire.Feed{
		Name: e.Name, From: e.From.Address, To: e.To.String(), Schedule: e.Schedule.String(),
		Running: e.Running, LastRun: e.Last, LastLoad: e.LastLoad, Asked: e.Asked, Answered: e.Answered,
	}
	if s.State, s.Trouble = e.evaluate(now); e.Stopped != "" {
		s.Trouble = "stopped: " + e.Stopped
	}
	if !e.isHalted() {
		s.NextRun = e.Next
	}
	return s
}
