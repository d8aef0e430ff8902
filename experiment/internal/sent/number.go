package sent

import (
	"encoding/json"
	"math"
	"reflect"
	"strconv"
	"strings"
)

// ID is the id of a unit. A whole number is taken as it is written: that is how many
// databases number their users. Other numbers are not, since programs write one in
// several ways.
type ID string

// UnmarshalJSON returns a *json.UnmarshalTypeError for what is no id.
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

// Amount is money in minor units. Python and PHP write one that was computed as 1999.0.
type Amount int64

// UnmarshalJSON returns a *json.UnmarshalTypeError for what is no whole number.
func (a *Amount) UnmarshalJSON(data []byte) error {
	const exact = 1 << 53 // up to here a float64 has every whole number
	if f, err := strconv.ParseFloat(string(data), 64); err == nil && f == math.Trunc(f) && math.Abs(f) < exact {
		*a = Amount(f)
		return nil
	}
	return json.Unmarshal(data, (*int64)(a))
}
