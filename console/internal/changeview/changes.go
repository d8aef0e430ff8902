// Package changeview formats changes of definitions for previews and histories: the old and new values, and the impact
// on feature flags.
package changeview

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/experiment"
)

// formatChange formats the old and the new value of a change. If both are lists, it omits their common elements.
func formatChange(c experiment.Change) (from, to string) {
	before, after := c.From, c.To
	if c.Field == "values" || strings.HasSuffix(c.Field, ".values") {
		return FormatJSONValue(forms.EncodeJSONValues(before)), FormatJSONValue(forms.EncodeJSONValues(after))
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
		return FormatJSONValue(forms.EncodeBoolean(before)), FormatJSONValue(forms.EncodeBoolean(after))
	}
	turnsOff := before == true && after == nil
	turnsOn := before == nil && after == true
	if turnsOff || turnsOn { // The API omits a setting that is false.
		before, after = before == true, after == true
	}
	a, isList := before.([]any)
	b, alsoList := after.([]any)
	showsWholeList := c.Field == "treatments" || c.Field == "tags" // treatments can change their order, and tags are short
	if isList && alsoList && !showsWholeList {
		before, after = subtractList(a, b), subtractList(b, a)
	}
	return FormatJSONValue(before), FormatJSONValue(after)
}

// subtractList returns the elements of a that are not in b.
func subtractList(a, b []any) []any {
	return slices.DeleteFunc(slices.Clone(a), func(x any) bool {
		return slices.ContainsFunc(b, func(y any) bool { return reflect.DeepEqual(x, y) })
	})
}

// formatChangedTime formats an optional time in UTC, which the page converts to the viewer's time zone.
func formatChangedTime(v any) string {
	text := FormatJSONValue(v)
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
		steps[i] = display.Percent(slots/experiment.SlotCount) + " from " + formatChangedTime(step["at"])
	}
	return FormatJSONValue(steps)
}

func holdoutText(v any) string {
	slots, _ := v.(float64) // a missing holdout is 0
	return display.Percent(slots / experiment.SlotCount)
}

func slotsText(v any) string {
	text, err := json.Marshal(v)
	var slots []experiment.SlotRange
	if err != nil || json.Unmarshal(text, &slots) != nil {
		return FormatJSONValue(v)
	}
	return display.Percent(display.ShareOf(slots)) + " of the users"
}

// FormatJSONValue formats a decoded JSON value for display, without quotes and brackets.
func FormatJSONValue(v any) string {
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
			parts[i] = FormatJSONValue(item)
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
			parts = append(parts, strings.ReplaceAll(name, "_", " ")+": "+FormatJSONValue(x[name]))
		}
	}
	text := strings.Join(parts, ", ")
	if key, ok := x["key"].(string); ok {
		return key + " (" + text + ")"
	}
	return text
}

// Change is a difference between two versions.
type Change struct {
	Field, From, To string
	Effect          display.Label // which units the change affects
	Why             string        // the explanation of Effect

	Paths []experiment.PathChange // the differences inside a JSON value, which replace From and To
}

// NewChanges formats changes for display. Their values must be as decoded from JSON.
func NewChanges(changes []experiment.Change) []Change {
	out := make([]Change, 0, len(changes))
	for _, c := range changes {
		from, to := formatChange(c)
		out = append(out, Change{
			Field: display.FieldName(c.Field), From: from, To: to, Effect: effectOf(c.Effect), Why: display.Sentence(display.NameUnits(c.Why, "")), Paths: c.ListChangedPaths(),
		})
	}
	return out
}

// effectOf returns the label that says which units a change affects.
func effectOf(e experiment.Effect) display.Label {
	switch e {
	case experiment.EffectNothing:
		return display.Label{Class: "nothing", Sign: "", Text: "affects no users"}
	case experiment.EffectNewUnits:
		return display.Label{Class: "new", Sign: "", Text: "affects only new users"}
	case experiment.EffectBias:
		return display.Label{Class: "bias", Sign: "⚠", Text: "biases the results"}
	case experiment.EffectUnits:
		return display.Label{Class: "units", Sign: "!", Text: "affects enrolled users"}
	}
	return display.Label{Class: "", Sign: "", Text: string(e)}
}

// WithoutEffects removes the labels about enrolled units, with their explanations. A change of safe values gets an explanation for
// its approver instead.
func WithoutEffects(changes []Change) []Change {
	for i := range changes {
		changes[i].Effect, changes[i].Why = display.Label{}, ""
		if strings.HasSuffix(changes[i].Field, "safe values") {
			changes[i].Why = "Changes that move users only to approved safe values need no approval."
		}
	}
	return changes
}
