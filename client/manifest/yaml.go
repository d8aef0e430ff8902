package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxDepth bounds what refers to itself by an anchor.
const maxDepth = 50

// toJSON returns node as JSON. Whole numbers stay whole, and others keep their point, since
// 4 and 4.0 are two values.
func toJSON(node *yaml.Node, depth int) (json.RawMessage, error) {
	if depth > maxDepth {
		return nil, lineError{node.Line, errors.New("goes too deep")}
	}
	switch node.Kind { //nolint:exhaustive // the rest is a scalar
	case yaml.AliasNode:
		return toJSON(node.Alias, depth+1)
	case yaml.SequenceNode:
		parts := make([][]byte, len(node.Content))
		for i, c := range node.Content {
			part, err := toJSON(c, depth+1)
			if err != nil {
				return nil, err
			}
			parts[i] = part
		}
		return slicesOf('[', parts, ']'), nil
	case yaml.MappingNode:
		var parts [][]byte
		seen := map[string]bool{}
		for i := 0; i < len(node.Content); i += 2 {
			name := node.Content[i].Value
			if seen[name] {
				return nil, lineError{node.Content[i].Line, fmt.Errorf("%s is given twice", name)}
			}
			seen[name] = true
			part, err := toJSON(node.Content[i+1], depth+1)
			if err != nil {
				return nil, err
			}
			quoted, err := json.Marshal(name)
			if err != nil {
				return nil, lineError{node.Content[i].Line, err}
			}
			parts = append(parts, slicesOf(0, [][]byte{quoted, part}, 0))
		}
		return slicesOf('{', parts, '}'), nil
	default:
		return scalar(node)
	}
}

// slicesOf joins parts, by a colon where there is no bracket.
func slicesOf(left byte, parts [][]byte, right byte) []byte {
	if left == 0 {
		return bytes.Join(parts, []byte(":"))
	}
	out := append([]byte{left}, bytes.Join(parts, []byte(","))...)
	return append(out, right)
}

func scalar(node *yaml.Node) (json.RawMessage, error) {
	switch node.ShortTag() {
	case "!!null":
		return json.RawMessage("null"), nil
	case "!!bool":
		return json.RawMessage(strings.ToLower(node.Value)), nil
	case "!!int":
		var i int64
		if err := node.Decode(&i); err != nil {
			return nil, lineError{node.Line, fmt.Errorf("%s is no whole number of 64 bits", node.Value)}
		}
		return strconv.AppendInt(nil, i, 10), nil
	case "!!float":
		var f float64
		if err := node.Decode(&f); err != nil || math.IsInf(f, 0) || math.IsNaN(f) {
			return nil, lineError{node.Line, fmt.Errorf("%s is no number", node.Value)}
		}
		text := strconv.FormatFloat(f, 'g', -1, 64)
		if !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		return json.RawMessage(text), nil
	}
	text, err := json.Marshal(node.Value) // also times, which the API reads as texts
	if err != nil {
		return nil, lineError{node.Line, err}
	}
	return text, nil
}

// lineError is an error with its place in a file.
type lineError struct {
	line int
	err  error
}

func (e lineError) Error() string { return fmt.Sprintf("line %d: %v", e.line, e.err) }

// lineOf returns where the value at a path such as treatments[1].weight stands, or, if it is
// not there, the last part of the way that is. Where the path leaves out which of a list it is
// about, the reason tells by the sort of value that it complains of.
func lineOf(node *yaml.Node, path, reason string) int {
	parts := strings.FieldsFunc(path, func(r rune) bool { return r == '.' || r == '[' || r == ']' })
	for i, part := range parts {
		next := child(node, part)
		if next == nil && node.Kind == yaml.SequenceNode {
			for _, one := range node.Content {
				if at := child(one, part); at != nil && i == len(parts)-1 && complainsOf(reason, at) {
					return at.Line
				}
			}
		}
		if next == nil {
			break
		}
		node = next
	}
	return node.Line
}

func complainsOf(reason string, node *yaml.Node) bool {
	sorts := map[string]string{"!!str": "string", "!!int": "number", "!!float": "number", "!!bool": "bool", "!!seq": "array", "!!map": "object"}
	return strings.Contains(reason, sorts[node.ShortTag()])
}

func child(node *yaml.Node, part string) *yaml.Node {
	for node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	switch node.Kind { //nolint:exhaustive // the rest has no parts
	case yaml.SequenceNode:
		if i, err := strconv.Atoi(part); err == nil && i < len(node.Content) {
			return node.Content[i]
		}
	case yaml.MappingNode:
		for i := 0; i < len(node.Content); i += 2 {
			if node.Content[i].Value == part {
				return node.Content[i+1]
			}
		}
	default:
	}
	return nil
}
