package local

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// view is all that one grant lets the process know. It is never changed once it is installed.
type view struct {
	snap   *experiment.Snapshot
	since  time.Time // the process has had snap
	holds  map[string]int64
	layers map[string]*experiment.LayerFilter
	people experiment.Filter
	cursor string

	heard   time.Time     // when the renewal was sent: all that was stored before is in the filters
	ends    time.Time     // the lease
	ahead   time.Duration // of this host's clock, that of the nodes
	written uint64        // decisions that were stored before it was heard
}

// after returns the view that a grant leads to.
func (v *view) after(g experiment.Grant, people []experiment.Print, sent time.Time, rules *rules) (*view, error) {
	now := time.Now()
	next := &view{
		snap: v.snap, since: v.since, holds: g.Holds, layers: map[string]*experiment.LayerFilter{}, cursor: g.Cursor, heard: sent,
		ahead: min(max(v.ahead, g.Now.Sub(now)), g.Now.Sub(sent)), // the node has looked at its clock in between
	}
	if g.Definitions != nil {
		var err error
		if next.snap, err = rules.snapshot(g.Definitions, g.Version); err != nil {
			return nil, fmt.Errorf("arrange the definitions: %w", err)
		}
		next.since = now
	}
	if next.snap == nil || next.snap.Version() != g.Version || g.Cursor == "" {
		return nil, errors.New("no definitions: it is no xpd that answers")
	}
	if !g.Whole {
		next.people = v.people
	}
	next.people = next.people.With(people)
	for layer, id := range g.Holds {
		var f experiment.LayerFilter
		if had := v.layers[layer]; had != nil && !g.Whole && v.holds[layer] == id {
			f = *had
		}
		next.layers[layer] = &experiment.LayerFilter{
			Strays: f.Strays.With(experiment.ParsePrints(g.Strays[layer])), Members: f.Members.With(experiment.ParsePrints(g.Members[layer])),
		}
	}
	return next, nil
}

// lasts goes by both clocks: the monotonic one stands still while a host sleeps, the other can be set back.
func (v *view) lasts(now time.Time) bool {
	return now.Before(v.ends) && now.UnixNano() < v.ends.UnixNano()
}

func (v *view) withoutHolds() *view {
	next := *v
	next.holds, next.layers, next.ends = nil, nil, time.Time{}
	return &next
}

// asking returns what it does not hold.
func (v *view) asking() []string {
	if v.snap == nil {
		return nil
	}
	all := []string{experiment.Catalogue}
	for _, l := range v.snap.LayerRuns() {
		all = append(all, l.Layer)
	}
	return slices.DeleteFunc(all, func(layer string) bool { return v.layers[layer] != nil })
}

// period is one in which what a node has said of a unit stays true.
type period struct {
	snap       *experiment.Snapshot
	generation int
}

func (v *view) period(now time.Time) period {
	return period{v.snap, v.snap.Generation(now.Add(v.ahead))}
}

// settled reports whether every node has gone by the definitions and schedules of v for a while.
func (v *view) settled(now time.Time) bool {
	const margin = experiment.ScheduleMargin
	return now.Sub(v.since) >= hearing && v.period(now.Add(-margin)) == v.period(now.Add(margin))
}

// rules compiles each text once for as long as the definitions have it.
type rules struct{ compiled map[string]compiled }

type compiled struct {
	rule experiment.Rule
	err  error
}

func (r *rules) snapshot(p *experiment.Portable, version int64) (*experiment.Snapshot, error) {
	old, all := r.compiled, map[string]compiled{}
	r.compiled = all
	done := false
	defer func() { done = true }()
	return p.Snapshot(version, func(text string) (experiment.Rule, error) {
		if done { // for an explanation, by whoever has the definitions
			return targeting.Rules()(text)
		}
		c, ok := all[text]
		if !ok {
			if c, ok = old[text]; !ok {
				c.rule, c.err = targeting.Rules()(text)
			}
			all[text] = c
		}
		return c.rule, c.err
	})
}
