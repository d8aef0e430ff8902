package clientinput

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// itemProperty is the property that identifies an item for recommendations.
const itemProperty = "item"

// isLongID reports whether v is an integer that overflowed int64 and was rounded to a float, which would merge
// neighboring IDs.
func isLongID(v experiment.Value, text json.RawMessage) bool {
	_, rounded := v.Any().(float64)
	return rounded && len(bytes.Trim(text, "0123456789")) == 0
}

// Properties parses the properties of an event. A null property counts as absent, and invalid properties are dropped
// and reported.
func Properties(in map[string]json.RawMessage) (map[string]experiment.Value, LeftOut) {
	if len(in) == 0 {
		return nil, nil
	}
	var left LeftOut
	all := make(map[string]experiment.Value, len(in))
	for _, name := range slices.Sorted(maps.Keys(in)) { // Sorting makes the warnings deterministic.
		var v experiment.Value
		switch text := in[name]; {
		case string(text) == "null":
		case v.UnmarshalJSON(text) != nil:
			left = append(left, &experiment.InvalidError{Field: "properties." + name, Reason: "must be a text, a number of 64 bits, true or false"})
		case name == itemProperty && isLongID(v, text):
			all[name] = experiment.StringValue(string(text))
		default:
			all[name] = v
		}
	}
	kept, dropped := experiment.AdmitProperties(all)
	return kept, append(left, dropped...)
}
