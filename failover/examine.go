package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Finding is something that a person should know, and what to do about it.
type Finding = explain.Finding

// Code names a kind of finding for monitoring. What a code means never changes.
type Code = explain.Code

// Severity says how soon a finding wants a person.
type Severity = explain.Severity

// Severities, from bad to good.
const (
	SeverityCritical = explain.SeverityCritical // now
	SeverityWarning  = explain.SeverityWarning  // today
	SeverityNotice   = explain.SeverityNotice   // nothing is wrong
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

// SortFindings puts the worst first.
func SortFindings(fs []Finding) { explain.SortFindings(fs) }

// Group is the Raft group as one node knows it.
type Group struct {
	Leader    pgcluster.NodeID // "" if unknown
	Confirmed bool             // the node is in touch with the leader
	Servers   []Server
}

// Examine looks for what is wrong or soon will be, as one node sees the cluster. It
// decides nothing.
func Examine(s State, v View, p Policy, g Group) []Finding {
	d := assess(s, v, p)
	return explain.Findings(factsOf(&d, g))
}

// factsOf returns all that findings are made of.
func factsOf(d *assessment, g Group) explain.Cluster {
	s, p := d.s, d.p
	c := explain.Cluster{
		Primary: s.Primary.Node, Open: s.Primary.Access == AccessOpen, Obstacle: d.obstacle(), Held: d.held(), Pause: s.Paused.fact(),
		Group: d.group(g), Bounds: explain.Bounds{Gap: p.MaxGap, Hung: p.Hung, Refused: p.Refused}, Now: d.v.Wall,
		Backups: backupFacts(s, d.v, p), K: s.Sync.target().K,
	}
	if c.Obstacle != nil {
		c.Rescue = d.rescue()
	} else {
		c.IfDies = d.losses()
	}
	for _, m := range s.Members {
		c.Nodes = append(c.Nodes, d.node(m))
	}
	if s.LogicalSlots != nil {
		c.LostSlots = s.LogicalSlots.Lost
	}
	if u := DescribeUpgrade(s, d.v, p); u.Stage == StageUpgraded && !u.Busy() {
		c.Upgraded = &explain.Upgraded{Upgrade: explain.Upgrade{From: u.From, To: u.To, Keeper: u.Keeper, WayBack: u.WayBack}, Since: u.Since}
	}
	return c
}

// group returns who votes in Raft, and is there.
func (d *assessment) group(g Group) explain.Group {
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

// rescue returns what lets writes go on that wait.
func (d *assessment) rescue() explain.Rescue {
	if op := d.s.Op; op != nil && op.Kind == KindRestore { // no other node has its data
		return explain.Rescue{Missing: d.silent()}
	}
	plan := PlanFailover(d.s, d.v, d.p, "")
	out := explain.Rescue{Missing: plan.Missing}
	out.Command, out.Loss = plan.LastResort()
	if plan.Supposed != "" || len(plan.Missing) == 0 { // it is not the primary that is missing
		out.Missing = slices.DeleteFunc(d.silent(), func(id pgcluster.NodeID) bool { return d.s.Absent[id].Kind == AbsenceMaintenance })
	}
	for _, m := range d.s.dataMembers() {
		if _, ok := d.v.report(m.ID, d.p); ok && m.NoFailover && m.Delay == 0 && plan.To == "" {
			out.Forbidden = append(out.Forbidden, m.ID)
		}
	}
	return out
}

func (d *assessment) node(m pgcluster.Member) explain.Node {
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
