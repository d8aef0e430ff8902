package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Finding is a current or upcoming problem, with its remedy.
type Finding = finding.Finding

// Code identifies a kind of finding for monitoring. The meaning of a code never changes.
type Code = finding.Code

// Severity is the urgency of a finding.
type Severity = finding.Severity

// Severities, from most to least urgent.
const (
	SeverityCritical = finding.SeverityCritical // Act now.
	SeverityWarning  = finding.SeverityWarning  // Act today.
	SeverityNotice   = finding.SeverityNotice   // No action is needed.
)

// Codes of findings.
const (
	CodeNoWrites     = explain.CodeNoWrites
	CodeNoLeader     = explain.CodeNoLeader
	CodeFewVoters    = explain.CodeFewVoters
	CodeNotVoting    = explain.CodeNotVoting
	CodeLeaderPlace  = explain.CodeLeaderPlace
	CodePaused       = explain.CodePaused
	CodeHeld         = explain.CodeHeld
	CodeNode         = explain.CodeNode
	CodeNotSpare     = explain.CodeNotSpare
	CodeBehind       = explain.CodeBehind
	CodeReplay       = explain.CodeReplay
	CodeDisk         = explain.CodeDisk
	CodeNoConnection = explain.CodeNoConnection
	CodeNoWAL        = explain.CodeNoWAL
	CodeLease        = explain.CodeLease
	CodePending      = explain.CodePending
	CodeRefused      = explain.CodeRefused
	CodeOverridden   = explain.CodeOverridden
	CodeWeak         = explain.CodeWeak
	CodeLogicalSlot  = explain.CodeLogicalSlot
	CodeSetAside     = explain.CodeSetAside
	CodeNoAnswer     = explain.CodeNoAnswer
	CodeUnheard      = explain.CodeUnheard
	CodeUnreached    = explain.CodeUnreached
	CodeOldState     = explain.CodeOldState
	CodeClock        = explain.CodeClock
	CodeAbsent       = explain.CodeAbsent
	CodeFenced       = explain.CodeFenced
	CodeUncopied     = explain.CodeUncopied
	CodeUnready      = explain.CodeUnready
	CodeSlotWAL      = explain.CodeSlotWAL
	CodeTLS          = explain.CodeTLS
	CodeArchive      = explain.CodeArchive
	CodeCrowd        = explain.CodeCrowd
	CodeCollation    = explain.CodeCollation
	CodeDamaged      = explain.CodeDamaged
	CodeLacks        = explain.CodeLacks
	CodeOutdated     = explain.CodeOutdated
	CodeCertificate  = explain.CodeCertificate
	CodeLock         = explain.CodeLock
	CodeSlotLost     = explain.CodeSlotLost
	CodeFeedCosts    = explain.CodeFeedCosts
)

// SortFindings sorts findings by severity, most severe first.
func SortFindings(fs []Finding) { explain.SortFindings(fs) }

// Group is one node's view of the Raft group.
type Group struct {
	Leader    pgcluster.NodeID // "" if unknown
	Confirmed bool             // True if the node is in contact with the leader.
	Servers   []Server
}

// Examine returns the current and upcoming problems of the cluster, as seen from one node. It changes nothing.
func Examine(s State, v View, p Policy, g Group) []Finding {
	d := newAssessment(s, v, p)
	return explain.Findings(clusterFacts(&d, g))
}

// clusterFacts collects the input from which package explain derives the findings.
func clusterFacts(d *assessment, g Group) explain.Cluster {
	s, p := d.s, d.p
	c := explain.Cluster{
		Primary: s.Primary.Node, Open: s.Primary.Access == AccessOpen, Obstacle: d.writeBlocker(), Held: d.heldFailover(), Pause: s.Paused.fact(),
		Group: d.groupFacts(g), Bounds: explain.Bounds{Gap: p.MaxGap, Hung: p.Hung, Refused: p.Refused}, Now: d.v.Wall,
		Backups: backupFacts(s, d.v, p), K: s.Sync.target().K,
	}
	if c.Obstacle != nil {
		c.Rescue, c.Planned = d.rescueOptions(), d.plannedPause()
	} else {
		c.IfDies = d.lossOutcomes()
	}
	for _, m := range s.Members {
		c.Nodes = append(c.Nodes, d.nodeFacts(m))
	}
	if s.LogicalSlots != nil {
		c.LostSlots = s.LogicalSlots.Lost
	}
	if u := DescribeUpgrade(s, d.v, p); u.Stage == StageUpgraded && !u.Busy() {
		c.Upgraded = &explain.Upgraded{Upgrade: explain.Upgrade{From: u.From, To: u.To, Keeper: u.Keeper, WayBack: u.WayBack}, Since: u.Since}
	}
	return c
}

// groupFacts summarizes the Raft voters and their reachability.
func (d *assessment) groupFacts(g Group) explain.Group {
	out := explain.Group{Confirmed: g.Confirmed, Leader: g.Leader}
	member := false
	for _, srv := range g.Servers {
		if !srv.Voter {
			out.Joining = append(out.Joining, srv.ID)
			continue
		}
		out.Voters++
		if _, ok := d.v.report(srv.ID, d.p); !ok {
			out.Silent = append(out.Silent, srv.ID)
			_, known := d.s.Member(srv.ID)
			member = member || known
		}
	}
	out.Removed = len(out.Silent) > 0 && !member
	return out
}

// rescueOptions returns the actions that could unblock writes.
func (d *assessment) rescueOptions() explain.Rescue {
	if op := d.s.Op; op != nil && op.Kind == KindRestore { // No other node has the restored data.
		return explain.Rescue{Missing: d.silentNodes()}
	}
	plan := PlanFailover(d.s, d.v, d.p, "")
	out := explain.Rescue{Missing: plan.Missing}
	out.Command, out.Loss = plan.LastResort()
	if plan.Supposed != "" || len(plan.Missing) == 0 { // The missing node is not the primary.
		out.Missing = slices.DeleteFunc(d.silentNodes(), func(id pgcluster.NodeID) bool { return d.s.Absent[id].Kind == AbsenceMaintenance })
	}
	for _, m := range d.s.dataMembers() {
		if _, ok := d.v.report(m.ID, d.p); ok && m.NoFailover && m.Delay == 0 && plan.To == "" {
			out.Forbidden = append(out.Forbidden, m.ID)
		}
	}
	return out
}

func (d *assessment) nodeFacts(m pgcluster.Member) explain.Node {
	n, o := d.nodeStatus(m.ID), d.v.Reports[m.ID]
	out := explain.Node{
		ID: m.ID, State: n.State, Well: n.Well(), Data: m.Data(), Age: n.Age, Gap: n.Gap, Lag: n.Lag, Lease: n.LeaseLeft,
		Report: o.Report, Feeds: d.slotsAtRisk(o.Report),
	}
	if a := n.Absent; a != nil {
		out.Absent = &explain.Absence{What: a, Ends: a.Ends(m.ID), Maintenance: a.Kind == AbsenceMaintenance, Fenced: a.Kind == AbsenceFence}
	}
	if r, ok := d.v.report(m.ID, d.p); ok && !r.Wall.IsZero() {
		ahead := r.Wall.Round(0).Sub(d.v.Wall.Add(o.At - d.v.Now))
		out.Clock = &ahead
	}
	return out
}
