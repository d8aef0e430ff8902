package engine

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/big"
	"slices"
)

// PropertyKey returns the text that stored properties contain if they have the given name.
//
// Properties are stored in a form that a substring search can query, which is faster than parsing JSON and keeps
// PostgreSQL's rules for comparing and printing numbers. The separator is the zero byte, which jsonb cannot contain:
//
//	a string          0 k NAME 0 : TEXT 0 s
//	a null            0 k NAME 0 n
//	any other value   0 k NAME 0 : TEXT 0 = NAME 0 : CANONICAL 0 e
func PropertyKey(name string) string { return "\x00k" + name + "\x00" }

// PropertyNamePattern is a regular expression that matches a PropertyKey, and captures the name.
const PropertyNamePattern = `\x00k([^\x00]*)\x00`

// PropertyPrefix returns the text that precedes the value of a property, unless the value is null. The value is printed as by
// PostgreSQL's operator ->>, and ends at the next zero byte.
func PropertyPrefix(name string) string { return PropertyKey(name) + ":" }

// PropertyNotString returns the text that stored properties contain if the named property is neither a string nor null.
func PropertyNotString(name string) string { return "\x00=" + name + "\x00:" }

// PropertyMatch returns the text that stored properties contain if the named property equals a JSON value. As in
// PostgreSQL, 4 equals 4.0 but not "4".
func PropertyMatch(name string, value json.RawMessage) string {
	var text string
	if value[0] == '"' && json.Unmarshal(value, &text) == nil {
		return PropertyPrefix(name) + text + "\x00s"
	}
	canonical := string(value)
	if number, ok := new(big.Rat).SetString(canonical); ok {
		canonical = number.RatString()
	}
	return PropertyNotString(name) + canonical + "\x00e"
}

// encodeProperties converts the text of a jsonb value to the stored form. A value that is not an object has no properties.
func encodeProperties(text []byte) ([]byte, error) {
	out := []byte{}
	if !bytes.HasPrefix(text, []byte("{")) {
		return out, nil
	}
	var values map[string]json.RawMessage
	if err := json.Unmarshal(text, &values); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch value := values[name]; value[0] {
		case 'n':
			out = append(out, PropertyKey(name)+"n"...)
		case '"':
			out = append(out, PropertyMatch(name, value)...)
		default:
			out = append(out, PropertyPrefix(name)+string(value)+PropertyMatch(name, value)...)
		}
	}
	return out, nil
}
