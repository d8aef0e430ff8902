package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Cluster is one node's knowledge of the cluster, and the input of Findings.
type Cluster struct {
	Primary  pgcluster.NodeID
	Open     bool          // True if the cluster state records that the primary accepts writes.
	K        int           // The number of standbys that must confirm a commit.
	Obstacle Fact          // The reason why writes are blocked, or nil.
	Rescue   Rescue        // The ways to unblock writes.
	Planned  *PlannedPause // Nil unless Obstacle is a planned pause.
	Held     *Held         // A needed failover that does not start, or nil.
	Pause    *Pause        // Nil unless automatic failover is paused.
	IfDies   []Loss        // The predicted outcome of each reachable node's failure.
	Group    Group         // The Raft group.
	Nodes    []Node
	Bounds   Bounds

	SingleNode      *SingleNode        // Nil unless the cluster is in single-node mode.
	ForeignTimeline pgcluster.Timeline // An archived timeline that is later than the primary's, or 0.
	Site            *SiteStatus        // Nil unless the cluster has a second site.
	WasForced       bool               // True if a failover or a promotion may have lost acknowledged commits.

	LostSlots []LostSlot // The logical replication slots that were recently lost in a change of primary.
	Backups   *Backups   // Nil if backups are disabled.
	Upgraded  *Upgraded  // Nil unless a major upgrade still keeps the old version for a rollback.
	Now       time.Time
}

// Rescue lists the ways to unblock writes.
type Rescue struct {
	Missing   []pgcluster.NodeID // Unreachable nodes. The return of one may be enough.
	Forbidden []pgcluster.NodeID // Reachable nodes that only the nofailover tag keeps from promotion.
	Command   string             // The command for a forced failover, which is the last resort, or "".
	Loss      string             // A description of the data that Command would lose.
}

// Loss is the predicted outcome of one node's failure.
type Loss struct {
	Node    pgcluster.NodeID
	Outcome Outcome
}

// Group is one node's view of the Raft group.
type Group struct {
	Confirmed bool               // True if the node is in contact with the leader.
	Leader    pgcluster.NodeID   // "" if unknown
	Voters    int                // The total number of voters.
	Silent    []pgcluster.NodeID // Unreachable voters.
	Removed   bool               // True if all nodes in Silent are former members, which Raft drops automatically.
	Joining   []pgcluster.NodeID // Servers that do not vote yet.
}

// Bounds are the thresholds for findings.
type Bounds struct {
	Gap     pgcluster.LSN // The WAL by which a standby may lag behind the primary.
	Hung    time.Duration // How long a disk or PostgreSQL may be unresponsive.
	Refused time.Duration // How long PostgreSQL may refuse connections.
}

// Thresholds for the findings about disks, replication lag and clocks.
const (
	diskFreeWarning  = 10 // Percent of the disk that is free.
	diskFreeCritical = 5
	// The fill rate is considered only below this percentage of free space. With more space, a copy or an import may end
	// before the disk is full.
	diskFreeWatched = 30

	timeToFullWarning  = 4 * time.Hour
	timeToFullCritical = 30 * time.Minute
	maxReplayLag       = 10 * time.Second
	maxClockSkew       = time.Second
)

// Findings returns the cluster's current and upcoming problems, most severe first.
func Findings(c Cluster) []finding.Finding {
	ck := checker{Cluster: c}
	if f, ok := c.Obstacle.(FencedPrimary); ok && f.Released { // The remedies of all other findings assume that the cluster continues.
		ck.add(CodeNoWrites, finding.SeverityCritical, "", f.String(),
			"run pgctl release "+string(f.Node)+" to check that the release is complete, then stop and disable xpd on every host")
		return ck.findings
	}
	ck.checkRaftGroup()
	ck.checkCluster()
	ck.checkSingleNode()
	ck.checkSites()
	for _, n := range c.Nodes {
		ck.checkCertificate(n)
		if ck.checkNode(n); n.Seen() {
			ck.checkReport(n)
		}
	}
	ck.checkClocks()
	ck.checkLinks()
	ck.checkLostSlots()
	ck.checkBackups()
	ck.checkUpgrade()
	if c.Obstacle != nil { // The obstacle is the cause of failing API writes.
		ck.findings = slices.DeleteFunc(ck.findings, isAboutFailingWrites)
	}
	if c.Planned != nil {
		ck.findings = slices.DeleteFunc(ck.findings, ck.isExpectedDuringPause)
	}
	SortFindings(ck.findings)
	return ck.findings
}

// checker collects the findings about one Cluster.
type checker struct {
	Cluster

	findings []finding.Finding
}

// add records a finding about node id, or about the whole cluster if id is "".
func (ck *checker) add(c finding.Code, sev finding.Severity, id pgcluster.NodeID, problem, remedy string) {
	ck.findings = append(ck.findings, finding.Finding{Code: c, Severity: sev, Node: id, Problem: problem, Do: remedy})
}

// startRemedy returns the advice for bringing back the unreachable nodes ids. It joins their names with separator, which
// is " or " if one node is enough and " and " if all are needed.
func (ck *checker) startRemedy(ids []pgcluster.NodeID, separator string) string {
	if expired := ck.expiredCertificates(ids); len(expired) > 0 {
		return "renew the certificate of " + List(expired)
	}
	var names []string
	var inMaintenance []pgcluster.NodeID
	for _, id := range ids {
		if slices.ContainsFunc(ck.Nodes, func(n Node) bool { return n.ID == id && n.inMaintenance() }) {
			inMaintenance = append(inMaintenance, id)
		} else {
			names = append(names, "on "+string(id))
		}
	}
	if len(names) == 0 {
		return List(ids) + " is in maintenance: ask the operator who works on the node to start xpd again"
	}
	remedy := strings.Join(names, separator) + ": run systemctl start xpd, or fix the host or its network"
	if slices.ContainsFunc(ids, ck.mayBeInOldGroup) {
		remedy += "; if xpd recover has left the node out, first delete its directory raft, or the node could accept writes in its old Raft group"
	}
	if len(inMaintenance) > 0 {
		remedy += ";" + separator + "ask the operator to end the maintenance of " + List(inMaintenance)
	}
	return remedy
}

// mayBeInOldGroup reports whether node id lacks its vote, as it does after xpd recover has formed a Raft group without the node.
func (ck *checker) mayBeInOldGroup(id pgcluster.NodeID) bool {
	return slices.Contains(ck.Group.Joining, id) || ck.SingleNode != nil && ck.WasForced
}

// checkRaftGroup reports problems with the Raft majority and the leader.
func (ck *checker) checkRaftGroup() {
	g := ck.Group
	reachable, majority := g.Voters-len(g.Silent), g.Voters/2+1
	voterRemedy := "add a node, or add a witness with pgctl node add NAME=HOST/witness"
	if len(g.Silent) > 0 {
		voterRemedy = ck.startRemedy(g.Silent, " or ")
	}
	if !g.Confirmed {
		remedy := "wait: enough voters are reachable to elect a leader within seconds; " +
			"if no leader is elected, fix the network between the voters (pgctl doctor shows which node reaches which)"
		if reachable < majority {
			remedy = voterRemedy + "; the cluster then recovers automatically"
		}
		ck.add(CodeNoLeader, finding.SeverityCritical, "", "no Raft leader is reachable: no failover can start, and the cluster cannot be reconfigured", remedy)
	}
	for _, id := range g.Joining {
		ck.add(CodeNotVoting, finding.SeverityWarning, id, "the node is not a Raft voter",
			"wait: a new node becomes a voter once it is stable; if the finding persists, read the node's xpd log")
	}
	switch {
	case g.Voters == 0:
	case reachable < majority:
		ck.add(CodeFewVoters, finding.SeverityCritical, "", fmt.Sprintf("%d of %d Raft voters are reachable, and a majority needs %d", reachable, g.Voters, majority),
			voterRemedy+"; only if the missing nodes will never return, run xpd recover on a remaining node to create a new Raft group")
	case ck.SingleNode != nil: // CodeSingleNode covers the bare majority.
	case reachable == majority && g.Removed:
		ck.add(CodeFewVoters, finding.SeverityWarning, "", describeBareMajority(reachable, g.Voters),
			"wait: "+List(g.Silent)+" was removed from the cluster, and leaves the Raft group automatically")
	case reachable == majority:
		ck.add(CodeFewVoters, finding.SeverityWarning, "", describeBareMajority(reachable, g.Voters), voterRemedy)
	}
	if g.Leader != "" && g.Leader == ck.Primary && g.Voters > 1 && ck.SingleNode == nil {
		ck.add(CodeLeaderPlace, finding.SeverityWarning, g.Leader, "the node is both the Raft leader and the primary: one host failure would lose both",
			"wait: xpd moves the Raft leadership automatically; if it does not, no other node is healthy enough: see the findings about the other nodes")
	}
}

func describeBareMajority(reachable, voters int) string {
	return fmt.Sprintf("Raft has only a bare majority: %d of %d voters are reachable", reachable, voters)
}

// checkCluster reports cluster-wide problems.
func (ck *checker) checkCluster() {
	ck.reportBlockedWrites()
	if ck.Held != nil {
		ck.add(CodeHeld, finding.SeverityCritical, "", "a failover is needed but has not started: "+ck.Held.String(), ck.heldFailoverRemedy())
	}
	if p := ck.Pause; p != nil {
		ck.add(CodePaused, finding.SeverityWarning, "", fmt.Sprintf("automatic failover is paused until %s: %s", Time(p.Until), p.Reason),
			"run pgctl resume when the work is done; otherwise the pause ends automatically at that time")
	}
	for _, loss := range ck.IfDies {
		if !loss.Outcome.Safe() && ck.Pause == nil && ck.SingleNode == nil {
			remedy := "bring back the missing nodes, or add a node with pgctl node add"
			if o, ok := loss.Outcome.(TakeOver); ok && len(o.Unready) > 0 {
				remedy = "see the findings about " + List(o.Candidates)
			}
			ck.add(CodeNotSpare, finding.SeverityWarning, loss.Node, "if this node fails now: "+loss.Outcome.String(), remedy)
		}
	}
}

// heldFailoverRemedy returns the advice for a needed failover that has not started.
func (ck *checker) heldFailoverRemedy() string {
	switch h := *ck.Held; {
	case h.Fenced:
		return "run pgctl switchover to promote a standby; or, once the primary may serve again, run pgctl unfence " + string(ck.Primary)
	case h.Pause != nil:
		return "run pgctl resume to let the failover start"
	case h.Wait > 0:
		return "wait: the failover starts automatically"
	case ck.isGuarded():
		return dropDataRemedy(ck.Primary)
	}
	return "fix the problem that prevents the standbys from taking over, or fix the primary"
}

// blockedWritesRemedy returns the advice for unblocking writes.
func (ck *checker) blockedWritesRemedy() string {
	if ck.Held != nil && (ck.Held.Fenced || ck.Held.Pause != nil) {
		return ck.heldFailoverRemedy()
	}
	if ck.isGuarded() {
		return dropDataRemedy(ck.Primary)
	}
	if full := ck.fullDiskNodes(); slices.Contains(full, ck.Primary) && len(full) > 1 {
		return "free disk space on " + List(full) + ": enlarge the disk, or delete files that do not belong to PostgreSQL; writes then resume automatically"
	}
	switch o := ck.Obstacle.(type) {
	case NotStarted:
		if len(ck.Nodes) == 0 && !ck.Group.Confirmed {
			return "start xpd on the other nodes; after a full stop, a node loads the cluster's state once a Raft leader is elected"
		}
	case NoActiveSite:
		_, remedy := o.describe()
		return remedy
	case Locked:
		return o.remedy()
	case Replaying:
		return o.remedy()
	case RefusesWrites:
		if o.Disk {
			return "free disk space on " + string(o.Node) + "; a standby with enough disk space takes over automatically"
		}
	case AwaitsBarrier, InPhase:
		if len(ck.Rescue.Missing) == 0 {
			return "wait: pgctl status -w shows the progress"
		}
	}
	return ck.rescueRemedy()
}

// rescueRemedy returns the advice for writes that are blocked because nodes are missing, down or ineligible.
func (ck *checker) rescueRemedy() string {
	var steps []string
	if len(ck.Rescue.Missing) > 0 {
		separator := " or "
		if _, needsAllNodes := ck.Obstacle.(NotStarted); needsAllNodes {
			separator = " and "
		}
		steps = append(steps, ck.startRemedy(ck.Rescue.Missing, separator)+"; writes then resume automatically")
	}
	if down := ck.downNodes(); len(steps) == 0 && len(down) > 0 {
		steps = append(steps, "read pg/log/postgres.log on "+List(down)+"; "+ck.restartRemedy())
	}
	for _, id := range ck.Rescue.Forbidden {
		steps = append(steps, fmt.Sprintf("run pgctl node set %s nofailover=false to allow that node's promotion", id))
	}
	if ck.Rescue.Command != "" {
		steps = append(steps, fmt.Sprintf("only as a last resort, run pgctl plan failover, then %s (%s)", ck.Rescue.Command, ck.Rescue.Loss))
	}
	if len(steps) == 0 {
		return "watch pgctl status -w; if there is no progress, see the findings about nodes, and read the xpd log on those nodes"
	}
	return strings.Join(steps, "; ")
}

// downNodes returns the nodes whose PostgreSQL is down although it should run.
func (ck *checker) downNodes() []pgcluster.NodeID {
	var out []pgcluster.NodeID
	for _, n := range ck.Nodes {
		if n.isDown() && n.Absent == nil {
			out = append(out, n.ID)
		}
	}
	return out
}

// checkClocks reports the reachable nodes whose clocks differ from the median clock by more than maxClockSkew.
func (ck *checker) checkClocks() {
	var offsets []time.Duration
	for _, n := range ck.Nodes {
		if n.Clock != nil {
			offsets = append(offsets, *n.Clock)
		}
	}
	if len(offsets) < 2 {
		return
	}
	slices.Sort(offsets)
	if offsets[len(offsets)-1]-offsets[0] <= maxClockSkew {
		return
	}
	median := offsets[(len(offsets)-1)/2]
	for _, n := range ck.Nodes {
		if n.Clock == nil || (*n.Clock-median).Abs() <= maxClockSkew {
			continue
		}
		direction := "ahead of"
		if *n.Clock < median {
			direction = "behind"
		}
		ck.add(CodeClock, finding.SeverityWarning, n.ID, fmt.Sprintf("the node's clock is %s %s the clocks of other nodes", Tenths((*n.Clock-median).Abs()), direction),
			"start time synchronization on the node (chrony or systemd-timesyncd); clock skew does not endanger data, but makes times in the history wrong")
	}
}
