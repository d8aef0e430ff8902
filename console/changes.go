package console

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// formatChange formats the old and the new value of a change. If both are lists, it omits their common elements.
func formatChange(c experiment.Change) (from, to string) {
	before, after := c.From, c.To
	if c.Field == "values" || strings.HasSuffix(c.Field, ".values") {
		return formatJSONValue(encodeJSONValues(before)), formatJSONValue(encodeJSONValues(after))
	}
	if c.Field == "slots" {
		return slotsText(before), slotsText(after)
	}
	if c.Field == "holdout" {
		return holdoutText(before), holdoutText(after)
	}
	if c.Field == "ramp" {
		return formatRamp(before), formatRamp(after)
	}
	if c.Field == "start" || c.Field == "end" {
		return formatChangedTime(before), formatChangedTime(after)
	}
	if c.Field == "default" && c.Effect == experiment.EffectUnits { // a flag's default value
		return formatJSONValue(encodeBoolean(before)), formatJSONValue(encodeBoolean(after))
	}
	if before == true && after == nil || before == nil && after == true { // The API omits a setting that is false.
		before, after = before == true, after == true
	}
	a, isList := before.([]any)
	b, alsoList := after.([]any)
	if isList && alsoList && c.Field != "treatments" && c.Field != "tags" { // treatments can change their order, and tags are short
		before, after = subtractList(a, b), subtractList(b, a)
	}
	return formatJSONValue(before), formatJSONValue(after)
}

// subtractList returns the elements of a that are not in b.
func subtractList(a, b []any) []any {
	return slices.DeleteFunc(slices.Clone(a), func(x any) bool {
		return slices.ContainsFunc(b, func(y any) bool { return reflect.DeepEqual(x, y) })
	})
}

// formatChangedTime formats an optional time in UTC, which the page converts to the viewer's time zone.
func formatChangedTime(v any) string {
	text := formatJSONValue(v)
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at.UTC().Format(time.RFC3339)
	}
	return text
}

func formatRamp(v any) string {
	ramp, _ := v.([]any)
	steps := make([]any, len(ramp))
	for i, item := range ramp {
		step, _ := item.(map[string]any)
		slots, _ := step["slots"].(float64)
		steps[i] = percent(slots/experiment.SlotCount) + " from " + formatChangedTime(step["at"])
	}
	return formatJSONValue(steps)
}

func holdoutText(v any) string {
	slots, _ := v.(float64) // a missing holdout is 0
	return percent(slots / experiment.SlotCount)
}

func slotsText(v any) string {
	text, err := json.Marshal(v)
	var slots []experiment.SlotRange
	if err != nil || json.Unmarshal(text, &slots) != nil {
		return formatJSONValue(v)
	}
	return percent(shareOf(slots)) + " of the units"
}

// formatJSONValue formats a decoded JSON value for display, without quotes and brackets.
func formatJSONValue(v any) string {
	switch x := v.(type) {
	case nil:
		return "none"
	case string:
		return x
	case bool:
		return map[bool]string{true: "yes", false: "no"}[x]
	case float64:
		return strconv.FormatFloat(x, 'f', -1, 64)
	case []any:
		parts := make([]string, len(x))
		for i, item := range x {
			parts[i] = formatJSONValue(item)
		}
		if len(parts) == 0 {
			return "none"
		}
		return strings.Join(parts, ", ")
	case map[string]any:
		return formatJSONObject(x)
	}
	return fmt.Sprint(v)
}

// formatJSONObject formats an object. If the object has a key, as a metric does, the key comes first.
func formatJSONObject(x map[string]any) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(x)) {
		if name != "key" {
			parts = append(parts, strings.ReplaceAll(name, "_", " ")+": "+formatJSONValue(x[name]))
		}
	}
	text := strings.Join(parts, ", ")
	if key, ok := x["key"].(string); ok {
		return key + " (" + text + ")"
	}
	return text
}

// change is a difference between two versions.
type change struct {
	Field, From, To string
	Effect          label  // which units the change affects
	Why             string // the explanation of Effect
}

func newChanges(changes []experiment.Change) []change {
	out := make([]change, 0, len(changes))
	for _, c := range changes {
		from, to := formatChange(c)
		out = append(out, change{Field: fieldName(c.Field), From: from, To: to, Effect: effectOf(c.Effect), Why: sentence(c.Why)})
	}
	return out
}

// effectOf returns the label that says which units a change affects.
func effectOf(e experiment.Effect) label {
	switch e {
	case experiment.EffectNothing:
		return label{Class: "nothing", Sign: "", Text: "affects no units"}
	case experiment.EffectNewUnits:
		return label{Class: "new", Sign: "", Text: "affects only new units"}
	case experiment.EffectBias:
		return label{Class: "bias", Sign: "⚠", Text: "biases the results"}
	case experiment.EffectUnits:
		return label{Class: "units", Sign: "!", Text: "affects enrolled units"}
	}
	return label{Class: "", Sign: "", Text: string(e)}
}

// withoutEffects removes the labels about enrolled units, with their explanations.
func withoutEffects(changes []change) []change {
	for i := range changes {
		changes[i].Effect, changes[i].Why = label{}, ""
	}
	return changes
}
