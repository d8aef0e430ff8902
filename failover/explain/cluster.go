package explain

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Cluster is what one node knows of its cluster.
type Cluster struct {
	Primary  pgcluster.NodeID
	Open     bool   // clients may write to it, as agreed on
	K        int    // standbys that a commit waits for
	Obstacle Fact   // why writes wait; nil if they do not
	Rescue   Rescue // what would let them go on
	Held     *Held
	Pause    *Pause
	IfDies   []Loss
	Group    Group
	Nodes    []Node
	Bounds   Bounds

	LostSlots []LostSlot
	Backups   *Backups // nil: none are taken
	Upgraded  *Upgraded
	Now       time.Time
}

// Rescue is what lets writes go on that wait.
type Rescue struct {
	Missing   []pgcluster.NodeID // silent nodes: one may be enough
	Forbidden []pgcluster.NodeID // are there, and could be promoted but for nofailover
	Command   string             // the last resort, and what is known to be lost by it
	Loss      string
}

// Loss is what would follow if a node died.
type Loss struct {
	Node    pgcluster.NodeID
	Outcome Outcome
}

// Group is the Raft group as one node knows it.
type Group struct {
	Confirmed bool               // the node is in touch with the leader
	Leader    pgcluster.NodeID   // "" if unknown
	Voters    int                // that there are
	Silent    []pgcluster.NodeID // voters that do not report
	Removed   bool               // all of Silent were removed, and Raft lets them go by itself
	Joining   []pgcluster.NodeID // do not vote yet
}

// Bounds beyond which something is found.
type Bounds struct {
	Gap     pgcluster.LSN // of a standby behind the primary
	Hung    time.Duration // of a disk or PostgreSQL that does not answer
	Refused time.Duration // of a PostgreSQL that lets nobody connect
}

const (
	diskWarning  = 10 // percent free
	diskCritical = 5
	diskWatched  = 30 // below it, the rate counts too: above, it may be a copy or an import that ends
	fullWarning  = 4 * time.Hour
	fullCritical = 30 * time.Minute
	maxReplay    = 10 * time.Second
	maxClock     = time.Second
)

// Findings tells what is wrong or soon will be, the worst first.
func Findings(c Cluster) []Finding {
	x := examination{Cluster: c}
	x.group()
	x.cluster()
	for _, n := range c.Nodes {
		x.certificate(n)
		if x.node(n); n.Seen() {
			x.report(n)
		}
	}
	x.clocks()
	x.links()
	x.lostSlots()
	x.backups()
	x.upgraded()
	SortFindings(x.found)
	return x.found
}

type examination struct {
	Cluster

	found []Finding
}

func (x *examination) add(c Code, sev Severity, id pgcluster.NodeID, problem, do string) {
	x.found = append(x.found, Finding{Code: c, Severity: sev, Node: id, Problem: problem, Do: do})
}

// start says how nodes come back that are not heard.
func (x *examination) start(ids []pgcluster.NodeID, between string) string {
	if expired := x.expired(ids); len(expired) > 0 {
		return "renew the certificate of " + List(expired)
	}
	var names []string
	for _, id := range ids {
		if !slices.ContainsFunc(x.Nodes, func(n Node) bool { return n.ID == id && n.left() }) {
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

// group looks at the votes in Raft, and at its leader.
func (x *examination) group() {
	g := x.Group
	there, majority := g.Voters-len(g.Silent), g.Voters/2+1
	restart := "add a node, or a witness: pgctl node add NAME=HOST/witness"
	if len(g.Silent) > 0 {
		restart = x.start(g.Silent, " or ")
	}
	if !g.Confirmed {
		do := "wait: enough voters are there, and elect a leader within seconds; if none is, fix the network between them: pgctl doctor shows which node reaches which"
		if there < majority {
			do = restart + "; the cluster then goes on by itself"
		}
		x.add(CodeNoLeader, SeverityCritical, "", "no Raft leader is heard: no failover can begin, and no change be made", do)
	}
	for _, id := range g.Joining {
		x.add(CodeNotVoting, SeverityWarning, id, "does not vote in Raft",
			"wait: a new node votes once it is stable; if it stays so, see the log of its xpd")
	}
	switch {
	case g.Voters == 0:
	case there < majority:
		x.add(CodeFewVoters, SeverityCritical, "", fmt.Sprintf("%d of %d votes are there, and a majority needs %d", there, g.Voters, majority),
			restart+"; only if they never return: xpd recover on a node that is left makes a new group")
	case there == majority && g.Removed:
		x.add(CodeFewVoters, SeverityWarning, "", fewVotes(there, g.Voters), "wait: "+List(g.Silent)+" was removed, and Raft lets it go by itself")
	case there == majority:
		x.add(CodeFewVoters, SeverityWarning, "", fewVotes(there, g.Voters), restart)
	}
	if g.Leader != "" && g.Leader == x.Primary && g.Voters > 1 {
		x.add(CodeLeaderPlace, SeverityWarning, g.Leader, "leads the Raft group and is the primary: the loss of one host would take both",
			"wait: leadership is moved away by itself; if it stays, no other node is well enough: see the findings about them")
	}
}

func fewVotes(there, voters int) string {
	return fmt.Sprintf("only as many votes are there as a majority needs: %d of %d", there, voters)
}

// cluster looks at what holds for all nodes.
func (x *examination) cluster() {
	if x.Obstacle != nil {
		x.add(CodeNoWrites, SeverityCritical, "", "no writes: "+x.Obstacle.String(), x.unblock())
	}
	if x.Held != nil {
		x.add(CodeHeld, SeverityCritical, "", "a failover is held back: "+x.Held.String(), x.begin())
	}
	if p := x.Pause; p != nil {
		x.add(CodePaused, SeverityWarning, "", fmt.Sprintf("paused until %s: %s", Time(p.Until), p.Reason),
			"pgctl resume, once what it was for is done; it ends by itself then")
	}
	for _, loss := range x.IfDies {
		if !loss.Outcome.Safe() && x.Pause == nil {
			do := "bring back the nodes that are missing, or add one: pgctl node add"
			if o, is := loss.Outcome.(TakeOver); is && len(o.Unready) > 0 {
				do = "see the findings about " + List(o.Candidates)
			}
			x.add(CodeNotSpare, SeverityWarning, loss.Node, "if it dies now: "+loss.Outcome.String(), do)
		}
	}
}

// begin says how a failover begins that is held back.
func (x *examination) begin() string {
	switch h := *x.Held; {
	case h.Fenced:
		return "pgctl switchover, and a standby takes over; or, once it may serve again: pgctl unfence " + string(x.Primary)
	case h.Pause != nil:
		return "pgctl resume, and a failover begins"
	case h.Wait > 0:
		return "wait: it begins by itself"
	}
	return "fix what keeps the standbys from taking over, or the primary"
}

// unblock says how writes go on.
func (x *examination) unblock() string {
	if x.Held != nil && (x.Held.Fenced || x.Held.Pause != nil) {
		return x.begin()
	}
	if full := x.full(); slices.Contains(full, x.Primary) && len(full) > 1 {
		return "make room on the disk of " + List(full) + ": make it larger, or delete what is not PostgreSQL's; writes then go on by themselves"
	}
	switch o := x.Obstacle.(type) {
	case Locked:
		return o.remedy()
	case RefusesWrites:
		if o.Disk {
			return "make room on the disk of " + string(o.Node) + "; a standby that has room takes over by itself"
		}
	case AwaitsBarrier, InPhase:
		if len(x.Rescue.Missing) == 0 {
			return "wait: pgctl status -w shows how far it is"
		}
	}
	var do []string
	if len(x.Rescue.Missing) > 0 {
		between := " or "
		if _, all := x.Obstacle.(NotStarted); all {
			between = " and "
		}
		do = append(do, x.start(x.Rescue.Missing, between)+"; writes then go on by themselves")
	}
	if down := x.down(); len(do) == 0 && len(down) > 0 {
		do = append(do, "read pg/log/postgres.log on "+List(down)+"; xpd starts PostgreSQL again by itself")
	}
	for _, id := range x.Rescue.Forbidden {
		do = append(do, fmt.Sprintf("pgctl node set %s nofailover=false lets it be promoted", id))
	}
	if x.Rescue.Command != "" {
		do = append(do, fmt.Sprintf("only if nobody can: pgctl plan failover, then %s (%s)", x.Rescue.Command, x.Rescue.Loss))
	}
	if len(do) == 0 {
		return "watch pgctl status -w; if nothing moves, see the findings about nodes, and the log of xpd there"
	}
	return strings.Join(do, "; ")
}

// down lists the nodes whose PostgreSQL has ended, though people want it to run.
func (x *examination) down() []pgcluster.NodeID {
	var out []pgcluster.NodeID
	for _, n := range x.Nodes {
		if n.down() && n.Absent == nil {
			out = append(out, n.ID)
		}
	}
	return out
}

// clocks compares the clocks of the nodes that are heard.
func (x *examination) clocks() {
	var all []time.Duration
	for _, n := range x.Nodes {
		if n.Clock != nil {
			all = append(all, *n.Clock)
		}
	}
	if len(all) < 2 {
		return
	}
	slices.Sort(all)
	if all[len(all)-1]-all[0] <= maxClock {
		return
	}
	usual := all[(len(all)-1)/2]
	for _, n := range x.Nodes {
		if n.Clock == nil || (*n.Clock-usual).Abs() <= maxClock {
			continue
		}
		word := "ahead of"
		if *n.Clock < usual {
			word = "behind"
		}
		x.add(CodeClock, SeverityWarning, n.ID, fmt.Sprintf("its clock is %s %s those of other nodes", Tenths((*n.Clock-usual).Abs()), word),
			"start time synchronisation there (chrony, systemd-timesyncd); safety does not rest on it, times in the history do")
	}
}
