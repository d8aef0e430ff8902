package experiment

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Bounds of a definition.
const (
	maxTreatments   = 32
	maxValues       = 32
	maxMetrics      = 32
	maxWeight       = 1_000_000
	maxDescription  = 4096
	maxOwner        = 200
	maxSlotRanges   = 1000
	valueNameLength = 64
)

// SlotRange is the half-open range of slots [From, To).
type SlotRange struct {
	From int `json:"from"`
	To   int `json:"to"`
}

// Treatment is one arm of an experiment. No identifies it in assignments; New and
// Revise give it, and it never changes once the experiment has run. A weight of 0
// closes a treatment: it keeps its units and gets no more. An emptied one keeps them too,
// and gives them nothing.
type Treatment struct {
	No      int16            `json:"-"`
	Key     string           `json:"key"`
	Name    string           `json:"name,omitempty"` // for people; programs get the key
	Control bool             `json:"control,omitempty"`
	Weight  int              `json:"weight"`
	Emptied bool             `json:"emptied,omitempty"`
	Values  map[string]Value `json:"values,omitempty"`
}

// Definition is the part of an experiment that experimenters write. Each accepted
// change of it is a new version; the old ones are kept for ever.
//
// Its JSON form, like that of the types in it and of Experiment, is that of the HTTP API.
type Definition struct {
	Key         string      `json:"key"`
	Name        string      `json:"name,omitempty"` // for people; unlike the key it may change
	Layer       string      `json:"layer"`          // key of the layer
	Description string      `json:"description,omitempty"`
	Owner       string      `json:"owner,omitempty"` // whom to ask about it: a team or a person
	Slots       []SlotRange `json:"slots"`           // sorted, disjoint; none: no new units
	Treatments  []Treatment `json:"treatments"`
	Factors     []Factor    `json:"factors,omitempty"` // of a factorial experiment

	Start *time.Time `json:"start,omitempty"` // the experiment enrols units from Start
	End   *time.Time `json:"end,omitempty"`   // until before End
	Ramp  []RampStep `json:"ramp,omitempty"`  // by time; none: all slots at once

	Eligible string        `json:"eligible,omitempty"`  // rule that new units must match
	Requires []Requirement `json:"requires,omitempty"`  // all of them
	MaxUnits int64         `json:"max_units,omitempty"` // enrolment is paused once there are as many; 0: no bound

	Bucketing *Bucketing `json:"bucketing,omitempty"` // of the system that the experiment came from

	AA      bool     `json:"aa,omitempty"` // an A/A test: its treatments are the same, and so should their results be
	Metrics []Metric `json:"metrics,omitempty"`

	// FixedHorizon has the result judged once, when the run is over, which shows smaller
	// effects. Otherwise it holds whenever somebody looks.
	FixedHorizon bool `json:"fixed_horizon,omitempty"`

	// PlannedUnits has the goals judged at each quarter of so many exposed units, which takes
	// hardly more of them than a single look.
	PlannedUnits int64 `json:"planned_units,omitempty"`
	// ExpectedUnits is where what holds whenever somebody looks is at its sharpest; 0: at 5,000.
	ExpectedUnits int64 `json:"expected_units,omitempty"`
}

// Validate returns an *InvalidError for the first part that can never be
// accepted, nil if there is none.
func (d Definition) Validate() error {
	if reason := checkKey(d.Key); reason != "" {
		return invalid("key", "%s", reason)
	}
	if err := validateName("name", d.Name); err != nil {
		return err
	}
	if reason := checkKey(d.Layer); reason != "" {
		return invalid("layer", "%s", reason)
	}
	if len(d.Description) > maxDescription {
		return invalid("description", "must be at most %d bytes long", maxDescription)
	}
	if len(d.Owner) > maxOwner || strings.ContainsFunc(d.Owner, unicode.IsControl) {
		return invalid("owner", "must be one line of at most %d bytes", maxOwner)
	}
	if d.Start != nil && d.End != nil && !d.End.After(*d.Start) {
		return invalid("end", "must be after start")
	}
	if err := validateSlots(d.Slots); err != nil {
		return err
	}
	if err := validateTreatments(d.Treatments); err != nil {
		return err
	}
	for _, validate := range []func() error{d.validateFactors, d.validateRamp, d.validateRequires, d.validateAA, d.validateBucketing, d.validateSize} {
		if err := validate(); err != nil {
			return err
		}
	}
	if err := validateRule("eligible", d.Eligible); err != nil {
		return err
	}
	if d.MaxUnits < 0 {
		return invalid("max_units", "must not be below 0")
	}
	return validateMetrics(d.Metrics)
}

func (d Definition) validateSize() error {
	const least, most = 100, 1_000_000_000_000
	switch {
	case d.PlannedUnits != 0 && (d.PlannedUnits < least || d.PlannedUnits > most):
		return invalid("planned_units", "must be at least %d, and no more than there are: xpd power says how many it takes", least)
	case d.ExpectedUnits != 0 && (d.ExpectedUnits < least || d.ExpectedUnits > most):
		return invalid("expected_units", "must be at least %d, and no more than there are", least)
	case d.PlannedUnits != 0 && d.FixedHorizon:
		return invalid("planned_units", "contradicts fixed_horizon, which has one look: choose one")
	case d.MaxUnits > 0 && d.PlannedUnits > d.MaxUnits:
		return invalid("planned_units", "would never be reached, as max_units is less")
	}
	return nil
}

func (d Definition) validateAA() error {
	for i, t := range d.Treatments {
		if d.AA && !maps.Equal(t.Values, d.Treatments[0].Values) {
			return invalid("treatments["+strconv.Itoa(i)+"].values", "must be the same for all treatments of an A/A test")
		}
	}
	return nil
}

func validateSlots(ranges []SlotRange) error {
	if len(ranges) > maxSlotRanges {
		return invalid("slots", "must be at most %d ranges", maxSlotRanges)
	}
	free := 0
	for i, r := range ranges {
		field := "slots[" + strconv.Itoa(i) + "]"
		switch {
		case r.From < 0 || r.To > SlotCount || r.From >= r.To:
			return invalid(field, "must be a range from < to within 0 and %d", SlotCount)
		case r.From < free:
			return invalid(field, "must come after the range before it and not overlap it")
		}
		free = r.To
	}
	return nil
}

func validateTreatments(ts []Treatment) error {
	if len(ts) == 0 || len(ts) > maxTreatments {
		return invalid("treatments", "must be 1 to %d", maxTreatments)
	}
	sum, controls := 0, 0
	keys := map[string]bool{}
	for i, t := range ts {
		field := "treatments[" + strconv.Itoa(i) + "]"
		if err := t.validate(field); err != nil {
			return err
		}
		if keys[t.Key] {
			return invalid(field+".key", "is used twice")
		}
		keys[t.Key] = true
		if slices.ContainsFunc(ts[:i], func(o Treatment) bool { return o.Title() == t.Title() }) {
			return invalid(field+".name", "is what another treatment is called")
		}
		sum += t.Weight
		if t.Control {
			controls++
		}
	}
	if sum == 0 {
		return invalid("treatments", "weights must not all be zero")
	}
	if controls != 1 {
		return invalid("treatments", "exactly one must be the control")
	}
	return nil
}

func (t Treatment) validate(field string) error {
	if reason := checkKey(t.Key); reason != "" {
		return invalid(field+".key", "%s", reason)
	}
	if err := validateName(field+".name", t.Name); err != nil {
		return err
	}
	if t.Weight < 0 || t.Weight > maxWeight {
		return invalid(field+".weight", "must be between 0 and %d", maxWeight)
	}
	if t.Emptied && t.Weight != 0 {
		return invalid(field+".weight", "must be 0, as an emptied treatment takes no new units")
	}
	return validateValues(field+".values", t.Values)
}

func validateValues(field string, values map[string]Value) error {
	if len(values) > maxValues {
		return invalid(field, "must be at most %d", maxValues)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !isValueName(name) {
			return invalid(field, "name %q must be 1 to %d of a-z, A-Z, 0-9, _, - and .", name, valueNameLength)
		}
		if reason := values[name].check(); reason != "" {
			return invalid(field+"."+name, "%s", reason)
		}
	}
	return nil
}

// isValueName allows more than keys do: values go to programs, which have their
// own customs in naming.
func isValueName(name string) bool {
	if name == "" || len(name) > valueNameLength {
		return false
	}
	for _, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		if !letter && (c < '0' || c > '9') && c != '_' && c != '-' && c != '.' {
			return false
		}
	}
	return true
}
