package pgstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Treatments answers which treatments u has: of the experiments named by keys,
// or, if keys is nil, of all that run or are paused for units of its type. What
// is answered is durable, and never changes while the experiment lives. It
// returns experiment.ErrOverloaded at once if too many requests wait.
//
// A unit in the cache costs nothing, another one, or one that a rule leaves out, a read;
// having been enrolled anywhere, or being enrolled now, costs one commit. It starts again
// whenever the definitions turn out to have changed in between.
func (s *Store) Treatments(ctx context.Context, u experiment.Unit, keys []string) ([]experiment.Decision, error) {
	a, err := s.Decide(ctx, experiment.Question{Unit: u, Experiments: keys})
	return a.Decisions, err
}

// Decide is Treatments for every question, and also returns the values that follow.
func (s *Store) Decide(ctx context.Context, q experiment.Question) (a experiment.Answer, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("treatments of a unit: %w", err)
		}
		if q.Trace == nil {
			s.metrics.count(a.Decisions)
		}
	}()
	snap, err := s.definitions(ctx)
	if err != nil {
		return a, err
	}
	if len(q.Previews) > 0 {
		var warnings []string
		q, warnings = snap.Previewed(q, s.now())
		defer func() { a.Warnings = warnings }()
	}
	for {
		answer, done, err := deciding{s, snap, q}.try(ctx)
		if err != nil || done {
			return answer, err
		}
		if snap, err = s.refresh(ctx, snap.Version()); err != nil {
			return a, err
		}
	}
}

// deciding is a question that is answered by one version of the definitions.
type deciding struct {
	s    *Store
	snap *experiment.Snapshot
	q    experiment.Question
}

// try returns the answer, or that it is not done, as another version is in force.
func (d deciding) try(ctx context.Context) (a experiment.Answer, done bool, err error) {
	key, now := d.q.Unit.Key(), d.s.now()
	at := period{d.snap.Version(), d.snap.Generation(now)}
	var unread func() error
	d.q, unread = withAttributes(ctx, d.s, d.snap, d.q)
	guess := func() []experiment.Assignment { return d.guess(now, unread) }
	for afresh := false; ; afresh = true {
		since := d.s.cache.forgets.Load()
		k, current, err := d.known(ctx, key, at, afresh, guess)
		if err != nil || !current {
			return a, false, err
		}
		if len(d.q.Previews) > 0 && d.q.Trace == nil { // who asks why changes nothing
			if err := excludePreviewed(ctx, d.s.db, d.q.Unit, d.snap.Spoiled(d.q, k.known)); err != nil {
				return a, false, err
			}
		}
		decisions, fresh := d.snap.Decide(d.q, k.known, now)
		if err := unread(); err != nil {
			return a, false, err
		}
		if d.q.Trace == nil && k.remembered && slices.ContainsFunc(decisions, dependsOnAttributes) {
			continue
		}
		who := k.known.Speaker(d.q.Unit)
		if len(fresh) == 0 || d.q.Trace != nil {
			return d.snap.Answer(who, decisions), true, nil
		}
		stored, err := d.s.assignments.do(ctx, newEnrolment(who, k.canonical(key), d.snap, k.person, fresh), 1)
		switch {
		case err != nil, stored.stale:
			return a, false, err
		case stored.joined: // by another id, with which the person is read anew
			d.s.cache.forget([][16]byte{key})
			continue
		}
		k.known.Assignments = append(slices.Clip(k.known.Assignments), stored.rows...)
		d.s.cache.put(key, at, k, since)
		decisions, _ = d.snap.Decide(d.q, k.known, now)
		return d.snap.Answer(who, decisions), true, unread()
	}
}

// guess returns what to store for the unit if it is new.
func (d deciding) guess(now time.Time, unread func() error) []experiment.Assignment {
	if _, fresh := d.snap.Decide(d.q, experiment.Known{}, now); unread() == nil {
		return fresh
	}
	return nil
}

// dependsOnAttributes reports whether other attributes might have led to another decision. Then
// another node may have been told them, and have enrolled the unit since its rows were read here.
func dependsOnAttributes(d experiment.Decision) bool {
	return d.Reason == experiment.ReasonNotEligible || d.Reason == experiment.ReasonRuleFailed || d.Reason == experiment.ReasonPrerequisite
}

// knownOf returns all that is stored about a unit, from memory unless it is to be
// read afresh. It is current if no other version than that of the moment is in force; otherwise
// it must not be used.
func (s *Store) knownOf(ctx context.Context, key experiment.UnitKey, at period, afresh bool) (k kept, current bool, err error) {
	if k, ok := s.cache.get(key, at); ok && !afresh {
		k.remembered = true
		s.metrics.cacheHits.Inc()
		return k, true, nil
	}
	s.metrics.cacheMisses.Inc()
	since := s.cache.forgets.Load()
	found, err := s.lookups.do(ctx, key, 1)
	if err != nil || found.version != at.version || found.lists != at.version {
		return kept{}, false, err
	}
	s.cache.put(key, at, found.kept, since)
	return found.kept, true, nil
}
