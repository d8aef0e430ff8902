package oracle

import (
	"cmp"
	"reflect"
	"slices"
	"time"
)

// checkLease names the check that an edit which changes the bucketing waits for all SDK leases. An SDK lease is a time-limited
// permission to assign units by local evaluation. The name is a JSON key in the output of xpd simulate, and must not change.
const checkLease = "edits wait for leases"

// Shop is the self-reported state of an SDK process with local evaluation, at the time of one request.
type Shop struct {
	Name    string
	Process int       // distinguishes restarts, which share the name and the directory
	Heard   time.Time // the process knew all data that was stored before this time
	Stored  time.Time // all assignments that the process and its predecessors made before this time are stored
	Lapsed  bool      // the SDK lease had expired, because the process had not reached a node
	Asked   bool      // the process forwarded some request to a node during this request
}

// flush records that all assignments that an SDK process made before until were stored by the time by.
type flush struct{ until, by time.Time }

// freshAsOf returns the time up to which the node or SDK process that responds to q must know the stored data.
func (q Question) freshAsOf() time.Time {
	if q.Shop != nil && q.Shop.Heard.Before(q.Began) {
		return q.Shop.Heard
	}
	return q.Began
}

// recordSDKState records how old the definitions of the SDK process that evaluated q were, and up to when its assignments were
// stored. It does nothing if a node responded.
func (j *Judge) recordSDKState(q Question) {
	if q.Shop == nil {
		return
	}
	j.maxDefinitionAge = max(j.maxDefinitionAge, q.Ended.Sub(q.Shop.Heard))
	if flushes := j.flushes[q.Shop.Name]; len(flushes) == 0 || flushes[len(flushes)-1].until.Before(q.Shop.Stored) {
		j.flushes[q.Shop.Name] = append(flushes, flush{q.Shop.Stored, q.Ended})
	}
}

// mayBeUnaware reports whether the node or SDK process that responds to q may not yet know the unit's assignment in a run. Nodes
// know the assignments that nodes made, and an SDK process knows its own. Any other assignment is certain to be known only if it was
// stored before q.freshAsOf().
func (j *Judge) mayBeUnaware(q Question, u *unit, runKey run) bool {
	by, stored := u.assignedBy[runKey], u.assigned[runKey].ended
	switch {
	case by == nil && q.Shop == nil, sameProcess(by, q.Shop):
		return false
	case by != nil:
		flushes := j.flushes[by.Name]
		i, _ := slices.BinarySearchFunc(flushes, stored, func(f flush, t time.Time) int { return f.until.Compare(t) })
		if i == len(flushes) {
			return true
		}
		stored = flushes[i].by
	}
	return !stored.Before(q.freshAsOf())
}

func sameProcess(a, b *Shop) bool {
	return a != nil && b != nil && a.Name == b.Name && a.Process == b.Process
}

// checkLeaseEnded checks a lease_ended response, in which an SDK process declines to assign a unit that it does not know, because
// the process's SDK lease has expired.
func (j *Judge) checkLeaseEnded(q Question, u *unit, e *version, s observation) {
	j.Checked[checkLease]++
	if q.Shop == nil || !q.Shop.Lapsed || !e.keepsAssignments() && !e.Outcome.TestedAudience {
		j.addViolation(checkLease, u, "the reason is lease_ended, but no relevant SDK lease has expired", s)
		return
	}
	runKey := run{e.Key, e.Run.No}
	if earlier := u.assigned[runKey]; e.keepsAssignments() && sameProcess(u.assignedBy[runKey], q.Shop) && earlier.ended.Before(q.Began) && earlier.t.Version <= e.Version {
		j.addViolation(checkLease, u, "the reason is lease_ended, but this SDK process enrolled the unit earlier", earlier, s)
	}
}

// mayBeUnknownTo reports whether the node or application that answers q may not know the experiment yet.
// Creating a draft waits for no node and for no SDK lease, but starting the experiment waits for the leases.
func (s *history) mayBeUnknownTo(q Question) bool {
	e := s.byVersion[1]
	if e == nil || e.ackedAt.Before(q.freshAsOf().Add(-maxLag)) {
		return false
	}
	if q.Shop == nil {
		return true
	}
	for e != nil && !e.isLive() {
		e = e.next
	}
	return e == nil || q.Shop.Lapsed || q.Shop.Asked || !e.ackedAt.Before(q.Began)
}

// usedOutdatedVersion reports whether an SDK process assigned a unit locally with version e, after the acknowledgement
// of an edit that changes the bucketing.
func (j *Judge) usedOutdatedVersion(q Question, e *version, s observation) bool {
	if q.Shop == nil || q.Shop.Asked || q.Shop.Lapsed || s.t.Reason != "assigned" {
		return false
	}
	j.Checked[checkLease]++
	next := e.nextBucketingChange()
	return next != nil && next.ackedAt.Before(s.began)
}

// mayEnrollUnderLease reports whether an SDK process could have enrolled the unit with the replaced version e. That is
// possible because edits that do not change the bucketing do not wait for SDK leases.
func (j *Judge) mayEnrollUnderLease(u *unit, e *version, at time.Time) bool {
	next := e.nextBucketingChange()
	return u.local && !at.Add(maxSkew).Before(e.sentAt) && e.staleness(at) <= j.maxDefinitionAge && (next == nil || at.Add(-maxSkew).Before(next.ackedAt))
}

// nextBucketingChange returns the first later version that can assign a new unit differently, or nil.
func (e *version) nextBucketingChange() *version {
	for next := e.next; next != nil; next = next.next {
		if !reflect.DeepEqual(e.bucketingInputs(), next.bucketingInputs()) {
			return next
		}
	}
	return nil
}

// bucketingInputs returns the parts of the version that determine how a new unit is assigned.
func (e *version) bucketingInputs() []any {
	parts := []any{e.State, e.Outcome, e.Slots, e.Eligible, e.Requires, e.Ramp, cmp.Or(e.Start, &time.Time{}).UTC(), cmp.Or(e.End, &time.Time{}).UTC()}
	if e.Run != nil {
		parts = append(parts, e.Run.No)
	}
	for _, t := range e.Treatments {
		parts = append(parts, t.Key, t.Weight)
	}
	return parts
}
