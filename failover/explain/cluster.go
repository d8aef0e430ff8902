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
	Open     bool          // True if the cluster state says that the primary is open.
	K        int           // The number of standbys that must confirm a commit.
	Obstacle Fact          // The reason why writes are blocked, or nil.
	Rescue   Rescue        // The ways to unblock writes.
	Planned  *PlannedPause // Nil unless Obstacle is a planned pause.
	Held     *Held
	Pause    *Pause
	IfDies   []Loss
	Group    Group
	Nodes    []Node
	Bounds   Bounds

	LostSlots []LostSlot
	Backups   *Backups // Nil if backups are disabled.
	Upgraded  *Upgraded
	Now       time.Time
}

// Rescue lists the ways to unblock writes.
type Rescue struct {
	Missing   []pgcluster.NodeID // Unreachable nodes. The return of one may be enough.
	Forbidden []pgcluster.NodeID // Reachable nodes that only the nofailover tag keeps from promotion.
	Command   string             // The last-resort command. Loss describes the data that it would lose.
	Loss      string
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
	Removed   bool               // True if all of Silent are former members, which Raft drops automatically.
	Joining   []pgcluster.NodeID // Servers that do not vote yet.
}

// Bounds are the thresholds for findings.
type Bounds struct {
	Gap     pgcluster.LSN // The WAL by which a standby may lag behind the primary.
	Hung    time.Duration // How long a disk or PostgreSQL may be unresponsive.
	Refused time.Duration // How long PostgreSQL may refuse connections.
}

const (
	diskWarning  = 10 // Percent of the disk that is free.
	diskCritical = 5
	diskWatched  = 30 // The fill rate counts only below this percentage. Above it, a copy or an import may end in time.
	fullWarning  = 4 * time.Hour
	fullCritical = 30 * time.Minute
	maxReplayLag = 10 * time.Second
	maxClockSkew = time.Second
)

// Findings returns the cluster's current and upcoming problems, most severe first.
func Findings(c Cluster) []finding.Finding {
	x := checker{Cluster: c}
	x.checkRaftGroup()
	x.checkCluster()
	for _, n := range c.Nodes {
		x.checkCertificate(n)
		if x.checkNode(n); n.Seen() {
			x.checkReport(n)
		}
	}
	x.checkClocks()
	x.checkLinks()
	x.checkLostSlots()
	x.checkBackups()
	x.checkUpgrade()
	if c.Planned != nil {
		x.found = slices.DeleteFunc(x.found, x.followsFromPause)
	}
	SortFindings(x.found)
	return x.found
}

type checker struct {
	Cluster

	found []finding.Finding
}

func (ck *checker) add(c finding.Code, sev finding.Severity, id pgcluster.NodeID, problem, do string) {
	ck.found = append(ck.found, finding.Finding{Code: c, Severity: sev, Node: id, Problem: problem, Do: do})
}

// startRemedy returns the advice for bringing back the unreachable nodes ids. It joins their names with between.
func (ck *checker) startRemedy(ids []pgcluster.NodeID, between string) string {
	if expired := ck.expiredCertificates(ids); len(expired) > 0 {
		return "renew the certificate of " + List(expired)
	}
	var names []string
	for _, id := range ids {
		if !slices.ContainsFunc(ck.Nodes, func(n Node) bool { return n.ID == id && n.inMaintenance() }) {
			names = append(names, "on "+string(id))
		}
	}
	switch {
	case len(names) == 0:
		return List(ids) + " is in maintenance: have whoever works on it start its xpd again"
	case len(names) < len(ids):
		return strings.Join(names, between) + ": systemctl start xpd, or fix the host or its network; another is in maintenance"
	}
	return strings.Join(names, between) + ": systemctl start xpd, or fix the host or its network"
}

// checkRaftGroup reports problems with the Raft majority and the leader.
func (ck *checker) checkRaftGroup() {
	g := ck.Group
	reachable, majority := g.Voters-len(g.Silent), g.Voters/2+1
	restart := "add a node, or a witness: pgctl node add NAME=HOST/witness"
	if len(g.Silent) > 0 {
		restart = ck.startRemedy(g.Silent, " or ")
	}
	if !g.Confirmed {
		do := "wait: enough voters are there, and elect a leader within seconds; if none is, fix the network between them: pgctl doctor shows which node reaches which"
		if reachable < majority {
			do = restart + "; the cluster then goes on by itself"
		}
		ck.add(CodeNoLeader, finding.SeverityCritical, "", "no Raft leader is heard: no failover can begin, and no change be made", do)
	}
	for _, id := range g.Joining {
		ck.add(CodeNotVoting, finding.SeverityWarning, id, "does not vote in Raft",
			"wait: a new node votes once it is stable; if it stays so, see the log of its xpd")
	}
	switch {
	case g.Voters == 0:
	case reachable < majority:
		ck.add(CodeFewVoters, finding.SeverityCritical, "", fmt.Sprintf("%d of %d votes are there, and a majority needs %d", reachable, g.Voters, majority),
			restart+"; only if they never return: xpd recover on a node that is left makes a new group")
	case reachable == majority && g.Removed:
		ck.add(CodeFewVoters, finding.SeverityWarning, "", describeBareMajority(reachable, g.Voters), "wait: "+List(g.Silent)+" was removed, and Raft lets it go by itself")
	case reachable == majority:
		ck.add(CodeFewVoters, finding.SeverityWarning, "", describeBareMajority(reachable, g.Voters), restart)
	}
	if g.Leader != "" && g.Leader == ck.Primary && g.Voters > 1 {
		ck.add(CodeLeaderPlace, finding.SeverityWarning, g.Leader, "leads the Raft group and is the primary: the loss of one host would take both",
			"wait: leadership is moved away by itself; if it stays, no other node is well enough: see the findings about them")
	}
}

func describeBareMajority(reachable, voters int) string {
	return fmt.Sprintf("only as many votes are there as a majority needs: %d of %d", reachable, voters)
}

// checkCluster reports cluster-wide problems.
func (ck *checker) checkCluster() {
	ck.reportBlockedWrites()
	if ck.Held != nil {
		ck.add(CodeHeld, finding.SeverityCritical, "", "a failover is held back: "+ck.Held.String(), ck.heldFailoverRemedy())
	}
	if p := ck.Pause; p != nil {
		ck.add(CodePaused, finding.SeverityWarning, "", fmt.Sprintf("paused until %s: %s", Time(p.Until), p.Reason),
			"pgctl resume, once what it was for is done; it ends by itself then")
	}
	for _, loss := range ck.IfDies {
		if !loss.Outcome.Safe() && ck.Pause == nil {
			do := "bring back the nodes that are missing, or add one: pgctl node add"
			if o, is := loss.Outcome.(TakeOver); is && len(o.Unready) > 0 {
				do = "see the findings about " + List(o.Candidates)
			}
			ck.add(CodeNotSpare, finding.SeverityWarning, loss.Node, "if it dies now: "+loss.Outcome.String(), do)
		}
	}
}

// heldFailoverRemedy returns the advice for starting a failover that is held back.
func (ck *checker) heldFailoverRemedy() string {
	switch h := *ck.Held; {
	case h.Fenced:
		return "pgctl switchover, and a standby takes over; or, once it may serve again: pgctl unfence " + string(ck.Primary)
	case h.Pause != nil:
		return "pgctl resume, and a failover begins"
	case h.Wait > 0:
		return "wait: it begins by itself"
	}
	return "fix what keeps the standbys from taking over, or the primary"
}

// blockedWritesRemedy returns the advice for unblocking writes.
func (ck *checker) blockedWritesRemedy() string {
	if ck.Held != nil && (ck.Held.Fenced || ck.Held.Pause != nil) {
		return ck.heldFailoverRemedy()
	}
	if full := ck.fullDiskNodes(); slices.Contains(full, ck.Primary) && len(full) > 1 {
		return "make room on the disk of " + List(full) + ": make it larger, or delete what is not PostgreSQL's; writes then go on by themselves"
	}
	switch o := ck.Obstacle.(type) {
	case Locked:
		return o.remedy()
	case RefusesWrites:
		if o.Disk {
			return "make room on the disk of " + string(o.Node) + "; a standby that has room takes over by itself"
		}
	case AwaitsBarrier, InPhase:
		if len(ck.Rescue.Missing) == 0 {
			return "wait: pgctl status -w shows how far it is"
		}
	}
	var do []string
	if len(ck.Rescue.Missing) > 0 {
		between := " or "
		if _, all := ck.Obstacle.(NotStarted); all {
			between = " and "
		}
		do = append(do, ck.startRemedy(ck.Rescue.Missing, between)+"; writes then go on by themselves")
	}
	if down := ck.downNodes(); len(do) == 0 && len(down) > 0 {
		do = append(do, "read pg/log/postgres.log on "+List(down)+"; xpd starts PostgreSQL again by itself")
	}
	for _, id := range ck.Rescue.Forbidden {
		do = append(do, fmt.Sprintf("pgctl node set %s nofailover=false lets it be promoted", id))
	}
	if ck.Rescue.Command != "" {
		do = append(do, fmt.Sprintf("only if nobody can: pgctl plan failover, then %s (%s)", ck.Rescue.Command, ck.Rescue.Loss))
	}
	if len(do) == 0 {
		return "watch pgctl status -w; if nothing moves, see the findings about nodes, and the log of xpd there"
	}
	return strings.Join(do, "; ")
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

// checkClocks reports clock skew between the reachable nodes.
func (ck *checker) checkClocks() {
	var all []time.Duration
	for _, n := range ck.Nodes {
		if n.Clock != nil {
			all = append(all, *n.Clock)
		}
	}
	if len(all) < 2 {
		return
	}
	slices.Sort(all)
	if all[len(all)-1]-all[0] <= maxClockSkew {
		return
	}
	median := all[(len(all)-1)/2]
	for _, n := range ck.Nodes {
		if n.Clock == nil || (*n.Clock-median).Abs() <= maxClockSkew {
			continue
		}
		word := "ahead of"
		if *n.Clock < median {
			word = "behind"
		}
		ck.add(CodeClock, finding.SeverityWarning, n.ID, fmt.Sprintf("its clock is %s %s those of other nodes", Tenths((*n.Clock-median).Abs()), word),
			"start time synchronisation there (chrony, systemd-timesyncd); safety does not rest on it, times in the history do")
	}
}
