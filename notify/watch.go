package notify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// How long a finding must persist before it is reported, and how long it must be absent before it counts as resolved.
const (
	criticalAfter = 15 * time.Second // for critical findings; longer than a Raft election
	blockedAfter  = 30 * time.Second // for blocked writes, including the planned pause of an upgrade, a rollback or a restore
	warningAfter  = 2 * time.Minute
	resolvedAfter = 20 * time.Second
)

// Sight is a snapshot of the cluster as one node observes it.
type Sight struct {
	Leads       bool // the node is the Raft leader
	Confirmed   bool // the node is in contact with a Raft leader
	Findings    []finding.Finding
	History     []failover.Event
	Silent      []pgcluster.NodeID // unreachable nodes, whose earlier findings may still apply
	Maintenance []pgcluster.NodeID // nodes in maintenance mode, whose findings are not reported
}

// Watch tracks findings over time. Every node runs a Watch, so that another node can take over reporting without
// restarting the timers. The zero value is ready to use.
type Watch struct {
	began time.Time            // when the first snapshot was recorded
	since map[string]time.Time // when each current finding first appeared, by subject
	last  map[string]time.Time // when each finding was last present, by subject
}

// subjectOf returns the key that identifies a finding across messages, from its code, severity and node.
func subjectOf(f finding.Finding) string {
	return strings.TrimSuffix(fmt.Sprintf("finding/%s/%s/%s", f.Code, f.Severity, f.Node), "/")
}

// See records a snapshot and returns all messages that are due, including messages that were already sent. l is the record of
// earlier messages, in which See finds the reported problems that have since been resolved. A problem counts as resolved once its
// finding has been absent for resolvedAfter, but only while this node is in contact with a Raft leader and the affected node is reachable.
// The values of now must come from one monotonic clock.
func (w *Watch) See(s Sight, l Ledger, now time.Time) []Message {
	if w.began.IsZero() {
		w.began, w.last = now, map[string]time.Time{}
	}
	due := append(failoverMessages(s.History, l.Since, now), siteMessages(s.History, l.Since, now)...)
	since := map[string]time.Time{}
	for _, f := range s.Findings {
		subject, asWarning := subjectOf(f), f
		asWarning.Severity = finding.SeverityWarning
		w.last[subject], w.last[subjectOf(asWarning)] = now, now // a warning that became critical is not resolved
		if f.Code == explain.CodeNoWrites {
			// A planned pause that has become an outage is not resolved either.
			w.last[subjectOf(finding.Finding{Code: explain.CodePlannedPause, Severity: finding.SeverityNotice})] = now
		}
		if since[subject] = now; !w.since[subject].IsZero() {
			since[subject] = w.since[subject]
		}
		if m, after := messageFor(f, s); after > 0 && now.Sub(since[subject]) >= after {
			m.At = now
			due = append(due, m)
		}
	}
	w.since = since
	if !s.Confirmed || now.Sub(w.began) < resolvedAfter {
		return due
	}
	for _, e := range l.Entries {
		if e.Code == "" || e.Over || now.Sub(w.last[e.Subject]) < resolvedAfter || slices.Contains(s.Silent, e.Node) {
			continue
		}
		if last, _ := l.Last(e.Subject); last.No == e.No {
			due = append(due, resolvedMessage(e.Message, now))
		}
	}
	return due
}

// messageFor returns the message for f, and how long f must persist before the message is sent. A duration of 0 means
// that f is never reported.
func messageFor(f finding.Finding, s Sight) (Message, time.Duration) {
	m := Message{Kind: KindFinding, Severity: f.Severity, Subject: subjectOf(f), Node: f.Node, Code: f.Code, Do: f.Do}
	m.Summary = fmt.Sprintf("%s (%s)", f.Problem, f.Code)
	if f.Node != "" {
		m.Summary = fmt.Sprintf("%s: %s", f.Node, m.Summary)
	}
	switch {
	case slices.Contains(s.Maintenance, f.Node):
		return m, 0
	case f.Code == explain.CodeNoWrites:
		m.Kind = KindWritesBlocked
		return m, blockedAfter
	case f.Code == explain.CodePlannedPause:
		return m, blockedAfter
	case f.Severity == finding.SeverityCritical:
		return m, criticalAfter
	case f.Severity == finding.SeverityWarning && !isSecondaryWarning(f):
		return m, warningAfter
	}
	return m, 0
}

// isSecondaryWarning reports whether a warning is only a consequence of a lost node or of maintenance.
func isSecondaryWarning(f finding.Finding) bool {
	return f.Code == explain.CodeFewVoters || f.Code == explain.CodeNotSpare || f.Code == explain.CodeLeaderPlace
}

// resolvedMessage returns the message that reports the end of the problem that m reported.
func resolvedMessage(m Message, now time.Time) Message {
	switch {
	case m.Kind == KindWritesBlocked:
		m.Summary = "the cluster accepts writes again"
	case m.Code == explain.CodePlannedPause:
		m.Summary = "the planned pause has ended"
	case m.Summary == "": // the ledger has pruned the original summary
		m.Summary = strings.TrimSpace(fmt.Sprintf("%s %s", m.Code, m.Node))
	case m.Severity == finding.SeverityCritical:
		m.Summary = "no longer critical: " + m.Summary
	default:
		m.Summary = "no longer applies: " + m.Summary
	}
	m.Over, m.At, m.Do = true, now, ""
	return m
}

// failoverMessages returns a message for each failover that happened at or after since, and within the last 24 hours.
func failoverMessages(history []failover.Event, since, now time.Time) []Message {
	var messages []Message
	for _, e := range history {
		if e.Kind != string(failover.KindFailover) || isRetriedSitePromotion(e) || e.At.Before(since) || now.Sub(e.At) >= Stale {
			continue
		}
		m := Message{
			Kind: KindFailover, Severity: finding.SeverityWarning, Subject: fmt.Sprintf("failover/%d/%d", e.Epoch, e.At.Unix()), At: e.At, Node: e.Node,
			Summary: fmt.Sprintf("failover from %s to %s in %s: %s", e.From, e.Node, words.Elapsed(e.Took), e.Reason),
			Do:      fmt.Sprintf("no acknowledged write was lost; run pgctl status to see whether %s has rejoined, and pgctl history %d for details", e.From, e.Epoch),
		}
		if e.From == e.Node {
			m.Summary = fmt.Sprintf("the primary %s was restarted in %s: %s", e.Node, words.Elapsed(e.Took), e.Reason)
		}
		if e.Lost != nil {
			m.Severity, m.Do = finding.SeverityCritical, fmt.Sprintf("acknowledged writes may be lost: run pgctl history %d to see the extent", e.Epoch)
		}
		messages = append(messages, m)
	}
	return messages
}
