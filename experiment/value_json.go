package experiment

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Limits of a JSON value. They apply to the canonical text.
const (
	maxJSONBytes        = 16 << 10
	maxJSONDepth        = 16
	maxJSONNumberLength = 400 // enough for every float64 without an exponent
)

var errLongNumber = fmt.Errorf("must not contain a number of more than %d characters: write the number as a string", maxJSONNumberLength)

// JSON is an object or an array in a Value. It is immutable and comparable.
//
// JSON holds canonical text, so two values are equal if they have the same content. The text has no white space, object
// members are sorted by name, and numbers are exact decimals without an exponent or trailing zeros. PostgreSQL's jsonb
// preserves exactly this content.
type JSON struct{ text string }

// JSONValue returns a Value that holds the JSON encoding of v, which must be an object or an array.
func JSONValue(v any) (Value, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return Value{}, fmt.Errorf("encode a JSON value: %w", err)
	}
	return FlagJSON.ParseValue("value", string(text))
}

// IsJSON reports whether v holds an object or an array.
func (v Value) IsJSON() bool {
	_, ok := v.v.(JSON)
	return ok
}

// describeInChange returns v for a Change. A JSON value is given as text, because clients would round its numbers.
func (v Value) describeInChange() any {
	if v.IsJSON() {
		return v.Literal()
	}
	return v.Any()
}

// String returns the canonical text.
func (j JSON) String() string { return j.text }

// MarshalJSON returns the canonical text.
func (j JSON) MarshalJSON() ([]byte, error) { return []byte(j.text), nil }

// Decode stores a copy of the value in target, as json.Unmarshal does. A number in an interface value becomes a
// json.Number, so that no digits are lost.
func (j JSON) Decode(target any) error { return newExactDecoder(j.text).Decode(target) }

func newExactDecoder(text string) *json.Decoder {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	return d
}

// parseJSON converts well-formed text. Text that breaks a rule is kept as it is, so that validation can name the field.
func parseJSON(text string) JSON {
	if canonical, err := canonicalizeJSON(text); err == nil {
		return JSON{canonical}
	}
	return JSON{text}
}

// canonicalizeJSON returns the canonical form of well-formed text, or the rule that the text breaks.
func canonicalizeJSON(text string) (string, error) {
	c := canonicalizer{decoder: newExactDecoder(text)}
	return c.readValue(1)
}

type canonicalizer struct {
	decoder *json.Decoder
	size    int // the length of the canonical text so far
}

// count adds n bytes to the size, and returns an error as soon as the size exceeds the limit.
func (c *canonicalizer) count(n int) error {
	if c.size += n; c.size > maxJSONBytes {
		return fmt.Errorf("must be at most %d bytes of JSON, not counting white space", maxJSONBytes)
	}
	return nil
}

func (c *canonicalizer) readValue(depth int) (text string, _ error) {
	token, err := c.decoder.Token()
	if err != nil {
		return "", err
	}
	switch t := token.(type) {
	case json.Delim:
		return c.readContainer(t, depth)
	case json.Number:
		text, err = canonicalizeNumber(string(t))
	case string:
		text, err = canonicalizeString(t)
	case bool:
		text = strconv.FormatBool(t)
	default:
		text = "null"
	}
	if err != nil {
		return "", err
	}
	return text, c.count(len(text))
}

// readContainer reads the rest of the object or array that open starts.
func (c *canonicalizer) readContainer(open json.Delim, depth int) (string, error) {
	if depth > maxJSONDepth {
		return "", fmt.Errorf("must have at most %d levels of nested objects and arrays", maxJSONDepth)
	}
	read, end := c.readElements, "]"
	if open == '{' {
		read, end = c.readMembers, "}"
	}
	items, err := read(depth + 1)
	if err == nil {
		_, err = c.decoder.Token()
	}
	if err != nil {
		return "", err
	}
	return open.String() + strings.Join(items, ",") + end, c.count(len("[]") + max(len(items)-1, 0))
}

func (c *canonicalizer) readElements(depth int) (elements []string, _ error) {
	for c.decoder.More() {
		element, err := c.readValue(depth)
		if err != nil {
			return nil, err
		}
		elements = append(elements, element)
	}
	return elements, nil
}

func (c *canonicalizer) readMembers(depth int) (members []string, _ error) {
	values := map[string]string{}
	for c.decoder.More() {
		name, err := c.readValue(depth)
		if err != nil {
			return nil, err
		}
		if _, taken := values[name]; taken {
			return nil, fmt.Errorf("must not have the key %.70s twice in one object", name)
		}
		if values[name], err = c.readValue(depth); err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		members = append(members, name+":"+values[name])
	}
	return members, c.count(len(members) * len(":"))
}

func canonicalizeString(s string) (string, error) {
	if strings.ContainsRune(s, 0) {
		return "", errors.New("must not contain the NUL character, which PostgreSQL cannot store")
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(s)
	return strings.TrimSuffix(out.String(), "\n"), err
}

// canonicalizeNumber rewrites a JSON number without an exponent or redundant zeros. It never rounds.
func canonicalizeNumber(text string) (string, error) {
	unsigned := strings.TrimPrefix(text, "-")
	if len(unsigned) > maxJSONNumberLength {
		return "", errLongNumber
	}
	mantissa, exponentText, _ := strings.Cut(strings.ToLower(unsigned), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return "0", nil
	}
	if f, err := strconv.ParseFloat(text, 64); err != nil || f == 0 {
		return "", fmt.Errorf("must not contain the number %.70s, which is outside the range of a 64-bit float", text)
	}
	exponent, _ := strconv.Atoi(exponentText) // A missing exponent counts as 0, and the range check has excluded a huge one.
	point := len(digits) - len(fraction) + exponent
	switch digits = strings.TrimRight(digits, "0"); {
	case point <= 0:
		digits = "0." + strings.Repeat("0", -point) + digits
	case point < len(digits):
		digits = digits[:point] + "." + digits[point:]
	default:
		digits += strings.Repeat("0", point-len(digits))
	}
	if len(digits) > maxJSONNumberLength {
		return "", errLongNumber
	}
	return strings.TrimSuffix(text, unsigned) + digits, nil
}

// parseJSONInput converts an object or an array that a user typed. It returns an *InvalidError for field.
func parseJSONInput(field, text string) (Value, error) {
	var v Value
	err := v.UnmarshalJSON([]byte(text))
	syntax, malformed := errors.AsType[*json.SyntaxError](err)
	switch {
	case malformed && startsJSON(strings.TrimSpace(text)):
		line := 1 + strings.Count(strings.TrimSpace(text)[:max(syntax.Offset-1, 0)], "\n")
		return Value{}, invalid(field, "is not valid JSON: %s in line %d; keys and strings need double quotes", syntax, line)
	case !v.IsJSON():
		return Value{}, invalid(field, `must be a JSON object or array, such as {"limit": 3} or ["a", "b"], not %.70q`, text)
	case v.check() != "":
		return Value{}, invalid(field, "%s", v.check())
	}
	return v, nil
}

// startsJSON reports whether text starts like an object or an array.
func startsJSON[T string | []byte](text T) bool {
	return len(text) > 0 && (text[0] == '{' || text[0] == '[')
}
