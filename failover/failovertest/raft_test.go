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
	for _, f := range leaves(reflect.TypeFor[failover.State]()) {
		var s failover.State
		fill(reflect.ValueOf(&s).Elem().FieldByIndex(f))
		if unchanged(&failover.State{}, &s) {
			t.Errorf("a change of this is not seen: %+v", s)
		}
	}
}

// leaves returns the fields of t, and for those that are structs the fields of these.
func leaves(t reflect.Type) [][]int {
	var out [][]int
	for i := range t.NumField() {
		if f := t.Field(i).Type; f.Kind() == reflect.Struct {
			for _, l := range leaves(f) {
				out = append(out, append([]int{i}, l...))
			}
			continue
		}
		out = append(out, []int{i})
	}
	return out
}

// fill makes v differ from its zero value.
func fill(v reflect.Value) {
	switch v.Kind() { //nolint:exhaustive // what else there may be, SetUint tells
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
