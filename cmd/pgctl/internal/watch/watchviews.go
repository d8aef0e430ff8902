package watch

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
)

// ScreenView is the full-screen view of pgctl status --watch.
type ScreenView struct {
	display.Screen

	Servers      []string                           // addresses from --server
	Every        time.Duration                      // polling interval
	capturesKeys bool                               // whether key presses are captured, so that q quits
	Paint        func(text string, code int) string // colors a verdict according to its exit code
}

// Update redraws the screen after a poll.
func (v *ScreenView) Update(w State) error { return v.Tick(w, time.Now()) }

// Tick redraws the whole screen. Unchanged text does not flicker.
func (v *ScreenView) Tick(w State, now time.Time) error {
	var b strings.Builder
	v.WriteHeader(&b, now)
	if w.shouldWarnNoResponse(now) {
		w.WriteNoResponse(&b, now)
	}
	verdictLine := strings.Count(b.String(), "\n") + 1
	b.WriteByte('\n')
	if !w.HasSnapshot {
		display.WriteWrapped(&b, "  ", "querying %s", strings.Join(v.Servers, ", "))
	} else {
		b.WriteString(clustertext.StatusText(w.Cluster))
		if w.Cluster.Op != nil && w.Err == nil {
			fmt.Fprintf(&b, "\nphase %s for %d ms\n", w.Cluster.Op.Phase, now.Sub(w.phaseStart).Milliseconds())
		}
		b.WriteString(eventsText(w))
	}
	lines := strings.Split(strings.TrimRight(b.String(), "\n"), "\n")
	return v.Draw(lines, func(i int, line string) string {
		if i == verdictLine && w.HasSnapshot {
			return v.Paint(line, exitcode.ForStatus(w.Cluster))
		}
		return line
	})
}

// WriteHeader writes the line with the time, the polling interval and the key that quits.
func (v *ScreenView) WriteHeader(b *strings.Builder, now time.Time) {
	quit := "Ctrl-C to quit"
	if v.capturesKeys {
		quit = "q to quit"
	}
	fmt.Fprintf(b, "%s   every %s   %s\n", now.UTC().Format(display.TimeLayout), v.Every, quit)
}

// shouldWarnNoResponse reports whether the view should warn that no node responds.
func (w State) shouldWarnNoResponse(now time.Time) bool {
	return now.Sub(w.At) >= NoResponseDelay || (w.Err != nil && !w.HasSnapshot)
}

// WriteNoResponse writes how long no node has responded, and the latest error.
func (w State) WriteNoResponse(b *strings.Builder, now time.Time) {
	staleNote := ""
	if w.HasSnapshot {
		staleNote = fmt.Sprintf("; the last status from %s is UNCONFIRMED", w.Cluster.SeenBy)
	}
	display.WriteWrapped(b, "  ", "NO RESPONSE for %.1f s%s", now.Sub(w.At).Seconds(), staleNote)
	if w.Err != nil {
		line, _, _ := strings.Cut(w.Err.Error(), "\n")
		display.WriteWrapped(b, "    ", "  %s", line)
	}
}

// eventsText formats the most recent events.
func eventsText(w State) string {
	if len(w.Events) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\nrecent events:\n")
	for _, e := range w.Events {
		b.WriteString(clustertext.EventText(e))
	}
	return b.String()
}

// BlocksView is the view for output that is not a terminal. It writes the status as a block of text after every change other than
// advancing WAL positions and times, and writes a line for each phase of an operation.
type BlocksView struct {
	W       io.Writer
	lastKey string              // statusKey of the last printed status
	op      *failover.Operation // operation in progress at the last poll
	warned  bool                // whether the no-response warning was printed
}

// Tick implements View.
func (v *BlocksView) Tick(State, time.Time) error { return nil }

// Update prints what has changed since the last poll.
func (v *BlocksView) Update(w State) error {
	now := time.Now()
	var b strings.Builder
	switch {
	case w.Err != nil && !v.warned && w.shouldWarnNoResponse(now):
		v.warned, v.lastKey = true, ""
		w.WriteNoResponse(&b, now)
	case w.Err == nil:
		v.warned = false
		b.WriteString(v.describeChanges(w.Cluster))
	}
	if b.Len() == 0 {
		return nil
	}
	_, err := fmt.Fprintf(v.W, "--- %s\n%s", now.UTC().Format("2006-01-02 15:04:05.000Z"), b.String())
	return err
}

// describeChanges returns the text to print for c, or "" if nothing has changed. During an operation that was already
// printed, it reports only new phases, because node states change constantly.
func (v *BlocksView) describeChanges(c client.Cluster) string {
	previousOp, key := v.op, statusKey(c)
	v.op = c.Op
	sameOperation := previousOp != nil && c.Op != nil && previousOp.ID == c.Op.ID
	switch {
	case v.lastKey != "" && sameOperation && previousOp.Epoch == c.Op.Epoch:
		if len(previousOp.Steps) == len(c.Op.Steps) {
			return ""
		}
		var b strings.Builder
		display.WriteWrapped(&b, "  ", "%s to epoch %d: %s", c.Op.Kind, c.Op.Epoch, clustertext.FormatPhasesSoFar(*c.Op))
		return b.String()
	case key == v.lastKey:
		return ""
	}
	v.lastKey = key
	return clustertext.StatusText(c)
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

// LinesView writes the result of every poll as one line of JSON.
type LinesView struct{ W io.Writer }

// statusLine is the output of pgctl status --json with a timestamp, or the error of a failed poll.
type statusLine struct {
	At time.Time `json:"at"`
	*client.Cluster
	Error string `json:"error,omitempty"`
}

// Tick implements View.
func (v *LinesView) Tick(State, time.Time) error { return nil }

// Update prints the result of a poll as one line of JSON.
func (v *LinesView) Update(w State) error {
	l := statusLine{At: time.Now().UTC()}
	if w.Err != nil {
		l.Error = w.Err.Error()
	} else {
		l.Cluster = &w.Cluster
	}
	enc := json.NewEncoder(v.W)
	enc.SetEscapeHTML(false)
	return enc.Encode(l)
}
