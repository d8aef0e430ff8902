package activity_test

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/activity"
)

type parts = map[activity.Part]float64

// scenario holds the inputs of activity.Judge for the primary n1 and the standby n2.
type scenario struct {
	n1, n2     activity.Node
	findings   []finding.Finding
	unanswered []activity.Unanswered
}

// newHealthyScenario returns a scenario in which each node serves 100 requests per second with low latency.
func newHealthyScenario() *scenario {
	node := func(id pgcluster.NodeID) activity.Node {
		return activity.Node{
			Node: id, Busy: 0.2, Pool: pgcluster.PoolUse{Size: 16, InUse: 1},
			Requests: activity.Requests{PerSecond: 100, P95: 4 * time.Millisecond, UnderWay: 0.25},
			Writes:   activity.Queues{Carried: activity.Steps{Database: 0.2}, Sessions: 0.2},
			Postgres: &activity.Server{Connections: 20, Allowed: 190, Lookups: parts{}, Writes: parts{}},
		}
	}
	s := &scenario{n1: node("n1"), n2: node("n2")}
	s.n1.Postgres.Writes = parts{activity.Standby: 0.2, activity.Flush: 0.1, activity.Insert: 0.1}
	return s
}

// stallWrites queues the writes of n2 behind a batch in the given step. waits gives the wait events of PostgreSQL
// meanwhile.
func (s *scenario) stallWrites(steps activity.Steps, waits parts) {
	s.n2.Requests = activity.Requests{UnderWay: 50}
	s.n2.Writes = activity.Queues{
		Carried: steps, Sessions: steps.Database,
		Behind: activity.Steps{Here: 49 * steps.Here, Primary: 49 * steps.Primary, Connection: 49 * steps.Connection, Database: 49 * steps.Database},
	}
	s.n1.Postgres.Writes = waits
}

func (s *scenario) stallWritesOn(part activity.Part) {
	s.stallWrites(activity.Steps{Database: 1}, parts{part: 1.2})
}

func (s *scenario) exhaustPool() {
	s.stallWrites(activity.Steps{Connection: 1}, parts{})
	s.n2.Pool = pgcluster.PoolUse{Size: 16, InUse: 16, Holders: []pgcluster.PoolHolder{{Name: "GET /v1/units/…", Count: 16, Longest: 2 * time.Second}}}
}

// addLockQueue adds sessions that have waited for d on a lock of the user ann. If service is true, the sessions belong
// to xpd.
func (s *scenario) addLockQueue(waiting int, service bool, d time.Duration) {
	pg := s.n1.Postgres
	pg.Sessions = []activity.Session{{PID: 7, Who: activity.Who{User: "ann", Program: "psql"}, State: "idle in transaction", For: time.Minute}}
	for i := range waiting {
		pg.Sessions = append(pg.Sessions, activity.Session{PID: 10 + i, Who: activity.Who{Service: service}, For: d, Table: "public.event", BlockedBy: []int{7}})
	}
}

func (s *scenario) evaluate() activity.Picture {
	return activity.Judge("n1", s.findings, []activity.Node{s.n1, s.n2}, s.unanswered)
}

func TestLimit(t *testing.T) {
	t.Parallel()
	noWrites := []finding.Finding{{Code: explain.CodeNoWrites, Severity: finding.SeverityCritical, Problem: "no writes: n1 is silent", Do: "start it"}}
	for _, tt := range []struct {
		name     string
		change   func(*scenario)
		kind     activity.Kind
		wantText string // A part of the headline or of the remedy.
		level    string
	}{
		{"all is well", func(*scenario) {}, activity.None, "ok: no bottleneck: 200 requests per second, with a p95 latency of at most 4 ms; the largest share of the request time is standby acknowledgement", "ok"},
		{"no requests", func(s *scenario) { s.n1.Requests, s.n2.Requests = activity.Requests{}, activity.Requests{} }, activity.None, "no requests are arriving", "ok"},
		{"many fast requests", func(s *scenario) { s.n2.Requests.PerSecond, s.n2.Requests.UnderWay = 20000, 60 }, activity.None, "20,100 requests per second", "ok"},
		{"a harmless job", func(s *scenario) { s.n1.Jobs = &activity.Jobs{Names: []string{"backup"}, Share: 0.9} }, activity.None, "ok:", "ok"},
		{
			"a job that delays requests", func(s *scenario) { s.n2.Jobs = &activity.Jobs{Names: []string{"import"}, Share: 0.05, Slowing: true} },
			activity.BackgroundJob, "background work on n2 slows requests: import (throttled to 5 % of the time)", "warning",
		},
		{"busy processors alone", func(s *scenario) { s.n1.Busy = 1 }, activity.None, "ok:", "ok"},
		{"a notice", func(s *scenario) { s.findings = []finding.Finding{{Severity: finding.SeverityNotice}} }, activity.None, "ok:", "ok"},
		{
			"a disk fills", func(s *scenario) {
				s.findings = []finding.Finding{{Severity: finding.SeverityCritical, Node: "n3", Problem: "it is full"}}
			},
			activity.None, "critical: n3: it is full; so far", "critical",
		},
		{"no primary", func(s *scenario) { s.findings = noWrites }, activity.NoPrimary, "n1 is silent start it", "critical"},
		{"one node finds none", func(s *scenario) { s.stallWrites(activity.Steps{Primary: 1}, parts{}) }, activity.NoPrimary, "n2 finds no primary", "warning"},
		{
			"a lock", func(s *scenario) { s.stallWritesOn(activity.Locks); s.addLockQueue(3, true, time.Second) }, activity.LockQueue,
			"session 7 of ann (psql), idle in transaction for 1 minute, blocks 3 sessions, on table public.event; this accounts for 100 % of the request time on n2", "warning",
		},
		{"a lock that stops writes", func(s *scenario) { s.findings = noWrites; s.addLockQueue(3, true, time.Minute) }, activity.LockQueue, "pg_terminate_backend(7)", "critical"},
		{"a lock of a commit that has no standby", func(s *scenario) {
			s.findings = noWrites
			s.addLockQueue(3, true, time.Minute)
			s.n1.Postgres.Sessions[0].Wait = "IPC:SyncRep"
		}, activity.NoPrimary, "silent", "critical"},
		{"another's lock while no primary is there", func(s *scenario) { s.findings = noWrites; s.addLockQueue(3, false, time.Minute) }, activity.NoPrimary, "silent", "critical"},
		{"a prepared transaction", func(s *scenario) {
			s.addLockQueue(1, true, time.Minute)
			s.n1.Postgres.Sessions[0], s.n1.Postgres.Sessions[1].BlockedBy = activity.Session{}, []int{0}
		}, activity.LockQueue, "ROLLBACK PREPARED", "warning"},
		{"short locks", func(s *scenario) { s.stallWritesOn(activity.Locks) }, activity.LockQueue, "many short lock waits", "warning"},
		{"others wait for a lock", func(s *scenario) { s.addLockQueue(2, false, time.Minute) }, activity.LockQueue, "none of which belong to xpd", "warning"},
		{"on purpose", func(s *scenario) {
			s.addLockQueue(1, false, time.Hour)
			s.n1.Postgres.Sessions[1].Wait = "Lock:advisory"
		}, activity.None, "ok:", "ok"},
		{"for a moment", func(s *scenario) { s.addLockQueue(2, false, time.Millisecond) }, activity.None, "ok:", "ok"},
		{"a slow standby beside their lock", func(s *scenario) {
			s.addLockQueue(2, false, time.Minute)
			s.stallWritesOn(activity.Standby)
			s.n1.Postgres.Standbys = []activity.Sender{{Node: "n2", Longest: 400 * time.Millisecond}}
		}, activity.SlowStandby, "n2 takes up to 400 ms", "warning"},
		{"slow answers, few under way", func(s *scenario) { s.n2.Requests.P95 = time.Second }, activity.SlowStandby, "slow standby", "warning"},
		{"one slow answer of few", func(s *scenario) { s.n2.Requests.PerSecond, s.n2.Requests.P95 = 5, time.Second }, activity.None, "ok:", "ok"},
		{"few, all slow", func(s *scenario) { s.n2.Requests.PerSecond, s.n2.Requests.P50 = 1, time.Second }, activity.SlowStandby, "slow standby", "warning"},
		{"the pool", func(s *scenario) { s.exhaustPool() }, activity.FullPool, "the connection pool of n2 is exhausted: all 16 connections to the primary are in use, 16 by GET /v1/units/… (for up to 2.0 s)", "warning"},
		{"the pool, while others are a little slow", func(s *scenario) { s.exhaustPool(); s.n1.Requests.P95 = time.Second }, activity.FullPool, "100 % of the request time on n2", "warning"},
		{"the pool, by a lock", func(s *scenario) { s.exhaustPool(); s.addLockQueue(16, true, time.Second) }, activity.LockQueue, "and as a result the connection pool of n2 is exhausted", "warning"},
		{"no connection left", func(s *scenario) {
			s.stallWrites(activity.Steps{Connection: 1}, parts{})
			s.n1.Postgres.Connections = 193
		}, activity.NoConnections, "all 190 are in use", "warning"},
		{"none for others", func(s *scenario) { s.n1.Postgres.Connections = 190 }, activity.NoConnections, "all 190 are in use", "warning"},
		{"slow to connect", func(s *scenario) { s.stallWrites(activity.Steps{Connection: 1}, parts{}) }, activity.NoConnections, "n2 is slow to open new connections", "warning"},
		{"WAL", func(s *scenario) { s.stallWritesOn(activity.Flush) }, activity.SlowDisk, "slow to flush", "warning"},
		{"pages", func(s *scenario) { s.stallWritesOn(activity.Disk) }, activity.SlowDisk, "waits for pages", "warning"},
		{"inserts", func(s *scenario) { s.stallWritesOn(activity.Insert) }, activity.SlowWork, "each insert is slow", "warning"},
		{"another's statement takes the processors", func(s *scenario) {
			s.stallWritesOn(activity.Insert)
			s.n1.Busy, s.n1.Postgres.Statements = 0.99, []activity.Statement{{Who: activity.Who{User: "bi"}, Sessions: 4}}
		}, activity.BusyHost, "a statement of bi keeps the CPUs busy", "warning"},
		{"PostgreSQL has nothing to do", func(s *scenario) { s.stallWrites(activity.Steps{Database: 1}, parts{activity.Standby: 0.1}) }, activity.SlowNetwork, "from xpd on n2 to PostgreSQL on n1", "warning"},
		{"PostgreSQL says nothing", func(s *scenario) { s.stallWritesOn(activity.Insert); s.n1.Postgres = nil }, activity.Silent, "its wait events could not be sampled", "warning"},
		{"xpd lacks processors", func(s *scenario) { s.n2.Requests.UnderWay, s.n2.Busy = 80, 0.97 }, activity.BusyHost, "of n2 are 97 % busy", "warning"},
		{"slow callers", func(s *scenario) { s.n2.Requests.UnderWay = 80 }, activity.InService, "send their request bodies slowly", "warning"},
		{"a node hangs, and another is busy", func(s *scenario) {
			s.n2.Requests.UnderWay, s.n2.Busy, s.unanswered = 80, 1, []activity.Unanswered{{Node: "n3"}}
		}, activity.Silent, "n3 did not report its activity", "warning"},
		{"one in maintenance is off", func(s *scenario) {
			s.unanswered, s.findings = []activity.Unanswered{{Node: "n3"}}, []finding.Finding{{Code: explain.CodeAbsent, Severity: finding.SeverityNotice, Node: "n3"}}
		}, activity.None, "no bottleneck", "ok"},
		{"a node hangs", func(s *scenario) { s.unanswered = []activity.Unanswered{{Node: "n3", Why: "no answer"}} }, activity.Silent, "n3 did not report its activity", "warning"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := newHealthyScenario()
			tt.change(s)
			p := s.evaluate()
			if said := p.Headline() + " " + p.Limit.Do; p.Limit.Kind != tt.kind || p.Level() != tt.level || !strings.Contains(said, tt.wantText) {
				t.Errorf("%s, %s: %s\nwant %s, %s: %s", p.Limit.Kind, p.Level(), said, tt.kind, tt.level, tt.wantText)
			}
			if (p.Limit.Do == "") != (tt.kind == activity.None) {
				t.Errorf("what to do: %q", p.Limit.Do)
			}
			for _, n := range p.Nodes {
				whole := 0.0
				for _, share := range n.Time {
					whole += share
				}
				if math.Abs(whole-1) > 1e-9 {
					t.Errorf("the shares of %s add up to %v", n.Node.Node, whole)
				}
			}
		})
	}
}

func TestJudge_time(t *testing.T) {
	t.Parallel()
	s := newHealthyScenario()
	s.n1.Writes, s.n2.Requests.UnderWay = activity.Queues{}, 10
	s.n2.Lookups = activity.Queues{Carried: activity.Steps{Database: 1, Connection: 1}, Sessions: 0.5}
	s.n2.Writes = activity.Queues{Carried: activity.Steps{Database: 4}, Behind: activity.Steps{Database: 3}, Sessions: 1}
	s.n1.Postgres.Lookups, s.n1.Postgres.Writes = parts{activity.Lookup: 0.5}, parts{activity.Standby: 0.5, activity.Flush: 0.25}
	want := parts{
		activity.Connection: 0.1, activity.Lookup: 0.1, activity.Standby: 0.35, activity.Flush: 0.175, activity.Network: 0.175, activity.Processor: 0.1,
		activity.Insert: 0, activity.Locks: 0, activity.Disk: 0,
	}
	got := s.evaluate().Nodes[1]
	if diff := cmp.Diff(want, got.Time, cmpopts.EquateApprox(0, 1e-9)); diff != "" || math.Abs(got.Turn-0.3) > 1e-9 {
		t.Errorf("turn %v, want 0.3; time (-want +got):\n%s", got.Turn, diff)
	}
}

func TestJudge_blocks(t *testing.T) {
	t.Parallel()
	s := newHealthyScenario()
	s.n1.Postgres.Sessions = []activity.Session{
		{PID: 1},
		{PID: 2, BlockedBy: []int{1}},
		{PID: 3, BlockedBy: []int{1, 2}},
		{PID: 4, BlockedBy: []int{2}},
		{PID: 5},
		{PID: 6, BlockedBy: []int{5, 5}, Who: activity.Who{Service: true}},
		{PID: 7, BlockedBy: []int{8}},
		{PID: 8, BlockedBy: []int{7}}, // Sessions 7 and 8 are deadlocked.
		{PID: 9, For: time.Hour},
	}
	p := s.evaluate()
	var got [][2]int
	for _, b := range p.Nodes[0].Blocks {
		got = append(got, [2]int{b.Holder.PID, 0})
		for _, w := range b.Waiting {
			got = append(got, [2]int{w.PID, w.Depth})
		}
	}
	if diff := cmp.Diff([][2]int{{5, 0}, {6, 1}, {1, 0}, {2, 1}, {4, 2}, {3, 1}}, got); diff != "" {
		t.Errorf("pids and depths (-want +got):\n%s", diff)
	}
	if rest := p.Lasting(); len(rest) != 1 || rest[0].It.PID != 9 {
		t.Errorf("Lasting() = %v, want 9 alone", rest)
	}
}

func TestPartOf(t *testing.T) {
	t.Parallel()
	for wait, want := range map[string]activity.Part{
		":": activity.Insert, "Lock:transactionid": activity.Locks, "IPC:SyncRep": activity.Standby, "IO:WALSync": activity.Flush, "IO:WalSync": activity.Flush,
		"LWLock:WALWrite": activity.Flush, "IO:DataFileRead": activity.Disk, "Client:ClientRead": activity.Network, "LWLock:BufferContent": activity.Insert,
	} {
		kind, event, _ := strings.Cut(wait, ":")
		if got := activity.PartOf(kind, event, activity.Insert); got != want {
			t.Errorf("%s: %s, want %s", wait, got, want)
		}
	}
}

func TestJudge_ignoresAShortLockWaitInAnOldTransaction(t *testing.T) {
	t.Parallel()
	for waited, wantBottleneck := range map[time.Duration]bool{time.Millisecond: false, time.Minute: true} { //nolint:exhaustive // A duration is not an enumeration.
		sessions := []activity.Session{{PID: 7, State: "active"}, {PID: 8, For: time.Hour, Waited: waited, BlockedBy: []int{7}}}
		p := activity.Judge("n1", nil, []activity.Node{{Node: "n1", Postgres: &activity.Server{Sessions: sessions}}}, nil)
		if got := strings.Contains(p.Limit.Says, "session 7"); got != wantBottleneck {
			t.Errorf("after a wait of %v, the bottleneck is %+v", waited, p.Limit)
		}
	}
}
