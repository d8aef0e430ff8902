package activity

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Picture is a snapshot of the activity of all nodes, with the resulting bottleneck.
type Picture struct {
	Limit      Limit             `json:"limit"`
	Findings   []finding.Finding `json:"findings"` // warnings and critical findings, worst first
	Primary    pgcluster.NodeID  `json:"primary"`
	Nodes      []Judged          `json:"nodes"`
	Unanswered []Unanswered      `json:"unanswered"`

	absent []pgcluster.NodeID // nodes that are expected to be down, for example for maintenance
}

// Unanswered is a node that did not respond.
type Unanswered struct {
	Node pgcluster.NodeID `json:"node"`
	Why  string           `json:"error"`
}

// Judged is a node's evaluated activity: its sample, with a breakdown of its request time.
type Judged struct {
	Node

	// Time is the share of the request time for each part (a category such as locks or WAL flush), and is empty without requests.
	// Queued requests are attributed to the stage of the batch ahead of them, because a long queue would otherwise hide its own cause.
	Time   map[Part]float64 `json:"time"`
	Turn   float64          `json:"turn"`   // the share of the request time that was spent queued
	Slow   bool             `json:"slow"`   // the node's requests take about 50 ms or longer, or are stuck
	Blocks []Block          `json:"blocks"` // the lock queues in the node's PostgreSQL

	requestsByPart map[Part]float64 // like Time, but as average numbers of requests
}

// slowRequest is the latency from which requests count as slow. It is ten times the usual latency.
const slowRequest = 50 * time.Millisecond

// Judge combines simultaneous samples of the nodes and determines the bottleneck.
func Judge(primary pgcluster.NodeID, findings []finding.Finding, nodes []Node, unanswered []Unanswered) Picture {
	p := Picture{Primary: primary, Findings: []finding.Finding{}, Nodes: []Judged{}, Unanswered: append([]Unanswered{}, unanswered...)}
	for _, f := range findings {
		if f.Severity != finding.SeverityNotice {
			p.Findings = append(p.Findings, f)
		}
		if f.Code == explain.CodeAbsent {
			p.absent = append(p.absent, f.Node)
		}
	}
	var server Server
	var lookups, writes float64
	for _, n := range nodes {
		lookups, writes = lookups+n.Lookups.Sessions, writes+n.Writes.Sessions
		if n.Node == primary && n.Postgres != nil {
			server = *n.Postgres
		}
	}
	inLookups, inWrites := splitDatabaseTime(server.Lookups, lookups, Lookup), splitDatabaseTime(server.Writes, writes, Insert)
	for _, n := range nodes {
		p.Nodes = append(p.Nodes, evaluateNode(n, inLookups, inWrites))
	}
	p.Limit = p.findBottleneck()
	return p
}

// splitDatabaseTime divides the time for which xpd's request batches held database sessions into shares per part. The argument
// held is the average number of these sessions, and observed is the number that PostgreSQL reported for each part. The
// time that PostgreSQL did not observe is attributed to the network. If PostgreSQL was not sampled, all time is
// attributed to work, which is the part for executing the statements: Lookup or Insert.
func splitDatabaseTime(observed map[Part]float64, held float64, work Part) map[Part]float64 {
	if observed == nil {
		return map[Part]float64{work: 1}
	}
	total := max(held, sum(observed))
	if total == 0 {
		return nil
	}
	shares := map[Part]float64{Network: 1 - sum(observed)/total}
	for part, n := range observed {
		shares[part] += n / total
	}
	return shares
}

// sum adds up the values of all parts.
func sum(parts map[Part]float64) float64 {
	total := 0.0
	for _, part := range Parts() {
		total += parts[part]
	}
	return total
}

// evaluateNode computes a node's time breakdown and lock queues. inLookups and inWrites are the shares per part of the
// time that lookups and writes spent in the database.
func evaluateNode(n Node, inLookups, inWrites map[Part]float64) Judged {
	j := Judged{Node: n, Time: map[Part]float64{}, Blocks: []Block{}, requestsByPart: map[Part]float64{}}
	add := func(q Queues, inDatabase map[Part]float64) {
		for _, s := range []Steps{q.Carried, q.Behind} {
			j.requestsByPart[Processor] += s.Here
			j.requestsByPart[Connection] += s.Primary + s.Connection
			for part, share := range inDatabase {
				j.requestsByPart[part] += s.Database * share
			}
		}
	}
	add(n.Lookups, inLookups)
	add(n.Writes, inWrites)
	j.requestsByPart[Processor] += max(0, n.Requests.UnderWay-sum(j.requestsByPart))
	if total := sum(j.requestsByPart); total > 0 {
		j.Turn = (n.Lookups.Behind.sum() + n.Writes.Behind.sum()) / total
		for _, part := range Parts() {
			j.Time[part] = j.requestsByPart[part] / total
		}
	}

	// Hanging requests do not appear in the percentiles yet. By Little's law, they show in the number of requests in
	// flight.
	r := n.Requests
	hang := r.UnderWay >= 1 && r.UnderWay >= r.PerSecond*slowRequest.Seconds()
	tail := r.P95 >= slowRequest && r.PerSecond*Window.Seconds() > 20 // With fewer requests, p95 is a single request.
	j.Slow = r.UnderWay > 0 && (hang || tail || r.P50 >= slowRequest)
	if n.Postgres != nil {
		j.Blocks = findLockQueues(n.Postgres.Sessions)
	}
	return j
}

// largestPart returns the part that takes the most time on these nodes, and its share.
func largestPart(nodes ...Judged) (Part, float64) {
	totals := map[Part]float64{}
	for _, n := range nodes {
		for part, requests := range n.requestsByPart {
			totals[part] += requests
		}
	}
	part := slices.MaxFunc(Parts(), func(a, b Part) int { return cmp.Compare(totals[a], totals[b]) })
	if totals[part] == 0 {
		return "", 0
	}
	return part, totals[part] / sum(totals)
}

// Level returns the overall status: ok, warning or critical.
func (p Picture) Level() string {
	level := finding.Verdict(p.Findings)
	if level == "ok" && p.Limit.Kind != None {
		return string(finding.SeverityWarning)
	}
	return level
}

// Running returns the statements of all nodes, the busiest first.
func (p Picture) Running() []On[Statement] {
	var statements []On[Statement]
	for _, n := range p.Nodes {
		if n.Postgres != nil {
			for _, s := range n.Postgres.Statements {
				statements = append(statements, On[Statement]{n.Node.Node, s})
			}
		}
	}
	slices.SortStableFunc(statements, func(a, b On[Statement]) int { return cmp.Compare(b.It.Sessions, a.It.Sessions) })
	return statements
}

// Lasting returns the sessions of all nodes that have been in a transaction for at least a second and are not part of a
// lock queue, oldest first.
func (p Picture) Lasting() []On[Session] {
	var sessions []On[Session]
	for _, n := range p.Nodes {
		if n.Postgres == nil {
			continue
		}
		for _, s := range n.Postgres.Sessions {
			holds := func(b Block) bool { return b.Holder.PID == s.PID }
			if s.For >= time.Second && len(s.BlockedBy) == 0 && !slices.ContainsFunc(n.Blocks, holds) {
				sessions = append(sessions, On[Session]{n.Node.Node, s})
			}
		}
	}
	slices.SortStableFunc(sessions, func(a, b On[Session]) int { return cmp.Compare(b.It.For, a.It.For) })
	return sessions
}

// On pairs a statement or a session with the node on which it runs.
type On[T any] struct {
	Node pgcluster.NodeID
	It   T // the statement or session
}
