package local

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/internal/stall"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// Requests beyond these limits are forwarded to a node, which returns the error.
const (
	maxUnits       = 8
	maxExperiments = 1000
)

// Treatments is like client.Client.Treatments, except that the treatments' parameters (Values) are shared and must not be modified.
// If a request to a node fails or exceeds Options.Timeout, Treatments returns the locally known treatments together with
// ErrEvaluatedWithoutNode.
func (l *Client) Treatments(ctx context.Context, u client.Unit, experiments ...string) ([]client.Treatment, error) {
	a, err := l.evaluate(ctx, client.Question{Unit: u, Experiments: experiments}, false)
	return a.Treatments, err
}

// Treatment is like client.Client.Treatment.
func (l *Client) Treatment(ctx context.Context, u client.Unit, key string) (client.Treatment, error) {
	a, err := l.evaluate(ctx, client.Question{Unit: u, Experiments: []string{key}}, false)
	return a.Treatment(key), err
}

// Ask is like client.Client.Ask. Warnings about suspicious IDs appear only if a node served the request.
func (l *Client) Ask(ctx context.Context, q client.Question) (client.Answer, error) {
	return l.evaluate(ctx, q, true)
}

// request is one call for treatments.
type request struct {
	experiment.Question

	units       []client.Unit // the request's main unit, followed by the same user's other IDs
	needsValues bool          // the caller needs Answer.Values, the merged parameters of all treatments and domains
}

// mode says what a local evaluation does about results that need a node.
type mode int

const (
	modeComplete   mode = iota // return no result at all
	modePartial                // take these results from the cache, or mark them as unknown
	modeCachedOnly             // like modePartial, and also enroll the unit in no experiment
)

// evaluate serves a request locally if possible, and otherwise forwards it to a node. If no node responds, it falls
// back to a partial result. If needsValues is true, the result includes the combined Answer.Values.
func (l *Client) evaluate(ctx context.Context, in client.Question, needsValues bool) (client.Answer, error) {
	q := request{units: append([]client.Unit{in.Unit}, in.Units...), needsValues: needsValues}
	if len(in.Experiments) > 0 {
		q.Experiments = in.Experiments
	}
	if len(in.Flags) > 0 {
		q.Flags, q.Experiments = in.Flags, append([]string{}, in.Experiments...)
		l.flagUsage.Mark(q.Flags, l.Definitions().HasFeatureFlag, time.Now())
	}
	var attributesValid bool
	q.Attributes, attributesValid = targeting.Attributes(in.Attributes)
	valid := q.isValid()
	isPlain := valid && attributesValid && len(in.Previews) == 0
	if isPlain {
		if a, decided := l.evaluateLocally(q, modeComplete); decided {
			l.evaluated.Add(1)
			return a, nil
		}
	}
	l.forwarded.Add(1)
	a, offline, err := l.forward(ctx, in, q)
	// A node without a primary also responds partially. It knows less than this process, which can tell merged IDs from other IDs.
	if !valid || err == nil && len(a.Unavailable) == 0 || isRejection(err) && !offline {
		return a, err
	}
	a = l.evaluateWithoutNode(q, isPlain)
	if len(in.Previews) > 0 {
		a.Warnings = []string{"previews: not applied, because only a node can apply a preview, and no node responded"}
	}
	if snap := l.Definitions(); err == nil || offline || snap.IsStateless(snap.AddFlagExperiments(q.Question)) {
		return a, nil
	}
	return a, fmt.Errorf("%w: %w", ErrEvaluatedWithoutNode, err)
}

// isRejection reports whether a node has refused the request itself, and not the token or the load.
func isRejection(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	return ok && p.Status < http.StatusInternalServerError && p.Status != http.StatusTooManyRequests && !refusesToken(p)
}

// evaluateWithoutNode returns what this process knows about q.
func (l *Client) evaluateWithoutNode(q request, mayEnroll bool) client.Answer {
	if mayEnroll {
		if a, queued := l.evaluateLocally(q, modePartial); queued {
			return a
		}
	}
	a, _ := l.evaluateLocally(q, modeCachedOnly)
	return a
}

// isValid reports whether the request is within the limits, and its units are valid and all have different types.
func (q request) isValid() bool {
	if len(q.units) > maxUnits || len(q.Experiments) > maxExperiments || len(q.Flags) > maxExperiments {
		return false
	}
	for i, u := range q.units {
		_, err := experiment.AdmitUnit(u.Type, u.ID)
		if err != nil || slices.ContainsFunc(q.units[:i], func(o client.Unit) bool { return o.Type == u.Type }) {
			return false
		}
	}
	return true
}

// evaluateLocally returns the treatments of all units of q, and queues any new assignments. It returns false if the queue
// is full or, with modeComplete, if the request needs a node.
func (l *Client) evaluateLocally(q request, m mode) (_ client.Answer, decided bool) {
	var combined experiment.Answer
	for i, u := range q.units {
		q.Unit = experiment.Unit(u)
		a, decided := l.evaluateUnit(q, m)
		if !decided {
			return client.Answer{}, false
		}
		if i == 0 {
			combined = a
		} else {
			combined.Merge(a, q.Experiments == nil)
		}
	}
	out := client.Answer{
		Treatments: make([]client.Treatment, len(combined.Decisions)), Values: combined.Values, Flags: combined.Flags, Unavailable: combined.Unavailable,
	}
	for i := range combined.Decisions {
		d := &combined.Decisions[i]
		out.Treatments[i] = client.Treatment{
			Experiment: d.Experiment, Treatment: d.Treatment, Values: d.Values, Reason: d.Reason, Detail: d.Detail, Run: d.Run, Version: d.Version,
			ExposureEpoch: d.ExposureEpoch,
		}
	}
	return out, true
}

// evaluateUnit is evaluateLocally for q.Unit.
func (l *Client) evaluateUnit(q request, m mode) (_ experiment.Answer, decided bool) {
	u, p := client.Unit(q.Unit), q.Unit.Key().Print()
	for {
		l.mu.Lock()
		v, offline, cached := l.view, l.offline, l.cache.get(p, u)
		_, merged := l.cache.merged[p]
		l.mu.Unlock()
		now := time.Now()
		current := v.period(now)
		// Alone is the input of local evaluation. Layers has the filters (hashes of the units that only a node can evaluate), which were
		// last known to be complete at Heard. Catalogue means that the list of experiments is complete, and Ended that no new unit may
		// be enrolled. Print is the unit's hash, Person marks a possible tester or merged identity, and Memos are cached decisions.
		state := experiment.Alone{
			Layers: v.layers, Catalogue: v.layers[experiment.Catalogue] != nil, Heard: v.renewedAt.Add(v.clockOffset), Ended: offline,
			Unreachable: m != modeComplete, Print: p, Memos: cached.forPeriod(current).decisions,
			Person: merged || v.identities.Has(p) || v.fromCache && v.snap.Aliased(), // The cached definitions have no filters.
		}
		if !merged { // The lists may lack a recent merge.
			state.Lists = v.lists
		}
		notInFilter := cached.period != current && cached.lastDecision > v.written // the unit has a local decision that no filter includes yet
		mayEnroll := m != modeCachedOnly && v.hasLease(now) && len(v.holds) > 0 && !notInFilter
		// If default parameters differ between units, only a node can compute the parameters of a tester or a merged identity.
		valuesMayNeedNode := q.needsValues && state.Person
		if m == modeComplete && !offline && (!mayEnroll || valuesMayNeedNode && v.snap.ValuesByUnit()) {
			return experiment.Answer{}, false
		}
		if !mayEnroll {
			state.Layers = nil
		}
		at := now.Add(v.clockOffset)
		a, enrolled, decided := q.decide(v.snap, state, at)
		if len(enrolled.Given) == 0 {
			return a, decided
		}
		if queued, err := l.queueDecision(v, current, q.Unit, p, at, enrolled); queued || err != nil {
			return a, queued
		}
	}
}

// decide evaluates the experiments of q and, if the caller needs values, its flags. If decided is false, no unit is enrolled.
func (q request) decide(snap *experiment.Snapshot, state experiment.Alone, at time.Time) (_ experiment.Answer, _ experiment.Enrolled, decided bool) {
	q.Question = snap.AddFlagExperiments(q.Question)
	decisions, enrolled, decided := snap.DecideAlone(q.Question, state, at)
	if !decided || !q.needsValues {
		return experiment.Answer{Decisions: decisions}, enrolled, decided
	}
	a, complete := snap.RespondAlone(q.Question, state, decisions, at)
	if !complete && !state.Ended && !state.Unreachable {
		return experiment.Answer{}, experiment.Enrolled{}, false
	}
	return a, enrolled, true
}

// queueDecision queues and caches new assignments (enrolled.Given). It returns false if v is no longer the current view (the
// definitions and filters from the latest lease renewal), in which case the caller must evaluate again.
func (l *Client) queueDecision(v *view, current period, u experiment.Unit, p experiment.Print, at time.Time, enrolled experiment.Enrolled) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.view != v {
		return false, nil
	}
	if err := l.recorder.Decisions().Take(client.Unit(u), at, enrolled.Given); err != nil {
		return false, err
	}
	l.queued++
	r := l.cache.get(p, client.Unit(u)).forPeriod(current)
	if r.lastDecision = l.queued; len(r.decisions) > 0 {
		enrolled.Memos = experiment.WithMemos(r.decisions, enrolled.Memos)
	}
	r.decisions = enrolled.Memos
	l.cache.put(p, r)
	return true, nil
}

// forward sends a request to a node, within Options.Timeout. The request is aborted if the process goes offline, and
// offline then is true.
func (l *Client) forward(ctx context.Context, in client.Question, q request) (_ client.Answer, offline bool, _ error) {
	began := time.Now()
	l.mu.Lock()
	v, onlineCtx, allowed := l.view, l.onlineCtx, l.breaker.allows(began)
	l.mu.Unlock()
	if onlineCtx.Err() != nil || !allowed {
		return client.Answer{}, onlineCtx.Err() != nil, client.ErrUnavailable
	}
	askCtx, cancel := l.withTimeout(ctx)
	defer cancel()
	defer context.AfterFunc(onlineCtx, cancel)() //nolint:contextcheck // either context cancels the request
	watch := stall.Start()
	a, err := l.askNode(askCtx, v, in, q)
	stalled := watch.Stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		l.breaker.recordResponse(time.Now())
	case errors.Is(askCtx.Err(), context.DeadlineExceeded) && ctx.Err() == nil && !stalled: // one impatient caller must not affect the others
		l.breaker.recordTimeout(began, time.Now())
	}
	if errors.Is(err, client.ErrUnavailable) && ctx.Err() == nil && !l.view.hasLease(began) {
		l.unserved = true
	}
	return a, err != nil && onlineCtx.Err() != nil, err
}

func (l *Client) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if l.timeout < 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, l.timeout)
}

// askNode stores the pending decisions about the units of q, sends the request and caches the response.
func (l *Client) askNode(ctx context.Context, v *view, in client.Question, q request) (client.Answer, error) {
	if err := l.flushFor(ctx, q.units...); err != nil {
		return client.Answer{}, err
	}
	began := time.Now()
	a, err := l.c.Ask(ctx, in)
	if err == nil && len(in.Previews) == 0 {
		l.cacheResponse(v, began, q.units, a.Treatments)
	}
	return a, err
}

// cacheResponse caches the treatments that a node returned for a request that was sent at began, under the view v. The
// treatments are marked as stale unless the node's definitions must have been as new as the view's.
func (l *Client) cacheResponse(v *view, began time.Time, units []client.Unit, treatments []client.Treatment) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	current := l.view.period(now)
	for _, u := range units {
		p, trust := fingerprintOf(u), experiment.TrustStale
		if _, merged := l.cache.merged[p]; !merged && now.Sub(began) < propagationDelay && v.isStable(began) && v.period(began) == current {
			trust = experiment.TrustTold // returned by an up-to-date node, and therefore authoritative
		}
		var memos []experiment.Memo
		for _, t := range treatments {
			d := experiment.Decision{Experiment: t.Experiment, Treatment: t.Treatment, Reason: t.Reason, Run: t.Run, Version: t.Version}
			if m, ok := current.snap.Memo(u.Type, d, trust); ok {
				memos = append(memos, m)
			}
		}
		if len(memos) > 0 {
			r := l.cache.get(p, u).forPeriod(current)
			r.decisions = experiment.WithMemos(r.decisions, memos)
			l.cache.put(p, r)
		}
	}
}
