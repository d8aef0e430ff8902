package local

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/targeting"
)

// view holds the definitions and filters from one grant, which is the response to a renewal of the SDK lease. A filter is a set
// of fingerprints (experiment.Print, a hash) of the units that only a node can evaluate. A view is immutable once it is in use.
type view struct {
	snap       *experiment.Snapshot               // the definitions
	fromCache  bool                               // snap was read from disk, and may belong to another cluster or to a database that was restored since
	since      time.Time                          // when the process received snap
	holds      map[string]int64                   // the layers that the process may evaluate locally, each with the number of its filter
	layers     map[string]*experiment.LayerFilter // the filters of these layers
	identities experiment.Filter                  // testers and merged identities
	lists      experiment.ListHashes              // the small ID lists of segments
	lacksLists bool                               // the node offers more lists, for example because it was upgraded after it sent snap
	cursor     string                             // makes the next grant include only newer fingerprints

	renewedAt   time.Time     // when the renewal was sent; the filters cover everything stored before
	expiresAt   time.Time     // when the lease expires
	clockOffset time.Duration // how far the nodes' clock is ahead of this host's
	written     uint64        // the number of this process's local assignments that were stored before renewedAt
}

// applyGrant returns the view that results from applying g to v. The renewal was sent at the time sent, and identities
// holds the decoded g.People. If g.Whole is set, the grant's fingerprints replace the earlier ones instead of adding to them.
func (v *view) applyGrant(g experiment.Grant, identities []experiment.Print, sent time.Time, rules *ruleCache) (*view, error) {
	now := time.Now()
	next := &view{
		snap: v.snap, since: v.since, holds: g.Holds, layers: map[string]*experiment.LayerFilter{}, cursor: g.Cursor, renewedAt: sent,
		clockOffset: min(max(v.clockOffset, g.Now.Sub(now)), g.Now.Sub(sent)), // the node read its clock between sent and now
	}
	if g.Definitions == nil {
		next.lists = v.lists.With(g.Lists)
		next.lacksLists = len(next.lists) < len(g.Lists)
	} else {
		var err error
		if next.snap, err = rules.snapshot(definitionsOf(g)); err != nil {
			return nil, fmt.Errorf("load the experiment definitions: %w", err)
		}
		next.since, next.lists = now, g.Lists
	}
	if next.snap == nil || next.snap.Version() != g.Version || g.Cursor == "" {
		return nil, errors.New("the lease response has no experiment definitions: the server is probably not xpd")
	}
	if !g.Whole {
		next.identities = v.identities
	}
	next.identities = next.identities.With(identities)
	for layer, id := range g.Holds {
		var f experiment.LayerFilter
		if previous := v.layers[layer]; previous != nil && !g.Whole && v.holds[layer] == id {
			f = *previous
		}
		next.layers[layer] = &experiment.LayerFilter{
			// Strays are the units whose stored assignment differs from their current bucketing. Members are the enrolled units of
			// experiments that might now refuse them, for example because of a targeting rule.
			Strays: f.Strays.With(experiment.ParsePrints(g.Strays[layer])), Members: f.Members.With(experiment.ParsePrints(g.Members[layer])),
		}
	}
	return next, nil
}

// hasLease reports whether the lease is still valid. It checks both clocks, because the monotonic clock stops while the
// host is suspended, and the wall clock can be set back.
func (v *view) hasLease(now time.Time) bool {
	return now.Before(v.expiresAt) && now.UnixNano() < v.expiresAt.UnixNano()
}

// withoutHolds returns a copy of v that holds no layers and whose lease has expired. The copy keeps the definitions.
func (v *view) withoutHolds() *view {
	next := *v
	next.holds, next.layers, next.expiresAt = nil, nil, time.Time{}
	return &next
}

// unheldLayers returns the layers that the view does not hold, which nodes must evaluate. The result can include
// experiment.Catalogue, which stands for the list of experiments.
func (v *view) unheldLayers() []string {
	if v.snap == nil {
		return nil
	}
	layers := []string{experiment.Catalogue}
	for _, l := range v.snap.LayerRuns() {
		layers = append(layers, l.Layer)
	}
	return slices.DeleteFunc(layers, func(layer string) bool { return v.layers[layer] != nil })
}

// period identifies a span of time in which the definitions and schedules are constant, so that a node's response about
// a unit stays valid.
type period struct {
	snap       *experiment.Snapshot
	generation int // the number of scheduled starts, ends and ramp steps that have passed
}

func (v *view) period(now time.Time) period {
	return period{v.snap, v.snap.Generation(now.Add(v.clockOffset))}
}

// isStable reports whether all nodes have had time to receive the view's definitions, and no scheduled change is near.
func (v *view) isStable(now time.Time) bool {
	const margin = experiment.ScheduleMargin
	return now.Sub(v.since) >= propagationDelay && v.period(now.Add(-margin)) == v.period(now.Add(margin))
}

// ruleCache compiles each targeting rule once, and keeps it as long as the definitions contain the rule.
type ruleCache struct{ compiled map[string]compiledRule }

type compiledRule struct {
	rule experiment.Rule
	err  error
}

// snapshot builds a snapshot from the definitions, and compiles only the rules that are not cached.
func (r *ruleCache) snapshot(d experiment.CachedDefinitions) (*experiment.Snapshot, error) {
	old, current := r.compiled, map[string]compiledRule{}
	r.compiled = current
	done := false
	defer func() { done = true }()
	return d.Snapshot(func(text string) (experiment.Rule, error) {
		if done { // a later call for an explanation, possibly from another goroutine
			return targeting.Rules()(text)
		}
		c, ok := current[text]
		if !ok {
			if c, ok = old[text]; !ok {
				c.rule, c.err = targeting.Rules()(text)
			}
			current[text] = c
		}
		return c.rule, c.err
	})
}
