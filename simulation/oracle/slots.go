package oracle

import (
	"fmt"
	"math"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/simulation/world"
)

// slotConstraints narrows down a unit's slot in one layer. The oracle does not know the salt, but a slot never changes,
// so at least one slot must be consistent with all responses.
type slotConstraints struct {
	possible world.Slots
	by       []observation // the observations that narrowed the set
}

// inferSlot derives a constraint on the unit's traffic slot from the response s, which used the experiment version e. It uses only
// responses that did not enroll the unit: the reason "traffic" puts the unit outside the experiment's slots, and a reason that is
// decided after the slot check puts the unit inside.
func (j *Judge) inferSlot(u *unit, e *version, s observation) {
	if !e.isLive() {
		return
	}
	slots, certain := e.openSlots(s.ended)
	before, same := e.openSlots(s.began)
	if !certain || !same || slots.Size() != before.Size() {
		return
	}
	switch string(s.t.Reason) {
	case "layer_claimed", "prerequisite", "not_eligible", "rule_failed":
		j.constrainSlot(u, e, slots, s)
	case "traffic":
		if j.layers[e.Layer].domain == "" {
			j.constrainSlot(u, e, world.AllSlots().Without(slots), s)
		}
	}
}

// constrainSlot records that the unit's slot is among slots, and reports a violation if no slot remains.
func (j *Judge) constrainSlot(u *unit, e *version, slots world.Slots, s observation) {
	j.Checked[checkSlots]++
	c := u.slotsByLayer[e.Layer]
	if c == nil {
		c = &slotConstraints{possible: world.AllSlots()}
		u.slotsByLayer[e.Layer] = c
	}
	remaining := c.possible.And(slots)
	if remaining.Size() == c.possible.Size() {
		return
	}
	c.by = append(c.by, s)
	if remaining.Size() == 0 {
		j.addViolation(checkSlots, u, fmt.Sprintf("no traffic slot of layer %s is consistent with these responses", e.Layer), c.by...)
		*c = slotConstraints{possible: world.AllSlots()}
		return
	}
	c.possible = remaining
}

// recordTrafficDraws records bucketing results ("draws") for the statistical tests: whether a new unit fell into each experiment's
// slots or into a holdout. Returning units are not used, because their history would bias the sample.
func (j *Judge) recordTrafficDraws(q Question, u *unit, got []client.Treatment) {
	for _, treatment := range got {
		s := j.histories[treatment.Experiment]
		if s == nil || s.byVersion[treatment.Version] == nil {
			continue
		}
		e := s.byVersion[treatment.Version]
		l := j.layers[e.Layer]
		slots, certain := e.openSlots(q.Ended)
		size := slots.Size()
		isEnrolling := e.hasState("running") && !e.SwitchedOff && certain && size != 0
		if l.unitType != u.Type || !isEnrolling || j.testers[e.Key][u.Unit] != "" {
			continue
		}
		// Treatment 0 means that the unit is in the experiment's slots. Treatment 1 means that it is outside them, or in the holdout.
		d := Draw{
			Run: fmt.Sprintf("%d slots %v of %s", size, slots, e.Layer), Layer: e.Layer,
			Unit: u.no, Family: u.family, Weights: []int{size, world.SlotCount - size},
		}
		if l.domain != "" { // units outside the domain also get the reason "traffic", so only the holdout can be tested
			held := j.holdouts[l.domain]
			d.Run, d.Weights = "holdout versus "+d.Run, []int{(world.SlotCount - held) * size, held * world.SlotCount}
		}
		switch string(treatment.Reason) {
		case "assigned", "layer_claimed", "prerequisite", "not_eligible", "rule_failed":
		case "holdout":
			d.Treatment = 1
		case "traffic":
			if d.Treatment = 1; l.domain != "" {
				continue
			}
		default: // the reason was decided before the slot check
			continue
		}
		j.draws.Add(d)
	}
}

// isSameInstant reports whether two times are equal within PostgreSQL's microsecond precision.
func isSameInstant(a, b time.Time) bool {
	return math.Abs(float64(a.Sub(b))) < float64(2*time.Microsecond)
}
