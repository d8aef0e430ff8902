package applyplan

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Differences compares the JSON forms of a and b, and returns one line for each field that differs.
func Differences(a, b any) []string {
	before, after := map[string]string{}, map[string]string{}
	flatten("", toJSONValue(a), before)
	flatten("", toJSONValue(b), after)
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
var valuePath = regexp.MustCompile(`^(default|rules\[\d+]\.value|(treatments\[[^]]+]\.)?values\..+|factors\[\d+]\.levels\[\d+])$`)

func encodeForTerminal(v any) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(v) // a decoded JSON value can always be encoded
	return strings.TrimSpace(b.String())
}
