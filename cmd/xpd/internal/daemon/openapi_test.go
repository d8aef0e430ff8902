package daemon

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

// Go code generators create a constant for each enum value and a type for each component. The generated code does not
// compile if two of those names collide.
func TestHandler_openAPINamesNothingTwice(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(newDaemon(t).handler())
	defer srv.Close()
	resp, err := http.Get(srv.URL + "/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var doc map[string]any
	if err := json.NewDecoder(resp.Body).Decode(&doc); err != nil {
		t.Fatal(err)
	}
	components, ok := doc["components"].(map[string]any)
	if !ok {
		t.Fatalf("the document has no components: %v", doc["components"])
	}
	types := map[string]string{}
	for kind, named := range components {
		for name := range named.(map[string]any) {
			types[name] = kind
		}
	}
	text, err := json.Marshal(doc)
	if err != nil {
		t.Fatal(err)
	}
	for _, ref := range regexp.MustCompile(`"#/components/(\w+)/(\w+)"`).FindAllStringSubmatch(string(text), -1) {
		if types[ref[2]] != ref[1] {
			t.Errorf("%s is used and not described", ref[0])
		}
	}
	word := regexp.MustCompile(`[A-Za-z0-9]+`)
	for _, value := range enumValues(doc) {
		var name strings.Builder
		for _, w := range word.FindAllString(value, -1) {
			name.WriteString(strings.ToUpper(w[:1]) + w[1:])
		}
		if kind, taken := types[name.String()]; taken {
			t.Errorf("the enum value %q has the same name as %s in %s: rename one of them", value, name.String(), kind)
		}
	}
}

// enumValues returns the string values of all enums in v.
func enumValues(v any) []string {
	var values []string
	switch x := v.(type) {
	case []any:
		for _, e := range x {
			values = append(values, enumValues(e)...)
		}
	case map[string]any:
		if enum, ok := x["enum"].([]any); ok {
			for _, e := range enum {
				if text, ok := e.(string); ok {
					values = append(values, text)
				}
			}
		}
		for _, e := range x {
			values = append(values, enumValues(e)...)
		}
	}
	return values
}
