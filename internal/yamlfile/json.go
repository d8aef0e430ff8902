package yamlfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxDepth limits the nesting of converted values.
const maxDepth = 50

// ToJSON converts n to JSON, and rejects duplicate keys. Integers stay integers and other numbers
// keep a decimal point, because 4 and 4.0 are different values for a treatment's parameter.
// It refuses a number whose characters JSON would lose, such as 01234. Its error is an *Error.
func ToJSON(n *yaml.Node) (json.RawMessage, error) { return convertNode(n, 0) }

func convertNode(n *yaml.Node, depth int) ([]byte, error) {
	switch {
	case depth > maxDepth:
		return nil, &Error{Line: n.Line, Err: fmt.Errorf("the value is nested more than %d levels deep", maxDepth)}
	case n.Kind == yaml.AliasNode:
		return convertNode(n.Alias, depth+1)
	case n.Kind == yaml.SequenceNode:
		items := make([][]byte, len(n.Content))
		for i, item := range n.Content {
			var err error
			if items[i], err = convertNode(item, depth+1); err != nil {
				return nil, err
			}
		}
		return fmt.Appendf(nil, "[%s]", bytes.Join(items, []byte(","))), nil
	case n.Kind == yaml.MappingNode:
		var members [][]byte
		duplicate := FindDuplicate(n)
		for key, value := range Fields(n) {
			if key == duplicate {
				return nil, &Error{Line: key.Line, Err: fmt.Errorf("the key %s appears twice", key.Value)}
			}
			if err := cmp.Or(checkComment(key, value), checkComma(n, key, value)); err != nil {
				return nil, err
			}
			text, err := convertNode(value, depth+1)
			if err != nil {
				return nil, err
			}
			members = append(members, fmt.Appendf(nil, "%s:%s", quoteString(key.Value), text))
		}
		return fmt.Appendf(nil, "{%s}", bytes.Join(members, []byte(","))), nil
	}
	return convertScalar(n)
}

func convertScalar(n *yaml.Node) ([]byte, error) {
	if tag := n.ShortTag(); tag == "!!int" || tag == "!!float" {
		if err := checkNumber(n); err != nil {
			return nil, err
		} else if json.Valid([]byte(n.Value)) {
			return []byte(n.Value), nil // Numbers in objects and arrays keep every digit.
		}
	}
	switch n.ShortTag() {
	case "!!null":
		return []byte("null"), nil
	case "!!bool":
		return []byte(strings.ToLower(n.Value)), nil
	case "!!int":
		var i int64
		if err := n.Decode(&i); err != nil {
			return nil, &Error{Line: n.Line, Err: fmt.Errorf("%s is not a 64-bit integer", n.Value)}
		}
		return strconv.AppendInt(nil, i, 10), nil
	case "!!float":
		var f float64
		if err := n.Decode(&f); err != nil || math.IsInf(f, 0) || math.IsNaN(f) {
			return nil, &Error{Line: n.Line, Err: fmt.Errorf("%s is not a finite number", n.Value)}
		}
		text := strconv.FormatFloat(f, 'g', -1, 64)
		if !strings.ContainsAny(text, ".e") {
			text += ".0"
		}
		return []byte(text), nil
	}
	return quoteString(n.Value), nil // Timestamps are strings in JSON, too.
}

func quoteString(s string) []byte {
	text, _ := json.Marshal(s) // Encoding a string cannot fail.
	return text
}

// ToNode returns the JSON encoding of v as a node, with the fields in the same order.
func ToNode(v any) (*yaml.Node, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	n, err := Parse(needsEscape.ReplaceAllFunc(text, func(char []byte) []byte { return fmt.Appendf(nil, `\u%04x`, bytes.Runes(char)[0]) }))
	if err == nil {
		signExponents(n)
	}
	return n, err
}

// signExponents writes a number such as 1e3 as 1e+3, which ToJSON accepts.
func signExponents(n *yaml.Node) {
	if n.ShortTag() == "!!float" && bareExponent.MatchString(n.Value) {
		n.Value = strings.NewReplacer("e", "e+", "E", "E+").Replace(n.Value)
	}
	for _, c := range n.Content {
		signExponents(c)
	}
}

// needsEscape matches the characters that JSON allows in a string, but that YAML rejects or reads as a line break.
var needsEscape = regexp.MustCompile(`[\x7f-\x9f\x{2028}\x{2029}\x{feff}\x{fffe}\x{ffff}]`)

// Write writes n in YAML's block style. It resets the style of n and its descendants.
func Write(w io.Writer, n *yaml.Node) error {
	resetStyle(n)
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	return errors.Join(enc.Encode(n), enc.Close())
}

func resetStyle(n *yaml.Node) {
	n.Style = 0
	// The encoder writes a block that starts with white space incorrectly.
	if needsEscape.MatchString(n.Value) || strings.Contains(n.Value, "\n") && strings.ContainsAny(n.Value[:1], " \t\n") {
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, c := range n.Content {
		resetStyle(c)
	}
}
