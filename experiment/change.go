package experiment

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Effect is what a change of an experiment does.
type Effect string

// Effects. None moves a unit from one treatment to another: what is assigned wins over every
// definition, and only a new run draws again.
const (
	EffectNothing  Effect = "nothing"   // to anybody
	EffectNewUnits Effect = "new_units" // matters to units that are enrolled from now on
	EffectBias     Effect = "bias"      // units before and after it cannot be compared
	EffectUnits    Effect = "units"     // those that have a treatment get something else, or nothing
)

// Change is a difference between two versions of an experiment. From and To have the JSON form
// that the field has in the API; nil stands for what is not there.
type Change struct {
	Field  string `json:"field"`
	From   any    `json:"from,omitempty"`
	To     any    `json:"to,omitempty"`
	Effect Effect `json:"effect"`
	Why    string `json:"why,omitempty"` // it has this effect, and what to do instead

	refused bool // unless somebody accepts the bias
}

// IsOfMethod reports whether c changes how results are judged.
func (c Change) IsOfMethod() bool {
	return c.Field == "fixed_horizon" || c.Field == "planned_units" || c.Field == "expected_units"
}

// AnyUnits stands for a number of units that nobody has counted, and is above 0.
const AnyUnits int64 = -1

// part is something that versions of an experiment differ in.
type part struct {
	field  string
	value  func(e *Experiment) any
	effect func(old, next *Experiment) verdict
}

type verdict struct {
	effect  Effect
	why     string
	refused bool // as it was never allowed: other biased changes were, and so stay allowed
}

// parts is the table of what a change does, in the order in which changes are told. Those of
// treatments follow in armParts.
func parts() []part {
	return []part{
		{"state", func(e *Experiment) any { return e.State }, stateChange},
		{"outcome", func(e *Experiment) any { return e.Outcome }, always(EffectUnits, "it says what units get from now on")},
		{"switched_off", func(e *Experiment) any { return e.SwitchedOff }, always(EffectUnits, "it takes all treatments away for a while, or gives them back")},
		{"run", func(e *Experiment) any { return runNo(e) }, always(EffectUnits, "all units are drawn anew")},

		{"name", func(e *Experiment) any { return e.Name }, always(EffectNothing, "")},
		{"description", func(e *Experiment) any { return e.Description }, always(EffectNothing, "")},
		{"owner", func(e *Experiment) any { return e.Owner }, always(EffectNothing, "")},
		{"metrics", func(e *Experiment) any { return e.Metrics }, always(EffectNothing, "")},
		{"fixed_horizon", func(e *Experiment) any { return e.FixedHorizon }, otherMethod},
		{"planned_units", func(e *Experiment) any { return sizeOf(e.PlannedUnits) }, otherMethod},
		{"expected_units", func(e *Experiment) any { return sizeOf(e.ExpectedUnits) }, otherMethod},
		{"aa", func(e *Experiment) any { return e.AA }, always(EffectNothing, "")},
		{"factors", func(e *Experiment) any { return e.Factors }, always(EffectNothing, "")},
		{"start", func(e *Experiment) any { return e.Start }, always(EffectNewUnits, "")},
		{"end", func(e *Experiment) any { return e.End }, always(EffectNewUnits, "")},

		{"slots", func(e *Experiment) any { return e.Slots }, slotsChange},
		{"ramp", func(e *Experiment) any { return e.Ramp }, rampChange},
		{"eligible", func(e *Experiment) any { return e.Eligible }, otherPeople},
		{"requires", func(e *Experiment) any { return e.Requires }, otherPeople},
		{"max_units", func(e *Experiment) any { return e.MaxUnits }, always(EffectNewUnits, "")},
		{"bucketing", func(e *Experiment) any { return e.Bucketing }, func(_, _ *Experiment) verdict {
			return verdict{EffectBias, "people who come back for the first time since the import may get another treatment than the old system gave them: begin a new run", true}
		}},
	}
}

// armParts is parts for the treatment called key, which both versions have.
func armParts(key string) []part {
	field := "treatments." + key + "."
	return []part{
		{field + "name", func(e *Experiment) any { return arm(e, key).Name }, always(EffectNothing, "")},
		{field + "control", func(e *Experiment) any { return arm(e, key).Control }, always(EffectNothing, "")},
		{field + "weight", func(e *Experiment) any { return arm(e, key).Weight }, weightChange},
		{field + "emptied", func(e *Experiment) any { return arm(e, key).Emptied }, always(EffectUnits, "it takes the treatment away from its units, or gives it back")},
		{field + "values", func(e *Experiment) any { return arm(e, key).Values }, always(EffectBias,
			"its units have seen other values before, and the result mixes both: add a treatment with the new values, or begin a new run")},
	}
}

func always(effect Effect, why string) func(old, next *Experiment) verdict {
	return func(_, _ *Experiment) verdict { return verdict{effect: effect, why: why} }
}

// Changes returns how next differs from old, the version before. Units is how many the run of
// old has enrolled: before the first one, nothing can bias the result.
func Changes(old, next *Experiment, units int64) []Change {
	var out []Change
	compare := func(p part) {
		from, to := jsonOf(p.value(old)), jsonOf(p.value(next))
		if bytes.Equal(from, to) {
			return
		}
		v := p.effect(old, next)
		if units == 0 && (v.effect == EffectBias || v.effect == EffectNewUnits) {
			v = verdict{effect: EffectNewUnits}
		}
		out = append(out, Change{Field: p.field, From: displayValue(from), To: displayValue(to), Effect: v.effect, Why: v.why, refused: v.refused})
	}
	for _, p := range parts() {
		compare(p)
	}
	if from, to := inBoth(old, next), inBoth(next, old); !slices.Equal(from, to) {
		out = append(out, Change{Field: "treatments", From: from, To: to, Effect: EffectNothing})
	}
	for _, t := range old.Treatments {
		if arm(next, t.Key) == nil { // it never had units, or Revise would not have let it go
			out = append(out, Change{Field: "treatments." + t.Key, From: t, Effect: EffectNothing})
			continue
		}
		for _, p := range armParts(t.Key) {
			compare(p)
		}
	}
	for _, t := range next.Treatments {
		if arm(old, t.Key) == nil {
			out = append(out, Change{
				Field: "treatments." + t.Key, To: t, Effect: EffectNewUnits,
				Why: "it has none of the units that came before: reports compare it with those of the control that come from now on",
			})
		}
	}
	return out
}

// inBoth returns the keys of treatments that both have, in the order of e.
func inBoth(e, other *Experiment) []string {
	var keys []string
	for _, t := range e.Treatments {
		if arm(other, t.Key) != nil {
			keys = append(keys, t.Key)
		}
	}
	return keys
}

func stateChange(_, next *Experiment) verdict {
	switch next.State {
	case StateStopped:
		return verdict{effect: EffectUnits, why: "the outcome says what units get from now on"}
	case StateArchived:
		return verdict{effect: EffectUnits, why: "what units still had ends"}
	case StateDraft, StateRunning, StatePaused:
	}
	return verdict{effect: EffectNewUnits}
}

func slotsChange(old, next *Experiment) verdict {
	if fewerSlots(old.Slots, next.Slots) {
		return lessTraffic(false)
	}
	return verdict{effect: EffectNewUnits}
}

// fewerSlots reports whether next lacks a slot of old.
func fewerSlots(old, next []SlotRange) bool {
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

func rampChange(old, next *Experiment) verdict {
	owned := 0
	for _, r := range next.Slots {
		owned += r.To - r.From
	}
	if min(owned, next.openSlots(next.UpdatedAt)) < min(owned, old.openSlots(next.UpdatedAt)) {
		return lessTraffic(true)
	}
	return verdict{effect: EffectNewUnits}
}

func lessTraffic(refused bool) verdict {
	return verdict{EffectBias, "units of the slots that it gives up stay, and nobody joins them, so that those who come often count for more: " +
		"pause it to enrol nobody at all, or begin a new run", refused}
}

func otherMethod(_, _ *Experiment) verdict {
	return verdict{EffectBias, "when a result counts must be settled before anybody has seen one: begin a new run", true}
}

// sizeOf is nil for one that is not given.
func sizeOf(units int64) *int64 {
	if units == 0 {
		return nil
	}
	return &units
}

func otherPeople(_, _ *Experiment) verdict {
	return verdict{EffectBias, "who is enrolled stays, so that the result is about two groups of people: begin a new run for the new one", true}
}

// weightChange biases nothing, as reports compare units that came under the same weights. It has
// no cost where treatments that stay open keep their proportions, as when another one is closed.
func weightChange(old, next *Experiment) verdict {
	var was, is int
	for _, t := range old.Treatments {
		n := arm(next, t.Key)
		if n == nil || t.Weight == 0 || n.Weight == 0 {
			continue
		}
		if was != 0 && t.Weight*is != n.Weight*was {
			return verdict{effect: EffectNewUnits, why: "units before and after it are split differently: reports compare them apart, which costs some precision"}
		}
		was, is = t.Weight, n.Weight
	}
	return verdict{effect: EffectNewUnits}
}

func arm(e *Experiment, key string) *Treatment {
	i := slices.IndexFunc(e.Treatments, func(t Treatment) bool { return t.Key == key })
	if i < 0 {
		return nil
	}
	return &e.Treatments[i]
}

// runNo is 1 for a draft too: to start it draws nobody anew.
func runNo(e *Experiment) int {
	if e.Run == nil {
		return 1
	}
	return e.Run.No
}

// jsonOf returns the JSON form of a part of an experiment, nil if it is empty.
func jsonOf(v any) json.RawMessage {
	text, err := json.Marshal(v)
	if err != nil || slices.Contains([]string{"null", "[]", "{}", `""`, "false"}, string(text)) {
		return nil // what cannot be written could not be stored either
	}
	return text
}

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
	Units   int64 // that it has enrolled so far; AnyUnits: too many to count
}

func (e *BiasError) Error() string {
	units := "units are"
	switch {
	case e.Units == 1:
		units = "1 unit is"
	case e.Units > 1:
		units = fmt.Sprintf("%d units are", e.Units)
	}
	var why []string
	for _, c := range e.Changes {
		if !slices.Contains(why, c.Why) {
			why = append(why, c.Why)
		}
	}
	return units + " enrolled; " + strings.Join(why, "; ")
}

// CheckBias returns a *BiasError if changes has some that nobody may make unasked.
func CheckBias(changes []Change, units int64) error {
	refused := slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.Effect != EffectBias || !c.refused })
	if len(refused) == 0 {
		return nil
	}
	return &BiasError{Changes: refused, Units: units}
}
