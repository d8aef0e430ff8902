package sent

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// item is the property that recommendations go by.
const item = "item"

// isLongID reports whether v is a whole number that was rounded to fit 64 bits, and so is one with its neighbours.
func isLongID(v experiment.Value, text json.RawMessage) bool {
	_, rounded := v.Any().(float64)
	return rounded && len(bytes.Trim(text, "0123456789")) == 0
}

// Properties reads what an event says about itself. One that is null is not there.
func Properties(in map[string]json.RawMessage) (map[string]experiment.Value, LeftOut) {
	if len(in) == 0 {
		return nil, nil
	}
	var left LeftOut
	all := make(map[string]experiment.Value, len(in))
	for _, name := range slices.Sorted(maps.Keys(in)) { // sorted, so that answers are the same each time
		var v experiment.Value
		switch text := in[name]; {
		case string(text) == "null":
		case v.UnmarshalJSON(text) != nil:
			left = append(left, &experiment.InvalidError{Field: "properties." + name, Reason: "must be a text, a number of 64 bits, true or false"})
		case name == item && isLongID(v, text):
			all[name] = experiment.StringValue(string(text))
		default:
			all[name] = v
		}
	}
	kept, dropped := experiment.AdmitProperties(all)
	return kept, append(left, dropped...)
}
