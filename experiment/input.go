package experiment

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// DefinitionInput is a Definition as users write it. Its own fields shadow those of Definition and are parsed more
// strictly than by encoding/json, so that an error names its field. All other fields are decoded directly.
type DefinitionInput struct {
	Definition

	Treatments []TreatmentInput `json:"treatments"`
	Start      string           `json:"start"`
	End        string           `json:"end"`
	Ramp       []RampInput      `json:"ramp"`
}

// RampInput is a RampStep as users write it.
type RampInput struct {
	At    string `json:"at"`
	Slots int    `json:"slots"`
}

// TreatmentInput is a Treatment as users write it.
type TreatmentInput struct {
	Treatment

	Weight *int                       `json:"weight"` // required if another treatment has a weight; with 0, the treatment gets no new units
	Values map[string]json.RawMessage `json:"values"`

	// IsControl replaces Control if it is set. A treatment with an explicit false never becomes the control by default.
	IsControl *bool `json:"control,omitempty"`
}

// MarshalJSON also encodes Control, which IsControl would otherwise hide.
func (in TreatmentInput) MarshalJSON() ([]byte, error) {
	type plain TreatmentInput
	if in.IsControl == nil && in.Control {
		in.IsControl = new(true)
	}
	return json.Marshal(plain(in))
}

// Parse returns a valid definition or an *InvalidError. It fills in the defaults that do not depend on the cluster.
//
// A definition that names a layer gets no slots by default, because stored files and released clients rely on that.
func (in DefinitionInput) Parse() (Definition, error) {
	d := in.Definition
	if strings.ContainsRune(d.Description, 0) {
		return d, invalid("description", "must not contain the NUL character, which PostgreSQL cannot store")
	}
	if d.Layer == "" && d.Slots == nil {
		d.Slots = []SlotRange{{From: 0, To: SlotCount}}
	}
	var err error
	if d.Treatments, err = parseTreatments(in.Treatments); err != nil {
		return Definition{}, err
	}
	if len(in.Treatments) == 0 && len(in.Factors) > 0 {
		if d.Treatments, err = Cross(in.Factors); err != nil {
			return Definition{}, err
		}
	}
	for i, step := range in.Ramp {
		at, err := ParseTime(fmt.Sprintf("ramp[%d].at", i), step.At)
		if err != nil {
			return Definition{}, err
		}
		d.Ramp = append(d.Ramp, RampStep{At: at, Slots: step.Slots})
	}
	if d.Start, err = optionalTime("start", in.Start); err != nil {
		return Definition{}, err
	}
	if d.End, err = optionalTime("end", in.End); err != nil {
		return Definition{}, err
	}
	return d, d.Validate()
}

// parseTreatments splits the units evenly if no treatment has a weight, and chooses the control if no treatment is marked.
func parseTreatments(inputs []TreatmentInput) (_ []Treatment, err error) {
	hasWeights := slices.ContainsFunc(inputs, func(in TreatmentInput) bool { return in.Weight != nil && !in.Emptied })
	treatments := make([]Treatment, len(inputs))
	for i, in := range inputs {
		field := fmt.Sprintf("treatments[%d]", i)
		if in.Weight == nil && hasWeights {
			return nil, invalid(field+".weight", "is required, because another treatment has a weight: set all weights, or none for an even split")
		}
		if treatments[i], err = in.parse(field); err != nil {
			return nil, err
		}
	}
	if i := findDefaultControl(inputs); i >= 0 && !slices.ContainsFunc(treatments, func(t Treatment) bool { return t.Control }) {
		treatments[i].Control = true
	}
	return treatments, nil
}

// findDefaultControl returns the index of the treatment with the key "control", or else of the first treatment. It skips the treatments
// that state whether they are the control, and returns -1 if all do.
func findDefaultControl(inputs []TreatmentInput) int {
	if i := slices.IndexFunc(inputs, func(in TreatmentInput) bool { return in.IsControl == nil && in.Key == "control" }); i >= 0 {
		return i
	}
	return slices.IndexFunc(inputs, func(in TreatmentInput) bool { return in.IsControl == nil })
}

func (in TreatmentInput) parse(field string) (Treatment, error) {
	t := in.Treatment
	if in.IsControl != nil {
		t.Control = *in.IsControl
	}
	if in.Weight != nil {
		t.Weight = *in.Weight
	} else if !t.Emptied {
		t.Weight = 1
	}
	for _, name := range slices.Sorted(maps.Keys(in.Values)) { // sorted, so that errors are the same each time
		var v Value
		if err := v.UnmarshalJSON(in.Values[name]); err != nil {
			return Treatment{}, invalid(field+".values."+name, "%s", err)
		}
		if t.Values == nil {
			t.Values = make(map[string]Value, len(in.Values))
		}
		t.Values[name] = v
	}
	return t, nil
}

func optionalTime(field, text string) (*time.Time, error) {
	if text == "" {
		return nil, nil //nolint:nilnil // the time is optional
	}
	t, err := ParseTime(field, text)
	return &t, err
}

// ParseTime parses an RFC 3339 time and returns it in UTC. It rejects years outside 1970 to 9999, which make no sense
// in an experiment and may have no JSON form.
func ParseTime(field, text string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return time.Time{}, invalid(field, "must be a time such as 2026-01-31T15:04:05Z")
	}
	t = t.UTC()
	if t.Year() < 1970 || t.Year() > 9999 {
		return time.Time{}, invalid(field, "must be in the years 1970 to 9999")
	}
	return t, nil
}
