package httpapi

import (
	"net/http"
	"reflect"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// jsonValuesForm is the first version of the local evaluation protocol whose definitions can contain JSON values.
const jsonValuesForm = 4

// adaptToClient returns the response body out in a form that the client can decode.
//
// Older releases of the Go SDK, the edge and the xpd command reject a whole response if one value is an object or an array.
// They get such a value as a string with the JSON text. A single definition with an ETag is an exception: the client might
// edit the definition and store the string, so an error is better.
func adaptToClient(w http.ResponseWriter, r *http.Request, out any) any {
	// Current releases send a User-Agent of their own.
	isOlder := strings.HasPrefix(r.UserAgent(), "Go-http-client/") && r.Header.Get("Accept") == "application/json"
	if !isOlder || r.Method == http.MethodGet && w.Header().Get("ETag") != "" {
		return out
	}
	return quoteJSONValues(out)
}

// quoteJSONValues returns v with each JSON value replaced by a string with the JSON text. It does not modify v, whose maps and
// slices may belong to the cached definitions.
func quoteJSONValues[T any](v T) T {
	if quoted, changed := quoteWithin(reflect.ValueOf(v)); changed {
		v, _ = reflect.TypeAssert[T](quoted)
	}
	return v
}

// quoteWithin returns a changed copy of v, or false if v contains no JSON value.
func quoteWithin(v reflect.Value) (_ reflect.Value, changed bool) {
	switch v.Kind() { //nolint:exhaustive // the other kinds cannot contain a value
	case reflect.Pointer:
		elem, changed := quoteWithin(v.Elem())
		if !changed {
			return v, false
		}
		out := reflect.New(elem.Type())
		out.Elem().Set(elem)
		return out, true
	case reflect.Struct:
		return quoteInStruct(v)
	case reflect.Slice:
		return quoteInSlice(v)
	case reflect.Map:
		return quoteInMap(v)
	}
	return v, false
}

func quoteInStruct(v reflect.Value) (out reflect.Value, changed bool) {
	if value, ok := reflect.TypeAssert[experiment.Value](v); ok {
		if !value.IsJSON() {
			return v, false
		}
		return reflect.ValueOf(experiment.StringValue(value.Literal())), true
	}
	for i := range v.NumField() {
		if !v.Field(i).CanInterface() {
			continue
		}
		if field, ok := quoteWithin(v.Field(i)); ok {
			if !changed {
				out, changed = reflect.New(v.Type()).Elem(), true
				out.Set(v)
			}
			out.Field(i).Set(field)
		}
	}
	return out, changed
}

func quoteInSlice(v reflect.Value) (out reflect.Value, changed bool) {
	if v.Type().Elem().Kind() == reflect.Uint8 { // The filters of a lease can have megabytes.
		return v, false
	}
	for i := range v.Len() {
		if elem, ok := quoteWithin(v.Index(i)); ok {
			if !changed {
				out, changed = reflect.AppendSlice(reflect.Zero(v.Type()), v), true
			}
			out.Index(i).Set(elem)
		}
	}
	return out, changed
}

func quoteInMap(v reflect.Value) (out reflect.Value, changed bool) {
	for entry := v.MapRange(); entry.Next(); {
		if elem, ok := quoteWithin(entry.Value()); ok {
			if !changed {
				out, changed = cloneMap(v), true
			}
			out.SetMapIndex(entry.Key(), elem)
		}
	}
	return out, changed
}

func cloneMap(v reflect.Value) reflect.Value {
	out := reflect.MakeMapWithSize(v.Type(), v.Len())
	for key, elem := range v.Seq2() {
		out.SetMapIndex(key, elem)
	}
	return out
}
