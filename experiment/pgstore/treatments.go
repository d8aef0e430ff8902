package pgstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Treatments returns the decisions for u in the experiments named by keys. If keys is nil, it covers all experiments
// that give treatments to units of that type. Returned assignments are durable and never change while the experiment is
// running or paused. Treatments returns experiment.ErrOverloaded immediately if too many requests are waiting.
//
// Treatments reads the database if the unit is uncached, or if a targeting rule or a prerequisite excludes the unit. A read
// that finds assignments, in any experiment, also costs a commit, which ensures that the standbys have those rows.
// Enrolling the unit costs a commit too. Otherwise, a cached unit needs no query unless a rule uses its stored attributes.
// Treatments retries whenever the definitions change concurrently.
func (s *Store) Treatments(ctx context.Context, u experiment.Unit, keys []string) ([]experiment.Decision, error) {
	a, err := s.Decide(ctx, experiment.Question{Unit: u, Experiments: keys})
	return a.Decisions, err
}

// Decide is Treatments for any assignment request (experiment.Question). The response also has the resulting parameter values.
func (s *Store) Decide(ctx context.Context, q experiment.Question) (a experiment.Answer, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("get the treatments of a unit: %w", err)
		}
		if q.Trace == nil {
			s.metrics.countRuleFailures(a.Decisions)
		}
	}()
	snap, err := s.definitionsFor(ctx, q)
	if err != nil {
		return a, err
	}
	if len(q.Previews) > 0 {
		var warnings []string
		q, warnings = snap.Previewed(q, s.now())
		defer func() { a.Warnings = warnings }()
	}
	if q.Trace == nil { // The attributes of an explanation request are typed by a console user.
		s.received.MarkAttributes(q.Attributes)
	}
	if q.Trace == nil && len(q.Flags) > 0 {
		s.flags.Usage.Mark(q.Flags, snap.HasFeatureFlag, s.now())
		if q = snap.AddFlagExperiments(q); snap.IsStateless(q) {
			return s.decideStateless(ctx, snap, q), nil
		}
	}
	return s.decideWithStoredData(ctx, snap, q)
}

// decideWithStoredData evaluates q with the unit's stored data, and retries whenever the definitions change concurrently.
func (s *Store) decideWithStoredData(ctx context.Context, snap *experiment.Snapshot, q experiment.Question) (experiment.Answer, error) {
	for {
		answer, done, err := decideAttempt{s, snap, snap.AddFlagExperiments(q)}.run(ctx)
		if err != nil || done {
			return answer, err
		}
		if snap, err = s.refresh(ctx, snap.Version()); err != nil {
			return experiment.Answer{}, err
		}
	}
}

// decideAttempt evaluates a request against one version of the definitions.
type decideAttempt struct {
	s    *Store
	snap *experiment.Snapshot
	q    experiment.Question // the request; its field Trace is set if the request only asks for an explanation
}

// run returns the response. done is false if the definitions have changed, and the caller must retry.
func (d decideAttempt) run(ctx context.Context) (a experiment.Answer, done bool, err error) {
	key, now := d.q.Unit.Key(), d.s.now()
	period := cachePeriod{d.snap.Version(), d.snap.Generation(now)}
	var attributesErr func() error
	d.q, attributesErr = withAttributes(ctx, d.s, d.snap, d.q)
	assignmentsIfNew := func() []experiment.Assignment { return d.assignmentsIfNew(now, attributesErr) }
	for skipCache := false; ; skipCache = true {
		invalidationsBefore := d.s.cache.invalidations.Load()
		k, current, err := d.loadOrEnroll(ctx, key, period, skipCache, assignmentsIfNew)
		if err != nil || !current {
			return a, false, err
		}
		if len(d.q.Previews) > 0 && d.q.Trace == nil { // An explanation request must have no side effects.
			// Spoiled returns the runs whose reports must exclude the unit because of a preview.
			if err := excludePreviewed(ctx, d.s.db, d.q.Unit, d.snap.Spoiled(d.q, k.known)); err != nil {
				return a, false, err
			}
		}
		decisions, newAssignments := d.snap.Decide(d.q, k.known, now)
		if err := attributesErr(); err != nil {
			return a, false, err
		}
		if d.q.Trace == nil && k.fromCache && slices.ContainsFunc(decisions, d.dependsOnAttributes) {
			continue
		}
		canonicalUnit := k.known.Speaker(d.q.Unit) // the canonical ID of a merged identity, or else the requested unit
		if len(newAssignments) == 0 || d.q.Trace != nil {
			return d.snap.Respond(d.q, k.known, decisions, now), true, attributesErr()
		}
		stored, err := d.s.assignments.submit(ctx, d.newEnrollRequest(canonicalUnit, k.canonical(key), k.identity, newAssignments), 1)
		switch {
		case err != nil, stored.stale:
			return a, false, err
		case stored.merged: // The identity gained an ID, so read it again.
			d.s.cache.invalidate([][16]byte{key})
			continue
		}
		k.known.Assignments = append(slices.Clip(k.known.Assignments), stored.rows...)
		d.s.cache.put(key, period, k, invalidationsBefore)
		decisions, _ = d.snap.Decide(d.q, k.known, now)
		return d.snap.Respond(d.q, k.known, decisions, now), true, attributesErr()
	}
}

// assignmentsIfNew returns the assignments that the unit would get if nothing were stored about it yet. It returns nil if
// attributesErr reports that the unit's stored attributes could not be read.
func (d decideAttempt) assignmentsIfNew(now time.Time, attributesErr func() error) []experiment.Assignment {
	if _, newAssignments := d.snap.Decide(d.q, experiment.Known{}, now); attributesErr() == nil {
		return newAssignments
	}
	return nil
}

// dependsOnAttributes reports whether other attributes might have led to another decision. In that case, another node
// may have received such attributes and enrolled the unit since it was cached here. The rule of a shipped experiment
// does not count, because that experiment enrolls no units. An unmet prerequisite always counts, because another node may have
// enrolled the unit in the prerequisite experiment.
func (d decideAttempt) dependsOnAttributes(decision experiment.Decision) bool {
	byRule := decision.Reason == experiment.ReasonNotEligible || decision.Reason == experiment.ReasonRuleFailed
	return byRule && !d.snap.Ships(decision.Experiment) || decision.Reason == experiment.ReasonPrerequisite
}

// loadUnit returns the stored data of a unit, from the cache unless skipCache is set. If current is false, the
// definitions have changed and the data must not be used.
func (s *Store) loadUnit(ctx context.Context, key experiment.UnitKey, period cachePeriod, skipCache bool) (k unitState, current bool, err error) {
	if k, ok := s.cache.get(key, period); ok && !skipCache {
		k.fromCache = true
		s.metrics.cacheHits.Inc()
		return k, true, nil
	}
	s.metrics.cacheMisses.Inc()
	invalidationsBefore := s.cache.invalidations.Load()
	found, err := s.lookups.submit(ctx, key, 1)
	if err != nil || found.version != period.version || found.listsVersion != period.version {
		return unitState{}, false, err
	}
	s.cache.put(key, period, found.unitState, invalidationsBefore)
	return found.unitState, true, nil
}
