package local

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// Requests beyond these limits are forwarded to a node, which returns the error.
const (
	maxUnits       = 8
	maxExperiments = 1000
)

// Treatments is like client.Client.Treatments, except that the treatments' Values are shared and must not be modified.
// If a request to a node fails, Treatments returns the locally known treatments together with the error.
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

	units  []client.Unit
	values bool // the caller needs the combined Answer.Values
}

// evaluate answers a request locally if possible, and otherwise forwards it to a node. If no node responds, it falls
// back to the cached treatments.
func (l *Client) evaluate(ctx context.Context, in client.Question, values bool) (client.Answer, error) {
	q := request{units: append([]client.Unit{in.Unit}, in.Units...), values: values}
	if len(in.Experiments) > 0 {
		q.Experiments = in.Experiments
	}
	var plain bool
	q.Attributes, plain = targeting.Attributes(in.Attributes)
	valid := q.isValid()
	if valid && plain && len(in.Previews) == 0 {
		if a, sure := l.evaluateLocally(q, false); sure {
			l.answered.Add(1)
			return a, nil
		}
	}
	l.forwarded.Add(1)
	a, offline, err := l.forward(ctx, in, q)
	if p, refused := errors.AsType[*client.Problem](err); err == nil || !valid || refused && p.Status < 500 && !offline {
		return a, err
	}
	a, _ = l.evaluateLocally(q, true)
	if offline {
		return a, nil
	}
	a.Treatments = slices.DeleteFunc(a.Treatments, func(t client.Treatment) bool { return t.Reason == ReasonLeaseEnded })
	return a, err
}

func (q request) isValid() bool {
	if len(q.units) > maxUnits || len(q.Experiments) > maxExperiments {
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

// evaluateLocally returns false if the request cannot be answered without a node. With onlyKnown, it enrolls no new
// units and always returns true.
func (l *Client) evaluateLocally(q request, onlyKnown bool) (client.Answer, bool) {
	var whole experiment.Answer
	for i, u := range q.units {
		q.Unit = experiment.Unit(u)
		snap, decisions, sure := l.evaluateUnit(q, onlyKnown)
		if !sure {
			return client.Answer{}, false
		}
		a := experiment.Answer{Decisions: decisions}
		if q.values || len(q.units) > 1 {
			a = snap.Answer(q.Unit, decisions)
		}
		if i == 0 {
			whole = a
		} else {
			whole.Merge(a, q.Experiments == nil)
		}
	}
	out := client.Answer{Treatments: make([]client.Treatment, len(whole.Decisions)), Values: whole.Values}
	for i := range whole.Decisions {
		d := &whole.Decisions[i]
		out.Treatments[i] = client.Treatment{
			Experiment: d.Experiment, Treatment: d.Treatment, Values: d.Values, Reason: d.Reason, Detail: d.Detail, Run: d.Run, Version: d.Version,
		}
	}
	return out, true
}

func (l *Client) evaluateUnit(q request, onlyKnown bool) (_ *experiment.Snapshot, _ []experiment.Decision, sure bool) {
	u, p := client.Unit(q.Unit), q.Unit.Key().Print()
	for {
		l.mu.Lock()
		v, ended, cached := l.view, onlyKnown || l.offline, l.cache.get(p, u)
		_, joined := l.cache.merged[p]
		l.mu.Unlock()
		now := time.Now()
		in := v.period(now)
		state := experiment.Alone{
			Layers: v.layers, Catalogue: v.layers[experiment.Catalogue] != nil, Heard: v.renewedAt.Add(v.clockOffset), Ended: ended,
			Print: p, Person: joined || v.people.Has(p), Memos: cached.forPeriod(in).memos,
		}
		notInFilter := cached.period != in && cached.lastDecision > v.written // the unit has a local decision that no filter includes yet
		if !ended && (!v.hasLease(now) || notInFilter || q.values && state.Person && v.snap.ValuesByUnit()) {
			return nil, nil, false
		}
		at := now.Add(v.clockOffset)
		decisions, drawn, sure := v.snap.DecideAlone(q.Question, state, at)
		if len(drawn.Given) == 0 {
			return v.snap, decisions, sure
		}
		if taken, err := l.queueDecision(v, in, q.Unit, p, at, drawn); taken || err != nil {
			return v.snap, decisions, taken
		}
	}
}

// queueDecision queues and caches new assignments. It returns false if v is no longer the current view, in which case
// the caller must evaluate again.
func (l *Client) queueDecision(v *view, in period, u experiment.Unit, p experiment.Print, at time.Time, drawn experiment.Enrolled) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.view != v {
		return false, nil
	}
	if err := l.recorder.Decisions().Take(client.Unit(u), at, drawn.Given); err != nil {
		return false, err
	}
	l.queued++
	r := l.cache.get(p, client.Unit(u)).forPeriod(in)
	if r.lastDecision = l.queued; len(r.memos) > 0 {
		drawn.Memos = experiment.WithMemos(r.memos, drawn.Memos)
	}
	r.memos = drawn.Memos
	l.cache.put(p, r)
	return true, nil
}

// forward sends a request to a node and caches the response. The request is aborted if the process goes offline.
func (l *Client) forward(ctx context.Context, in client.Question, q request) (_ client.Answer, offline bool, _ error) {
	l.mu.Lock()
	v, onlineCtx := l.view, l.onlineCtx
	l.mu.Unlock()
	if onlineCtx.Err() != nil {
		return client.Answer{}, true, client.ErrUnavailable
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(onlineCtx, cancel)() //nolint:contextcheck // either context cancels the request
	if err := l.flushFor(ctx, q.units...); err != nil {
		return client.Answer{}, onlineCtx.Err() != nil, err
	}
	began := time.Now()
	a, err := l.c.Ask(ctx, in)
	if err != nil {
		return a, onlineCtx.Err() != nil, err
	}
	if len(in.Previews) == 0 {
		l.cacheResponse(v, began, q.units, a.Treatments)
	}
	return a, false, nil
}

// cacheResponse caches the treatments that a node returned. They are marked as stale unless the node's definitions must
// have been as new as the view's.
func (l *Client) cacheResponse(v *view, began time.Time, units []client.Unit, treatments []client.Treatment) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	in := l.view.period(now)
	for _, u := range units {
		p, trust := fingerprintOf(u), experiment.TrustStale
		if _, joined := l.cache.merged[p]; !joined && now.Sub(began) < propagationDelay && v.isStable(began) && v.period(began) == in {
			trust = experiment.TrustTold
		}
		var memos []experiment.Memo
		for _, t := range treatments {
			d := experiment.Decision{Experiment: t.Experiment, Treatment: t.Treatment, Reason: t.Reason, Run: t.Run, Version: t.Version}
			if m, ok := in.snap.Memo(u.Type, d, trust); ok {
				memos = append(memos, m)
			}
		}
		if len(memos) > 0 {
			r := l.cache.get(p, u).forPeriod(in)
			r.memos = experiment.WithMemos(r.memos, memos)
			l.cache.put(p, r)
		}
	}
}
