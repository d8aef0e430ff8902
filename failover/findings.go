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

// Codes of findings. docs/reference/doctor-codes.md gives the thresholds.
const (
	CodeNoWrites     = explain.CodeNoWrites     // Writes are blocked.
	CodeNoLeader     = explain.CodeNoLeader     // The node has no contact with a Raft leader.
	CodeFewVoters    = explain.CodeFewVoters    // Raft has only a bare majority, or no majority.
	CodeNotVoting    = explain.CodeNotVoting    // A node is not a Raft voter.
	CodeLeaderPlace  = explain.CodeLeaderPlace  // The Raft leader is on the primary's host.
	CodePaused       = explain.CodePaused       // Automatic failover is paused.
	CodeHeld         = explain.CodeHeld         // A failover is needed but has not started.
	CodeNode         = explain.CodeNode         // A node is unreachable, or is neither the primary nor streaming.
	CodeNotSpare     = explain.CodeNotSpare     // The failure of a node would block writes.
	CodeBehind       = explain.CodeBehind       // A standby is far behind in receiving WAL.
	CodeReplay       = explain.CodeReplay       // A standby is far behind in replaying WAL.
	CodeDisk         = explain.CodeDisk         // Disk space is low.
	CodeNoConnection = explain.CodeNoConnection // PostgreSQL accepts no connections.
	CodeNoWAL        = explain.CodeNoWAL        // A disk rejects writes or does not respond.
	CodeLease        = explain.CodeLease        // A node has no node lease and is not ready.
	CodePending      = explain.CodePending      // Settings are pending a restart.
	CodeRefused      = explain.CodeRefused      // PostgreSQL rejected some settings.
	CodeOverridden   = explain.CodeOverridden   // xpd reverted a manual change to a setting or role that it manages.
	CodeWeak         = explain.CodeWeak         // A role or database commits without waiting for a standby.
	CodeLogicalSlot  = explain.CodeLogicalSlot  // Logical replication slots would be lost with a node.
	CodeSetAside     = explain.CodeSetAside     // A node has saved diverged WAL.
	CodeNoAnswer     = explain.CodeNoAnswer     // pgctl cannot reach a node that the other nodes can reach.
	CodeUnheard      = explain.CodeUnheard      // Other nodes cannot reach a node's xpd.
	CodeUnreached    = explain.CodeUnreached    // Other nodes cannot connect to a node's PostgreSQL.
	CodeOldState     = explain.CodeOldState     // A node is on an older epoch than the other nodes.
	CodeClock        = explain.CodeClock        // A node's clock is skewed.
	CodeAbsent       = explain.CodeAbsent       // A node is out of service for maintenance or a reclone.
	CodeFenced       = explain.CodeFenced       // A node is fenced.
	CodeUncopied     = explain.CodeUncopied     // A standby needs a restart to copy logical replication slots.
	CodeUnready      = explain.CodeUnready      // A node looks healthy, but its promotion would fail.
	CodeSlotWAL      = explain.CodeSlotWAL      // A replication slot retains much WAL, or has lost WAL that it needs.
	CodeTLS          = explain.CodeTLS          // A node rejected the files in its TLS directory.
	CodeArchive      = explain.CodeArchive      // WAL archiving is failing.
	CodeCrowd        = explain.CodeCrowd        // All connections for applications are in use.
	CodeCollation    = explain.CodeCollation    // Indexes were built with a different collation version.
	CodeDamaged      = explain.CodeDamaged      // A node's control file is missing or unreadable.
	CodeLacks        = explain.CodeLacks        // A host is missing a locale or library that a database needs.
	CodeOutdated     = explain.CodeOutdated     // The installed PostgreSQL version differs from the running version.
	CodeCertificate  = explain.CodeCertificate  // A node's certificate expires soon or has expired.
	CodeLock         = explain.CodeLock         // Sessions on the primary have waited long for a lock.
	CodeSlotLost     = explain.CodeSlotLost     // A logical replication slot was lost in a change of primary.
	CodeFeedCosts    = explain.CodeFeedCosts    // xpd has enabled settings for logical replication slots that have a cost.
)

// SortFindings sorts findings by severity, most severe first.
func SortFindings(fs []Finding) { explain.SortFindings(fs) }

// Group is one node's view of the Raft group.
type Group struct {
	Leader    pgcluster.NodeID // The Raft leader, or "" if it is unknown.
	Confirmed bool             // True if the node is in contact with the leader.
	Servers   []Server
}

// Examine returns the findings (the current and upcoming problems of the cluster), as seen from one node. It changes
// nothing.
func Examine(s State, v View, p Policy, g Group) []Finding {
	d := newAssessment(s, v, p)
	return explain.Findings(clusterFacts(&d, g))
}

// clusterFacts collects the input from which package explain derives the findings. In the result, Obstacle is the reason why
// writes are blocked, and Held is the reason why a needed failover does not start.
func clusterFacts(d *assessment, g Group) explain.Cluster {
	s, p := d.s, d.p
	c := explain.Cluster{
		Primary: s.Primary.Node, Open: s.Primary.Access == AccessOpen, Obstacle: d.writeBlocker(), Held: d.blockedFailover(), Pause: s.Paused.fact(),
		Group: d.groupFacts(g), Bounds: explain.Bounds{Gap: p.MaxGap, Hung: p.Hung, Refused: p.Refused}, Now: d.v.Wall,
		Backups: backupFacts(s, d.v, p), K: s.Sync.target().K, SingleNode: d.singleNodeFacts(), Site: DescribeSite(s, d.v, p),
		WasForced: len(s.Forks) > 0,
	}
	if t := newestArchivedTimeline(s, d.v); s.Site != nil && c.Open && t > s.Lineage.Current() {
		c.ForeignTimeline = t
	}
	if s.IsStandbySite() {
		c.Backups = nil // The active site runs the backups, and reports their problems.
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
	hasUnreachableMember := false
	for _, srv := range g.Servers {
		if !srv.Voter {
			if d.s.shouldVote(srv.ID) {
				out.Joining = append(out.Joining, srv.ID)
			}
			continue
		}
		out.Voters++
		if _, ok := d.v.report(srv.ID, d.p); !ok {
			out.Silent = append(out.Silent, srv.ID)
			_, known := d.s.Member(srv.ID)
			hasUnreachableMember = hasUnreachableMember || known
		}
	}
	out.Removed = len(out.Silent) > 0 && !hasUnreachableMember
	return out
}

// rescueOptions returns the actions that could unblock writes.
func (d *assessment) rescueOptions() explain.Rescue {
	if op := d.s.Op; op != nil && op.Kind == KindRestore { // No other node has the restored data.
		return explain.Rescue{Missing: d.unreachableNodes()}
	}
	plan := PlanFailover(d.s, d.v, d.p, "")
	out := explain.Rescue{Missing: plan.Missing}
	out.Command, out.Loss = plan.LastResort()
	// If the primary is not lost (the plan only supposes its loss) or the plan names no node, any unreachable node may help.
	if plan.Supposed != "" || len(plan.Missing) == 0 {
		out.Missing = slices.DeleteFunc(d.unreachableNodes(), func(id pgcluster.NodeID) bool { return d.s.Absent[id].Kind == AbsenceMaintenance })
	}
	for _, m := range d.s.dataMembers() {
		if _, ok := d.v.report(m.ID, d.p); ok && m.NoFailover && m.Delay == 0 && plan.To == "" {
			out.Forbidden = append(out.Forbidden, m.ID)
		}
	}
	return out
}

// nodeFacts collects the input for the findings about member m. In the result, Well means healthy, and Feeds lists the logical
// replication slots that would be lost with the node.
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
		clockOffset := r.Wall.Round(0).Sub(d.v.Wall.Add(o.At - d.v.Now))
		out.Clock = &clockOffset
	}
	return out
}
