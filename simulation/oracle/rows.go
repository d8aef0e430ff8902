package oracle

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

// row is a stored assignment.
type row struct {
	client.ExportedAssignment

	version *version // the version that created the assignment; nil if the version is unknown
}

func (r *row) run() run { return run{r.Experiment, r.Run} }

// toObservation converts r to an observation, for use in violation messages.
func (r *row) toObservation() observation {
	return observation{r.AssignedAt, r.AssignedAt, client.Treatment{
		Experiment: r.Experiment, Treatment: r.Treatment, Run: r.Run, Version: r.Version, Reason: "stored",
	}}
}

// Stored records all stored assignments of an experiment. Call it after the last request has finished.
func (j *Judge) Stored(rows []client.ExportedAssignment) {
	for _, a := range rows {
		u := j.units[client.Unit{Type: a.UnitType, ID: a.Unit}]
		r := &row{a, j.histories[a.Experiment].byVersion[a.Version]}
		if u == nil {
			j.addViolation(checkEnrolled, nil, fmt.Sprintf("%s %q has an assignment, but never requested a treatment", a.UnitType, a.Unit), r.toObservation())
			continue
		}
		u.rows = append(u.rows, r)
	}
}

// Finish compares all responses with the stored rows, runs the statistical tests, and returns those tests.
func (j *Judge) Finish() []Test {
	units := slices.SortedFunc(maps.Values(j.units), func(a, b *unit) int { return cmp.Compare(a.no, b.no) })
	for _, u := range units {
		slices.SortFunc(u.rows, func(a, b *row) int { return a.AssignedAt.Compare(b.AssignedAt) })
		j.checkResponsesStored(u)
		j.checkExposuresStored(u)
		for i, r := range u.rows {
			j.Checked[checkEnrolled]++
			if problem := j.validateEnrollment(u, r); problem != "" {
				j.addViolation(checkEnrolled, u, problem, r.toObservation())
				continue
			}
			for _, before := range u.rows[:i] {
				j.checkMutualExclusion(u, before, r)
			}
			j.recordDraw(u, r)
		}
	}
	tests := j.draws.Tests()
	j.Checked[checkStatistics] += len(tests)
	for _, t := range Holm(tests, Alpha) {
		j.addViolation(checkStatistics, nil, t.String())
	}
	return tests
}

// checkResponsesStored checks that the unit's acknowledged assignments and exposures are stored, and that a stored row
// explains each layer_claimed response. An exposure's time may have become earlier, if the unit also had buffered exposures.
func (j *Judge) checkResponsesStored(u *unit) {
	for _, runKey := range slices.SortedFunc(maps.Keys(u.assigned), func(a, b run) int { return cmp.Or(cmp.Compare(a.experiment, b.experiment), a.no-b.no) }) {
		j.Checked[checkStored]++
		i := slices.IndexFunc(u.rows, func(r *row) bool { return r.run() == runKey })
		switch {
		case i < 0:
			j.addViolation(checkStored, u, "the assignment is not stored", u.assigned[runKey])
		case u.rows[i].Treatment != u.assigned[runKey].t.Treatment:
			j.addViolation(checkStored, u, "a different treatment is stored", u.assigned[runKey], u.rows[i].toObservation())
		}
	}
	for _, x := range u.exposures {
		j.Checked[checkStored]++
		if !slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.Experiment == x.experiment && r.ExposedAt != nil &&
				(isSameInstant(*r.ExposedAt, x.at) || len(u.bufferedExposures) > 0 && r.ExposedAt.Before(x.at))
		}) {
			j.addViolation(checkStored, u, fmt.Sprintf("the exposure to %s at %s is not stored", x.experiment, x.at))
		}
	}
	for _, claim := range u.claims {
		layer := j.histories[claim.t.Experiment].last.Layer
		if !slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.Experiment != claim.t.Experiment && j.histories[r.Experiment].last.Layer == layer && !r.AssignedAt.After(claim.ended.Add(maxSkew))
		}) {
			j.addViolation(checkLayer, u, "the reason is layer_claimed, but the unit is in no other experiment of the layer", claim)
		}
	}
}

// validateEnrollment returns why the row's version cannot have enrolled the unit, or "" if the enrollment is valid. A valid
// enrollment also narrows down the unit's traffic slot, which can add a violation.
func (j *Judge) validateEnrollment(u *unit, r *row) string {
	e := r.version
	if e == nil {
		return "no edit created the version that enrolled the unit"
	}
	arm := e.findTreatment(r.Treatment)
	early, late := r.AssignedAt.Add(-maxSkew), r.AssignedAt.Add(maxSkew)
	eligible := slices.ContainsFunc(u.sentAttributes, func(a world.Attributes) bool {
		matches, _ := evaluateRule(e.Eligible, a, u.ID, j.segments)
		return matches
	})
	held, isHeld := u.heldOut[j.layers[e.Layer].domain]
	switch {
	case !e.mayBeCurrent(r.AssignedAt) && !j.mayEnrollUnderLease(u, e, r.AssignedAt):
		return "the version was not current when the unit was enrolled"
	case !e.hasState("running") || e.SwitchedOff:
		return fmt.Sprintf("the experiment was %s, switched off: %t", e.State, e.SwitchedOff)
	case e.Run == nil || e.Run.No != r.Run:
		return "the version has a different run"
	case arm == nil || arm.Weight == 0:
		return "the treatment did not exist or had a weight of 0"
	case e.Start != nil && late.Before(*e.Start), e.End != nil && early.After(*e.End):
		return "the unit was enrolled outside the experiment's schedule"
	case !eligible:
		return "the targeting rule excludes the unit: " + e.Eligible
	case j.testers[e.Key][u.Unit] != "":
		return "the unit is a tester with a forced treatment"
	case isHeld:
		return "the unit is in a holdout: " + j.formatObservation(held)
	case !j.mayMeetPrerequisites(u, e, r.AssignedAt):
		return "the unit does not meet the experiment's prerequisites"
	}
	if slots, certain := e.openSlots(r.AssignedAt); certain {
		j.constrainSlot(u, e, slots, r.toObservation())
	}
	return ""
}

// mayMeetPrerequisites reports whether the unit could have met the experiment's prerequisites at the given time.
func (j *Judge) mayMeetPrerequisites(u *unit, e *version, at time.Time) bool {
	for _, need := range e.Requires {
		ok := slices.ContainsFunc(u.rows, func(r *row) bool {
			return r.Experiment == need.Experiment && isAllowed(need.Treatments, r.Treatment) && !r.AssignedAt.After(at.Add(maxSkew))
		})
		for runKey, earlier := range u.assigned { // with local evaluation, the prerequisite's row may have been stored later
			ok = ok || u.local && runKey.experiment == need.Experiment && isAllowed(need.Treatments, earlier.t.Treatment) && !earlier.began.After(at.Add(maxSkew))
		}
		for _, other := range j.histories[need.Experiment].versionsAt(at) {
			ok = ok || other.Outcome.Ship != "" && isAllowed(need.Treatments, other.Outcome.Ship)
		}
		if !ok {
			return false
		}
	}
	return true
}

// checkMutualExclusion checks that the stored assignment r was not made while the earlier assignment before kept the unit in another
// experiment of the same layer.
func (j *Judge) checkMutualExclusion(u *unit, before, r *row) {
	if before.version == nil || before.Experiment == r.Experiment || before.version.Layer != r.version.Layer {
		return
	}
	j.Checked[checkLayer]++
	for _, e := range j.histories[before.Experiment].versionsAt(r.AssignedAt) {
		if !e.keepsAssignments() || e.Run.No != before.Run {
			return
		}
	}
	j.addViolation(checkLayer, u, "the unit was enrolled while it was in another experiment of the layer", before.toObservation(), r.toObservation())
}

// recordDraw records the stored treatment as a bucketing result, for the statistical tests.
func (j *Judge) recordDraw(u *unit, r *row) {
	d := Draw{Run: fmt.Sprintf("%s, run %d", r.Experiment, r.Run), Unit: u.no, Family: u.family, Version: r.Version}
	for i, a := range r.version.Treatments {
		d.Weights = append(d.Weights, a.Weight)
		if a.Key == r.Treatment {
			d.Treatment = i
		}
	}
	j.draws.Add(d)
}
