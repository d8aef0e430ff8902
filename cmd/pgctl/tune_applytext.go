package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/tuning"
)

// text formats the changes and the steps that apply them.
func (p applyPlan) text(c *tuneApplyCmd) string {
	if len(p.Changes) == 0 {
		return "PostgreSQL: nothing is known that would be better set otherwise\n"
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
		writeWrapped(&b, "   ", "%d. "+format, append([]any{n}, args...)...)
	}
	for _, s := range p.Steps {
		step("%s", stepText(s, p.Pause, c.Watch))
	}
	step("unless that is confirmed within %s, all goes back by itself", c.Within)
	if slices.ContainsFunc(p.Changes, func(c tuning.Change) bool { return c.Takes == "" }) {
		b.WriteString("Nodes restart, too, if a value of your own needs that.\n")
	}
	if p.Refused != "" {
		writeWrapped(&b, "  ", "It cannot begin now: %s", p.Refused)
	}
	return b.String()
}

func stepText(s tuning.Step, pause, watch time.Duration) string {
	nodes, settings := explain.List(s.Nodes), strings.Join(s.Settings, ", ")
	waits := "writes wait for less than a second, and none fails"
	if pause > 0 {
		waits = fmt.Sprintf("writes wait, %s the last time, and none fails", formatElapsed(pause))
	}
	switch s.Kind {
	case tuning.StepCanary:
		return nodes + " alone gets the new values"
	case tuning.StepWatch:
		return fmt.Sprintf("%s is watched for %s: if its replication, errors or requests suffer, all goes back", nodes, watch)
	case tuning.StepReload:
		return nodes + " get them, without a restart"
	case tuning.StepRestart:
		return fmt.Sprintf("PostgreSQL restarts on %s, for %s", nodes, settings)
	case tuning.StepHandover:
		return fmt.Sprintf("a standby takes over from %s, which restarts: %s", nodes, waits)
	case tuning.StepInPlace:
		return fmt.Sprintf("%s restarts and stays primary, for %s: writes wait for some seconds", nodes, settings)
	}
	return string(s.Kind)
}

// trialText describes the current phase of a trial.
func trialText(t failover.Trial) string {
	if t.Phase == failover.TrialCanary && t.InForce {
		return fmt.Sprintf("%s has them, and is watched for %s", t.Canary, t.Watch)
	}
	return t.String()
}

// outcomeText describes how a trial ended.
func outcomeText(e failover.Event) string {
	var b strings.Builder
	if e.Kind == failover.EventConfirmed {
		writeWrapped(&b, "  ", "applied: %s", e.Reason)
	} else {
		writeWrapped(&b, "  ", "taken back: %s", e.Reason)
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
		writeWrapped(&b, "  ", "left to root on the host of %s: %s", h.Node, strings.Join(names, " "))
	}
	if b.Len() > 0 {
		b.WriteString("pgctl tune --format sysctl | sudo tee /etc/sysctl.d/60-postgresql.conf, there;\n" +
			"then sudo sysctl --system. pgctl tune has the reasons.\n")
	}
	return b.String()
}
