package applyplan

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// Differences compares the JSON forms of a and b, and returns one line for each field that differs.
func Differences(a, b any) []string {
	before, after := map[string]string{}, map[string]string{}
	old, next := toJSONValue(a), toJSONValue(b)
	flattenRules(old, next, before)
	flatten("", old, before)
	flatten("", next, after)
	var out []string
	for _, path := range slices.Sorted(maps.Keys(after)) {
		switch old, ok := before[path]; {
		case !ok:
			out = append(out, fmt.Sprintf("+ %s: %s", path, after[path]))
		case old != after[path]:
			out = append(out, fmt.Sprintf("~ %s: %s → %s", path, old, after[path]))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if _, ok := after[path]; !ok {
			out = append(out, fmt.Sprintf("- %s: %s", path, before[path]))
		}
	}
	return out
}

// flattenRules moves the rules of the flag old to into. A rule that next keeps or edits gets its index in next, so that an insertion or
// a removal does not make all later rules differ. A removed rule is named by its old index.
func flattenRules(old, next any, into map[string]string) {
	oldFields, _ := old.(map[string]any)
	nextFields, _ := next.(map[string]any)
	oldRules, _ := oldFields["rules"].([]any)
	nextRules, _ := nextFields["rules"].([]any)
	delete(oldFields, "rules")
	for i, k := range alignRules(oldRules, nextRules) {
		path := fmt.Sprintf("rules[%d]", k)
		if k < 0 {
			path = fmt.Sprintf("rules[was %d]", i)
		}
		flatten(path, oldRules[i], into)
	}
}

// scoreLikeness rates two rules by the fields that they have in common. One unchanged rule outweighs two rules that are merely alike.
func scoreLikeness(old, next any) (n int) {
	a, _ := old.(map[string]any)
	b, _ := next.(map[string]any)
	for _, name := range []string{"when", "value", "percent", "schedule", "domain"} {
		if a["experiment"] == b["experiment"] && reflect.DeepEqual(a[name], b[name]) {
			n++
		}
	}
	return n * n
}

// alignRules returns the index in next of each old rule, or -1. It keeps the order, and pairs the rules that are most alike.
func alignRules(old, next []any) (indexes []int) {
	best := make([][]int, len(old)+1) // best[i][k] is the best score of old[i:] and next[k:]
	for i := len(old); i >= 0; i-- {
		best[i] = make([]int, len(next)+1)
		for k := len(next) - 1; k >= 0 && i < len(old); k-- {
			best[i][k] = max(best[i+1][k], best[i][k+1], best[i+1][k+1]+scoreLikeness(old[i], next[k]))
		}
	}
	isPaired := func(i, k int) bool {
		score := scoreLikeness(old[i], next[k])
		return score > 0 && best[i][k] == best[i+1][k+1]+score
	}
	for i, k := 0, 0; i < len(old); {
		switch {
		case k < len(next) && isPaired(i, k):
			indexes, i, k = append(indexes, k), i+1, k+1
		case k < len(next) && best[i][k] == best[i][k+1]:
			k++
		default:
			indexes, i = append(indexes, -1), i+1
		}
	}
	return indexes
}

func toJSONValue(v any) any {
	text, err := json.Marshal(v)
	if err != nil {
		return nil
	}
	dec := json.NewDecoder(strings.NewReader(string(text)))
	dec.UseNumber()
	var out any
	_ = dec.Decode(&out) // the text was just encoded
	return out
}

// flatten stores each scalar value of v in into, under its path. List elements are named by their key if they have one,
// so that an insertion does not make all later elements differ. A JSON value is stored whole, because its order and its empty
// parts matter.
func flatten(path string, v any, into map[string]string) {
	if valuePath.MatchString(path) {
		into[path] = encodeForTerminal(v)
		return
	}
	switch x := v.(type) {
	case map[string]any:
		for name, part := range x {
			flatten(strings.TrimPrefix(path+"."+name, "."), part, into)
		}
	case []any:
		for i, part := range x {
			name := fmt.Sprint(i)
			if fields, ok := part.(map[string]any); ok && fields["key"] != nil && !strings.HasSuffix(path, ".levels") {
				name = fmt.Sprint(fields["key"])
			}
			flatten(path+"["+name+"]", part, into)
		}
	default:
		into[path] = encodeForTerminal(x)
	}
}

// valuePath matches the paths of the values of flags, parameters and factors.
var valuePath = regexp.MustCompile(`^(default|rules\[(was )?\d+]\.value|(treatments\[[^]]+]\.)?values\..+|factors\[\d+]\.levels\[\d+])$`)

func encodeForTerminal(v any) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // a decoded JSON value can always be encoded
	return strings.TrimSpace(b.String())
}
