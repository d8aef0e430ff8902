package oracle

import (
	"cmp"
	"reflect"
	"slices"
	"time"
)

const checkLease = "edits wait for leases"

// Shop is a process that decides by itself, as it says that it stood when it was asked.
type Shop struct {
	Name    string
	Process int       // of those that have had the name, and its folder
	Heard   time.Time // it knew all that was stored before
	Stored  time.Time // all that it and those before it had decided before is stored
	Lapsed  bool      // it had not heard from a node for as long as its lease lasts
	Asked   bool      // it has passed a question on meanwhile, perhaps another one
}

// flush says that by a time all was stored that a shop had decided until another.
type flush struct{ until, by time.Time }

// knows returns until when the one who answered has to know what is stored.
func (q Question) knows() time.Time {
	if q.Shop != nil && q.Shop.Heard.Before(q.Began) {
		return q.Shop.Heard
	}
	return q.Began
}

func (j *Judge) heardOf(q Question) {
	if q.Shop == nil {
		return
	}
	j.oldest = max(j.oldest, q.Ended.Sub(q.Shop.Heard))
	if all := j.flushes[q.Shop.Name]; len(all) == 0 || all[len(all)-1].until.Before(q.Shop.Stored) {
		j.flushes[q.Shop.Name] = append(all, flush{q.Shop.Stored, q.Ended})
	}
}

// unheard reports whether the one who answers q may not know yet what a unit was told of a run.
func (j *Judge) unheard(q Question, u *unit, in run) bool {
	by, stored := u.toldBy[in], u.told[in].ended
	switch {
	case by == nil && q.Shop == nil, sameProcess(by, q.Shop):
		return false
	case by != nil:
		all := j.flushes[by.Name]
		i, _ := slices.BinarySearchFunc(all, stored, func(f flush, t time.Time) int { return f.until.Compare(t) })
		if i == len(all) {
			return true
		}
		stored = all[i].by
	}
	return !stored.Before(q.knows())
}

func sameProcess(a, b *Shop) bool {
	return a != nil && b != nil && a.Name == b.Name && a.Process == b.Process
}

// leaseEnded judges the answer of a shop that says it does not know a unit.
func (j *Judge) leaseEnded(q Question, u *unit, e *edition, s sight) {
	j.Checked[checkLease]++
	if q.Shop == nil || !q.Shop.Lapsed || !e.keeps() {
		j.complain(checkLease, u, "no lease has ended", s)
		return
	}
	in := run{e.Key, e.Run.No}
	if told := u.told[in]; sameProcess(u.toldBy[in], q.Shop) && told.ended.Before(q.Began) && told.t.Version <= e.Version {
		j.complain(checkLease, u, "the shop knows the unit", told, s)
	}
}

// unknownTo reports whether a shop may not have heard of the experiment: no edit waits that makes a draft.
func (s *story) unknownTo(q Question) bool {
	e := s.byVersion[1]
	if q.Shop == nil || e == nil || e.known.Before(q.knows().Add(-lag)) {
		return false
	}
	for e != nil && !e.live() {
		e = e.next
	}
	return e == nil || q.Shop.Lapsed || q.Shop.Asked || !e.known.Before(q.Began)
}

// redrawn reports whether a shop has given a treatment by itself, by an edition, after an edit was answered that
// gives new units something else.
func (j *Judge) redrawn(q Question, e *edition, s sight) bool {
	if q.Shop == nil || q.Shop.Asked || q.Shop.Lapsed || s.t.Reason != "assigned" {
		return false
	}
	j.Checked[checkLease]++
	next := e.redrawnBy()
	return next != nil && next.known.Before(s.began)
}

// leased reports whether a shop can have enrolled a unit by an edition that was replaced: no edit
// waits that redraws nothing.
func (j *Judge) leased(u *unit, e *edition, at time.Time) bool {
	next := e.redrawnBy()
	return u.local && !at.Add(skew).Before(e.asked) && e.over(at) <= j.oldest && (next == nil || at.Add(-skew).Before(next.known))
}

// redrawnBy returns the first later edition that may give a new unit something else, nil if there is none.
func (e *edition) redrawnBy() *edition {
	for next := e.next; next != nil; next = next.next {
		if !reflect.DeepEqual(e.shape(), next.shape()) {
			return next
		}
	}
	return nil
}

func (e *edition) shape() []any {
	parts := []any{e.State, e.Outcome, e.Slots, e.Eligible, e.Requires, e.Ramp, cmp.Or(e.Start, &time.Time{}).UTC(), cmp.Or(e.End, &time.Time{}).UTC()}
	if e.Run != nil {
		parts = append(parts, e.Run.No)
	}
	for _, t := range e.Treatments {
		parts = append(parts, t.Key, t.Weight)
	}
	return parts
}
