package local

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

const (
	renewEvery = 250 * time.Millisecond
	renewTry   = 30 * time.Second // for which a renewal goes from node to node; then the log hears of it
	// grace is how long nodes are asked after the end of a lease before the process counts as alone:
	// one that was suspended has a new lease by then.
	grace = time.Second
)

// lease keeps that of a Client.
type lease struct {
	l       *Client
	o       Options
	id      string
	leases  client.Leases
	no      int64
	rules   rules
	renewed chan time.Time // its latest end
}

func (k *lease) begin(ctx context.Context) error {
	for {
		_, err := k.renew(ctx)
		if p, refused := errors.AsType[*client.Problem](err); refused && p.Status == http.StatusNotFound {
			return fmt.Errorf("this xpd gives none, upgrade it first: %w", err)
		}
		if !errors.Is(err, client.ErrUnavailable) || !rest(ctx, renewEvery) {
			return err
		}
	}
}

// keep renews until ctx ends.
func (k *lease) keep(ctx context.Context) {
	failing := false
	for wait := k.o.every; rest(ctx, wait); {
		began := time.Now()
		recalled, err := k.renew(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil && !failing:
			k.o.Logger.WarnContext(ctx, "xpd: the lease is not renewed", "error", err)
		case err == nil && failing:
			k.o.Logger.InfoContext(ctx, "xpd: the lease is renewed again")
		}
		if failing, wait = err != nil, k.o.every-time.Since(began); recalled {
			wait = 0 // an edit waits to hear that the layer is free
		}
	}
}

// renew stores what was decided, and only then renews: so all is written about the layers that the
// view does not hold. It reports whether the new view has lost one.
func (k *lease) renew(ctx context.Context) (recalled bool, err error) {
	l := k.l
	if err := l.Flush(ctx); err != nil {
		return false, err
	}
	l.mu.Lock()
	old, written := l.view, l.written
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, renewTry)
	defer cancel()
	r := k.next()
	r.Holds, r.Cursor = old.holds, old.cursor
	if old.snap != nil {
		r.Version = old.snap.Version()
	}
	sent := time.Now()
	g, err := k.leases.Renew(ctx, k.id, r)
	if err != nil {
		return false, err
	}
	people := experiment.ParsePrints(g.People)
	v, err := old.after(g, people, sent, &k.rules)
	if err != nil {
		return false, err
	}
	v.ends, v.written = sent.Add(k.o.Lease), written
	k.install(ctx, v, g.Whole, people)
	for layer := range old.holds {
		if _, still := v.holds[layer]; !still {
			return true, nil
		}
	}
	return false, nil
}

func (k *lease) next() experiment.Renewal {
	k.no++
	return experiment.Renewal{Form: experiment.LeaseForm, Name: k.o.Name, Seconds: k.o.Lease.Seconds(), No: k.no}
}

func (k *lease) install(ctx context.Context, v *view, whole bool, joined []experiment.Print) {
	l := k.l
	l.mu.Lock()
	defer l.mu.Unlock()
	old, back := l.view, l.alone && v.lasts(time.Now())
	l.view = v
	if l.memory.settle(v.heard); !whole { // or nothing that is remembered is trusted
		l.memory.join(joined, time.Now())
	}
	if back {
		l.meet()
		k.o.Logger.InfoContext(ctx, "xpd: units are enrolled again")
	}
	if back || old.snap != v.snap || !slices.Equal(old.asking(), v.asking()) {
		l.announce()
	}
	select {
	case <-k.renewed:
	default:
	}
	k.renewed <- v.ends // nobody else sends
}

// watch finds out when the process is alone, until ctx ends.
func (k *lease) watch(ctx context.Context) {
	var ended, graceOver <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case ends := <-k.renewed:
			ended, graceOver = time.After(time.Until(ends)), nil
		case <-ended:
			graceOver = time.After(grace) // from now: the process may have been suspended
		case <-graceOver:
			k.leave(ctx)
		}
	}
}

func (k *lease) leave(ctx context.Context) {
	l := k.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.alone || l.view.lasts(time.Now()) {
		return
	}
	l.alone = true
	l.part()
	l.announce()
	k.o.Logger.WarnContext(ctx, "xpd: the lease has ended: units that are known keep their treatments, and nobody is enrolled",
		"definitions_age", time.Since(l.view.heard).Round(time.Second))
}

// end gives the lease back, once nothing more is decided.
func (k *lease) end(ctx context.Context) error {
	err := k.l.Flush(ctx)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, min(k.o.Lease, renewTry)) // after that there is nothing to give back
		defer cancel()
		r := k.next()
		r.End = true
		_, err = k.leases.Renew(ctx, k.id, r)
	}
	if err != nil {
		return fmt.Errorf("local: give the lease back: %w", err)
	}
	return nil
}

// rest waits for d, and returns false if ctx ends.
func rest(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
