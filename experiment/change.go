package experiment

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Effect classifies how a change of an experiment affects its units and results.
type Effect string

// Effects. No change rewrites a unit's stored assignment, and only a new run randomizes again. A change with EffectUnits
// starts a new run, or overrides the assignments, as the kill switch, a withdrawal and a stop do.
const (
	EffectNothing  Effect = "nothing"   // no unit is affected
	EffectNewUnits Effect = "new_units" // only units that enroll later are affected
	EffectBias     Effect = "bias"      // units from before and after the change cannot be compared
	EffectUnits    Effect = "units"     // enrolled units get another treatment, other values or no treatment
)

// Change is a difference between two versions of a definition.
type Change struct {
	Field string `json:"field"`
	From  any    `json:"from,omitempty"` // The old value, in the JSON form of the field. Absent if the field was not set.
	To    any    `json:"to,omitempty"`   // The new value. Absent if the field is no longer set.
	// nothing: no unit is affected. new_units: only units that enroll later are affected. bias: units from before and after the
	// change cannot be compared. units: enrolled units get another treatment or none.
	Effect Effect `json:"effect"`
	Why    string `json:"why,omitempty"` // Why the change has this effect, and what to do instead.

	refused bool // the change is rejected unless the caller accepts the bias
}

// IsOfMethod reports whether c changes the statistical method, such as the kind of test or the planned sample size.
func (c Change) IsOfMethod() bool {
	return c.Field == "fixed_horizon" || c.Field == "planned_units" || c.Field == "follow_up_hours" || c.Field == "expected_units"
}

// AnyUnits stands for an unknown, positive number of units.
const AnyUnits int64 = -1

// diffField is a field that Changes compares between two versions of an experiment.
type diffField struct {
	field  string                             // the JSON path, for Change.Field
	value  func(e *Experiment) any            // reads the field
	effect func(old, next *Experiment) impact // called only if the field differs
}

// impact is the effect of changing one field, with its explanation.
type impact struct {
	effect  Effect
	why     string
	refused bool // rejected unless the caller accepts the bias; biased changes that earlier releases allowed stay allowed
}

// diffFields lists the fields of an experiment and the impact of changing each, in the order in which changes are
// reported. The fields of treatments follow in treatmentDiffFields.
func diffFields() []diffField {
	return []diffField{
		{"state", func(e *Experiment) any { return e.State }, stateChange},
		{"outcome", func(e *Experiment) any { return e.Outcome }, constantImpact(EffectUnits, "the outcome determines which treatment units get from now on")},
		{"switched_off", func(e *Experiment) any { return e.SwitchedOff }, constantImpact(EffectUnits,
			"the kill switch temporarily removes all treatments, and switching the experiment on restores them")},
		{"run", func(e *Experiment) any { return runNo(e) }, constantImpact(EffectUnits, "a new run randomizes all units again")},

		{"name", func(e *Experiment) any { return e.Name }, constantImpact(EffectNothing, "")},
		{"description", func(e *Experiment) any { return e.Description }, constantImpact(EffectNothing, "")},
		{"owner", func(e *Experiment) any { return e.Owner }, constantImpact(EffectNothing, "")},
		{"tags", func(e *Experiment) any { return e.Tags }, constantImpact(EffectNothing, "")},
		{"metrics", func(e *Experiment) any { return e.Metrics }, constantImpact(EffectNothing, "")},
		{"fixed_horizon", func(e *Experiment) any { return e.FixedHorizon }, methodChange},
		{"planned_units", func(e *Experiment) any { return nilIfZero(e.PlannedUnits) }, methodChange},
		{"follow_up_hours", func(e *Experiment) any { return e.FollowUpHours }, followUpChange},
		{"expected_units", func(e *Experiment) any { return nilIfZero(e.ExpectedUnits) }, methodChange},
		{"significance_level", func(e *Experiment) any { return e.Alpha() }, constantImpact(EffectNothing, "")},                    // A run keeps the level of its start.
		{"skip_variance_reduction", func(e *Experiment) any { return e.SkipVarianceReduction }, constantImpact(EffectNothing, "")}, // as above
		{"keep_attributes", func(e *Experiment) any { return e.KeepAttributes }, constantImpact(EffectNothing, "")},
		{"aa", func(e *Experiment) any { return e.AA }, constantImpact(EffectNothing, "")},
		{"factors", func(e *Experiment) any { return e.Factors }, constantImpact(EffectNothing, "")},
		{"start", func(e *Experiment) any { return e.Start }, constantImpact(EffectNewUnits, "")},
		{"end", func(e *Experiment) any { return e.End }, constantImpact(EffectNewUnits, "")},

		{"slots", func(e *Experiment) any { return e.Slots }, slotsChange},
		{"ramp", func(e *Experiment) any { return e.Ramp }, rampChange},
		{"eligible", func(e *Experiment) any { return e.Eligible }, audienceChange},
		{"requires", func(e *Experiment) any { return e.Requires }, audienceChange},
		{"max_units", func(e *Experiment) any { return e.MaxUnits }, constantImpact(EffectNewUnits, "")},
		{"bucketing", func(e *Experiment) any { return e.Bucketing }, func(_, _ *Experiment) impact {
			return impact{EffectBias, "users who return for the first time since the import may get a different treatment than in the old system: start a new run", true}
		}},
	}
}

// treatmentDiffFields is diffFields for the treatment with the given key, which both versions must have.
func treatmentDiffFields(key string) []diffField {
	field := "treatments." + key + "."
	return []diffField{
		{field + "name", func(e *Experiment) any { return findTreatment(e, key).Name }, constantImpact(EffectNothing, "")},
		{field + "control", func(e *Experiment) any { return findTreatment(e, key).Control }, constantImpact(EffectNothing, "")},
		{field + "weight", func(e *Experiment) any { return findTreatment(e, key).Weight }, weightChange},
		{field + "emptied", func(e *Experiment) any { return findTreatment(e, key).Emptied }, constantImpact(EffectUnits,
			"the treatment is withdrawn from its units, or restored to them")},
		{field + "values", func(e *Experiment) any { return findTreatment(e, key).Values }, constantImpact(EffectBias,
			"the treatment's units have already seen the old values, so the result mixes old and new: add a treatment with the new values, or start a new run")},
	}
}

func constantImpact(effect Effect, why string) func(old, next *Experiment) impact {
	return func(_, _ *Experiment) impact { return impact{effect: effect, why: why} }
}

// Changes returns how next differs from the previous version old. units is the number of units that the run of old has
// enrolled. If units is 0, no change can bias the result.
func Changes(old, next *Experiment, units int64) []Change {
	var out []Change
	compare := func(p diffField) {
		from, to := jsonOf(p.value(old)), jsonOf(p.value(next))
		if bytes.Equal(from, to) {
			return
		}
		v := p.effect(old, next)
		if old.Run != nil && (!old.Run.StoppedAt.IsZero() || runNo(next) != runNo(old)) {
			v = impactAfterStop(p.field, v, next.Outcome)
		}
		if units == 0 && (v.effect == EffectBias || v.effect == EffectNewUnits) {
			v = impact{effect: EffectNewUnits}
		}
		out = append(out, Change{Field: p.field, From: displayValue(from), To: displayValue(to), Effect: v.effect, Why: v.why, refused: v.refused})
	}
	for _, p := range diffFields() {
		compare(p)
	}
	if from, to := commonTreatmentKeys(old, next), commonTreatmentKeys(next, old); !slices.Equal(from, to) {
		out = append(out, Change{Field: "treatments", From: from, To: to, Effect: EffectNothing})
	}
	for _, t := range old.Treatments {
		if findTreatment(next, t.Key) == nil { // The treatment never had units, or Revise would have rejected its removal.
			out = append(out, Change{Field: "treatments." + t.Key, From: t, Effect: EffectNothing})
			continue
		}
		for _, p := range treatmentDiffFields(t.Key) {
			compare(p)
		}
	}
	for _, t := range next.Treatments {
		if findTreatment(old, t.Key) == nil {
			out = append(out, Change{
				Field: "treatments." + t.Key, To: t, Effect: EffectNewUnits,
				Why: "the new treatment has no earlier units, so reports compare it only with control units that enroll from now on",
			})
		}
	}
	return out
}

// impactAfterStop corrects v, the impact of changing a field during a run, for a run that has ended with the given outcome. The
// run's units are fixed, so only another statistical method can still bias its result.
func impactAfterStop(field string, v impact, outcome Outcome) impact {
	switch {
	case v.effect == EffectNothing, v.effect == EffectUnits, Change{Field: field}.IsOfMethod():
		return v
	case outcome.TestedAudience && (field == "eligible" || field == "requires"):
		return v
	case outcome != Outcome{} && strings.HasSuffix(field, ".values"):
		return impact{effect: EffectUnits, why: "units that still get this treatment get the new values"}
	}
	return impact{effect: EffectNewUnits}
}

// commonTreatmentKeys returns the keys of the treatments that both experiments have, in the order of e.
func commonTreatmentKeys(e, other *Experiment) []string {
	var keys []string
	for _, t := range e.Treatments {
		if findTreatment(other, t.Key) != nil {
			keys = append(keys, t.Key)
		}
	}
	return keys
}

func stateChange(_, next *Experiment) impact {
	switch next.State {
	case StateStopped:
		return impact{effect: EffectUnits, why: "the outcome determines which treatment units get from now on"}
	case StateArchived:
		return impact{effect: EffectUnits, why: "units lose any treatment that they still had"}
	case StateDraft, StateRunning, StatePaused:
	}
	return impact{effect: EffectNewUnits}
}

func slotsChange(old, next *Experiment) impact {
	if losesSlots(old.Slots, next.Slots) {
		return reducedTrafficImpact(false)
	}
	return impact{effect: EffectNewUnits}
}

// losesSlots reports whether old has a slot that next does not have.
func losesSlots(old, next []SlotRange) bool {
	for _, r := range old {
		for slot := r.From; slot < r.To; {
			i := slices.IndexFunc(next, func(n SlotRange) bool { return n.From <= slot && slot < n.To })
			if i < 0 {
				return true
			}
			slot = next[i].To
		}
	}
	return false
}

// rampChange reports bias if the new ramp lets fewer slots enroll units than the old ramp, at the time of the change.
func rampChange(old, next *Experiment) impact {
	owned := 0
	for _, r := range next.Slots {
		owned += r.To - r.From
	}
	if min(owned, next.openSlots(next.UpdatedAt)) < min(owned, old.openSlots(next.UpdatedAt)) {
		return reducedTrafficImpact(true)
	}
	return impact{effect: EffectNewUnits}
}

// reducedTrafficImpact is the impact of enrolling from fewer slots. If refused is true, the caller must accept the bias.
func reducedTrafficImpact(refused bool) impact {
	return impact{EffectBias, "units in the removed slots stay enrolled but no new units enroll there, so frequent visitors are overrepresented: " +
		"pause the experiment to stop all enrollment, or start a new run", refused}
}

// methodChange is the impact of changing the statistical method.
func methodChange(_, _ *Experiment) impact {
	return impact{EffectBias, "the statistical method must be chosen before anyone has seen a result: start a new run", true}
}

// followUpChange reports no effect if the follow-up period stays the same, as when the default is set explicitly.
func followUpChange(old, next *Experiment) impact {
	if old.FollowUp() == next.FollowUp() {
		return impact{effect: EffectNothing}
	}
	return methodChange(old, next)
}

// nilIfZero returns nil for an unset sample size.
func nilIfZero(units int64) *int64 {
	if units == 0 {
		return nil
	}
	return &units
}

// audienceChange is the impact of changing the targeting rule or the prerequisites.
func audienceChange(_, next *Experiment) impact {
	if next.Outcome.TestedAudience {
		return impact{EffectBias, "the treatment is shipped to the tested audience, so this change also affects which units get the treatment now", true}
	}
	return impact{EffectBias, "enrolled units stay enrolled, so the result would mix two audiences: start a new run for the new audience", true}
}

// weightChange never reports bias, because reports compare units that enrolled under the same weights. The change also
// costs no precision if the treatments with a positive weight keep their proportions, as when another weight is set to 0.
func weightChange(old, next *Experiment) impact {
	var oldWeight, newWeight int
	for _, t := range old.Treatments {
		n := findTreatment(next, t.Key)
		if n == nil || t.Weight == 0 || n.Weight == 0 {
			continue
		}
		if oldWeight != 0 && t.Weight*newWeight != n.Weight*oldWeight {
			return impact{
				effect: EffectNewUnits,
				why:    "the traffic split changes, so reports compare units from before and after the change separately, which costs some precision",
			}
		}
		oldWeight, newWeight = t.Weight, n.Weight
	}
	return impact{effect: EffectNewUnits}
}

func findTreatment(e *Experiment, key string) *Treatment {
	i := slices.IndexFunc(e.Treatments, func(t Treatment) bool { return t.Key == key })
	if i < 0 {
		return nil
	}
	return &e.Treatments[i]
}

// runNo returns the run number. A draft counts as run 1, because starting it rebuckets no units.
func runNo(e *Experiment) int {
	if e.Run == nil {
		return 1
	}
	return e.Run.No
}

// jsonOf returns the JSON form of a field, or nil if the field is empty.
func jsonOf(v any) json.RawMessage {
	text, err := json.Marshal(v)
	if err != nil || slices.Contains([]string{"null", "[]", "{}", `""`, "false"}, string(text)) {
		return nil // A value that cannot be marshaled cannot have been stored either.
	}
	return text
}

// displayValue converts the JSON of an empty field to an untyped nil, so that Change omits the value.
func displayValue(text json.RawMessage) any {
	if text == nil {
		return nil
	}
	return text
}

// Biased returns the changes that bias the result.
func Biased(changes []Change) []Change {
	return slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.Effect != EffectBias })
}

// BiasError reports changes that would bias the result of an experiment.
type BiasError struct {
	Changes []Change
	Units   int64 // units enrolled so far; AnyUnits if there are too many to count
}

func (e *BiasError) Error() string {
	units := "units are"
	switch {
	case e.Units == 1:
		units = "1 unit is"
	case e.Units > 1:
		units = fmt.Sprintf("%d units are", e.Units)
	}
	var reasons []string
	for _, c := range e.Changes {
		if !slices.Contains(reasons, c.Why) {
			reasons = append(reasons, c.Why)
		}
	}
	return units + " enrolled; " + strings.Join(reasons, "; ")
}

// CheckBias returns a *BiasError if any of the changes requires the caller to accept bias explicitly.
func CheckBias(changes []Change, units int64) error {
	refused := slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.Effect != EffectBias || !c.refused })
	if len(refused) == 0 {
		return nil
	}
	return &BiasError{Changes: refused, Units: units}
}
