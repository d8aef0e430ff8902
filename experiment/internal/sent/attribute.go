package sent

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// MaxAttributes bounds what a request may tell about a unit. Programs send what they know, not
// only what rules ask for.
const MaxAttributes = 1000

// MaxAttributeBytes bounds a text, so that patterns of rules can still go through it in no time.
const MaxAttributeBytes = 1024

const maxList = 100

// Attributes reads what rules can ask for: texts, numbers, truths, and lists of them. One that is
// null is not there.
func Attributes(in map[string]json.RawMessage) (map[string]any, LeftOut) {
	var left LeftOut
	out := make(map[string]any, len(in))
	for _, name := range slices.Sorted(maps.Keys(in)) { // sorted, so that answers are the same each time
		switch value, err := attribute(in[name]); {
		case err != nil:
			left = append(left, &experiment.InvalidError{Field: "attributes." + name, Reason: err.Error()})
		case value != nil:
			out[name] = value
		}
	}
	return out, left
}

// attribute returns one as experiment.Facts has it, nil for null.
func attribute(text json.RawMessage) (any, error) {
	if string(text) == "null" {
		return nil, nil //nolint:nilnil // it is not there
	}
	var v experiment.Value
	if v.UnmarshalJSON(text) == nil {
		if long(v) {
			return nil, fmt.Errorf("must be at most %d bytes long", MaxAttributeBytes)
		}
		return v.Any(), nil
	}
	var values []experiment.Value
	if json.Unmarshal(text, &values) != nil || len(values) > maxList {
		return nil, fmt.Errorf("must be a text, a number, true or false, or a list of at most %d of these", maxList)
	}
	list := make([]any, len(values))
	for i, v := range values {
		if long(v) {
			return nil, fmt.Errorf("must have no text of more than %d bytes", MaxAttributeBytes)
		}
		list[i] = v.Any()
	}
	return list, nil
}

func long(v experiment.Value) bool {
	text, ok := v.Any().(string)
	return ok && len(text) > MaxAttributeBytes
}
