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
	maxValues       = 32 // parameters of a treatment or a domain
	maxMetrics      = 32
	maxWeight       = 1_000_000
	maxDescription  = 4096 // bytes
	maxOwner        = 200  // bytes
	maxSlotRanges   = 1000
	valueNameLength = 64 // bytes of the name of a parameter or a property
)

// SlotRange is the half-open range [from, to) of the 10,000 slots of a layer.
//
//openapi:name Slots
//openapi:closed
type SlotRange struct {
	From int `json:"from" jsonschema:"minimum=0,maximum=9999"`
	To   int `json:"to" jsonschema:"minimum=1,maximum=10000"`
}

// Treatment is one variant of an experiment.
//
// No identifies the treatment in assignments. New and Revise set No, which never changes after the experiment has run.
//
//openapi:name Arm
//openapi:closed
//openapi:schema {"required": ["key"]}
type Treatment struct {
	No      int16  `json:"-"`
	Key     string `json:"key" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	Name    string `json:"name,omitempty" jsonschema:"maxLength=100"` // The display name. The default is the key.
	Control bool   `json:"control,omitempty"`
	// With weight 0, the treatment keeps its units but gets no new units. A request can omit all weights, for an even split.
	Weight  int              `json:"weight" jsonschema:"minimum=0,maximum=1000000"`
	Emptied bool             `json:"emptied,omitempty"` // The treatment is withdrawn: its units stay assigned to it, but get no treatment.
	Values  map[string]Value `json:"values,omitempty" jsonschema:"maxProperties=32"`
}

// Definition is the part of an experiment that experimenters write. Each change creates a new version, and xpd keeps
// all versions.
//
//openapi:closed
//openapi:schema {"required": ["key"]}
type Definition struct {
	Key         string `json:"key" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	Name        string `json:"name,omitempty" jsonschema:"maxLength=100"` // The display name. The default is the key.
	Description string `json:"description,omitempty" jsonschema:"maxLength=4096"`
	Owner       string `json:"owner,omitempty" jsonschema:"maxLength=200"` // The responsible team or person.
	// Labels for finding experiments. Each tag has 1 to 40 characters and no comma. Case does not distinguish tags.
	Tags []string `json:"tags,omitempty" jsonschema:"maxItems=20"`

	// The key of the layer. If a request names no layer, the experiment gets a layer of its own.
	Layer string `json:"layer,omitempty" jsonschema:"required,pattern=^[a-z0-9_-]{1\\,64}$"`
	// Only in a request without layer: the unit type of the experiment's own layer. The default is the unit type of the flags that the
	// treatments set, or else user.
	LayerUnitType string `json:"unit_type,omitempty" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	// Only in a request without layer: the domain of the experiment's own layer. The default is everyone.
	LayerDomain string `json:"domain,omitempty" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	// Sorted, disjoint ranges. Without slots, no new units enroll. A request that omits both layer and slots gets all slots.
	Slots []SlotRange `json:"slots" jsonschema:"maxItems=1000"`

	// Exactly one treatment is the control. At least one weight is above zero. If a request marks no control, the control is the
	// treatment with the key control, or else the first treatment.
	Treatments []Treatment `json:"treatments" jsonschema:"minItems=1,maxItems=32"`
	// The factors of a factorial experiment. If treatments is absent, xpd creates one treatment for each combination of levels.
	Factors []Factor `json:"factors,omitempty"`

	Start *time.Time `json:"start,omitempty"` // Enrollment begins at this time.
	End   *time.Time `json:"end,omitempty"`   // Enrollment ends at this time.
	// The schedule of a percentage rollout, sorted by time. Without a ramp, all slots enroll units from the start.
	Ramp []RampStep `json:"ramp,omitempty" jsonschema:"maxItems=50"`

	// The targeting rule that new units must match, such as country == "DE".
	Eligible string `json:"eligible,omitempty" jsonschema:"maxLength=4096"`
	// The prerequisites, all of which new units must meet.
	Requires []Requirement `json:"requires,omitempty" jsonschema:"maxItems=16"`
	// Enrollment pauses at this number of units. The default is no limit.
	MaxUnits int64 `json:"max_units,omitempty" jsonschema:"minimum=0"`

	Bucketing *Bucketing `json:"bucketing,omitempty"` // The bucketing of the system from which the experiment was migrated.

	AA      bool     `json:"aa,omitempty"` // The experiment is an A/A test, in which all treatments are the same.
	Metrics []Metric `json:"metrics,omitempty" jsonschema:"maxItems=32"`

	// Use a fixed-horizon test, which detects smaller effects but is only evaluated when the run ends. The default is an always-
	// valid sequential test. Set it before the first unit is enrolled.
	FixedHorizon bool `json:"fixed_horizon,omitempty"`

	// Evaluate the goals in an interim analysis at each quarter of this number of exposed units. Set it before the first unit is
	// enrolled.
	PlannedUnits int64 `json:"planned_units,omitempty" jsonschema:"minimum=0"`
	// With planned_units: how long each interim analysis waits for the outcomes of its units, for goals without a window. The
	// default is 24. Set it before the first unit is enrolled.
	FollowUpHours *float64 `json:"follow_up_hours,omitempty" jsonschema:"minimum=0"`
	// The number of units at which the sequential test is most sensitive. By default, xpd chooses the number from earlier traffic.
	// Set it before the first unit is enrolled.
	ExpectedUnits int64 `json:"expected_units,omitempty" jsonschema:"minimum=0"`
	// The false positive rate that the tests allow, such as 0.1 for 90 % confidence intervals. The default is 0.05. It cannot be
	// changed during a run.
	SignificanceLevel float64 `json:"significance_level,omitempty" jsonschema:"minimum=0.001,maximum=0.2"`
	// Do not adjust effects for the units' behavior before their exposure. It cannot be changed during a run.
	SkipVarianceReduction bool `json:"skip_variance_reduction,omitempty"`

	// The targeting attributes to store with each new assignment, for breakdowns.
	KeepAttributes []string `json:"keep_attributes,omitempty" jsonschema:"maxItems=8"`
}

// DefaultFollowUp is the follow-up period of a group sequential test that does not set FollowUpHours.
const DefaultFollowUp = 24 * time.Hour

// FollowUp returns how long an interim analysis waits for the outcomes of a goal without a window.
func (d Definition) FollowUp() time.Duration {
	if d.FollowUpHours == nil {
		return DefaultFollowUp
	}
	return time.Duration(*d.FollowUpHours * float64(time.Hour))
}

// Validate returns an *InvalidError for the first invalid field, or nil.
func (d Definition) Validate() error {
	if reason := checkKey(d.Key); reason != "" {
		return invalid("key", "%s", reason)
	}
	if err := validateName("name", d.Name); err != nil {
		return err
	}
	if err := d.validateLayer(); err != nil {
		return err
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
	for _, validate := range []func() error{
		d.validateTags, d.validateFactors, d.validateRamp, d.validateRequires, d.validateAA, d.validateBucketing, d.validateSize, d.validateKeepAttributes,
	} {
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

// validateLayer checks the key of the layer, or else the description of the experiment's own layer.
func (d Definition) validateLayer() error {
	for _, f := range []struct{ name, value string }{{"layer", d.Layer}, {"unit_type", d.LayerUnitType}, {"domain", d.LayerDomain}} {
		switch reason := checkKey(f.value); {
		case f.value == "":
		case reason != "":
			return invalid(f.name, "%s", reason)
		case f.name != "layer" && d.Layer != "":
			return invalid(f.name, "cannot be combined with layer, because the layer determines it: remove one of the two fields")
		}
	}
	return nil
}

// validateSize checks the sample sizes, the follow-up period and the significance level of the statistical method.
func (d Definition) validateSize() error {
	const minSampleSize, maxSampleSize = 100, 1_000_000_000_000
	switch {
	case d.PlannedUnits != 0 && (d.PlannedUnits < minSampleSize || d.PlannedUnits > maxSampleSize):
		return invalid("planned_units", "must be between %d and %d: run xpd power to calculate the required sample size", minSampleSize, int64(maxSampleSize))
	case d.ExpectedUnits != 0 && (d.ExpectedUnits < minSampleSize || d.ExpectedUnits > maxSampleSize):
		return invalid("expected_units", "must be between %d and %d", minSampleSize, int64(maxSampleSize))
	case d.PlannedUnits != 0 && d.FixedHorizon:
		return invalid("planned_units", "cannot be combined with fixed_horizon, which has no interim analyses: remove one of the two fields")
	case d.MaxUnits > 0 && d.PlannedUnits > d.MaxUnits:
		return invalid("planned_units", "must not exceed max_units (%d), or the planned sample size is never reached", d.MaxUnits)
	case d.FollowUpHours != nil && d.PlannedUnits == 0:
		return invalid("follow_up_hours", "applies only to the interim analyses of a group sequential test: set planned_units, or remove follow_up_hours")
	case d.FollowUpHours != nil && !(*d.FollowUpHours >= 0 && *d.FollowUpHours <= maxWindowHours):
		return invalid("follow_up_hours", "must be between 0 and %d", maxWindowHours)
	}
	return ValidateSignificanceLevel(d.SignificanceLevel)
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
		return invalid("slots", "must have at most %d ranges", maxSlotRanges)
	}
	previousEnd := 0
	for i, r := range ranges {
		field := "slots[" + strconv.Itoa(i) + "]"
		switch {
		case r.From < 0 || r.To > SlotCount || r.From >= r.To:
			return invalid(field, "must be a range with 0 <= from < to <= %d", SlotCount)
		case r.From < previousEnd:
			return invalid(field, "must come after the previous range and must not overlap it")
		}
		previousEnd = r.To
	}
	return nil
}

func validateTreatments(ts []Treatment) error {
	if len(ts) == 0 || len(ts) > maxTreatments {
		return invalid("treatments", "must have 1 to %d treatments", maxTreatments)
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
			return invalid(field+".name", "is already the name of another treatment")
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
		return invalid("treatments", "exactly one treatment must be the control")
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
		return invalid(field+".weight", "must be 0, because a withdrawn (emptied) treatment gets no new units")
	}
	return validateValues(field+".values", t.Values)
}

// validateValues checks the count, the names and the values of parameters or of event properties. field is the JSON path of the map.
func validateValues(field string, values map[string]Value) error {
	if len(values) > maxValues {
		return invalid(field, "must have at most %d values", maxValues)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !isValueName(name) {
			return invalid(field, "the name %q must be 1 to %d characters from a-z, A-Z, 0-9, _, - and .", name, valueNameLength)
		}
		if reason := values[name].check(); reason != "" {
			return invalid(field+"."+name, "%s", reason)
		}
	}
	return nil
}

// isValueName reports whether name is a valid parameter name. It allows more characters than keys do, because
// applications have their own naming conventions.
func isValueName(name string) bool {
	if name == "" || len(name) > valueNameLength {
		return false
	}
	for _, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		digit := c >= '0' && c <= '9'
		punctuation := c == '_' || c == '-' || c == '.'
		if !letter && !digit && !punctuation {
			return false
		}
	}
	return true
}
