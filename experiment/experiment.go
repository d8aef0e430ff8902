package experiment

import (
	"slices"
	"strconv"
	"time"
)

// Layer divides the units of one type into slots. Its key, unit type and salt
// never change, or units would change slots.
type Layer struct {
	ID        int32     `json:"-"`
	Key       string    `json:"key"`
	UnitType  string    `json:"unit_type"`
	Domain    string    `json:"domain,omitempty"` // The domain whose units the layer divides. The default is everyone.
	Salt      []byte    `json:"-"`
	CreatedAt time.Time `json:"created_at"`
}

// Validate returns an *InvalidError for the first invalid field.
func (l Layer) Validate() error {
	if reason := checkKey(l.Key); reason != "" {
		return invalid("key", "%s", reason)
	}
	if reason := checkKey(l.UnitType); reason != "" {
		return invalid("unit_type", "%s", reason)
	}
	if reason := checkKey(l.Domain); l.Domain != "" && reason != "" {
		return invalid("domain", "%s", reason)
	}
	return nil
}

// Run is one randomization of an experiment. Each run has a new salt, so that its assignments are independent of
// earlier runs.
type Run struct {
	ID        int32     `json:"-"`
	No        int       `json:"no"` // 1 for the first run of an experiment
	Salt      []byte    `json:"-"`
	StartedAt time.Time `json:"started_at"`
	StoppedAt time.Time `json:"stopped_at,omitzero"` // zero until the run stops

	Method RunMethod `json:"method,omitzero"` // Absent for a run that release 0.5 or an earlier release started.

	Superseded bool `json:"-"` // a later run exists; see EarlierRuns
}

// Experiment is a definition together with its state, its version and its current run.
type Experiment struct {
	ID int32 `json:"-"`
	Definition
	State       State   `json:"state"`
	SwitchedOff bool    `json:"switched_off,omitempty"` // the kill switch: no unit gets a treatment, in any state
	Outcome     Outcome `json:"outcome,omitzero"`       // set when the experiment is stopped

	Hold *RevertHold `json:"-"` // set only while the experiment is reverted; see Definitions.ApplyToFlags

	Version   int64     `json:"version"`
	Run       *Run      `json:"run,omitempty"` // nil until the experiment is first started
	CreatedAt time.Time `json:"created_at"`
	UpdatedAt time.Time `json:"updated_at"`
}

// New returns the first version of an experiment, a draft. It numbers the
// treatments in the order given, and returns an *InvalidError if d is not valid.
func New(d Definition, now time.Time) (Experiment, error) {
	if err := d.Validate(); err != nil {
		return Experiment{}, err
	}
	if d.Layer == "" { // A store chooses the layer of such a definition first.
		return Experiment{}, invalid("layer", "is required")
	}
	d.Treatments = numberTreatments(slices.Clone(d.Treatments), nil)
	return Experiment{Definition: d, State: StateDraft, Version: 1, CreatedAt: now, UpdatedAt: now}, nil
}

// MoveTo changes the state of e and increments its version. It returns a *TransitionError if the life cycle does not
// allow the transition. A caller that starts an experiment for the first time must also set its Run.
func (e *Experiment) MoveTo(to State, now time.Time) error {
	if !e.State.canMoveTo(to) {
		return &TransitionError{From: e.State, To: to}
	}
	if to == StateStopped && e.Run != nil {
		ended := *e.Run // Copy the run, because other versions may share the pointer.
		ended.StoppedAt = now
		e.Run = &ended
	}
	e.State = to
	e.Version++
	e.UpdatedAt = now
	return nil
}

// Revise returns the next version of e, defined by d. Treatments keep the number that their key had.
//
// The significance level and the variance reduction cannot change during a run.
// The key and the layer can never change, because the slots of another layer contain other units. After an experiment
// has run, treatments cannot be removed and the control cannot change: assignments refer to the treatments, and a
// report compares with one control. A treatment can be added, or get weight 0. Weights, slots and the schedule
// can change, because stored assignments take precedence over them. Parameters can change too, and the version in each
// response identifies the parameter values that were returned.
func (e *Experiment) Revise(d Definition, now time.Time) (Experiment, error) {
	if err := d.Validate(); err != nil {
		return Experiment{}, err
	}
	if d.Key != e.Key {
		return Experiment{}, invalid("key", "cannot be changed from %q", e.Key)
	}
	if d.Layer != e.Layer {
		return Experiment{}, invalid("layer", "cannot be changed from %q", e.Layer)
	}
	if e.State == StateArchived {
		return Experiment{}, &TransitionError{From: e.State, To: e.State}
	}
	if e.State.Live() && d.Alpha() != e.Alpha() {
		return Experiment{}, invalid("significance_level", "is %g and cannot be changed during a run, because a level that is chosen after seeing results "+
			"does not limit false positives: stop the experiment, change the level and start a new run", e.Alpha())
	}
	if e.State.Live() && d.SkipVarianceReduction != e.SkipVarianceReduction {
		return Experiment{}, invalid("skip_variance_reduction", "cannot be changed during a run, because a method that is chosen after seeing results "+
			"does not limit false positives: stop the experiment, change the setting and start a new run")
	}
	d.Treatments = slices.Clone(d.Treatments)
	if e.Run == nil {
		d.Treatments = numberTreatments(d.Treatments, nil)
	} else {
		if err := checkTreatmentsPreserved(e.Treatments, d.Treatments); err != nil {
			return Experiment{}, err
		}
		d.Treatments = numberTreatments(d.Treatments, e.Treatments)
	}
	next := *e
	next.Definition = d
	next.Version++
	next.UpdatedAt = now
	return next, nil
}

// checkTreatmentsPreserved returns an *InvalidError if revised removes a treatment of old or changes the control.
func checkTreatmentsPreserved(old, revised []Treatment) error {
	for _, o := range old {
		i := slices.IndexFunc(revised, func(t Treatment) bool { return t.Key == o.Key })
		if i < 0 {
			return invalid("treatments", "treatment %q has run and cannot be removed: set its weight to 0 to stop assigning new units", o.Key)
		}
		if revised[i].Control != o.Control {
			return invalid("treatments["+strconv.Itoa(i)+"].control", "cannot be changed once the experiment has run")
		}
	}
	return nil
}

// numberTreatments gives each treatment the number that its key has in old, or the next free number. The numbers in old
// have no gaps, because treatments that have run are never removed.
func numberTreatments(ts, old []Treatment) []Treatment {
	next := int16(len(old)) //nolint:gosec // at most maxTreatments
	numbers := map[string]int16{}
	for _, o := range old {
		numbers[o.Key] = o.No
	}
	for i := range ts {
		no, known := numbers[ts[i].Key]
		if !known {
			no = next
			next++
		}
		ts[i].No = no
	}
	return ts
}

// CheckSlots returns a *SlotsError if another experiment of the same layer owns one of the slots of e.
func (e *Experiment) CheckSlots(others []Experiment) error {
	if !e.State.OwnsSlots() {
		return nil
	}
	for _, o := range others {
		if o.Key == e.Key || o.Layer != e.Layer || !o.State.OwnsSlots() {
			continue
		}
		if shared, ok := overlap(e.Slots, o.Slots); ok {
			return &SlotsError{Owner: o.Key, Slots: shared}
		}
	}
	return nil
}

func (r SlotRange) intersect(o SlotRange) SlotRange {
	return SlotRange{From: max(r.From, o.From), To: min(r.To, o.To)}
}

// CheckDelete returns an *InvalidError if e has run or is a prerequisite of another experiment.
func (e *Experiment) CheckDelete(others []Experiment) error {
	if e.Run != nil {
		return invalid("key", "experiment %s has run and cannot be deleted, because its assignments must be kept: stop and archive it instead", e.Key)
	}
	for _, o := range others {
		if slices.ContainsFunc(o.Requires, func(r Requirement) bool { return r.Experiment == e.Key }) {
			return invalid("key", "experiment %s has %s as a prerequisite: change or delete %[1]s first", o.Key, e.Key)
		}
	}
	return nil
}
