package clientinput

import (
	"encoding/json"
	"math"
	"reflect"
	"strconv"
	"strings"
)

// ID is the ID of a unit. It also accepts a non-negative JSON integer, because many databases number their users. Other
// numbers are rejected, because they have several textual forms.
type ID string

// UnmarshalJSON returns a *json.UnmarshalTypeError for a value that is not a valid ID.
func (id *ID) UnmarshalJSON(data []byte) error {
	text := string(data)
	if text != "" && strings.Trim(text, "0123456789") == "" {
		*id = ID(text)
		return nil
	}
	if text != "" && text[0] != '"' && text != "null" {
		kind := "value " + text
		if len(text) > 40 || text[0] == '{' || text[0] == '[' {
			kind = "object or array"
		}
		return &json.UnmarshalTypeError{Value: kind, Type: reflect.TypeFor[string]()}
	}
	return json.Unmarshal(data, (*string)(id))
}

// Amount is money in minor units. It accepts a whole float such as 1999.0, which is how Python and PHP encode a
// computed amount.
type Amount int64

// UnmarshalJSON returns a *json.UnmarshalTypeError for a value that is not a whole number.
func (a *Amount) UnmarshalJSON(data []byte) error {
	const exact = 1 << 53 // float64 represents every integer up to this value
	if f, err := strconv.ParseFloat(string(data), 64); err == nil && f == math.Trunc(f) && math.Abs(f) < exact {
		*a = Amount(f)
		return nil
	}
	return json.Unmarshal(data, (*int64)(a))
}
