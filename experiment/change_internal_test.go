package experiment

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestDiffFields: a field that the table lacks would change without anybody being told.
func TestDiffFields(t *testing.T) {
	t.Parallel()
	var known []string
	for _, p := range diffFields() {
		known = append(known, p.field)
	}
	for _, p := range treatmentDiffFields("a") {
		known = append(known, strings.TrimPrefix(p.field, "treatments.a."))
	}
	known = append(known, "key", "layer", "treatments") // the first two never change
	for _, typ := range []reflect.Type{reflect.TypeFor[Definition](), reflect.TypeFor[Treatment]()} {
		for f := range typ.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if name != "-" && !slices.Contains(known, name) {
				t.Errorf("nobody says what it does to change %s of a %s", name, typ.Name())
			}
		}
	}
}
