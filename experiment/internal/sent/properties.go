package sent

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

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
		default:
			all[name] = v
		}
	}
	kept, dropped := experiment.AdmitProperties(all)
	return kept, append(left, dropped...)
}
