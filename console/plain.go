package console

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// plainly tells the two sides of a change as people read them. What is the same in both lists
// is left out.
func plainly(c experiment.Change) (from, to string) {
	was, is := c.From, c.To
	if c.Field == "slots" {
		return slotsText(was), slotsText(is)
	}
	if c.Field == "holdout" {
		return holdoutText(was), holdoutText(is)
	}
	a, isList := was.([]any)
	b, both := is.([]any)
	if isList && both && c.Field != "treatments" { // whose order it is that changed
		was, is = lacking(a, b), lacking(b, a)
	}
	return plain(was), plain(is)
}

// lacking returns the elements of a that b has not.
func lacking(a, b []any) []any {
	return slices.DeleteFunc(slices.Clone(a), func(x any) bool {
		return slices.ContainsFunc(b, func(y any) bool { return reflect.DeepEqual(x, y) })
	})
}

func holdoutText(v any) string {
	slots, _ := v.(float64) // nothing is 0
	return percent(slots / experiment.SlotCount)
}

func slotsText(v any) string {
	text, err := json.Marshal(v)
	var slots []experiment.SlotRange
	if err != nil || json.Unmarshal(text, &slots) != nil {
		return plain(v)
	}
	return percent(share(slots)) + " of the units"
}

// plain is a value that came as JSON, without the marks that only programs need.
func plain(v any) string {
	switch x := v.(type) {
	case nil:
		return "nothing"
	case string:
		return x
	case bool:
		return map[bool]string{true: "yes", false: "no"}[x]
	case float64:
		return strconv.FormatFloat(x, 'f', -1, 64)
	case []any:
		parts := make([]string, len(x))
		for i, one := range x {
			parts[i] = plain(one)
		}
		if len(parts) == 0 {
			return "nothing"
		}
		return strings.Join(parts, ", ")
	case map[string]any:
		return plainObject(x)
	}
	return fmt.Sprint(v)
}

// plainObject begins with the key of what has one, such as a metric.
func plainObject(x map[string]any) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(x)) {
		if name != "key" {
			parts = append(parts, strings.ReplaceAll(name, "_", " ")+": "+plain(x[name]))
		}
	}
	text := strings.Join(parts, ", ")
	if key, ok := x["key"].(string); ok {
		return key + " (" + text + ")"
	}
	return text
}
