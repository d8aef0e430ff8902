package activity

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Limit is the main bottleneck for requests.
type Limit struct {
	Kind Kind             `json:"kind"`
	Node pgcluster.NodeID `json:"node,omitempty"` // the node to investigate
	Says string           `json:"says"`
	Do   string           `json:"do,omitempty"`
}

// Kind is the machine-readable type of a bottleneck.
type Kind string

// Kinds of bottlenecks.
const (
	None          Kind = "none"
	NoPrimary     Kind = "primary"
	LockQueue     Kind = "locks"
	FullPool      Kind = "pool"
	NoConnections Kind = "connections"
	SlowStandby   Kind = "standby"
	SlowDisk      Kind = "disk"
	SlowNetwork   Kind = "network"
	BusyHost      Kind = "processor"
	SlowWork      Kind = "statements"
	InService     Kind = "service"
	Silent        Kind = "silent"
)

const (
	busyHostThreshold = 0.9         // CPU utilization from which a host counts as busy
	longLockWait      = time.Second // shorter lock waits are normal
)

// findBottleneck prefers causes to their symptoms, and problems of xpd's requests to those of other applications.
func (p Picture) findBottleneck() Limit {
	slow := slices.DeleteFunc(slices.Clone(p.Nodes), func(n Judged) bool { return !n.Slow })
	stopped := slices.IndexFunc(p.Findings, func(f finding.Finding) bool {
		return f.Code == explain.CodeNoWrites || f.Code == explain.CodePlannedPause
	})
	locked, isLocked := p.diagnoseLockQueue(func(b Block) bool { return b.blocksService() && b.longestWait() >= longLockWait })
	switch {
	case stopped >= 0 && isLocked:
		return locked
	case stopped >= 0:
		return Limit{NoPrimary, p.Primary, p.Findings[stopped].Problem, p.Findings[stopped].Do}
	case len(slow) > 0:
		// A busy CPU is the diagnosis of last resort, so an unresponsive node takes precedence.
		if l := p.diagnoseSlowNodes(slow); l.Kind != BusyHost || len(p.Unanswered) == 0 {
			return l
		}
	}
	if i := slices.IndexFunc(p.Unanswered, func(u Unanswered) bool { return !slices.Contains(p.absent, u.Node) }); i >= 0 {
		u := p.Unanswered[i]
		return Limit{Silent, u.Node, fmt.Sprintf("%s does not say what it does with requests: %s", u.Node, u.Why), "look at its host, and at the log of its xpd; pgctl doctor shows who still reaches it"}
	}
	if l, ok := p.diagnoseLockQueue(func(b Block) bool { return b.longestWait() >= longLockWait && !b.isAdvisoryOnly() }); ok {
		return l
	}
	if l, ok := p.diagnoseConnectionLimit(); ok {
		return l
	}
	return p.describeNoBottleneck()
}

func (p Picture) describeNoBottleneck() Limit {
	var rate float64
	var p95 time.Duration
	for _, n := range p.Nodes {
		rate, p95 = rate+n.Requests.PerSecond, max(p95, n.Requests.P95)
	}
	if rate == 0 {
		return Limit{Kind: None, Says: "no requests come in"}
	}
	says := fmt.Sprintf("nothing holds requests up: of %s a second, 95 %% take at most %s", Rate(rate), words.Brief(p95))
	if part, _ := largestPart(p.Nodes...); part != "" {
		says += "; the largest part of that is " + Label(part)
	}
	return Limit{Kind: None, Says: says}
}

// diagnoseSlowNodes names the main wait on the node with the most waiting requests.
func (p Picture) diagnoseSlowNodes(slow []Judged) Limit {
	worst := slices.MaxFunc(slow, func(a, b Judged) int { return cmp.Compare(sum(a.requestsByPart), sum(b.requestsByPart)) })
	part, _ := largestPart(worst)
	alike := slices.DeleteFunc(slow, func(n Judged) bool { own, _ := largestPart(n); return own != part })
	var ids []pgcluster.NodeID
	for _, n := range alike {
		ids = append(ids, n.Node.Node)
	}
	_, share := largestPart(alike...)
	l := p.diagnosePart(part, worst)
	l.Says += fmt.Sprintf("; that is %.0f %% of the time of requests on %s", 100*share, explain.List(ids))
	return l
}

// diagnosePart explains why the requests of n spend their time on part.
func (p Picture) diagnosePart(part Part, n Judged) Limit {
	id, primary := n.Node.Node, p.primaryNode()
	switch part {
	case Locks:
		if l, ok := p.diagnoseLockQueue(Block.blocksService); ok {
			return l
		}
		return Limit{LockQueue, p.Primary, "many short waits for locks on " + string(p.Primary), "see which statements run beside xpd's, and have them lock less or run at another time"}
	case Connection:
		return p.diagnoseConnectionWait(n)
	case Standby:
		return p.diagnoseSlowStandbys()
	case Flush:
		return Limit{SlowDisk, p.Primary, "the disk of " + string(p.Primary) + " is slow to flush WAL", "see what else writes to it; pgctl switchover moves the primary to another host"}
	case Disk:
		return Limit{SlowDisk, p.Primary, "PostgreSQL on " + string(p.Primary) + " waits for pages from its disk", "see which statements read much; pgctl tune says whether more memory would help"}
	case Lookup, Insert:
		switch {
		case primary.Postgres == nil:
			return Limit{Silent, p.Primary, "PostgreSQL on " + string(p.Primary) + " is slow, and does not say what it waits for", "look at that host; pgctl why says whether a failover is near"}
		case primary.Busy >= busyHostThreshold:
			return p.diagnoseBusyHost(primary)
		}
		return Limit{SlowWork, p.Primary, fmt.Sprintf("each %s takes long in PostgreSQL on %s", Label(part), p.Primary), "pgctl tune checks and pgctl tune queries look for bloat and for missing indexes"}
	case Network, Processor:
	}
	switch {
	case n.Busy >= busyHostThreshold:
		return p.diagnoseBusyHost(n)
	case part != Network:
		return Limit{InService, id, "xpd on " + string(id) + " itself, though its host has processors free", "look for callers that send their bodies slowly, and for a CPU quota of xpd's service or container"}
	case primary.Busy >= busyHostThreshold:
		return p.diagnoseBusyHost(primary)
	}
	return Limit{SlowNetwork, id, fmt.Sprintf("the way from xpd on %s to PostgreSQL on %s", id, p.Primary), "look at the network between them; pgctl tune checks counts packets that were sent again"}
}

// primaryNode returns the primary's activity, or the zero value if the primary did not respond.
func (p Picture) primaryNode() Judged {
	if i := slices.IndexFunc(p.Nodes, func(n Judged) bool { return n.Node.Node == p.Primary }); i >= 0 {
		return p.Nodes[i]
	}
	return Judged{}
}

func (p Picture) diagnoseBusyHost(n Judged) Limit {
	l := Limit{BusyHost, n.Node.Node, fmt.Sprintf("the processors of %s are %.0f %% busy", n.Node.Node, 100*n.Busy), "see with top on that host what uses them; spread requests over more nodes, or give it more processors"}
	if n.Postgres != nil {
		if i := slices.IndexFunc(n.Postgres.Statements, func(s Statement) bool { return !s.Service && s.Wait == "" && s.Sessions >= 0.5 }); i >= 0 {
			l.Do = fmt.Sprintf("a statement of %s keeps them busy: have it run on a standby, or at another time", n.Postgres.Statements[i].Who)
		}
	}
	return l
}

func (p Picture) diagnoseConnectionWait(n Judged) Limit {
	id, l, w := n.Node.Node, n.Lookups, n.Writes
	if l.Carried.Primary+w.Carried.Primary > l.Carried.Connection+w.Carried.Connection {
		return Limit{NoPrimary, id, string(id) + " finds no primary that takes its work", "pgctl why says what is missing"}
	}
	poolHasRoom := n.Pool.InUse < n.Pool.Size-1 // One connection may be in transit between two users.
	if l, ok := p.diagnoseConnectionLimit(); ok && poolHasRoom {
		return l
	}
	if poolHasRoom && !n.Pool.Exhausted {
		return Limit{NoConnections, id, fmt.Sprintf("%s is slow to get new connections to PostgreSQL on %s", id, p.Primary), "read PostgreSQL's log there, and look at the network between them"}
	}
	says := fmt.Sprintf("the pool of %s is exhausted: %s", id, explain.Exhausted(n.Pool))
	if l, ok := p.diagnoseLockQueue(func(b Block) bool { return b.blocksService() && len(b.Waiting) >= n.Pool.Size/2 }); ok {
		l.Says += ", and so " + says
		return l
	}
	return Limit{FullPool, id, says, explain.MendPool(n.Pool)}
}

func (p Picture) diagnoseConnectionLimit() (Limit, bool) {
	s := p.primaryNode().Postgres
	if s == nil || s.Connections < s.Allowed {
		return Limit{}, false
	}
	return Limit{
		NoConnections, p.Primary, fmt.Sprintf("PostgreSQL on %s has no connection left: all %d are taken", p.Primary, s.Allowed),
		"end sessions that are left open, or lower the pools of applications; pgctl doctor names who has most",
	}, true
}

func (p Picture) diagnoseSlowStandbys() Limit {
	l := Limit{Kind: SlowStandby, Says: "commits wait for a slow standby", Do: "pgctl status shows the standbys; look at their disks and network"}
	s := p.primaryNode().Postgres
	if s == nil || len(s.Standbys) == 0 {
		return l
	}
	var ids []pgcluster.NodeID
	var lags []string
	for _, standby := range s.Standbys {
		ids, lags = append(ids, standby.Node), append(lags, fmt.Sprintf("%s takes up to %s", standby.Node, words.Brief(standby.Longest)))
	}
	l.Says, l.Do = l.Says+": "+strings.Join(lags, ", "), explain.MendStandby(ids)
	return l
}

// diagnoseLockQueue describes the first lock queue that matches, starting with the primary's queues.
func (p Picture) diagnoseLockQueue(matches func(Block) bool) (Limit, bool) {
	for _, n := range append([]Judged{p.primaryNode()}, p.Nodes...) {
		i := slices.IndexFunc(n.Blocks, matches)
		if i < 0 {
			continue
		}
		b, id := n.Blocks[i], n.Node.Node
		h := b.Holder
		holder, do := fmt.Sprintf("session %d of %s, %s for %s,", h.PID, h.Who, h.State, words.Elapsed(h.For)), explain.MendLock(id, h.PID)
		switch {
		case h.PID == 0:
			holder = "a prepared transaction"
		case h.State == "": // This is not a client session, but the WAL replay of a standby.
			holder, do = fmt.Sprintf("PostgreSQL's %s process", h.User), "end the transaction on the primary that has the lock"
		case h.Service:
			do = "wait for that work of xpd's to end, or stop the import or change that it is for"
		}
		says := fmt.Sprintf("a lock queue on %s: %s holds up %s", id, holder, words.Counted(len(b.Waiting), "session"))
		if !b.blocksService() {
			says += ", none of them xpd's"
		}
		if table := b.Waiting[0].Table; table != "" {
			says += ", at table " + table
		}
		return Limit{LockQueue, id, says, do}, true
	}
	return Limit{}, false
}

// Rate formats a possibly fractional number of requests or sessions.
func Rate(n float64) string { return words.Significant(float64(int64(n*100+0.5))/100, 2) }

// Headline returns the one-line summary. If there is no bottleneck but there are findings, it leads with the worst
// finding.
func (p Picture) Headline() string {
	switch {
	case p.Limit.Kind != None:
		return "limit: " + p.Limit.Says
	case len(p.Findings) > 0:
		f := p.Findings[0]
		return fmt.Sprintf("%s: %s; as yet, %s", p.Level(), strings.TrimPrefix(string(f.Node)+": "+f.Problem, ": "), p.Limit.Says)
	}
	return "ok: " + p.Limit.Says
}
