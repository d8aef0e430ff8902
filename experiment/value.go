package experiment

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"strconv"
	"strings"
)

// Value is the value of a parameter: a string, a boolean, a number, or a JSON object or array. Integers stay integers, so 4 and 4.0
// differ, except inside an object or an array.
//
// A number is an int64 or a float64. The zero Value holds nothing and is not valid.
//
//openapi:schema {"oneOf": [{"type": "string"}, {"type": "boolean"}, {"type": "number", "format": "double"}, {"type": "object", "additionalProperties": true}, {"type": "array", "items": {"description": "Any JSON value."}}]}
type Value struct{ v any }

// StringValue returns a Value that holds s.
func StringValue(s string) Value { return Value{s} }

// BoolValue returns a Value that holds b.
func BoolValue(b bool) Value { return Value{b} }

// IntValue returns a Value that holds i.
func IntValue(i int64) Value { return Value{i} }

// FloatValue returns a Value that holds f.
func FloatValue(f float64) Value { return Value{f} }

// Any returns the string, bool, int64, float64 or JSON inside, and nil for the zero
// Value. All of these are comparable.
func (v Value) Any() any { return v.v }

// Equal reports whether both hold the same value of the same type.
func (v Value) Equal(o Value) bool { return v == o }

// isEquivalent is like Equal, but does not distinguish 4 from 4.0, because many JSON encoders do not.
func (v Value) isEquivalent(o Value) bool {
	toFloat := func(v Value) Value {
		if n, ok := v.v.(int64); ok {
			return FloatValue(float64(n))
		}
		return v
	}
	return v == o || toFloat(v) == o || v == toFloat(o)
}

// Literal returns the value for display. A string is in quotes, so that "true" differs from true.
func (v Value) Literal() string {
	if s, ok := v.v.(string); ok {
		return strconv.Quote(s)
	}
	text, _ := v.MarshalJSON() // Only an invalid value fails.
	return string(text)
}

// Abbreviate returns Literal, cut to a length that fits a table cell or a title.
func (v Value) Abbreviate() string { return abbreviate(v.Literal()) }

func abbreviate(literal string) string {
	const maxRunes = 60
	text := []rune(literal)
	if len(text) > maxRunes {
		return string(text[:maxRunes-1]) + "…"
	}
	return string(text)
}

// MarshalJSON writes the value; a float keeps a fraction or an exponent, so that
// it is read back as a float.
func (v Value) MarshalJSON() ([]byte, error) {
	if b, ok := v.v.(bool); ok { // A response can have hundreds of boolean flags.
		return strconv.AppendBool(nil, b), nil
	}
	if j, ok := v.v.(JSON); ok {
		return j.MarshalJSON()
	}
	f, isFloat := v.v.(float64)
	if !isFloat {
		return json.Marshal(v.v)
	}
	text, err := json.Marshal(f)
	if err != nil {
		return nil, err
	}
	if !strings.ContainsAny(string(text), ".eE") {
		text = append(text, '.', '0')
	}
	return text, nil
}

// UnmarshalJSON reads any JSON value except null. A number without fraction and exponent is an integer. If it
// overflows int64 it is a float, because PostgreSQL prints stored floats without an exponent.
func (v *Value) UnmarshalJSON(text []byte) error {
	// Avoid json.Decoder, which would allocate kilobytes for each attribute of each request.
	if text = bytes.TrimSpace(text); json.Valid(text) && (text[0] == '-' || '0' <= text[0] && text[0] <= '9') {
		number, err := parseNumber(string(text))
		if err == nil {
			*v = number
		}
		return err
	}
	if startsJSON(text) && json.Valid(text) {
		v.v = parseJSON(string(text))
		return nil
	}
	var raw any
	if err := json.Unmarshal(text, &raw); err != nil {
		return err
	}
	switch raw.(type) {
	case string, bool:
		v.v = raw
		return nil
	default:
		return errors.New("a value must be a string, a boolean, a number, an object or an array")
	}
}

// parseNumber returns an integer if text is an integer that fits int64, and a float otherwise.
func parseNumber(text string) (Value, error) {
	if !strings.ContainsAny(text, ".eE") {
		if i, err := strconv.ParseInt(text, 10, 64); err == nil {
			return IntValue(i), nil
		}
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return Value{}, errors.New("a number must fit in 64 bits")
	}
	return FloatValue(f), nil
}

// check returns why the value is invalid, or "".
func (v Value) check() string {
	switch x := v.v.(type) {
	case nil:
		return "must not be empty"
	case string:
		return checkText(x, maxValueBytes)
	case float64:
		if math.IsNaN(x) || math.IsInf(x, 0) {
			return "must be a finite number"
		}
	case JSON:
		if _, err := canonicalizeJSON(x.text); err != nil {
			return err.Error()
		}
	}
	return ""
}
