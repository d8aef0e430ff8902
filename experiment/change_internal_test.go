package experiment

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// Every field of a definition must be in the diff table. Otherwise, an edit of that field would not be reported.
func TestDiffFields(t *testing.T) {
	t.Parallel()
	var known []string
	for _, p := range diffFields() {
		known = append(known, p.field)
	}
	for _, p := range treatmentDiffFields("a") {
		known = append(known, strings.TrimPrefix(p.field, "treatments.a."))
	}
	known = append(known, "key", "layer", "unit_type", "domain", "treatments") // The key and the layer never change.
	for _, typ := range []reflect.Type{reflect.TypeFor[Definition](), reflect.TypeFor[Treatment]()} {
		for f := range typ.Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			if name != "-" && !slices.Contains(known, name) {
				t.Errorf("the diff table has no entry for the field %s of %s", name, typ.Name())
			}
		}
	}
}
