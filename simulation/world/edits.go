package world

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Each method in this file that returns (Edit, bool) generates one kind of edit for the experiment p, and updates the
// Experimenter's model of p. The bool is false if that kind of edit does not apply to p.

func (e *Experimenter) changeWeights(p *plan, _ time.Duration) (Edit, bool) {
	if !p.state.Live() || len(p.Factors) > 0 {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	for i := range d.Treatments {
		if d.Treatments[i].Weight > 0 {
			d.Treatments[i].Weight = 1 + e.rng.IntN(4)
		}
	}
	return e.revise(p, d, "changes the weights of %s to %s", p.Key, formatWeights(d.Treatments))
}

func formatWeights(ts []client.Arm) string {
	weights := make([]string, len(ts))
	for i, t := range ts {
		weights[i] = fmt.Sprint(t.Weight)
	}
	return strings.Join(weights, ":")
}

func (e *Experimenter) addSlots(p *plan, _ time.Duration) (Edit, bool) {
	free := e.freeSlots(p.Layer)
	if !p.state.Live() || free.Size() == 0 {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	more := free.First(1 + e.rng.IntN(free.Size()))
	d.Slots, d.Ramp = Slots(d.Slots).Or(more), nil
	return e.revise(p, d, "gives %s %d more slots", p.Key, more.Size())
}

func (e *Experimenter) removeSlots(p *plan, _ time.Duration) (Edit, bool) {
	size := Slots(p.Slots).Size()
	if !p.state.Live() || size < 500 {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	d.Slots, d.Ramp = Slots(d.Slots).First(size-size/4), nil
	return e.revise(p, d, "removes %d slots from %s", size/4, p.Key)
}

// openTreatments returns the indexes of the treatments that enroll new units.
func (p *plan) openTreatments() []int {
	var out []int
	for i, t := range p.Treatments {
		if t.Weight > 0 {
			out = append(out, i)
		}
	}
	return out
}

// closeTreatment sets a treatment's weight to 0, so that it enrolls no new units.
func (e *Experimenter) closeTreatment(p *plan, _ time.Duration) (Edit, bool) {
	open := p.openTreatments()
	if !p.state.Live() || len(open) < 2 {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	t := &d.Treatments[open[e.rng.IntN(len(open))]]
	t.Weight = 0
	return e.revise(p, d, "sets the weight of treatment %s of %s to 0", t.Key, p.Key)
}

func (e *Experimenter) withdrawTreatment(p *plan, _ time.Duration) (Edit, bool) {
	open := p.openTreatments()
	if !p.state.Live() || len(open) < 3 {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	t := &d.Treatments[open[1+e.rng.IntN(len(open)-1)]]
	t.Weight, t.Emptied = 0, true
	return e.revise(p, d, "withdraws treatment %s of %s", t.Key, p.Key)
}

func (e *Experimenter) addTreatment(p *plan, _ time.Duration) (Edit, bool) {
	if !p.state.Live() || len(p.Treatments) > 5 || len(p.Factors) > 0 || p.AA {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	name := ""
	for name = range d.Treatments[0].Values { //nolint:revive // the map has exactly one key
	}
	next := newTreatments(name, make([]int, len(d.Treatments)+1)...)[len(d.Treatments)]
	next.Weight = 1 + e.rng.IntN(2)
	d.Treatments = append(d.Treatments, next)
	return e.revise(p, d, "adds treatment %s to %s", next.Key, p.Key)
}

// retarget removes the experiment's targeting rule, or adds a random rule if there is none.
func (e *Experimenter) retarget(p *plan, _ time.Duration) (Edit, bool) {
	if !p.state.Live() {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	if d.Eligible != "" {
		d.Eligible = ""
		return e.revise(p, d, "removes the targeting rule of %s", p.Key)
	}
	d.Eligible = e.randomRule()
	return e.revise(p, d, "restricts %s to %s", p.Key, d.Eligible)
}

func (e *Experimenter) pause(p *plan, _ time.Duration) (Edit, bool) {
	return e.stepIf(p, client.Pause, p.state == experiment.StateRunning)
}

func (e *Experimenter) resume(p *plan, _ time.Duration) (Edit, bool) {
	return e.stepIf(p, client.Resume, p.state == experiment.StatePaused)
}

func (e *Experimenter) switchOff(p *plan, _ time.Duration) (Edit, bool) {
	return e.stepIf(p, client.SwitchOff, p.state.Live() && !p.switchedOff)
}

func (e *Experimenter) switchOn(p *plan, _ time.Duration) (Edit, bool) {
	return e.stepIf(p, client.SwitchOn, p.switchedOff && p.state != experiment.StateArchived)
}

func (e *Experimenter) archive(p *plan, _ time.Duration) (Edit, bool) {
	required := slices.ContainsFunc(e.plans, func(o *plan) bool {
		return slices.ContainsFunc(o.Requires, func(r experiment.Requirement) bool { return r.Experiment == p.Key })
	})
	return e.stepIf(p, client.Archive, p.state == experiment.StateStopped && !required && e.rng.IntN(3) == 0)
}

// newRun starts a new run, which reassigns all units. A stopped experiment can restart only if its slots are still
// free.
func (e *Experimenter) newRun(p *plan, _ time.Duration) (Edit, bool) {
	canRestart := p.state == experiment.StateStopped && Slots(p.Slots).Without(e.freeSlots(p.Layer)).Size() == 0
	return e.stepIf(p, client.NewRun, p.state.Live() || canRestart)
}

// stepIf returns the edit for the state transition s, or false if the transition is not allowed.
func (e *Experimenter) stepIf(p *plan, s client.Step, allowed bool) (Edit, bool) {
	if !allowed {
		return Edit{}, false
	}
	return e.step(p, s), true
}

func (e *Experimenter) stop(p *plan, _ time.Duration) (Edit, bool) {
	running := 0
	for _, o := range e.plans {
		if o.state.Live() {
			running++
		}
	}
	if !p.state.Live() || running < 6 {
		return Edit{}, false
	}
	return e.stopWithOutcome(p), true
}

// changeOutcome changes the outcome of an experiment that is already stopped.
func (e *Experimenter) changeOutcome(p *plan, _ time.Duration) (Edit, bool) {
	if p.state != experiment.StateStopped {
		return Edit{}, false
	}
	return e.stopWithOutcome(p), true
}

func (e *Experimenter) stopWithOutcome(p *plan) Edit {
	edit := Edit{Do: Stop, Key: p.Key, Text: "stops " + p.Key}
	switch e.rng.IntN(3) {
	case 0:
		edit.Outcome.Ship = p.Treatments[e.rng.IntN(len(p.Treatments))].Key
		edit.Text += ", and ships " + edit.Outcome.Ship
		if edit.Outcome.TestedAudience = e.generated%2 == 0; edit.Outcome.TestedAudience {
			edit.Text += " to the tested audience"
		}
	case 1:
		edit.Outcome.Keep = true
		edit.Text += ", and lets enrolled units keep their treatments"
	}
	p.state = experiment.StateStopped
	return edit
}

// The remaining actions generate edits that the service must reject. They do not change the Experimenter's models.

// tryTakenSlot creates an experiment in a traffic slot that p already owns.
func (e *Experimenter) tryTakenSlot(p *plan, _ time.Duration) (Edit, bool) {
	if !p.ownsSlots() || Slots(p.Slots).Size() == 0 {
		return Edit{}, false
	}
	e.generated++
	d := client.Definition{
		Key: fmt.Sprintf("%s-thief%d", e.w.Name(), e.generated), Layer: p.Layer, Slots: Slots(p.Slots).First(1), Treatments: newTreatments("thief", 1, 1),
	}
	return Edit{Do: Create, Key: d.Key, Definition: d, Refused: client.ProblemSlotsTaken, Text: "creates an experiment in a slot of " + p.Key}, true
}

// tryCyclicPrerequisite makes an experiment a prerequisite of its own prerequisite.
func (e *Experimenter) tryCyclicPrerequisite(p *plan, _ time.Duration) (Edit, bool) {
	if len(p.Requires) == 0 {
		return Edit{}, false
	}
	prerequisite := e.find(p.Requires[0].Experiment)
	if prerequisite.state == experiment.StateArchived {
		return Edit{}, false
	}
	d := prerequisite.cloneDefinition()
	d.Requires = []experiment.Requirement{{Experiment: p.Key}}
	return Edit{Do: Revise, Key: d.Key, Definition: d, Refused: client.ProblemInvalid, Text: "makes " + prerequisite.Key + " and " + p.Key + " require each other"}, true
}

func (e *Experimenter) tryRemoveTreatment(p *plan, _ time.Duration) (Edit, bool) {
	if p.runs == 0 || len(p.Treatments) < 3 || p.state == experiment.StateArchived {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	d.Treatments = d.Treatments[:len(d.Treatments)-1]
	d.Treatments[0].Weight = 1
	d.Treatments[0].Emptied = false
	return Edit{Do: Revise, Key: d.Key, Definition: d, Refused: client.ProblemInvalid, Text: "removes a treatment of " + p.Key}, true
}

func (e *Experimenter) tryStaleVersion(p *plan, _ time.Duration) (Edit, bool) {
	if p.runs == 0 || p.state == experiment.StateArchived {
		return Edit{}, false
	}
	d := p.cloneDefinition()
	d.Description = fmt.Sprintf("not seen by edit %d", p.edits)
	return Edit{Do: Revise, Key: d.Key, Definition: d, Stale: true, Refused: client.ProblemStaleETag, Text: "edits an outdated version of " + p.Key}, true
}

func (e *Experimenter) tryResumeStopped(p *plan, _ time.Duration) (Edit, bool) {
	if p.state != experiment.StateStopped {
		return Edit{}, false
	}
	return Edit{Do: Move, Key: p.Key, Step: client.Resume, Refused: client.ProblemBadTransition, Text: "resumes the stopped experiment " + p.Key}, true
}
