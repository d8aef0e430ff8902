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

// world is three couriers, what they see, and what their receivers got. The first node that runs leads, if two do.
type world struct {
	t   *testing.T
	dir string

	mu      sync.Mutex
	running map[pgcluster.NodeID]*courier.Courier
	stop    map[pgcluster.NodeID]func()
	sight   notify.Sight
	broken  map[string]bool // a receiver, a node's way out, or "hangs NODE"
	got     map[string][]notify.Message
}

func play(t *testing.T, script func(w *world)) {
	t.Helper()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			t: t, dir: dir, running: map[pgcluster.NodeID]*courier.Courier{}, stop: map[pgcluster.NodeID]func(){},
			broken: map[string]bool{}, got: map[string][]notify.Message{},
		}
		defer w.kill(nodes...)
		w.start(nodes...)
		time.Sleep(time.Minute)
		script(w)
	})
}

func (w *world) do(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) start(ids ...pgcluster.NodeID) {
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
				w.do(func() {
					s = w.sight
					s.Confirmed = len(w.running) > 1
					s.Leads = s.Confirmed && id == nodes[slices.IndexFunc(nodes, func(n pgcluster.NodeID) bool { return w.running[n] != nil })]
				})
				return s, slices.DeleteFunc(slices.Clone(nodes), func(n pgcluster.NodeID) bool { return n == id }), true
			},
			Ask: w.ask, Check: func(notify.Receiver) error { return nil },
			Send: func(_ context.Context, r notify.Receiver, m notify.Message) (err error) {
				w.do(func() {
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
		w.do(func() { w.running[id], w.stop[id] = c, func() { cancel(); wg.Wait() } })
		time.Sleep(137 * time.Millisecond) // hosts do not tick together
	}
}

func (w *world) ask(ctx context.Context, id pgcluster.NodeID, digest string) (s notify.Status, err error) {
	var c *courier.Courier
	if w.do(func() { c = w.running[id] }); c == nil { // a host that is gone refuses nothing
		<-ctx.Done()
		return s, ctx.Err()
	}
	text, err := json.Marshal(c.Status(digest))
	return s, errors.Join(err, json.Unmarshal(text, &s))
}

func (w *world) kill(ids ...pgcluster.NodeID) {
	for _, id := range ids {
		w.stop[id]()
		w.do(func() { delete(w.running, id) })
	}
}

// lasts has these findings be there for so long.
func (w *world) lasts(d time.Duration, findings ...finding.Finding) {
	w.do(func() { w.sight.Findings = findings })
	time.Sleep(d)
}

func (w *world) failsOver(epoch uint64, to pgcluster.NodeID) {
	w.do(func() {
		e := failover.Event{At: time.Now(), Epoch: epoch, Kind: "failover", From: "n1", Node: to, Reason: "it died", Took: time.Second}
		w.sight.History = append(slices.Clone(w.sight.History), e)
	})
}

// expect checks how the titles begin that a receiver has got since it was last looked at.
func (w *world) expect(receiver string, want ...string) {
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
	play(t, func(w *world) {
		w.lasts(25*time.Second, blocked)
		w.lasts(time.Minute)
		w.expect("ops")
		w.lasts(35*time.Second, blocked)
		w.expect("ops", "critical: no writes")
		w.lasts(10 * time.Second)
		w.lasts(time.Hour, blocked)
		w.lasts(30 * time.Second)
		w.expect("ops", "resolved: the cluster accepts writes again")
		w.expect("pager", "critical: no writes", "resolved:")

		w.lasts(3*time.Minute, scarce)
		w.lasts(3*time.Minute, full)
		w.do(func() { w.sight.Silent = []pgcluster.NodeID{"n3"} }) // that a node says nothing mends nothing
		w.lasts(3 * time.Minute)
		w.do(func() { w.sight.Silent = nil })
		w.expect("ops", "warning: n3: 9 % is free (XPD-D012)", "critical: n3: 4 %")
		w.lasts(3*time.Minute, scarce)
		w.lasts(time.Minute)
		w.expect("ops", "resolved: no longer critical: n3", "resolved: no longer applies: n3")
		w.expect("pager", "critical: n3: 4 %", "resolved: no longer critical")
		w.expect("product")
	})
}

func TestCourier_survivesNodeFailures(t *testing.T) {
	t.Parallel()
	play(t, func(w *world) {
		w.lasts(time.Minute, full)
		w.kill("n1") // that has spoken so far
		w.failsOver(2, "n3")
		w.lasts(time.Minute, full)
		w.expect("pager", "critical: n3", "warning: failover from n1 to n3")
		w.kill("n2")
		w.lasts(time.Minute, full, blocked)
		w.expect("pager", "critical: no writes")

		w.kill("n3")
		w.start("n1", "n2") // whose files lack what n3 told alone
		w.start("n3")
		w.lasts(5*time.Minute, full)
		w.expect("pager", "resolved: the cluster accepts writes again")
	})
}

func TestCourier_keepsOrderForAReceiverThatIsDown(t *testing.T) {
	t.Parallel()
	play(t, func(w *world) {
		w.do(func() { w.broken["ops"] = true })
		w.failsOver(2, "n2")
		w.lasts(time.Minute, blocked)
		w.lasts(time.Minute)
		all := []string{"warning: failover", "critical: no writes", "resolved: the cluster accepts writes"}
		w.expect("pager", all...)
		if got := w.running["n2"].Failing(); !cmp.Equal(got, []string{"ops (no way)"}) {
			t.Errorf("Failing() = %q", got)
		}
		w.kill("n1") // which wrote them down
		w.lasts(3 * time.Hour)
		w.do(func() { w.broken["ops"] = false })
		w.lasts(time.Minute)
		w.expect("ops", all...)
		if got := append(w.running["n2"].Failing(), w.running["n3"].Failing()...); len(got) > 0 {
			t.Errorf("Failing() = %q when all is sent", got)
		}
	})
}

func TestCourier_deliversThroughAnotherNode(t *testing.T) {
	t.Parallel()
	play(t, func(w *world) {
		w.do(func() { w.broken["n1"] = true })
		for range 2 {
			w.running["n3"].Tell(notify.Message{Subject: "a", Experiment: "a", Severity: finding.SeverityNotice, Summary: "won", At: time.Now()})
			w.lasts(time.Minute)
		}
		w.expect("product", "notice: won")
		w.expect("ops")
	})
}

func TestCourier_ignoresNodesInMaintenance(t *testing.T) {
	t.Parallel()
	play(t, func(w *world) {
		w.do(func() { w.sight.Maintenance = []pgcluster.NodeID{"n3"} })
		w.lasts(time.Hour, full, finding.Finding{Code: explain.CodeNotSpare, Severity: finding.SeverityWarning, Node: "n1"})
		w.kill("n1", "n2") // as it looks to a host whose network is worked on
		w.lasts(time.Hour, blocked)
		w.expect("ops")
	})
}

func TestCourier_heartbeat(t *testing.T) {
	t.Parallel()
	play(t, func(w *world) {
		w.lasts(10 * time.Minute)
		w.do(func() { w.broken["n1"] = true })
		w.lasts(10 * time.Minute)
		w.kill("n1", "n2")
		w.lasts(10 * time.Minute)
		w.kill("n3")
		beats := w.got["alive"]
		if len(beats) < 30 {
			t.Errorf("%d signs of life in 31 minutes", len(beats))
		}
		for i := 1; i < len(beats); i++ {
			if gap := beats[i].At.Sub(beats[i-1].At); gap > 70*time.Second || gap < 50*time.Second && beats[i].SeenBy == beats[i-1].SeenBy {
				t.Errorf("%s between the signs of %s and %s", gap, beats[i-1].SeenBy, beats[i].SeenBy)
			}
		}
		if len(beats) > 36 {
			t.Errorf("%d signs of life in 31 minutes", len(beats))
		}
	})
}

func TestCourier_reportsAPlannedPauseAsANotice(t *testing.T) {
	t.Parallel()
	planned := finding.Finding{Code: explain.CodePlannedPause, Severity: finding.SeverityNotice, Problem: "planned pause"}
	play(t, func(w *world) {
		w.lasts(time.Minute, planned)
		w.expect("ops", "notice: planned pause")
		w.expect("pager")
		w.lasts(time.Minute, blocked)
		w.expect("ops", "critical: no writes")
		w.lasts(time.Minute)
		w.expect("ops", "resolved: the planned pause has ended", "resolved: the cluster accepts writes again")
	})
}
