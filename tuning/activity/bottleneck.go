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
	Says string           `json:"says"`           // the description of the bottleneck
	Do   string           `json:"do,omitempty"`   // the suggested fix; empty if Kind is None
}

// Kind is the machine-readable type of a bottleneck.
type Kind string

// Kinds of bottlenecks.
const (
	None          Kind = "none"        // there is no bottleneck
	NoPrimary     Kind = "primary"     // no primary accepts writes
	LockQueue     Kind = "locks"       // sessions wait for locks
	FullPool      Kind = "pool"        // a node's connection pool is exhausted
	NoConnections Kind = "connections" // max_connections is reached, or connecting is slow
	SlowStandby   Kind = "standby"     // commits wait for a synchronous standby
	SlowDisk      Kind = "disk"        // the primary's disk is slow
	SlowNetwork   Kind = "network"     // the network between a node and the primary is slow
	BusyHost      Kind = "processor"   // a host's CPUs are saturated
	SlowWork      Kind = "statements"  // xpd's own lookups or inserts are slow in PostgreSQL
	InService     Kind = "service"     // requests spend their time in xpd, although CPUs are idle
	BackgroundJob Kind = "job"         // one of xpd's background jobs delays requests
	Silent        Kind = "silent"      // unknown, because a node or its PostgreSQL does not respond
)

const (
	busyHostThreshold = 0.9         // CPU utilization from which a host counts as busy
	longLockWait      = time.Second // shorter lock waits are normal
)

// findBottleneck returns the main bottleneck in the cluster snapshot p. It prefers causes to their symptoms, and problems
// of xpd's requests to those of other applications.
func (p Picture) findBottleneck() Limit {
	slow := slices.DeleteFunc(slices.Clone(p.Nodes), func(n Judged) bool { return !n.Slow })
	noWritesIndex := slices.IndexFunc(p.Findings, func(f finding.Finding) bool {
		return f.Code == explain.CodeNoWrites || f.Code == explain.CodePlannedPause
	})
	locked, isLocked := p.diagnoseLockQueue(func(b Block) bool {
		// A commit that waits for the standbys keeps its locks, so its queue is only a symptom of blocked writes.
		return b.blocksService() && b.longestWait() >= longLockWait && !strings.HasSuffix(b.Holder.Wait, "SyncRep")
	})
	switch {
	case noWritesIndex >= 0 && isLocked:
		return locked
	case noWritesIndex >= 0:
		return Limit{NoPrimary, p.Primary, p.Findings[noWritesIndex].Problem, p.Findings[noWritesIndex].Do}
	case len(slow) > 0:
		// A busy CPU is the diagnosis of last resort, so an unresponsive node takes precedence.
		if l := p.diagnoseSlowNodes(slow); l.Kind != BusyHost || len(p.Unanswered) == 0 {
			if job, ok := p.diagnoseJobs(); ok {
				l.Says += "; a possible cause: " + job.Says
			}
			return l
		}
	}
	if i := slices.IndexFunc(p.Unanswered, func(u Unanswered) bool { return !slices.Contains(p.absent, u.Node) }); i >= 0 {
		u := p.Unanswered[i]
		return Limit{
			Silent, u.Node, fmt.Sprintf("%s did not report its activity: %s", u.Node, u.Why),
			"check the node's host and its xpd log; pgctl doctor shows which nodes can still reach the node",
		}
	}
	if l, ok := p.diagnoseLockQueue(func(b Block) bool { return b.longestWait() >= longLockWait && !b.isAdvisoryOnly() }); ok {
		return l
	}
	if l, ok := p.diagnoseConnectionLimit(); ok {
		return l
	}
	if l, ok := p.diagnoseJobs(); ok {
		return l
	}
	return p.describeNoBottleneck()
}

// diagnoseJobs returns a bottleneck and true if the background jobs of a node delay requests despite the throttle.
func (p Picture) diagnoseJobs() (Limit, bool) {
	i := slices.IndexFunc(p.Nodes, func(n Judged) bool { return n.Jobs != nil && n.Jobs.Slowing })
	if i < 0 {
		return Limit{}, false
	}
	n := p.Nodes[i].Node
	return Limit{
		BackgroundJob, n.Node, fmt.Sprintf("background work on %s slows requests: %s", n.Node, n.Jobs),
		"wait for the job to finish, or run imports, feeds and backups at a quieter time",
	}, true
}

func (p Picture) describeNoBottleneck() Limit {
	var rate float64
	var p95 time.Duration
	for _, n := range p.Nodes {
		rate, p95 = rate+n.Requests.PerSecond, max(p95, n.Requests.P95)
	}
	if rate == 0 {
		return Limit{Kind: None, Says: "no requests are arriving"}
	}
	description := fmt.Sprintf("no bottleneck: %s requests per second, with a p95 latency of at most %s", Rate(rate), words.PreciseDuration(p95))
	if part, _ := largestPart(p.Nodes...); part != "" {
		description += "; the largest share of the request time is " + Label(part)
	}
	return Limit{Kind: None, Says: description}
}

// diagnoseSlowNodes names the main wait on the node with the most waiting requests. slow has the evaluated activity of the slow nodes.
func (p Picture) diagnoseSlowNodes(slow []Judged) Limit {
	worst := slices.MaxFunc(slow, func(a, b Judged) int { return cmp.Compare(sum(a.requestsByPart), sum(b.requestsByPart)) })
	part, _ := largestPart(worst)
	sameCause := slices.DeleteFunc(slow, func(n Judged) bool { own, _ := largestPart(n); return own != part })
	var ids []pgcluster.NodeID
	for _, n := range sameCause {
		ids = append(ids, n.Node.Node)
	}
	_, share := largestPart(sameCause...)
	l := p.diagnosePart(part, worst)
	l.Says += fmt.Sprintf("; this accounts for %.0f %% of the request time on %s", 100*share, explain.List(ids))
	return l
}

// diagnosePart explains why the requests of node n spend their time on part, a category of time such as locks or WAL flush.
func (p Picture) diagnosePart(part Part, n Judged) Limit {
	id, primary := n.Node.Node, p.primaryNode()
	switch part {
	case Locks:
		if l, ok := p.diagnoseLockQueue(Block.blocksService); ok {
			return l
		}
		return Limit{
			LockQueue, p.Primary, "many short lock waits on " + string(p.Primary),
			"find the statements that run concurrently with xpd's statements, and make them take fewer locks or run at another time",
		}
	case Connection:
		return p.diagnoseConnectionWait(n)
	case Standby:
		return p.diagnoseSlowStandbys()
	case Flush:
		return Limit{
			SlowDisk, p.Primary, "the disk of " + string(p.Primary) + " is slow to flush WAL",
			"check which other processes write to the disk, or move the primary to another host with pgctl switchover",
		}
	case Disk:
		return Limit{
			SlowDisk, p.Primary, "PostgreSQL on " + string(p.Primary) + " waits for pages from its disk",
			"find the statements that read the most data; pgctl tune shows whether more memory would help",
		}
	case Lookup, Insert:
		switch {
		case primary.Postgres == nil:
			return Limit{
				Silent, p.Primary, "PostgreSQL on " + string(p.Primary) + " is slow, and its wait events could not be sampled",
				"check the primary's host; pgctl why shows whether a failover is imminent",
			}
		case primary.Busy >= busyHostThreshold:
			return p.diagnoseBusyHost(primary)
		}
		return Limit{
			SlowWork, p.Primary, fmt.Sprintf("each %s is slow in PostgreSQL on %s", Label(part), p.Primary),
			"run pgctl tune checks and pgctl tune queries to find bloat and missing indexes",
		}
	case Network, Processor:
	}
	switch {
	case n.Busy >= busyHostThreshold:
		return p.diagnoseBusyHost(n)
	case part != Network:
		return Limit{
			InService, id, "requests are slow inside xpd on " + string(id) + ", although the host has idle CPUs",
			"check for clients that send their request bodies slowly, and for a CPU quota on xpd's service or container",
		}
	case primary.Busy >= busyHostThreshold:
		return p.diagnoseBusyHost(primary)
	}
	return Limit{
		SlowNetwork, id, fmt.Sprintf("the network from xpd on %s to PostgreSQL on %s is slow", id, p.Primary),
		"check the network between the two hosts; pgctl tune checks reports TCP retransmissions",
	}
}

// primaryNode returns the primary's activity, or the zero value if the primary did not respond.
func (p Picture) primaryNode() Judged {
	if i := slices.IndexFunc(p.Nodes, func(n Judged) bool { return n.Node.Node == p.Primary }); i >= 0 {
		return p.Nodes[i]
	}
	return Judged{}
}

func (p Picture) diagnoseBusyHost(n Judged) Limit {
	l := Limit{
		BusyHost, n.Node.Node, fmt.Sprintf("the CPUs of %s are %.0f %% busy", n.Node.Node, 100*n.Busy),
		"run top on that host to see which processes use the CPUs; spread the requests over more nodes, or add CPUs to the host",
	}
	if n.Postgres != nil {
		// Look for another application's statement that mostly runs without a wait event and is active at least half of the time.
		if i := slices.IndexFunc(n.Postgres.Statements, func(s Statement) bool { return !s.Service && s.Wait == "" && s.Sessions >= 0.5 }); i >= 0 {
			l.Do = fmt.Sprintf("a statement of %s keeps the CPUs busy: run the statement on a standby, or at another time", n.Postgres.Statements[i].Who)
		}
	}
	return l
}

// diagnoseConnectionWait explains why the requests of node n wait for a connection: there is no primary, max_connections is
// reached, connecting is slow, or the node's pool is exhausted.
func (p Picture) diagnoseConnectionWait(n Judged) Limit {
	id, l, w := n.Node.Node, n.Lookups, n.Writes
	if l.Carried.Primary+w.Carried.Primary > l.Carried.Connection+w.Carried.Connection {
		return Limit{NoPrimary, id, string(id) + " finds no primary that accepts its requests", "run pgctl why to see why no primary is available"}
	}
	poolHasCapacity := n.Pool.InUse < n.Pool.Size-1 // One connection may be in transit between two users.
	if l, ok := p.diagnoseConnectionLimit(); ok && poolHasCapacity {
		return l
	}
	if poolHasCapacity && !n.Pool.Exhausted {
		return Limit{
			NoConnections, id, fmt.Sprintf("%s is slow to open new connections to PostgreSQL on %s", id, p.Primary),
			"check PostgreSQL's log on the primary, and the network between the two hosts",
		}
	}
	description := fmt.Sprintf("the connection pool of %s is exhausted: %s", id, explain.Exhausted(n.Pool))
	if l, ok := p.diagnoseLockQueue(func(b Block) bool { return b.blocksService() && len(b.Waiting) >= n.Pool.Size/2 }); ok {
		l.Says += ", and as a result " + description
		return l
	}
	return Limit{FullPool, id, description, explain.MendPool(n.Pool)}
}

// diagnoseConnectionLimit returns a bottleneck and true if all connections of the primary are in use.
func (p Picture) diagnoseConnectionLimit() (Limit, bool) {
	s := p.primaryNode().Postgres
	if s == nil || s.Connections < s.Allowed {
		return Limit{}, false
	}
	return Limit{
		NoConnections, p.Primary, fmt.Sprintf("PostgreSQL on %s has no free connections: all %d are in use", p.Primary, s.Allowed),
		"close unused sessions, or reduce the connection pools of applications; pgctl doctor shows which clients have the most connections",
	}, true
}

func (p Picture) diagnoseSlowStandbys() Limit {
	l := Limit{Kind: SlowStandby, Says: "commits wait for a slow standby", Do: "check the disks and the network of the standbys, which pgctl status lists"}
	s := p.primaryNode().Postgres
	if s == nil || len(s.Standbys) == 0 {
		return l
	}
	var ids []pgcluster.NodeID
	var lags []string
	for _, standby := range s.Standbys {
		ids, lags = append(ids, standby.Node), append(lags, fmt.Sprintf("%s takes up to %s", standby.Node, words.PreciseDuration(standby.Longest)))
	}
	l.Says, l.Do = l.Says+": "+strings.Join(lags, ", "), explain.MendStandby(ids)
	return l
}

// diagnoseLockQueue describes the first lock queue that matches, starting with the primary's queues. It returns false if
// no queue matches.
func (p Picture) diagnoseLockQueue(matches func(Block) bool) (Limit, bool) {
	for _, n := range append([]Judged{p.primaryNode()}, p.Nodes...) {
		i := slices.IndexFunc(n.Blocks, matches)
		if i < 0 {
			continue
		}
		b, id := n.Blocks[i], n.Node.Node
		h := b.Holder
		holder, remedy := fmt.Sprintf("session %d of %s, %s for %s,", h.PID, h.Who, h.State, words.Elapsed(h.For)), explain.MendLock(id, h.PID)
		switch {
		case h.PID == 0:
			holder = "a prepared transaction"
		case h.State == "": // This is not a client session, but the WAL replay of a standby.
			holder, remedy = fmt.Sprintf("PostgreSQL's %s process", h.User), "end the transaction that holds the lock on the primary"
		case h.Service:
			remedy = "wait for xpd's own operation to finish, or stop the import or change that started the operation"
		}
		description := fmt.Sprintf("a lock queue on %s: %s blocks %s", id, holder, words.CountNoun(len(b.Waiting), "session"))
		if !b.blocksService() {
			description += ", none of which belong to xpd"
		}
		if table := b.Waiting[0].Table; table != "" {
			description += ", on table " + table
		}
		return Limit{LockQueue, id, description, remedy}, true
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
		return "bottleneck: " + p.Limit.Says
	case len(p.Findings) > 0:
		f := p.Findings[0]
		return fmt.Sprintf("%s: %s; so far, %s", p.Level(), strings.TrimPrefix(string(f.Node)+": "+f.Problem, ": "), p.Limit.Says)
	}
	return "ok: " + p.Limit.Says
}
