package local_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/clienttest"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestEditWaitsForUnreachableProcess(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", assignOnly(0))
	testkit.Must(b.c.CreateLayer(t.Context(), "other", "user"))(t)
	b.startExperiment("badge", func(d *client.Definition) { d.Layer = "other" })
	lost, connected := b.openProcess(local.Options{Name: "web-7"}), b.openProcess(local.Options{Name: "web-8"})
	lost.transport.cut.Store(true)
	lost.treatmentOf(user(1), "button", nil)

	waitDetails, done := make(chan string, 100), make(chan error, 1)
	go func() {
		done <- b.tryReviseExperiment(client.WithWaiting(t.Context(), func(p *client.Problem) { waitDetails <- p.Detail }), "button", assignOnly(1))
	}()
	connected.waitForStatus("the connected process releases the layer", func(st local.Status) bool { return slices.Equal(st.Asking, []string{"shop"}) })
	testkit.Await(b, "only web-7 is waited for", func() bool {
		l := testkit.Must(b.c.Leases().List(t.Context()))(t)
		return len(l) == 2 && l[0].Name == "web-7" && l[0].WaitedFor && !l[1].WaitedFor
	})
	if detail := <-waitDetails; !strings.Contains(detail, "web-7") {
		t.Errorf("the waiting edit reports %q, want the name of the unreachable process", detail)
	}
	if got := []string{lost.treatmentOf(user(2), "button", nil), connected.treatmentOf(user(2), "button", nil)}; !slices.Equal(got, []string{"blue", "blue"}) {
		t.Errorf("while the edit waits, a new unit has %v, want blue in both processes", got)
	}
	b.moveExperiment("badge", client.SwitchOff)
	b.reviseExperiment("badge", func(d *client.Definition) { d.Description, d.Tags = "redraws nothing", []string{"harmless"} })
	connected.waitForRenewal()
	if got := connected.treatmentOf(user(2), "badge", nil); got != "switched_off" {
		t.Errorf("the switched-off experiment gives %s", got)
	}

	lost.transport.cut.Store(false)
	testkit.NoError(b, <-done)
	connected.waitUntilCurrent()
	if got := []string{connected.treatmentOf(user(1), "button", nil), connected.treatmentOf(user(3), "button", nil)}; !slices.Equal(got, []string{"blue", "green"}) {
		t.Errorf("after the edit, an enrolled and a new unit have %v, want blue and green", got)
	}
}

func TestLeaseEnds(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", assignOnly(0))
	s := b.openProcess(local.Options{Lease: 2 * time.Second})
	s.treatmentOf(user(1), "button", nil)
	s.transport.cut.Store(true)
	b.reviseExperiment("button", assignOnly(1))
	s.waitForStatus("the process is offline", func(st local.Status) bool { return st.Alone })
	if got := []string{s.treatmentOf(user(1), "button", nil), s.treatmentOf(user(2), "button", nil)}; !slices.Equal(got, []string{"blue", "lease_ended"}) {
		t.Errorf("offline, a known and a new unit have %v", got)
	}
	s.transport.cut.Store(false)
	s.waitUntilCurrent()
	if got := []string{s.treatmentOf(user(1), "button", nil), s.treatmentOf(user(2), "button", nil)}; !slices.Equal(got, []string{"blue", "green"}) {
		t.Errorf("after reconnecting, the units have %v", got)
	}
}

// A process crashes with unsent decisions in its spool directory. An operator ends its lease and edits the experiment.
// One of the units then returns, before the next process has sent the spooled decisions.
func TestSpooledDecisionsArriveAfterAnEdit(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", assignOnly(0))
	dir := t.TempDir()
	dead := b.openProcess(local.Options{Folder: dir})
	dead.transport.cut.Store(true)
	for i := range 2 {
		testkit.NoError(b, dead.Expose(user(i), testkit.Must(dead.Treatment(t.Context(), user(i), "button"))(t)))
	}
	dead.kill()
	leases := b.c.Leases()
	testkit.NoError(b, leases.End(t.Context(), testkit.Must(leases.List(t.Context()))(t)[0].ID))
	b.reviseExperiment("button", assignOnly(1))
	other := b.openProcess(local.Options{})
	other.treatmentOf(user(1), "button", nil)
	testkit.NoError(b, other.Flush(t.Context()))

	next := b.openProcess(local.Options{Folder: dir})
	other.waitUntilCurrent()
	for _, s := range []process{next, other} {
		if got := []string{s.treatmentOf(user(0), "button", nil), s.treatmentOf(user(1), "button", nil)}; !slices.Equal(got, []string{"blue", "green"}) {
			t.Errorf("the units have %v, want the treatments that were stored first: blue and green", got)
		}
	}
	testkit.NoError(b, next.Close(t.Context()))
	if r := testkit.Must(b.c.Report(t.Context(), "button"))(t); r.LeftOut.Conflicting != 1 || b.countRows("exposure") != 2 {
		t.Errorf("the report excludes %+v of %d exposures, want the one unit that saw both treatments", r.LeftOut, b.countRows("exposure"))
	}
}

func TestSchedulesUseTheNodesClock(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t, func(o *api.Options) { o.Now = func() time.Time { return time.Now().Add(-time.Hour) } })
	b.startExperiment("button", func(d *client.Definition) { d.Start = new(time.Now().Add(-time.Minute)) })
	s := b.openProcess(local.Options{})
	if got := s.treatmentOf(user(1), "button", nil); got != "not_started" || s.Status().Asked != 0 {
		t.Errorf("%s and %+v, want not_started without a forwarded request", got, s.Status())
	}
}

// A process that receives no valid responses to its renewals does not block an edit forever. It does not go offline
// either, but forwards requests to a node.
func TestAnswersToRenewalsAreLost(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", assignOnly(0))
	s := b.openProcess(local.Options{Lease: time.Second})
	s.transport.garbled.Store(true)
	b.reviseExperiment("button", assignOnly(1))
	testkit.Await(b, "the process forwards the request to a node", func() bool { return s.treatmentOf(user(1), "button", nil) == "green" })
}

// Assignments stay sticky while concurrent requests evaluate overlapping units and edits keep swapping the weights.
func TestEditsUnderLoad(t *testing.T) {
	t.Parallel()
	b := newTestEnv(t)
	b.startExperiment("button", assignOnly(0))
	processes := []process{b.openProcess(local.Options{Units: 20}), b.openProcess(local.Options{})}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var had sync.Map
	var workers sync.WaitGroup
	for p := range 4 {
		workers.Go(func() {
			tick := time.NewTicker(2 * time.Millisecond)
			defer tick.Stop()
			for i := 0; ctx.Err() == nil; i++ {
				<-tick.C
				for _, u := range []client.Unit{user(i), user(i * (p + 1) / 5)} {
					got, err := processes[p%2].Treatment(context.WithoutCancel(ctx), u, "button")
					if first, _ := had.LoadOrStore(u, got.Treatment); err != nil || first != got.Treatment {
						t.Errorf("%s had the treatment %s, and now has %+v, %v", u.ID, first, got, err)
						return
					}
				}
			}
		})
	}
	for i := range 4 {
		b.reviseExperiment("button", assignOnly(1-i%2))
		processes[i%2].waitUntilCurrent()
		processes[i%2].waitForRenewal()
	}
	stop()
	workers.Wait()
	if n := b.countRows("assignment_conflict"); n != 0 || b.countRows("(SELECT DISTINCT treatment FROM assignment) t") != 2 {
		t.Errorf("%d units have seen two treatments, or one treatment was never assigned", n)
	}
}

func TestNew(t *testing.T) {
	t.Parallel()
	service := clienttest.New()
	service.Assign("button", "green", nil)
	c := service.Client(client.Options{})
	if _, err := local.NewWith(t.Context(), c, local.Options{Lease: 24 * time.Hour}); err == nil {
		t.Error("NewWith() accepts a lease of a day")
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	cut := new(faultyTransport)
	cut.cut.Store(true)
	if _, err := local.New(ended, testkit.Must(client.New([]string{"http://127.0.0.1"}, &http.Client{Transport: cut}))(t)); !errors.Is(err, context.Canceled) {
		t.Errorf("New() without a node = %v, want the error of its context", err)
	}
	l := testkit.Must(local.New(t.Context(), c))(t)
	for _, when := range []string{"open", "closed"} {
		if got, err := l.Treatment(t.Context(), user(1), "button"); err != nil || got.Treatment != "green" {
			t.Errorf("%s: Treatment() = %+v, %v, want green from the test service", when, got, err)
		}
		if err := l.Close(t.Context()); err != nil {
			t.Errorf("%s: Close() = %v", when, err)
		}
	}
}
