package experiment

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

const maxKeptAttributes = 8

// KeptAttributes are the targeting attributes that an experiment stores with an assignment. The values are strings, numbers and booleans.
type KeptAttributes map[string]any

func (d Definition) validateKeepAttributes() error {
	if len(d.KeepAttributes) > maxKeptAttributes {
		return invalid("keep_attributes", "must have at most %d names", maxKeptAttributes)
	}
	for i, name := range d.KeepAttributes {
		switch field := fmt.Sprintf("keep_attributes[%d]", i); {
		case !isValueName(name):
			return invalid(field, "the name %q must be 1 to %d characters from a-z, A-Z, 0-9, _, - and .", name, valueNameLength)
		case slices.Index(d.KeepAttributes, name) < i:
			return invalid(field, "the name %q is listed twice", name)
		}
	}
	return nil
}

// keep returns those of a request's attributes that d keeps, or nil if there are none.
func (d Definition) keep(attributes map[string]any) *KeptAttributes {
	var kept KeptAttributes
	for _, name := range d.KeepAttributes {
		if value := attributes[name]; canKeep(value) {
			if kept == nil {
				kept = KeptAttributes{}
			}
			kept[name] = value
		}
	}
	if kept == nil {
		return nil
	}
	return new(kept)
}

// canKeep reports whether an attribute's value can name a group of a breakdown. PostgreSQL cannot store the character NUL.
func canKeep(value any) bool {
	const maxBytes = 1024 // as for any attribute
	switch v := value.(type) {
	case string:
		return len(v) <= maxBytes && !strings.ContainsRune(v, 0)
	case bool, int64, float64:
		return true
	}
	return false
}

// UnmarshalJSON keeps all digits of whole numbers, and ignores invalid values.
func (k *KeptAttributes) UnmarshalJSON(text []byte) error {
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(text, &raw); err != nil {
		return err
	}
	*k = KeptAttributes{}
	for name, text := range raw {
		var v Value
		if v.UnmarshalJSON(text) == nil && !v.IsJSON() {
			(*k)[name] = v.Any()
		}
	}
	return nil
}

// EncodeKeptAttributes returns the JSON object to store with an assignment in a run, given the attributes of the request. The result is
// empty if there is nothing to store.
func (s *Snapshot) EncodeKeptAttributes(runID int32, attributes map[string]any) string {
	e := s.keepingAttributes[runID]
	if e == nil {
		return ""
	}
	kept := e.keep(attributes)
	text, err := json.Marshal(kept)
	if kept == nil || err != nil {
		return ""
	}
	return string(text)
}

func indexKeepingAttributes(experiments []Experiment) map[int32]*Experiment {
	byRun := map[int32]*Experiment{}
	for i, e := range experiments {
		if e.Run != nil && len(e.KeepAttributes) > 0 {
			byRun[e.Run.ID] = &experiments[i]
		}
	}
	return byRun
}
