package local

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

const (
	renewEvery = 250 * time.Millisecond
	renewTry   = 30 * time.Second // for which a renewal goes from node to node; then the log hears of it
	probeTry   = time.Second      // for which a process without a lease looks for a node before it counts as alone
)

// lease keeps that of a Client.
type lease struct {
	l      *Client
	o      Options
	id     string
	leases client.Leases
	no     int64
	rules  rules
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
		if err != nil {
			k.letGo()
		}
		if failing, wait = err != nil, k.o.every-time.Since(began); recalled {
			wait = 0 // an edit waits to hear that the layer is free
		}
	}
}

// letGo gives the layers up once the lease has ended. Renewals whose answers fail would otherwise
// hold them for ever.
func (k *lease) letGo() {
	l := k.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.view.holds) > 0 && !l.view.lasts(time.Now()) {
		l.view = l.view.withoutHolds()
		l.announce()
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
	k.install(v, g.Whole, people)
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

func (k *lease) install(v *view, whole bool, joined []experiment.Print) {
	l := k.l
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.view
	l.view = v
	if l.memory.settle(v.heard); !whole { // or nothing that is remembered is trusted
		l.memory.join(joined, time.Now())
	}
	if v.lasts(time.Now()) {
		l.setAlone(false)
	}
	if old.snap != v.snap || !slices.Equal(old.asking(), v.asking()) {
		l.announce()
	}
}

// watch finds out when the process is alone, until ctx ends. That a lease has ended does not say so:
// the process may have been suspended, or have much to write, and then nodes answer for it.
func (k *lease) watch(ctx context.Context) {
	l := k.l
	lasts := func() bool { return l.view.lasts(time.Now()) }
	for was := false; rest(ctx, k.o.every); {
		l.mu.Lock()
		leased := lasts()
		l.mu.Unlock()
		var why error
		if !leased {
			why = k.probe(ctx)
		}
		l.mu.Lock()
		alone, age := why != nil && !lasts() && ctx.Err() == nil, time.Since(l.view.heard)
		l.setAlone(alone)
		l.mu.Unlock()
		switch {
		case alone && !was:
			k.o.Logger.WarnContext(ctx, "xpd: the lease has ended and no node serves this process: units that are known keep their treatments, and nobody is enrolled",
				"definitions_age", age.Round(time.Second), "error", why)
		case was && !alone && ctx.Err() == nil:
			k.o.Logger.InfoContext(ctx, "xpd: units are enrolled again")
		}
		was = alone
	}
}

// probe returns why no node can look a unit up. It stores nothing.
func (k *lease) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTry)
	defer cancel()
	nobody := uuid.NewString() // whom no node remembers
	_, err := client.Ask(ctx, k.l.c, client.Question{Unit: client.Unit{Type: "probe", ID: nobody}, Experiments: []string{nobody}})
	return err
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
