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
)

func TestEditWaitsForUnreachableProcess(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", only(0))
	must(b.c.CreateLayer(t.Context(), "other", "user"))(t)
	b.start("badge", func(d *client.Definition) { d.Layer = "other" })
	lost, connected := b.open(local.Options{Name: "web-7"}), b.open(local.Options{Name: "web-8"})
	lost.line.cut.Store(true)
	lost.has(user(1), "button", nil)

	heard, done := make(chan string, 100), make(chan error, 1)
	go func() {
		done <- b.tryRevise(client.WithWaiting(t.Context(), func(p *client.Problem) { heard <- p.Detail }), "button", only(1))
	}()
	connected.await("it gives up the layer", func(st local.Status) bool { return slices.Equal(st.Asking, []string{"shop"}) })
	b.eventually("only web-7 is waited for", func() bool {
		l := must(b.c.Leases().List(t.Context()))(t)
		return len(l) == 2 && l[0].Name == "web-7" && l[0].WaitedFor && !l[1].WaitedFor
	})
	if detail := <-heard; !strings.Contains(detail, "web-7") {
		t.Errorf("the experimenter hears %q, want the name", detail)
	}
	if got := []string{lost.has(user(2), "button", nil), connected.has(user(2), "button", nil)}; !slices.Equal(got, []string{"blue", "blue"}) {
		t.Errorf("meanwhile a new unit has %v, want blue in both", got)
	}
	b.move("badge", client.SwitchOff)
	b.revise("badge", func(d *client.Definition) { d.Description, d.Tags = "redraws nothing", []string{"harmless"} })
	connected.hear()
	if got := connected.has(user(2), "badge", nil); got != "switched_off" {
		t.Errorf("what was switched off gives %s", got)
	}

	lost.line.cut.Store(false)
	b.check(<-done)
	connected.catchUp()
	if got := []string{connected.has(user(1), "button", nil), connected.has(user(3), "button", nil)}; !slices.Equal(got, []string{"blue", "green"}) {
		t.Errorf("afterwards its unit and a new one have %v, want blue and green", got)
	}
}

func TestLeaseEnds(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", only(0))
	s := b.open(local.Options{Lease: 2 * time.Second})
	s.has(user(1), "button", nil)
	s.line.cut.Store(true)
	b.revise("button", only(1))
	s.await("it is alone", func(st local.Status) bool { return st.Alone })
	if got := []string{s.has(user(1), "button", nil), s.has(user(2), "button", nil)}; !slices.Equal(got, []string{"blue", "lease_ended"}) {
		t.Errorf("alone, a known and a new unit have %v", got)
	}
	s.line.cut.Store(false)
	s.catchUp()
	if got := []string{s.has(user(1), "button", nil), s.has(user(2), "button", nil)}; !slices.Equal(got, []string{"blue", "green"}) {
		t.Errorf("connected again, they have %v", got)
	}
}

// A process dies with decisions in its folder, somebody ends its lease and edits, and one of the
// units comes again before the next process has sent them.
func TestSpooledDecisionsArriveAfterAnEdit(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", only(0))
	dir := t.TempDir()
	dead := b.open(local.Options{Folder: dir})
	dead.line.cut.Store(true)
	for i := range 2 {
		b.check(dead.Expose(user(i), must(dead.Treatment(t.Context(), user(i), "button"))(t)))
	}
	dead.kill()
	leases := b.c.Leases()
	b.check(leases.End(t.Context(), must(leases.List(t.Context()))(t)[0].ID))
	b.revise("button", only(1))
	other := b.open(local.Options{})
	other.has(user(1), "button", nil)
	b.check(other.Flush(t.Context()))

	next := b.open(local.Options{Folder: dir})
	other.catchUp()
	for _, s := range []shop{next, other} {
		if got := []string{s.has(user(0), "button", nil), s.has(user(1), "button", nil)}; !slices.Equal(got, []string{"blue", "green"}) {
			t.Errorf("%v, want what was stored first: blue and green", got)
		}
	}
	b.check(next.Close(t.Context()))
	if r := must(b.c.Report(t.Context(), "button"))(t); r.LeftOut.Conflicting != 1 || b.count("exposure") != 2 {
		t.Errorf("the report leaves out %+v of %d exposures, want the one that saw both", r.LeftOut, b.count("exposure"))
	}
}

func TestSchedulesUseTheNodesClock(t *testing.T) {
	t.Parallel()
	b := newBed(t, func(o *api.Options) { o.Now = func() time.Time { return time.Now().Add(-time.Hour) } })
	b.start("button", func(d *client.Definition) { d.Start = new(time.Now().Add(-time.Minute)) })
	s := b.open(local.Options{})
	if got := s.has(user(1), "button", nil); got != "not_started" || s.Status().Asked != 0 {
		t.Errorf("%s and %+v, want not_started without a question", got, s.Status())
	}
}

// Such a shop holds no edit up for ever, and is not alone either.
func TestAnswersToRenewalsAreLost(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", only(0))
	s := b.open(local.Options{Lease: time.Second})
	s.line.garbled.Store(true)
	b.revise("button", only(1))
	b.eventually("a node answers for it", func() bool { return s.has(user(1), "button", nil) == "green" })
}

// Many pages ask about few units while the weights go back and forth.
func TestEditsUnderLoad(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	b.start("button", only(0))
	shops := []shop{b.open(local.Options{Units: 20}), b.open(local.Options{})}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var had sync.Map
	var pages sync.WaitGroup
	for p := range 4 {
		pages.Go(func() {
			tick := time.NewTicker(2 * time.Millisecond)
			defer tick.Stop()
			for i := 0; ctx.Err() == nil; i++ {
				<-tick.C
				for _, u := range []client.Unit{user(i), user(i * (p + 1) / 5)} {
					got, err := shops[p%2].Treatment(context.WithoutCancel(ctx), u, "button")
					if first, _ := had.LoadOrStore(u, got.Treatment); err != nil || first != got.Treatment {
						t.Errorf("%s had %s, and has %+v, %v", u.ID, first, got, err)
						return
					}
				}
			}
		})
	}
	for i := range 4 {
		b.revise("button", only(1-i%2))
		shops[i%2].catchUp()
		shops[i%2].hear()
	}
	stop()
	pages.Wait()
	if n := b.count("assignment_conflict"); n != 0 || b.count("(SELECT DISTINCT treatment FROM assignment) t") != 2 {
		t.Errorf("%d units have seen two treatments, or one was never given", n)
	}
}

func TestNew(t *testing.T) {
	t.Parallel()
	service := clienttest.New()
	service.Assign("button", "green", nil)
	c := service.Client(client.Options{})
	if _, err := local.NewWith(t.Context(), c, local.Options{Lease: 24 * time.Hour}); err == nil {
		t.Error("NewWith() takes a lease of a day")
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	cut := new(line)
	cut.cut.Store(true)
	if _, err := local.New(ended, must(client.New([]string{"http://127.0.0.1"}, &http.Client{Transport: cut}))(t)); !errors.Is(err, context.Canceled) {
		t.Errorf("New() without a node = %v, want the error of its context", err)
	}
	l := must(local.New(t.Context(), c))(t)
	for _, when := range []string{"open", "closed"} {
		if got, err := l.Treatment(t.Context(), user(1), "button"); err != nil || got.Treatment != "green" {
			t.Errorf("%s: Treatment() = %+v, %v, want what the test service gives", when, got, err)
		}
		if err := l.Close(t.Context()); err != nil {
			t.Errorf("%s: Close() = %v", when, err)
		}
	}
}
