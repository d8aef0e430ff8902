package main

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

// screenView is the full-screen view of pgctl status --watch.
type screenView struct {
	screen

	servers []string
	every   time.Duration
	keys    bool
	paint   func(text string, code int) string
}

func (v *screenView) update(w watchState) error { return v.tick(w, time.Now()) }

// tick redraws the whole screen. Unchanged text does not flicker.
func (v *screenView) tick(w watchState, now time.Time) error {
	var b strings.Builder
	v.writeHeader(&b, now)
	if w.shouldWarnNoAnswer(now) {
		w.writeNoAnswer(&b, now)
	}
	verdict := strings.Count(b.String(), "\n") + 1
	b.WriteByte('\n')
	if !w.answered {
		writeWrapped(&b, "  ", "asking %s", strings.Join(v.servers, ", "))
	} else {
		b.WriteString(statusText(w.cluster))
		if w.cluster.Op != nil && w.err == nil {
			fmt.Fprintf(&b, "\nphase %s for %d ms\n", w.cluster.Op.Phase, now.Sub(w.phaseStart).Milliseconds())
		}
		b.WriteString(eventsText(w))
	}
	lines := strings.Split(strings.TrimRight(b.String(), "\n"), "\n")
	return v.draw(lines, func(i int, line string) string {
		if i == verdict && w.answered {
			return v.paint(line, statusCode(w.cluster))
		}
		return line
	})
}

func (v *screenView) writeHeader(b *strings.Builder, now time.Time) {
	quit := "Ctrl-C ends"
	if v.keys {
		quit = "q ends"
	}
	fmt.Fprintf(b, "%s   every %s   %s\n", now.UTC().Format(timeLayout), v.every, quit)
}

// shouldWarnNoAnswer reports whether the view should warn that no node responds.
func (w watchState) shouldWarnNoAnswer(now time.Time) bool {
	return now.Sub(w.at) >= noAnswerDelay || (w.err != nil && !w.answered)
}

func (w watchState) writeNoAnswer(b *strings.Builder, now time.Time) {
	then := ""
	if w.answered {
		then = fmt.Sprintf("; what %s said last is UNCONFIRMED", w.cluster.SeenBy)
	}
	writeWrapped(b, "  ", "NO ANSWER for %.1f s%s", now.Sub(w.at).Seconds(), then)
	if w.err != nil {
		line, _, _ := strings.Cut(w.err.Error(), "\n")
		writeWrapped(b, "    ", "  %s", line)
	}
}

// eventsText formats the most recent events.
func eventsText(w watchState) string {
	if len(w.events) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\nlast events:\n")
	for _, e := range w.events {
		b.WriteString(eventText(e))
	}
	return b.String()
}

// blocksView is the view for output that is not a terminal. It writes the status after every change other than
// advancing WAL positions and times, and writes a line for each phase of an operation.
type blocksView struct {
	w     io.Writer
	shown string              // statusKey of the last printed status
	op    *failover.Operation // operation in progress at the last poll
	lost  bool                // whether the no-answer warning was printed
}

func (v *blocksView) tick(watchState, time.Time) error { return nil }

func (v *blocksView) update(w watchState) error {
	now := time.Now()
	var b strings.Builder
	switch {
	case w.err != nil && !v.lost && w.shouldWarnNoAnswer(now):
		v.lost, v.shown = true, ""
		w.writeNoAnswer(&b, now)
	case w.err == nil:
		v.lost = false
		b.WriteString(v.describeChanges(w.cluster))
	}
	if b.Len() == 0 {
		return nil
	}
	_, err := fmt.Fprintf(v.w, "--- %s\n%s", now.UTC().Format("2006-01-02 15:04:05.000Z"), b.String())
	return err
}

// describeChanges returns the text to print for c, or "" if nothing has changed. During an operation that was already
// printed, it reports only new phases, because node states change constantly.
func (v *blocksView) describeChanges(c client.Cluster) string {
	was, key := v.op, statusKey(c)
	v.op = c.Op
	switch {
	case v.shown != "" && was != nil && c.Op != nil && was.ID == c.Op.ID && was.Epoch == c.Op.Epoch:
		if len(was.Steps) == len(c.Op.Steps) {
			return ""
		}
		var b strings.Builder
		writeWrapped(&b, "  ", "%s to epoch %d: %s", c.Op.Kind, c.Op.Epoch, formatPhasesSoFar(*c.Op))
		return b.String()
	case key == v.shown:
		return ""
	}
	v.shown = key
	return statusText(c)
}

// statusKey summarizes a status for change detection. It omits constantly changing values and descriptive text.
func statusKey(c client.Cluster) string {
	var b strings.Builder
	fmt.Fprintln(&b, c.Level, c.Confirmed, c.Leader, c.Epoch, c.Primary, c.Sync, c.Held != "", c.Paused != nil)
	if c.Op != nil {
		fmt.Fprintln(&b, c.Op.ID, c.Op.Epoch, c.Op.Phase)
	}
	for _, n := range c.Nodes {
		fmt.Fprintln(&b, n.ID, n.Role, n.State, n.Timeline, n.Sync, n.Released, len(n.Notes))
		if n.Doing != nil {
			fmt.Fprintln(&b, n.Doing.Step)
		}
		if n.Absent != nil {
			fmt.Fprintln(&b, n.Absent.ID, n.Absent.Until)
		}
	}
	for _, f := range c.Findings {
		fmt.Fprintln(&b, f.Code, f.Severity, f.Node)
	}
	return b.String()
}

// linesView writes the result of every poll as one line of JSON.
type linesView struct{ w io.Writer }

// statusLine is the output of pgctl status --json with a timestamp, or the error of a failed poll.
type statusLine struct {
	At time.Time `json:"at"`
	*client.Cluster
	Error string `json:"error,omitempty"`
}

func (v *linesView) tick(watchState, time.Time) error { return nil }

func (v *linesView) update(w watchState) error {
	l := statusLine{At: time.Now().UTC()}
	if w.err != nil {
		l.Error = w.err.Error()
	} else {
		l.Cluster = &w.cluster
	}
	enc := json.NewEncoder(v.w)
	enc.SetEscapeHTML(false)
	return enc.Encode(l)
}
