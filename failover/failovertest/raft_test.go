package failovertest

import (
	"reflect"
	"testing"

	"github.com/xpd-platform/xpd/failover"
)

func TestUnchanged_comparesEveryField(t *testing.T) {
	t.Parallel()
	if !unchanged(&failover.State{}, &failover.State{}) {
		t.Error("two empty states differ")
	}
	for _, f := range listLeafFields(reflect.TypeFor[failover.State]()) {
		var s failover.State
		setNonZero(reflect.ValueOf(&s).Elem().FieldByIndex(f))
		if unchanged(&failover.State{}, &s) {
			t.Errorf("unchanged() misses the change in: %+v", s)
		}
	}
}

// listLeafFields returns the index paths of all fields of t, descending into nested structs.
func listLeafFields(t reflect.Type) [][]int {
	var out [][]int
	for i := range t.NumField() {
		if f := t.Field(i).Type; f.Kind() == reflect.Struct {
			for _, l := range listLeafFields(f) {
				out = append(out, append([]int{i}, l...))
			}
			continue
		}
		out = append(out, []int{i})
	}
	return out
}

// setNonZero sets v to a value other than its zero value.
func setNonZero(v reflect.Value) {
	switch v.Kind() { //nolint:exhaustive // SetUint panics on any other kind
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int:
		v.SetInt(1)
	default:
		v.SetUint(1)
	}
}
