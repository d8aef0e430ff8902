package loader

import (
	"cmp"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/feed"
)

// state is how a feed stands, as it is stored.
type state struct {
	Paused  bool      `json:"paused,omitempty"`
	Stopped string    `json:"stopped,omitempty"` // why
	Begun   time.Time `json:"begun"`             // or resumed: it was not late before

	Next     time.Time         `json:"next,omitzero"`
	Asked    int64             `json:"asked"`
	Answered int64             `json:"answered"`
	Again    client.FeedRange  `json:"again,omitzero"` // of HTTP
	Running  *client.FeedRun   `json:"running,omitempty"`
	Last     *client.FeedRun   `json:"last,omitempty"`
	LastLoad *client.FeedRun   `json:"last_load,omitempty"`
	LastData time.Time         `json:"last_data,omitzero"`
	Failures int               `json:"failures,omitempty"` // in a row
	Through  time.Time         `json:"through,omitzero"`   // HTTP was asked up to here
	Loads    int64             `json:"loads"`              // parts that the SQL has to see
	Total    client.FeedCounts `json:"total"`
}

func (s *state) halted() bool { return s.Paused || s.Stopped != "" }

func (s *state) due(now time.Time) bool {
	return s.Running != nil && !s.Paused || !s.halted() && (s.Asked > s.Answered || !s.Next.IsZero() && !now.Before(s.Next))
}

func add(sum *client.FeedCounts, more client.FeedCounts) {
	sum.Lines, sum.Rows, sum.Present, sum.Rejected = sum.Lines+more.Lines, sum.Rows+more.Rows, sum.Present+more.Present, sum.Rejected+more.Rejected
	sum.Corrected += more.Corrected
}

// count notes a part that is stored.
func (s *state) count(c client.FeedCounts, now time.Time) {
	s.Running = cmp.Or(s.Running, &client.FeedRun{Began: now})
	add(&s.Running.FeedCounts, c)
	add(&s.Total, c)
	if s.Loads++; c.Lines > 0 {
		s.LastData = now
	}
}

// end closes the run, and says when the next one is.
func (s *state) end(f feed.Feed, now time.Time, failure error) {
	run := s.Running
	run.Ended, s.Running, s.Last, s.Next = now, nil, run, f.Schedule.Next(now)
	if run.Lines > 0 {
		s.LastLoad = run
	}
	var sooner time.Duration
	if failure == nil {
		if s.Failures, run.File = 0, ""; run.Waiting > 0 {
			sooner = max(time.Second, time.Duration(*cmp.Or(f.From.Settle, new(feed.Span))))
		}
	} else {
		run.Error = failure.Error()
		if tries := s.Failures % (*f.Retries + 1); tries < *f.Retries {
			sooner = 30 * time.Second << min(tries, 6)
		}
		s.Failures++
	}
	if at := now.Add(sooner); sooner > 0 && (s.Next.IsZero() || at.Before(s.Next)) {
		s.Next = at
	}
}

// lateAfter is how long nothing new may come.
func lateAfter(f feed.Feed, from time.Time) time.Duration {
	longest := f.Schedule.Longest(from)
	if f.Late != 0 || longest == 0 {
		return time.Duration(cmp.Or(f.Late, feed.Never))
	}
	return max(longest, 24*time.Hour) + 2*time.Hour
}

// entry is a feed as it is stored.
type entry struct {
	id int32
	*parsed
	state
}

// parsed is the file of a feed. One that a later xpd has taken may have a mistake for this one.
type parsed struct {
	feed.Feed

	late    time.Duration
	mistake error
}

func parse(name, text string, now time.Time) *parsed {
	f, err := feed.Parse(text)
	if err != nil {
		return &parsed{feed.Feed{Name: name, Text: text, Retries: new(0)}, time.Duration(feed.Never), err}
	}
	return &parsed{f, lateAfter(f, now), nil}
}

// judge returns the state in a word, and why somebody should see to it, without anything that a file says.
func (e entry) judge(now time.Time) (word, trouble string) {
	quiet := e.Begun
	if e.LastData.After(quiet) {
		quiet = e.LastData
	}
	switch {
	case e.Paused:
		return "paused", ""
	case e.Stopped != "":
		return "stopped", "stopped for its rejects"
	case e.Failures > *e.Retries:
		return "failing", "fails, also when it is tried again"
	case now.Sub(quiet) > e.late:
		return "late", "late: nothing new has come since " + quiet.UTC().Format("2006-01-02 15:04 UTC")
	case e.Running != nil:
		return "running", ""
	case e.Failures > 0:
		return "failing", ""
	}
	return "waiting", ""
}

func (e entry) status(now time.Time) client.Feed {
	s := client.Feed{
		Name: e.Name, From: e.From.Address, To: e.To.String(), Schedule: e.Schedule.String(),
		Running: e.Running, LastRun: e.Last, LastLoad: e.LastLoad, Asked: e.Asked, Answered: e.Answered,
	}
	if s.State, s.Trouble = e.judge(now); e.Stopped != "" {
		s.Trouble = "stopped: " + e.Stopped
	}
	if !e.halted() {
		s.NextRun = e.Next
	}
	return s
}
