package courier_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/notify"
	"github.com/xpd-platform/xpd/notify/courier"
	"github.com/xpd-platform/xpd/pgcluster"
)

var nodes = []pgcluster.NodeID{"n1", "n2", "n3"}

// world simulates three nodes with their couriers, the cluster state that they observe, and the messages that their receivers get. If at
// least two nodes are running, the first running node is the leader.
type world struct {
	t   *testing.T
	dir string

	mu      sync.Mutex
	running map[pgcluster.NodeID]*courier.Courier
	stop    map[pgcluster.NodeID]func()
	sight   notify.Sight
	broken  map[string]bool // the receivers that are down, and the nodes that cannot send
	got     map[string][]notify.Message
}

func runScenario(t *testing.T, script func(w *world)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			t: t, dir: dir, running: map[pgcluster.NodeID]*courier.Courier{}, stop: map[pgcluster.NodeID]func(){},
			broken: map[string]bool{}, got: map[string][]notify.Message{},
		}
		defer w.killNodes(nodes...)
		w.startNodes(nodes...)
		time.Sleep(time.Minute)
		script(w)
	})
}

func (w *world) withLock(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) startNodes(ids ...pgcluster.NodeID) {
	for _, id := range ids {
		c := courier.New(courier.Options{
			Self: id, Cluster: "shop", File: filepath.Join(w.dir, string(id)), Logger: slog.New(slog.DiscardHandler),
			Receivers: []notify.Receiver{
				{Name: "ops", Way: notify.WayWebhook, About: []notify.Topic{notify.TopicCluster, notify.TopicWarnings}},
				{Name: "pager", Way: notify.WayCommand, About: []notify.Topic{notify.TopicCluster}},
				{Name: "product", Way: notify.WaySlack, About: []notify.Topic{notify.TopicExperiments}},
				{Name: "alive", Way: notify.WayHeartbeat},
			},
			Sight: func() (s notify.Sight, others []pgcluster.NodeID, ok bool) {
				w.withLock(func() {
					s = w.sight
					s.Confirmed = len(w.running) > 1
					s.Leads = s.Confirmed && id == nodes[slices.IndexFunc(nodes, func(n pgcluster.NodeID) bool { return w.running[n] != nil })]
				})
				return s, slices.DeleteFunc(slices.Clone(nodes), func(n pgcluster.NodeID) bool { return n == id }), true
			},
			Ask: w.fetchStatus, Check: func(notify.Receiver) error { return nil },
			Send: func(_ context.Context, r notify.Receiver, m notify.Message) (err error) {
				w.withLock(func() {
					if err = errors.New("no way"); !w.broken[r.Name] && !w.broken[string(id)] {
						w.got[r.Name], err = append(w.got[r.Name], m), nil
					}
				})
				return err
			},
		})
		ctx, cancel := context.WithCancel(w.t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { _ = c.Run(ctx) })
		w.withLock(func() { w.running[id], w.stop[id] = c, func() { cancel(); wg.Wait() } })
		time.Sleep(137 * time.Millisecond) // The tickers of different hosts are not synchronized.
	}
}

func (w *world) fetchStatus(ctx context.Context, id pgcluster.NodeID, digest string) (s notify.Status, err error) {
	var c *courier.Courier
	if w.withLock(func() { c = w.running[id] }); c == nil { // A host that is down does not refuse the connection, so the request times out.
		<-ctx.Done()
		return s, ctx.Err()
	}
	text, err := json.Marshal(c.Status(digest))
	return s, errors.Join(err, json.Unmarshal(text, &s))
}

func (w *world) killNodes(ids ...pgcluster.NodeID) {
	for _, id := range ids {
		w.stop[id]()
		w.withLock(func() { delete(w.running, id) })
	}
}

// holdFindings sets the cluster's current findings, and lets the given time pass.
func (w *world) holdFindings(d time.Duration, findings ...finding.Finding) {
	w.withLock(func() { w.sight.Findings = findings })
	time.Sleep(d)
}

func (w *world) recordFailover(epoch uint64, to pgcluster.NodeID) {
	w.withLock(func() {
		e := failover.Event{At: time.Now(), Epoch: epoch, Kind: "failover", From: "n1", Node: to, Reason: "it died", Took: time.Second}
		w.sight.History = append(slices.Clone(w.sight.History), e)
	})
}

// expectTitles checks the title prefixes of the messages that a receiver got since the previous check.
func (w *world) expectTitles(receiver string, want ...string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	var got []string
	for i, m := range w.got[receiver] {
		title := strings.TrimPrefix(m.Title(), "[shop] ")
		if i < len(want) && strings.HasPrefix(title, want[i]) {
			title = want[i]
		}
		got = append(got, title)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.t.Errorf("%s (-want +got):\n%s", receiver, diff)
	}
	delete(w.got, receiver)
}

var (
	blocked = finding.Finding{Code: explain.CodeNoWrites, Severity: finding.SeverityCritical, Problem: "no writes"}
	scarce  = finding.Finding{Code: explain.CodeDisk, Severity: finding.SeverityWarning, Node: "n3", Problem: "9 % is free"}
	full    = finding.Finding{Code: explain.CodeDisk, Severity: finding.SeverityCritical, Node: "n3", Problem: "4 % is free"}
)

func TestCourier_notifiesOncePerCluster(t *testing.T) {
	t.Parallel()
	runScenario(t, func(w *world) {
		w.holdFindings(25*time.Second, blocked)
		w.holdFindings(time.Minute)
		w.expectTitles("ops")
		w.holdFindings(35*time.Second, blocked)
		w.expectTitles("ops", "critical: no writes")
		w.holdFindings(10 * time.Second)
		w.holdFindings(time.Hour, blocked)
		w.holdFindings(30 * time.Second)
		w.expectTitles("ops", "resolved: the cluster accepts writes again")
		w.expectTitles("pager", "critical: no writes", "resolved:")

		w.holdFindings(3*time.Minute, scarce)
		w.holdFindings(3*time.Minute, full)
		w.withLock(func() { w.sight.Silent = []pgcluster.NodeID{"n3"} }) // An unreachable node does not resolve its findings.
		w.holdFindings(3 * time.Minute)
		w.withLock(func() { w.sight.Silent = nil })
		w.expectTitles("ops", "warning: n3: 9 % is free (XPD-D012)", "critical: n3: 4 %")
		w.holdFindings(3*time.Minute, scarce)
		w.holdFindings(time.Minute)
		w.expectTitles("ops", "resolved: no longer critical: n3", "resolved: no longer applies: n3")
		w.expectTitles("pager", "critical: n3: 4 %", "resolved: no longer critical")
		w.expectTitles("product")
	})
}

func TestCourier_survivesNodeFailures(t *testing.T) {
	t.Parallel()
	runScenario(t, func(w *world) {
		w.holdFindings(time.Minute, full)
		w.killNodes("n1") // n1 has sent all notifications so far.
		w.recordFailover(2, "n3")
		w.holdFindings(time.Minute, full)
		w.expectTitles("pager", "critical: n3", "warning: failover from n1 to n3")
		w.killNodes("n2")
		w.holdFindings(time.Minute, full, blocked)
		w.expectTitles("pager", "critical: no writes")

		w.killNodes("n3")
		w.startNodes("n1", "n2") // Their ledger files lack the message that n3 sent while it was alone.
		w.startNodes("n3")
		w.holdFindings(5*time.Minute, full)
		w.expectTitles("pager", "resolved: the cluster accepts writes again")
	})
}

func TestCourier_keepsOrderForAReceiverThatIsDown(t *testing.T) {
	t.Parallel()
	runScenario(t, func(w *world) {
		w.withLock(func() { w.broken["ops"] = true })
		w.recordFailover(2, "n2")
		w.holdFindings(time.Minute, blocked)
		w.holdFindings(time.Minute)
		all := []string{"warning: failover", "critical: no writes", "resolved: the cluster accepts writes"}
		w.expectTitles("pager", all...)
		if got := w.running["n2"].Failing(); !cmp.Equal(got, []string{"ops (no way)"}) {
			t.Errorf("Failing() = %q", got)
		}
		w.killNodes("n1") // n1 added the pending messages to the ledger.
		w.holdFindings(3 * time.Hour)
		w.withLock(func() { w.broken["ops"] = false })
		w.holdFindings(time.Minute)
		w.expectTitles("ops", all...)
		if got := append(w.running["n2"].Failing(), w.running["n3"].Failing()...); len(got) > 0 {
			t.Errorf("Failing() = %q after all messages were delivered", got)
		}
	})
}

func TestCourier_deliversThroughAnotherNode(t *testing.T) {
	t.Parallel()
	runScenario(t, func(w *world) {
		w.withLock(func() { w.broken["n1"] = true })
		for range 2 {
			w.running["n3"].Tell(notify.Message{Subject: "a", Experiment: "a", Severity: finding.SeverityNotice, Summary: "won", At: time.Now()})
			w.holdFindings(time.Minute)
		}
		w.expectTitles("product", "notice: won")
		w.expectTitles("ops")
	})
}

func TestCourier_ignoresNodesInMaintenance(t *testing.T) {
	t.Parallel()
	runScenario(t, func(w *world) {
		w.withLock(func() { w.sight.Maintenance = []pgcluster.NodeID{"n3"} })
		w.holdFindings(time.Hour, full, finding.Finding{Code: explain.CodeNotSpare, Severity: finding.SeverityWarning, Node: "n1"})
		w.killNodes("n1", "n2") // To a host whose network is under maintenance, the other nodes appear to be down.
		w.holdFindings(time.Hour, blocked)
		w.expectTitles("ops")
	})
}

func TestCourier_heartbeat(t *testing.T) {
	t.Parallel()
	runScenario(t, func(w *world) {
		w.holdFindings(10 * time.Minute)
		w.withLock(func() { w.broken["n1"] = true })
		w.holdFindings(10 * time.Minute)
		w.killNodes("n1", "n2")
		w.holdFindings(10 * time.Minute)
		w.killNodes("n3")
		beats := w.got["alive"]
		if len(beats) < 30 {
			t.Errorf("%d heartbeats in 31 minutes, want at least 30", len(beats))
		}
		for i := 1; i < len(beats); i++ {
			if gap := beats[i].At.Sub(beats[i-1].At); gap > 70*time.Second || gap < 50*time.Second && beats[i].SeenBy == beats[i-1].SeenBy {
				t.Errorf("%s between the heartbeats of %s and %s", gap, beats[i-1].SeenBy, beats[i].SeenBy)
			}
		}
		if len(beats) > 36 {
			t.Errorf("%d heartbeats in 31 minutes, want at most 36", len(beats))
		}
	})
}

func TestCourier_reportsAPlannedPauseAsANotice(t *testing.T) {
	t.Parallel()
	planned := finding.Finding{Code: explain.CodePlannedPause, Severity: finding.SeverityNotice, Problem: "planned pause"}
	runScenario(t, func(w *world) {
		w.holdFindings(time.Minute, planned)
		w.expectTitles("ops", "notice: planned pause")
		w.expectTitles("pager")
		w.holdFindings(time.Minute, blocked)
		w.expectTitles("ops", "critical: no writes")
		w.holdFindings(time.Minute)
		w.expectTitles("ops", "resolved: the planned pause has ended", "resolved: the cluster accepts writes again")
	})
}
