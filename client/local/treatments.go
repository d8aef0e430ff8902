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

// Beyond these a node says what is wrong with a question.
const (
	maxUnits       = 8
	maxExperiments = 1000
)

// Treatments is that of client.Client, but that the Values of treatments are shared and must not be
// changed. Beside an error of a node that had to be asked it returns the treatments that it knows.
func (l *Client) Treatments(ctx context.Context, u client.Unit, experiments ...string) ([]client.Treatment, error) {
	a, err := l.answer(ctx, client.Question{Unit: u, Experiments: experiments}, false)
	return a.Treatments, err
}

// Treatment is that of client.Client.
func (l *Client) Treatment(ctx context.Context, u client.Unit, key string) (client.Treatment, error) {
	a, err := l.answer(ctx, client.Question{Unit: u, Experiments: []string{key}}, false)
	return a.Treatment(key), err
}

// Ask is Treatments for what client.Ask takes. Only a node warns of ids that look wrong.
func (l *Client) Ask(ctx context.Context, q client.Question) (client.Answer, error) {
	return l.answer(ctx, q, true)
}

// question is one call.
type question struct {
	experiment.Question

	units  []client.Unit
	values bool // of the answer as a whole are wanted
}

func (l *Client) answer(ctx context.Context, in client.Question, values bool) (client.Answer, error) {
	q := question{units: append([]client.Unit{in.Unit}, in.Units...), values: values}
	if len(in.Experiments) > 0 {
		q.Experiments = in.Experiments
	}
	var plain bool
	q.Attributes, plain = targeting.Attributes(in.Attributes)
	valid := q.valid()
	if valid && plain && len(in.Previews) == 0 {
		if a, sure := l.decide(q, false); sure {
			l.answered.Add(1)
			return a, nil
		}
	}
	l.asked.Add(1)
	a, alone, err := l.ask(ctx, in, q)
	if p, refused := errors.AsType[*client.Problem](err); err == nil || !valid || refused && p.Status < 500 && !alone {
		return a, err
	}
	a, _ = l.decide(q, true)
	if alone {
		return a, nil
	}
	a.Treatments = slices.DeleteFunc(a.Treatments, func(t client.Treatment) bool { return t.Reason == ReasonLeaseEnded })
	return a, err
}

func (q question) valid() bool {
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

// decide answers if it is sure. With onlyKnown it enrols nobody, and always is.
func (l *Client) decide(q question, onlyKnown bool) (client.Answer, bool) {
	var whole experiment.Answer
	for i, u := range q.units {
		q.Unit = experiment.Unit(u)
		snap, decisions, sure := l.decideUnit(q, onlyKnown)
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

func (l *Client) decideUnit(q question, onlyKnown bool) (_ *experiment.Snapshot, _ []experiment.Decision, sure bool) {
	u, p := client.Unit(q.Unit), q.Unit.Key().Print()
	for {
		l.mu.Lock()
		v, ended, had := l.view, onlyKnown || l.alone, l.memory.get(p, u)
		_, joined := l.memory.joined[p]
		l.mu.Unlock()
		now := time.Now()
		in := v.period(now)
		with := experiment.Alone{
			Layers: v.layers, Catalogue: v.layers[experiment.Catalogue] != nil, Heard: v.heard.Add(v.ahead), Ended: ended,
			Print: p, Person: joined || v.people.Has(p), Memos: had.in(in).memos,
		}
		unheard := had.period != in && had.taken > v.written // its own decision, which no filter has yet
		if !ended && (!v.lasts(now) || unheard || q.values && with.Person && v.snap.ValuesByUnit()) {
			return nil, nil, false
		}
		at := now.Add(v.ahead)
		decisions, drawn, sure := v.snap.DecideAlone(q.Question, with, at)
		if len(drawn.Given) == 0 {
			return v.snap, decisions, sure
		}
		if taken, err := l.take(v, in, q.Unit, p, at, drawn); taken || err != nil {
			return v.snap, decisions, taken
		}
	}
}

// take has what was drawn stored, unless there is another view by now.
func (l *Client) take(v *view, in period, u experiment.Unit, p experiment.Print, at time.Time, drawn experiment.Enrolled) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.view != v {
		return false, nil
	}
	if err := l.recorder.Decisions().Take(client.Unit(u), at, drawn.Given); err != nil {
		return false, err
	}
	l.taken++
	r := l.memory.get(p, client.Unit(u)).in(in)
	if r.taken = l.taken; len(r.memos) > 0 {
		drawn.Memos = experiment.WithMemos(r.memos, drawn.Memos)
	}
	r.memos = drawn.Memos
	l.memory.put(p, r)
	return true, nil
}

// ask passes a question on, until the process is alone.
func (l *Client) ask(ctx context.Context, in client.Question, q question) (_ client.Answer, alone bool, _ error) {
	l.mu.Lock()
	v, company := l.view, l.company
	l.mu.Unlock()
	if company.Err() != nil {
		return client.Answer{}, true, client.ErrUnavailable
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(company, cancel)() //nolint:contextcheck // either ends it
	if err := l.flushFor(ctx, q.units...); err != nil {
		return client.Answer{}, company.Err() != nil, err
	}
	began := time.Now()
	a, err := client.Ask(ctx, l.c, in)
	if err != nil {
		return a, company.Err() != nil, err
	}
	if len(in.Previews) == 0 {
		l.remember(v, began, q.units, a.Treatments)
	}
	return a, false, nil
}

// remember keeps what a node has said. It is trusted if that node cannot have lagged behind the view.
func (l *Client) remember(v *view, began time.Time, units []client.Unit, told []client.Treatment) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	in := l.view.period(now)
	for _, u := range units {
		p, trust := printOf(u), experiment.TrustStale
		if _, joined := l.memory.joined[p]; !joined && now.Sub(began) < hearing && v.settled(began) && v.period(began) == in {
			trust = experiment.TrustTold
		}
		var memos []experiment.Memo
		for _, t := range told {
			d := experiment.Decision{Experiment: t.Experiment, Treatment: t.Treatment, Reason: t.Reason, Run: t.Run, Version: t.Version}
			if m, ok := in.snap.Memo(u.Type, d, trust); ok {
				memos = append(memos, m)
			}
		}
		if len(memos) > 0 {
			r := l.memory.get(p, u).in(in)
			r.memos = experiment.WithMemos(r.memos, memos)
			l.memory.put(p, r)
		}
	}
}
