package experiment

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// PathChange is a difference at one place inside a JSON value.
type PathChange struct {
	Path     string // such as limits.daily or steps[2]; empty for the text that follows the value in the description of a rule
	From, To string // JSON text; empty if the path does not exist
}

// Describe returns the difference in one line.
func (p PathChange) Describe() string {
	return strings.TrimPrefix(p.Path+": ", ": ") + cmp.Or(p.From, "(absent)") + " → " + cmp.Or(p.To, "(absent)")
}

// ListChangedPaths returns where next differs from v. It returns nil unless both are JSON objects or both are arrays.
func (v Value) ListChangedPaths(next Value) []PathChange {
	if !v.IsJSON() || !next.IsJSON() {
		return nil
	}
	return Change{From: v.Literal(), To: next.Literal()}.ListChangedPaths()
}

// ListChangedPaths returns the differences inside the JSON values that c changes: a flag's default value, the value of a rule, or
// the parameters of a treatment or a domain. It returns nil for any other change, and if the rule keeps its value.
func (c Change) ListChangedPaths() (paths []PathChange) {
	from, fromRest := c.decodeJSON(c.From)
	to, toRest := c.decodeJSON(c.To)
	if from == nil || reflect.TypeOf(from) != reflect.TypeOf(to) {
		return nil
	}
	if paths = compareJSON("", from, to); len(paths) > 0 && fromRest != toRest {
		paths = append(paths, PathChange{From: fromRest, To: toRest})
	}
	return paths
}

// decodeJSON returns the object or the array with which the old or the new side of c starts, and the remaining text.
func (c Change) decodeJSON(side any) (decoded any, rest string) {
	field := c.Field[strings.LastIndexAny(c.Field, ".,")+1:]
	text, _ := side.(string)
	switch field = strings.TrimSpace(field); {
	case field == "values":
		var values map[string]Value
		encoded, _ := json.Marshal(side) // Values that do not encode are not shown by path.
		if json.Unmarshal(encoded, &values) == nil && slices.ContainsFunc(slices.Collect(maps.Values(values)), Value.IsJSON) {
			text = string(encoded)
		}
	case field != "" && field != "default" && !strings.HasPrefix(field, "rule "):
		return nil, ""
	}
	decoder := newExactDecoder(text)
	if !startsJSON(text) || decoder.Decode(&decoded) != nil {
		return nil, ""
	}
	return decoded, strings.TrimSpace(text[decoder.InputOffset():])
}

// absentJSON stands for a missing member or element, which differs from null.
type absentJSON struct{}

func compareJSON(path string, from, to any) []PathChange {
	switch old := from.(type) {
	case map[string]any:
		if next, ok := to.(map[string]any); ok {
			return compareObjects(path, old, next)
		}
	case []any:
		if next, ok := to.([]any); ok {
			return compareArrays(path, old, next)
		}
	}
	if reflect.DeepEqual(from, to) {
		return nil
	}
	return []PathChange{{Path: path, From: formatJSON(from), To: formatJSON(to)}}
}

func compareObjects(path string, from, to map[string]any) (paths []PathChange) {
	findMember := func(object map[string]any, name string) any {
		if member, ok := object[name]; ok {
			return member
		}
		return absentJSON{}
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(from)), maps.Keys(to))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		memberPath := strings.TrimPrefix(path+"."+name, ".")
		if !isValueName(name) || strings.Contains(name, ".") {
			memberPath = path + "[" + strconv.Quote(name) + "]"
		}
		paths = append(paths, compareJSON(memberPath, findMember(from, name), findMember(to, name))...)
	}
	return paths
}

// compareArrays ignores the common end of both arrays, so that an inserted or removed element is a single difference.
func compareArrays(path string, from, to []any) (paths []PathChange) {
	for len(from) > 0 && len(to) > 0 && reflect.DeepEqual(from[len(from)-1], to[len(to)-1]) {
		from, to = from[:len(from)-1], to[:len(to)-1]
	}
	findElement := func(array []any, i int) any {
		if i < len(array) {
			return array[i]
		}
		return absentJSON{}
	}
	for i := range max(len(from), len(to)) {
		paths = append(paths, compareJSON(fmt.Sprintf("%s[%d]", path, i), findElement(from, i), findElement(to, i))...)
	}
	return paths
}

func formatJSON(decoded any) string {
	if decoded == (absentJSON{}) {
		return ""
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(decoded) // Decoded JSON always encodes.
	return strings.TrimSpace(text.String())
}
