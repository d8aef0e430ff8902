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

	servers      []string                           // addresses from --server
	every        time.Duration                      // polling interval
	capturesKeys bool                               // whether key presses are captured, so that q quits
	paint        func(text string, code int) string // colors a verdict according to its exit code
}

func (v *screenView) update(w watchState) error { return v.tick(w, time.Now()) }

// tick redraws the whole screen. Unchanged text does not flicker.
func (v *screenView) tick(w watchState, now time.Time) error {
	var b strings.Builder
	v.writeHeader(&b, now)
	if w.shouldWarnNoResponse(now) {
		w.writeNoResponse(&b, now)
	}
	verdictLine := strings.Count(b.String(), "\n") + 1
	b.WriteByte('\n')
	if !w.hasSnapshot {
		writeWrapped(&b, "  ", "querying %s", strings.Join(v.servers, ", "))
	} else {
		b.WriteString(statusText(w.cluster))
		if w.cluster.Op != nil && w.err == nil {
			fmt.Fprintf(&b, "\nphase %s for %d ms\n", w.cluster.Op.Phase, now.Sub(w.phaseStart).Milliseconds())
		}
		b.WriteString(eventsText(w))
	}
	lines := strings.Split(strings.TrimRight(b.String(), "\n"), "\n")
	return v.draw(lines, func(i int, line string) string {
		if i == verdictLine && w.hasSnapshot {
			return v.paint(line, statusCode(w.cluster))
		}
		return line
	})
}

func (v *screenView) writeHeader(b *strings.Builder, now time.Time) {
	quit := "Ctrl-C to quit"
	if v.capturesKeys {
		quit = "q to quit"
	}
	fmt.Fprintf(b, "%s   every %s   %s\n", now.UTC().Format(timeLayout), v.every, quit)
}

// shouldWarnNoResponse reports whether the view should warn that no node responds.
func (w watchState) shouldWarnNoResponse(now time.Time) bool {
	return now.Sub(w.at) >= noResponseDelay || (w.err != nil && !w.hasSnapshot)
}

func (w watchState) writeNoResponse(b *strings.Builder, now time.Time) {
	staleNote := ""
	if w.hasSnapshot {
		staleNote = fmt.Sprintf("; the last status from %s is UNCONFIRMED", w.cluster.SeenBy)
	}
	writeWrapped(b, "  ", "NO RESPONSE for %.1f s%s", now.Sub(w.at).Seconds(), staleNote)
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
	b.WriteString("\nrecent events:\n")
	for _, e := range w.events {
		b.WriteString(eventText(e))
	}
	return b.String()
}

// blocksView is the view for output that is not a terminal. It writes the status as a block of text after every change other than
// advancing WAL positions and times, and writes a line for each phase of an operation.
type blocksView struct {
	w       io.Writer
	lastKey string              // statusKey of the last printed status
	op      *failover.Operation // operation in progress at the last poll
	warned  bool                // whether the no-response warning was printed
}

func (v *blocksView) tick(watchState, time.Time) error { return nil }

func (v *blocksView) update(w watchState) error {
	now := time.Now()
	var b strings.Builder
	switch {
	case w.err != nil && !v.warned && w.shouldWarnNoResponse(now):
		v.warned, v.lastKey = true, ""
		w.writeNoResponse(&b, now)
	case w.err == nil:
		v.warned = false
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
	previousOp, key := v.op, statusKey(c)
	v.op = c.Op
	switch {
	case v.lastKey != "" && previousOp != nil && c.Op != nil && previousOp.ID == c.Op.ID && previousOp.Epoch == c.Op.Epoch:
		if len(previousOp.Steps) == len(c.Op.Steps) {
			return ""
		}
		var b strings.Builder
		writeWrapped(&b, "  ", "%s to epoch %d: %s", c.Op.Kind, c.Op.Epoch, formatPhasesSoFar(*c.Op))
		return b.String()
	case key == v.lastKey:
		return ""
	}
	v.lastKey = key
	return statusText(c)
}

// statusKey summarizes a status for change detection. It omits constantly changing values and descriptive text.
func statusKey(c client.Cluster) string {
	var b strings.Builder
	fmt.Fprintln(&b, c.Level, c.Confirmed, c.Leader, c.Epoch, c.Primary, c.Sync, c.Held != "", c.Paused != nil)
	if s := c.Site; s != nil {
		fmt.Fprintln(&b, s.Role, s.Term, s.Peer, s.Primary, s.Relay, s.Reachable, s.Streaming, s.HandedOver)
	}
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
