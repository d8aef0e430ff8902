package world

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// Do is the kind of an edit.
type Do uint8

// Kinds of edit.
const (
	Create Do = iota + 1 // creates a draft from Edit.Definition
	Revise               // replaces the definition with Edit.Definition
	Move                 // a state transition, given by Edit.Step
	Stop                 // a stop, with Edit.Outcome
)

// Edit is one change of an experiment. Some edits are deliberately invalid; see Refused.
type Edit struct {
	Do         Do
	Key        string
	Text       string // a verb phrase for messages, such as "pauses s1-button"
	Definition client.Definition
	Step       client.Step
	Outcome    experiment.Outcome

	Stale   bool   // send the edit with an outdated version number
	Refused string // the expected problem type; empty if the edit must succeed
}

// plan is the experimenter's model of one experiment.
type plan struct {
	client.Definition
	state       experiment.State
	switchedOff bool
	runs        int
	edits       int // revisions of the definition
}

func (p *plan) ownsSlots() bool { return p.state.OwnsSlots() }

// Experimenter generates edits of experiments. The edits depend only on the seed, because the Experimenter tracks its
// own edits and never sees the service's responses.
type Experimenter struct {
	w         World
	rng       *rand.Rand
	layers    []experiment.Layer
	plans     []*plan // the model of each experiment, in order of creation
	generated int     // the number of generated experiment keys
}

const maxExperiments = 40

// Next returns the next edit. The argument is the time since the start of the world.
func (e *Experimenter) Next(at time.Duration) Edit {
	for {
		x := e.plans[e.rng.IntN(len(e.plans))]
		actions := e.actions()
		if edit, ok := actions[e.rng.IntN(len(actions))](x, at); ok {
			return edit
		}
	}
}

// actions lists the generators of edits. Each returns false if it does not apply to the experiment. Repeated entries
// are chosen more often.
func (e *Experimenter) actions() []func(*plan, time.Duration) (Edit, bool) {
	return []func(*plan, time.Duration) (Edit, bool){
		e.createExperiment, e.createExperiment, e.startDraft, e.startDraft, e.startDraft,
		e.changeWeights, e.changeWeights, e.addSlots, e.addSlots, e.removeSlots, e.closeTreatment, e.addTreatment, e.withdrawTreatment, e.retarget,
		e.pause, e.resume, e.resume, e.resume, e.switchOff, e.switchOn, e.switchOn, e.switchOn,
		e.newRun, e.stop, e.changeOutcome, e.archive,
		e.tryTakenSlot, e.tryCyclicPrerequisite, e.tryRemoveTreatment, e.tryStaleVersion, e.tryResumeStopped,
	}
}

// find returns the model of the experiment with the given key, which must exist.
func (e *Experimenter) find(key string) *plan {
	return e.plans[slices.IndexFunc(e.plans, func(p *plan) bool { return p.Key == key })]
}

// freeSlots returns the slots of a layer that no experiment owns.
func (e *Experimenter) freeSlots(layer string) Slots {
	free := AllSlots()
	for _, p := range e.plans {
		if p.Layer == layer && p.ownsSlots() {
			free = free.Without(p.Slots)
		}
	}
	return free
}

// create adds a model for the new draft d, with the default metrics unless d has its own, and returns the edit that creates the draft.
func (e *Experimenter) create(d client.Definition) Edit {
	if d.Metrics == nil {
		d.Metrics = metrics()
	}
	e.plans = append(e.plans, &plan{Definition: d, state: experiment.StateDraft})
	return Edit{Do: Create, Key: d.Key, Definition: d, Text: fmt.Sprintf("creates %s with %d slots", d.Key, Slots(d.Slots).Size())}
}

// revise replaces the definition of p and returns the edit, whose Text is built from format and args. The bool is always true.
func (e *Experimenter) revise(p *plan, d client.Definition, format string, args ...any) (Edit, bool) {
	p.edits++
	d.Description = fmt.Sprintf("edit %d", p.edits) // makes every version distinct
	p.Definition = d
	return Edit{Do: Revise, Key: d.Key, Definition: d, Text: fmt.Sprintf(format, args...)}, true
}

// cloneDefinition returns a copy of p's definition whose treatments can be modified.
func (p *plan) cloneDefinition() client.Definition {
	d := p.Definition
	d.Treatments = slices.Clone(d.Treatments)
	return d
}

// step applies the state transition s to the model p, and returns the corresponding edit.
func (e *Experimenter) step(p *plan, s client.Step) Edit {
	switch s {
	case client.Start, client.Resume, client.NewRun:
		if p.state = experiment.StateRunning; s != client.Resume {
			p.runs++
		}
	case client.Pause:
		p.state = experiment.StatePaused
	case client.Archive:
		p.state = experiment.StateArchived
	case client.SwitchOff, client.SwitchOn:
		p.switchedOff = s == client.SwitchOff
	case client.Stop: // handled by stopWithOutcome
	}
	return Edit{Do: Move, Key: p.Key, Step: s, Text: describeStep(s) + " " + p.Key}
}

// describeStep returns the verb phrase for a state transition.
func describeStep(s client.Step) string {
	switch s { //nolint:exhaustive // the names of the other steps are already verbs
	case client.SwitchOff, client.SwitchOn:
		return strings.Replace(string(s), "switch-", "switches ", 1)
	case client.NewRun:
		return "starts a new run of"
	default:
		return string(s) + "s"
	}
}

// createExperiment creates a draft with random settings.
func (e *Experimenter) createExperiment(_ *plan, at time.Duration) (Edit, bool) {
	l := e.layers[e.rng.IntN(len(e.layers))]
	free := e.freeSlots(l.Key)
	if free.Size() < 1000 || len(e.plans) >= maxExperiments {
		return Edit{}, false
	}
	e.generated++
	name := fmt.Sprintf("extra%d", e.generated)
	d := client.Definition{
		Key: e.w.Name() + "-" + name, Layer: l.Key, Slots: free.First(1000 + e.rng.IntN(free.Size()-999)),
		Treatments: newTreatments(name, []int{1, 1 + e.rng.IntN(3), 1}[:2+e.rng.IntN(2)]...),
	}
	soon := func(share float64) *time.Time {
		t := e.w.timeAt(at + time.Duration(share*float64(e.w.Duration)))
		return &t
	}
	size := Slots(d.Slots).Size()
	switch e.rng.IntN(6) {
	case 0:
		d.Start = soon(0.02)
	case 1:
		d.End = soon(0.2)
	case 2:
		d.Ramp = []experiment.RampStep{{At: *soon(0), Slots: size / 10}, {At: *soon(0.05), Slots: size}}
	case 3:
		d.Eligible = e.randomRule()
	case 4:
		if prerequisite := e.plans[e.rng.IntN(len(e.plans))]; prerequisite.Layer != l.Key && e.unitType(prerequisite.Layer) == l.UnitType {
			d.Requires = []experiment.Requirement{{Experiment: prerequisite.Key, Treatments: []string{prerequisite.Treatments[0].Key}}}
		}
	}
	return e.create(d), true
}

func (e *Experimenter) unitType(layer string) string {
	return e.layers[slices.IndexFunc(e.layers, func(l experiment.Layer) bool { return l.Key == layer })].UnitType
}

func (e *Experimenter) randomRule() string {
	return []string{
		`country == "DE"`, `country in ["FR", "US"] && age >= 18`, `plan == "pro"`,
		fmt.Sprintf(`!segment(%q)`, e.w.Name()+"-staff"), `age >= 30 && plan == "free"`,
	}[e.rng.IntN(5)]
}

func (e *Experimenter) startDraft(p *plan, _ time.Duration) (Edit, bool) {
	if p.state != experiment.StateDraft {
		return Edit{}, false
	}
	return e.step(p, client.Start), true
}
