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
	defaultRenewInterval = 250 * time.Millisecond
	renewTimeout         = 30 * time.Second // how long a renewal is retried before a failure is logged
	probeTimeout         = time.Second      // how long a process without a lease tries to reach a node before it goes offline
	cachedStartTimeout   = 3 * time.Second  // how long a process with cached definitions waits for its first lease

	// A process checks its API token when no node has accepted a renewal for this long.
	renewalOverdue = time.Second
)

// lease acquires, renews and releases the SDK lease of a Client. The lease holds layers: a held layer cannot change
// without this process's knowledge, so the process may evaluate that layer locally. Before an edit, the service recalls
// the layer and waits until the process has released it.
// Each renewal returns a grant, from which the Client builds a view: the definitions, the held layers, and filters. A filter is
// a set of hashes of the units that only a node can evaluate. A decision is an assignment that this process has made locally.
type lease struct {
	l      *Client
	o      Options
	id     string // a random UUID that identifies the lease to the service
	leases client.Leases
	seq    int64 // the sequence number of the latest renewal
	rules  ruleCache
	file   *definitionsFile // nil without Options.Folder
}

// start acquires the lease. If no node is available, it falls back to the cached definitions. A rejected token or another
// misconfiguration is an error even with cached definitions, because waiting does not fix it.
func (k *lease) start(ctx context.Context) error {
	var cached *view
	if k.file != nil {
		cached = k.file.loadView(&k.rules)
	}
	if cached == nil {
		return k.acquire(ctx)
	}
	soon, cancel := context.WithTimeout(ctx, cachedStartTimeout)
	defer cancel()
	err := k.acquire(soon)
	p, refused := errors.AsType[*client.Problem](err)
	switch {
	case refused && refusesToken(p) && soon.Err() != nil && ctx.Err() == nil: // another node may know the token
		return k.acquire(ctx)
	case refused && refusesToken(p), !errors.Is(err, client.ErrUnavailable) && (!refused || p.Status < http.StatusInternalServerError):
		return err
	}
	k.o.Logger.WarnContext(ctx, "xpd: starting offline with cached definitions; no units are enrolled until a node responds",
		"definitions_age", time.Since(cached.renewedAt).Round(time.Second), "error", err)
	k.l.mu.Lock()
	defer k.l.mu.Unlock()
	k.l.view, k.l.unserved = cached, true
	k.l.setOffline(true)
	return nil
}

// acquire makes the first renewal, which loads the definitions. It retries while no node is available, until ctx ends.
func (k *lease) acquire(ctx context.Context) error {
	for {
		_, err := k.renew(ctx)
		if p, refused := errors.AsType[*client.Problem](err); refused && p.Status == http.StatusNotFound {
			return fmt.Errorf("this version of xpd does not support local evaluation; upgrade xpd first: %w", err)
		}
		if !errors.Is(err, client.ErrUnavailable) || !sleep(ctx, defaultRenewInterval) {
			return err
		}
	}
}

// renewLoop renews the lease until ctx ends.
func (k *lease) renewLoop(ctx context.Context) {
	failing := false
	for wait := k.o.renewInterval; sleep(ctx, wait); {
		began := time.Now()
		recalled, err := k.renew(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil && !failing:
			k.o.Logger.WarnContext(ctx, "xpd: could not renew the SDK lease", "error", err)
		case err == nil && failing:
			k.o.Logger.InfoContext(ctx, "xpd: SDK lease renewal has recovered")
		}
		if err != nil {
			k.dropExpiredHolds()
		}
		if failing, wait = err != nil, k.o.renewInterval-time.Since(began); recalled {
			wait = 0 // an edit is waiting for confirmation that the layer was released
		}
	}
}

// dropExpiredHolds releases the held layers once the lease has expired. Otherwise, renewals that reach a node but whose
// responses are lost would hold the layers forever.
func (k *lease) dropExpiredHolds() {
	l := k.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.view.holds) > 0 && !l.view.hasLease(time.Now()) {
		l.view = l.view.withoutHolds()
		l.notifyChanged()
	}
}

// renew flushes pending decisions and then renews the lease. This order guarantees that all decisions are stored for
// the layers that the view no longer holds. renew reports whether the service has recalled a layer that the old view
// held.
func (k *lease) renew(ctx context.Context) (recalled bool, err error) {
	l := k.l
	if err := l.FlushAssignments(ctx); err != nil {
		return false, err
	}
	l.mu.Lock()
	old, written := l.view, l.written
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	r := k.nextRenewal()
	r.Holds, r.Cursor = old.holds, old.cursor
	if old.snap != nil && !old.fromCache && !old.lacksLists {
		r.Version = old.snap.Version()
	}
	sent := time.Now()
	g, err := k.leases.Renew(ctx, k.id, r)
	if err != nil {
		return false, err
	}
	l.flagUsage.Confirm(r.EvaluatedFlags)
	// People holds the hashes ("prints") of the testers and merged identities.
	identities := experiment.ParsePrints(g.People)
	v, err := old.applyGrant(g, identities, sent, &k.rules)
	if err != nil {
		return false, err
	}
	v.expiresAt, v.written = sent.Add(k.o.Lease), written
	k.install(v, g.Whole, identities)
	if old.snap != nil && old.snap != v.snap {
		if undone := listUndone(old.snap.Portable(), v.snap.Portable()); len(undone) > 0 {
			k.o.Logger.WarnContext(ctx, "xpd: the cluster has lost changes, as after a restore or a site promotion; repeat the changes that you need",
				"undone", undone)
		}
	}
	if k.file != nil {
		k.file.confirm(g, v.lists)
	}
	for layer := range old.holds {
		if _, stillHeld := v.holds[layer]; !stillHeld {
			return true, nil
		}
	}
	return false, nil
}

func (k *lease) nextRenewal() experiment.Renewal {
	k.seq++
	// Form is the version of the protocol, and No is the renewal's sequence number.
	return experiment.Renewal{Form: experiment.LeaseForm, Name: k.o.Name, Seconds: k.o.Lease.Seconds(), No: k.seq, EvaluatedFlags: k.l.flagUsage.Pending()}
}

// install makes v the current view. fullGrant is true if the grant replaced all filters, and merged lists the units that
// were merged with other IDs since the last grant.
func (k *lease) install(v *view, fullGrant bool, merged []experiment.Print) {
	l := k.l
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.view
	l.view = v
	l.breaker.recordResponse(time.Now())
	if l.cache.pruneMerged(v.renewedAt); !fullGrant { // a full grant lists all merged units, not only the new ones
		l.cache.markMerged(merged, time.Now())
	}
	if v.hasLease(time.Now()) {
		l.unserved = false
		l.setOffline(false)
	}
	if old.snap != v.snap || !slices.Equal(old.unheldLayers(), v.unheldLayers()) {
		l.notifyChanged()
	}
}

// watchConnectivity switches the Client between online and offline until ctx ends. An expired lease alone does not mean
// that the process is offline: the process may have been suspended or have a large backlog, and nodes can then serve
// its requests.
func (k *lease) watchConnectivity(ctx context.Context) {
	l := k.l
	hasLease := func() bool { return l.view.hasLease(time.Now()) }
	for wasOffline := l.Status().Alone; sleep(ctx, k.o.renewInterval); {
		l.mu.Lock()
		leased := hasLease()
		l.mu.Unlock()
		var probeErr error
		if !leased {
			probeErr = k.probe(ctx)
		}
		l.mu.Lock()
		if probeErr == nil && l.unserved { // The probe only reads, so it succeeds in a cluster that cannot write.
			probeErr = errors.New("nodes respond, but requests and lease renewals fail: run pgctl why to see whether writes are blocked")
		}
		offline, age := probeErr != nil && !hasLease() && ctx.Err() == nil, time.Since(l.view.renewedAt)
		l.setOffline(offline)
		l.mu.Unlock()
		switch {
		case offline && !wasOffline:
			k.o.Logger.WarnContext(ctx, "xpd: offline, because the SDK lease has expired and no node serves this process; "+
				"cached units keep their treatments, and no new units are enrolled",
				"definitions_age", age.Round(time.Second), "error", probeErr)
		case wasOffline && !offline && ctx.Err() == nil:
			k.o.Logger.InfoContext(ctx, "xpd: online again; new units are enrolled")
		}
		wasOffline = offline
	}
}

// watchToken runs until ctx ends, and ends the lease if a node refuses the API token. Renewals cannot report that: they
// retry a refusal for a long time, because another node may know the token. Without this check a
// process with a revoked token would enroll units, and miss the kill switch, for the rest of its lease.
func (k *lease) watchToken(ctx context.Context) {
	l := k.l
	for sleep(ctx, renewalOverdue/2) {
		l.mu.Lock()
		v := l.view
		l.mu.Unlock()
		if !v.hasLease(time.Now()) || time.Since(v.renewedAt) < renewalOverdue {
			continue
		}
		p, refused := errors.AsType[*client.Problem](k.probe(ctx))
		if !refused || !refusesToken(p) {
			continue
		}
		l.mu.Lock()
		overdue := l.view == v // otherwise a renewal has succeeded meanwhile
		if overdue {
			l.view = v.withoutHolds()
			l.notifyChanged()
		}
		l.mu.Unlock()
		if overdue {
			k.o.Logger.ErrorContext(ctx, "xpd: the token was rejected, so the SDK lease has ended; give this process a valid token", "error", p)
		}
	}
}

// refusesToken reports whether p rejects the token. That includes ProblemTooManyFailures, which replaces status 401
// after many invalid tokens from one address.
func refusesToken(p *client.Problem) bool {
	return p.Type == client.ProblemUnauthorized || p.Type == client.ProblemForbidden || p.Type == client.ProblemTooManyFailures
}

// probe returns an error if no node can look up a unit. It stores nothing.
func (k *lease) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	randomID := uuid.NewString() // a random ID is in no node's cache
	_, err := k.l.c.Ask(ctx, client.Question{Unit: client.Unit{Type: "probe", ID: randomID}, Experiments: []string{randomID}})
	return err
}

// release flushes pending decisions and releases the lease. The Client must have stopped making decisions.
func (k *lease) release(ctx context.Context) error {
	err := k.l.FlushAssignments(ctx)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, min(k.o.Lease, renewTimeout)) // the lease expires by itself after that
		defer cancel()
		r := k.nextRenewal()
		r.End = true
		_, err = k.leases.Renew(ctx, k.id, r)
	}
	if err != nil {
		return fmt.Errorf("local: release the SDK lease: %w", err)
	}
	return nil
}

// sleep waits for d, and returns false if ctx ends.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
