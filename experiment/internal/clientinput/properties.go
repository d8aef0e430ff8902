package clientinput

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/property"
)

// itemProperty is the property that identifies an item for recommendations.
const itemProperty = "item"

// isLongID reports whether a property is an integer beyond int64 that must stay text, because a float would merge neighboring IDs. Some
// encoders print large floats as integers, so a float that prints back identically stays a number, unless it names an item.
func isLongID(name string, v experiment.Value, text json.RawMessage) bool {
	number, isFloat := v.Any().(float64)
	return isFloat && len(bytes.Trim(text, "-0123456789")) == 0 && (name == itemProperty || property.Format(number) != string(text))
}

// Properties parses the properties of an event. A null property counts as absent, and invalid properties are dropped
// and reported.
func Properties(in map[string]json.RawMessage) (map[string]experiment.Value, DroppedFields) {
	if len(in) == 0 {
		return nil, nil
	}
	var invalid DroppedFields
	parsed := make(map[string]experiment.Value, len(in))
	for _, name := range slices.Sorted(maps.Keys(in)) { // Sorting makes the warnings deterministic.
		text := in[name]
		switch v, ok := parseScalar(text); {
		case string(text) == "null":
		case !ok:
			invalid = append(invalid, &experiment.InvalidError{Field: "properties." + name, Reason: "must be a string, a 64-bit number or a boolean"})
		case isLongID(name, v, text):
			parsed[name] = experiment.StringValue(string(text))
		default:
			parsed[name] = v
		}
	}
	accepted, dropped := experiment.AdmitProperties(parsed)
	return accepted, append(invalid, dropped...)
}
