package tunecmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/tuning"
)

// text formats the changes and the steps that apply them. The steps form a trial: xpd applies the settings to one standby
// (the canary) and then to all nodes, and reverts the settings unless the user confirms them.
func (p applyPlan) text(c *TuneApply) string {
	if len(p.Changes) == 0 {
		return "PostgreSQL: no changes are recommended\n"
	}
	var b strings.Builder
	for _, change := range p.Changes {
		from := ""
		if change.From != "" {
			from = change.From + " -> "
		}
		fmt.Fprintf(&b, "%s: %s%s\n", change.Name, from, change.To)
	}
	b.WriteString("\n")
	n := 0
	step := func(format string, args ...any) {
		n++
		display.WriteWrapped(&b, "   ", "%d. "+format, append([]any{n}, args...)...)
	}
	for _, s := range p.Steps {
		step("%s", stepText(s, p.Pause, c.Watch))
	}
	step("xpd reverts the settings unless they are confirmed within %s", c.Within)
	if slices.ContainsFunc(p.Changes, func(c tuning.Change) bool { return c.Takes == "" }) { // It is unknown whether a restart is needed.
		b.WriteString("The nodes also restart if a value that you specified requires a restart.\n")
	}
	if p.Refused != "" {
		display.WriteWrapped(&b, "  ", "The trial cannot start now: %s", p.Refused)
	}
	return b.String()
}

// stepText describes one step of a trial. pause is how long writes paused in the last planned move of the primary, or 0
// if that is unknown. watch is the time for which the first standby is observed.
func stepText(s tuning.Step, pause, watch time.Duration) string {
	nodes, settings := explain.List(s.Nodes), strings.Join(s.Settings, ", ")
	pauseText := "writes pause for less than a second, and no write fails"
	if pause > 0 {
		pauseText = fmt.Sprintf("writes pause (%s the last time), and no write fails", display.FormatElapsed(pause))
	}
	switch s.Kind {
	case tuning.StepCanary:
		return "only " + nodes + " gets the new values"
	case tuning.StepWatch:
		return fmt.Sprintf("xpd observes %s for %s, and reverts the settings if replication, errors or requests get worse", nodes, watch)
	case tuning.StepReload:
		return "the new values are loaded on " + nodes + ", without a restart"
	case tuning.StepRestart:
		return fmt.Sprintf("PostgreSQL restarts on %s to apply %s", nodes, settings)
	case tuning.StepHandover:
		return fmt.Sprintf("a standby takes over from %s, which restarts: %s", nodes, pauseText)
	case tuning.StepInPlace:
		return fmt.Sprintf("%s restarts to apply %s, and stays primary: writes pause for a few seconds", nodes, settings)
	}
	return string(s.Kind)
}

// trialText describes the current phase of a trial.
func trialText(t failover.Trial) string {
	if t.Phase == failover.TrialCanary && t.InForce {
		return fmt.Sprintf("%s has the new settings, and is being observed for %s", t.Canary, t.Watch)
	}
	return t.String()
}

// outcomeText describes how a trial ended.
func outcomeText(e failover.Event) string {
	var b strings.Builder
	if e.Kind == failover.EventConfirmed {
		display.WriteWrapped(&b, "  ", "applied: %s", e.Reason)
	} else {
		display.WriteWrapped(&b, "  ", "reverted: %s", e.Reason)
	}
	return b.String()
}

// hostChangesText lists the changes that root has to make on each host.
func hostChangesText(hosts []hostAdvice) string {
	var b strings.Builder
	for _, h := range hosts {
		names := make([]string, len(h.Host))
		for i, r := range h.Host {
			names[i] = r.Name + "=" + r.Proposed
		}
		display.WriteWrapped(&b, "  ", "changes that need root on the host of %s: %s", h.Node, strings.Join(names, " "))
	}
	if b.Len() > 0 {
		b.WriteString("Run pgctl tune to see the reasons. To apply kernel settings, run on each host:\n" +
			"  pgctl tune --format sysctl | sudo tee /etc/sysctl.d/60-postgresql.conf\n  sudo sysctl --system\n")
	}
	return b.String()
}
