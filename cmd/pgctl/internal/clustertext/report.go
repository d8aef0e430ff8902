package clustertext

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
)

// EpochReport formats the full report of one epoch. events are the epoch's events, and history is the whole history.
func EpochReport(epoch uint64, events, history []failover.Event) string {
	var b strings.Builder
	heading := fmt.Sprintf("epoch %d", epoch)
	if i := slices.IndexFunc(history, func(e failover.Event) bool { return opensEpoch(e) && e.Epoch == epoch }); i >= 0 {
		e := history[i]
		until := "has been primary since"
		end := ""
		if j := slices.IndexFunc(history, func(e failover.Event) bool { return opensEpoch(e) && e.Epoch > epoch }); j >= 0 {
			until = "was primary from"
			end = fmt.Sprintf(" to %s (then %s, epoch %d)", history[j].At.UTC().Format(display.TimeLayout), history[j].Node, history[j].Epoch)
		}
		heading += fmt.Sprintf(": %s %s %s%s", e.Node, until, e.At.UTC().Format(display.TimeLayout), end)
	} else if events[0].Epoch != epoch {
		heading += ": never accepted writes"
	}
	display.WriteWrapped(&b, "  ", "%s", heading)
	for _, e := range events {
		b.WriteByte('\n')
		b.WriteString(eventReport(e))
	}
	return b.String()
}

// opensEpoch reports whether e completed an operation after which a primary accepted writes.
func opensEpoch(e failover.Event) bool {
	n := len(e.Steps)
	return n > 0 && e.Steps[n-1].Phase == failover.PhaseOpen
}

// eventHeading formats the time, epoch, kind, nodes and duration of an event.
func eventHeading(e failover.Event) string {
	out := fmt.Sprintf("%s  epoch %d  %s %s", e.At.UTC().Format("2006-01-02 15:04:05.000Z"), e.Epoch, e.Kind, FormatEventNodes(e))
	if took := FormatEventDuration(e); took != "" {
		out = strings.TrimRight(out, " ") + ", took " + took
	}
	if out = strings.TrimRight(out, " "); utf8.RuneCountInString(out) <= display.Width {
		return out + "\n"
	}
	var b strings.Builder
	display.WriteWrapped(&b, "    ", "%s", out)
	return b.String()
}

// FormatEventDuration returns how long e took. It omits the milliseconds for a long event without phases.
func FormatEventDuration(e failover.Event) string {
	switch {
	case e.Took <= 0:
		return ""
	case len(e.Steps) == 0 && e.Took >= 10*time.Second:
		return fmt.Sprintf("%d s", e.Took/time.Second)
	}
	return display.FormatElapsed(e.Took)
}

// EventText formats an event with its heading, its reason and the duration of each phase.
func EventText(e failover.Event) string {
	var b strings.Builder
	b.WriteString(eventHeading(e))
	display.WriteWrapped(&b, "    ", "    %s", e.Reason)
	if len(e.Steps) > 0 {
		display.WriteWrapped(&b, "    ", "    %s", formatPhases(e))
	}
	if text := describeWritePause(e); text != "" {
		display.WriteWrapped(&b, "    ", "    %s", text)
	}
	return b.String()
}

// formatPhases lists the phases of e with their durations. A completed operation ends with the phase "open", in which
// the primary accepts writes and which has no duration.
func formatPhases(e failover.Event) string {
	var out []string
	for i := range e.Steps {
		text := eventStepName(e, i)
		if took := stepDuration(e, i); took > 0 {
			text += " " + display.FormatElapsed(took)
		}
		out = append(out, text)
	}
	return strings.Join(out, ", ")
}

// FormatPhasesSoFar lists the completed phases of a running operation with their durations, followed by the current
// phase.
func FormatPhasesSoFar(op failover.Operation) string {
	return formatPhases(failover.Event{Steps: op.Steps, At: op.Steps[len(op.Steps)-1].At})
}

// eventStepName returns the name of step i of e.
func eventStepName(e failover.Event, i int) string {
	return display.StepName(e.Steps[i], e.Steps[max(0, i-1)].Epoch)
}

// stepDuration returns how long step i of e lasted.
func stepDuration(e failover.Event, i int) time.Duration {
	end := e.At
	if i+1 < len(e.Steps) {
		end = e.Steps[i+1].At
	}
	return end.Sub(e.Steps[i].At)
}

// describeWritePause describes how long e paused writes. It returns "" if e did not pause writes.
func describeWritePause(e failover.Event) string {
	i := slices.IndexFunc(e.Steps, func(s failover.PhaseTime) bool {
		return s.Phase == failover.PhaseStop || s.Phase == failover.PhaseRecruit || s.Phase == failover.PhasePromote
	})
	if i < 0 {
		return ""
	}
	text := "writes paused for " + display.FormatElapsed(e.At.Sub(e.Steps[i].At))
	switch {
	case e.Kind == string(failover.KindSiteSwitchover):
		text += ", and then for the takeover in the other site"
	case e.Unwell > 0: // The old primary was already unhealthy for this long before xpd decided to fail over.
		text += fmt.Sprintf(" after the decision, and for up to %s before the decision", display.FormatElapsed(e.Unwell))
	case e.Steps[i].Phase == failover.PhaseRecruit:
		text += ", counted from the decision"
	}
	return text
}

// eventReport formats an event with all its details.
func eventReport(e failover.Event) string {
	var b strings.Builder
	b.WriteString(eventHeading(e))
	if e.SetAside == nil { // SetAside is diverged WAL, whose line below replaces the reason.
		display.WriteWrapped(&b, "    ", "  reason: %s", e.Reason)
	}
	for _, observation := range e.Evidence {
		display.WriteWrapped(&b, "    ", "  observed: %s", observation)
	}
	if len(e.Steps) > 0 {
		b.WriteString("  phases:\n")
		rows := [][]string{}
		for i, s := range e.Steps {
			took := ""
			if d := stepDuration(e, i); d > 0 {
				took = display.PadElapsed(d)
			}
			rows = append(rows, []string{"  " + display.PadElapsed(s.At.Sub(e.Steps[0].At)), eventStepName(e, i), took})
		}
		b.WriteString(output.FormatTable(rows))
	}
	if text := describeWritePause(e); text != "" {
		display.WriteWrapped(&b, "    ", "  %s", text)
	}
	if e.Lost != nil {
		display.WriteWrapped(&b, "    ", "  lost: %s", e.Lost)
	}
	if a := e.SetAside; a != nil {
		to := "an unknown position"
		if a.To != 0 {
			to = a.To.String()
		}
		display.WriteWrapped(&b, "    ", "  diverged WAL: %s (%d bytes) that the cluster never received, from %s to %s, saved on %s in %s",
			display.FormatBytes(a.Bytes), a.Bytes, a.From, to, e.Node, a.Path)
	}
	return b.String()
}

// FormatEventNodes returns the node of an event, or "from -> to" if the event involves two nodes.
func FormatEventNodes(e failover.Event) string {
	if e.Kind == string(failover.KindSiteSwitchover) { // The other site chooses the new primary.
		return string(e.From)
	}
	if e.From != "" && e.From != e.Node {
		return fmt.Sprintf("%s -> %s", e.From, display.OrNone(string(e.Node)))
	}
	return string(e.Node)
}
