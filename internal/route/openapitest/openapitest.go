// Package openapitest generates a feature's OpenAPI document from its route table and Go types, and checks that the
// committed document is current. Only tests import it, so no binary links the schema library.
//
// # Schemas
//
// An exported struct type becomes a component with the type's name. All other types are described inline. The first
// paragraph of the comment on a type or a field becomes the description. A field is required unless its json tag has
// omitempty or omitzero.
//
// The struct tag jsonschema adds constraints, in the syntax of github.com/invopop/jsonschema: minimum=1, maxItems=100,
// pattern=…, enum=a,enum=b, default=…, format=…, required and nullable. This package adds optional, maxProperties=32, and
// nullable_values for a map whose values can be null.
//
// Directives at the end of a type's comment change the defaults:
//
//	//openapi:name SinkList    The type is a component with this name.
//	//openapi:inline           The type is not a component.
//	//openapi:closed           The object allows no other properties.
//	//openapi:open             The object allows other properties, although Document.Closed is set.
//	//openapi:fields           The fields describe the type, although it has a MarshalJSON method.
//	//openapi:schema {"a": 1}  These keywords override the generated ones. This directive also works on a field.
//
// A type with a MarshalJSON method needs the directive fields or schema, or an entry in Document.Substitutes.
package openapitest

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/route"
)

// Document is the input of the generator for one file.
type Document struct {
	Table route.Table
	File  string // The default is openapi.gen.json.

	// External names the components that another document defines. This document only refers to them.
	External []string
	// Closed makes objects reject unknown properties by default.
	Closed bool
	// OptionalByDefault makes a field required only if its tag jsonschema says so.
	OptionalByDefault bool
	// Enums lists the values of a component ("State") or of a property ("Metric.kind").
	Enums map[string][]string
	// Substitutes maps a type to the type that describes its JSON form.
	Substitutes map[reflect.Type]reflect.Type
	// Base is a JSON document to which the paths and components are added, for info and securitySchemes.
	Base string
}

// Check fails the test if a document's file is stale. If XPD_UPDATE_OPENAPI is set, Check writes the file instead.
// A component that several of the documents use is defined in the first one.
func Check(t *testing.T, documents ...Document) {
	t.Helper()
	var defined []string
	for _, d := range documents {
		if d.File == "" {
			d.File = "openapi.gen.json"
		}
		d.External = slices.Concat(d.External, defined)
		want, names, err := generate(d)
		if err != nil {
			t.Fatalf("generate %s: %v", d.File, err)
		}
		defined = append(defined, names...)
		if got, _ := os.ReadFile(d.File); bytes.Equal(got, want) { // A missing file is stale.
			continue
		}
		if os.Getenv("XPD_UPDATE_OPENAPI") == "" {
			t.Errorf("%s is stale: run make openapi", d.File)
		} else if err := os.WriteFile(d.File, want, 0o600); err != nil {
			t.Error(err)
		}
	}
}

// format encodes v as indented JSON in which every value that fits on one line is on one line.
func format(v any) ([]byte, error) {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return nil, err
	}
	return []byte(strings.Join(foldLines(strings.Split(string(text), "\n")), "\n") + "\n"), nil
}

// foldLines joins the lines of each JSON object or array that fits within the line width.
func foldLines(lines []string) []string {
	const width = 140
	var out []string
	for len(lines) > 0 {
		first := lines[0]
		if !strings.HasSuffix(first, "{") && !strings.HasSuffix(first, "[") {
			out, lines = append(out, first), lines[1:]
			continue
		}
		indent := first[:len(first)-len(strings.TrimLeft(first, " "))]
		end := slices.IndexFunc(lines, func(l string) bool {
			return strings.HasPrefix(l, indent+"}") || strings.HasPrefix(l, indent+"]")
		})
		var joined strings.Builder
		joined.WriteString(first)
		for _, l := range lines[1 : end+1] {
			joined.WriteString(strings.TrimLeft(l, " "))
			if strings.HasSuffix(l, ",") {
				joined.WriteString(" ")
			}
		}
		if line := strings.TrimRight(joined.String(), " "); len(line) <= width {
			out = append(out, line)
		} else {
			out = slices.Concat(out, lines[:1], foldLines(lines[1:end]), lines[end:end+1])
		}
		lines = lines[end+1:]
	}
	return out
}
