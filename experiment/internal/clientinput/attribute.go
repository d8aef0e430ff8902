package clientinput

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// MaxAttributes limits the attributes of a request. It is high because applications send all their attributes, not only
// those that rules use.
const MaxAttributes = 1000

// MaxAttributeBytes limits a string attribute, so that regular expressions in rules stay fast.
const MaxAttributeBytes = 1024

const maxList = 100 // the maximum number of values in a list attribute

// Attributes parses targeting attributes: strings, numbers, booleans and lists of these. A null attribute counts as
// absent, and invalid attributes are dropped and reported.
func Attributes(in map[string]json.RawMessage) (map[string]any, DroppedFields) {
	var dropped DroppedFields
	out := make(map[string]any, len(in))
	for _, name := range slices.Sorted(maps.Keys(in)) { // Sorting makes the warnings deterministic.
		switch value, err := parseAttribute(in[name]); {
		case err != nil:
			dropped = append(dropped, &experiment.InvalidError{Field: "attributes." + name, Reason: err.Error()})
		case value != nil:
			out[name] = value
		}
	}
	return out, dropped
}

// parseAttribute returns an attribute in the form that experiment.Facts uses, or nil for null.
func parseAttribute(text json.RawMessage) (any, error) {
	if string(text) == "null" {
		return nil, nil //nolint:nilnil // null means absent
	}
	if v, ok := parseScalar(text); ok {
		if isTooLong(v) {
			return nil, fmt.Errorf("must be at most %d bytes long", MaxAttributeBytes)
		}
		return v.Any(), nil
	}
	var values []experiment.Value
	if json.Unmarshal(text, &values) != nil || len(values) > maxList || slices.ContainsFunc(values, experiment.Value.IsJSON) {
		return nil, fmt.Errorf("must be a string, a number, a boolean, or a list of at most %d such values", maxList)
	}
	list := make([]any, len(values))
	for i, v := range values {
		if isTooLong(v) {
			return nil, fmt.Errorf("must not contain a string of more than %d bytes", MaxAttributeBytes)
		}
		list[i] = v.Any()
	}
	return list, nil
}

// parseScalar returns false unless text is a string, a number or a boolean.
func parseScalar(text json.RawMessage) (v experiment.Value, ok bool) {
	if len(text) > 0 && (text[0] == '{' || text[0] == '[') { // Do not spend time on a JSON value's canonical form.
		return v, false
	}
	err := v.UnmarshalJSON(text)
	return v, err == nil && !v.IsJSON()
}

func isTooLong(v experiment.Value) bool {
	text, ok := v.Any().(string)
	return ok && len(text) > MaxAttributeBytes
}
