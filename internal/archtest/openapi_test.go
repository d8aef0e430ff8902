package archtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// A node merges all OpenAPI files, and fails to start if two define the same name. Code generators create a type for
// each component, so a schema and a parameter must not share a name either.
func TestOpenAPI_names(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../*/*/*openapi*.json")
	if err != nil || len(files) < 5 {
		t.Fatalf("OpenAPI files %v, %v", files, err)
	}
	described := map[string]string{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var doc struct {
			Components map[string]map[string]json.RawMessage
		}
		if err := json.Unmarshal(text, &doc); err != nil {
			t.Errorf("%s: %v", file, err)
		}
		for _, names := range doc.Components {
			for name := range names {
				if other := described[name]; other != "" {
					t.Errorf("both %s and %s describe %s", other, file, name)
				}
				described[name] = file
			}
		}
	}
}

// The OpenAPI files avoid constructs that code generators reject, which otherwise only make test-servers would detect.
// The files also do not repeat the common error responses in every route.
func TestOpenAPI_plain(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../*/*/*openapi*.json")
	if err != nil || len(files) < 5 {
		t.Fatalf("OpenAPI files %v, %v", files, err)
	}
	for pattern, advice := range map[string]string{
		`"type": \[\s*"\w+",\s*"(string|number|integer|boolean|array|object)"`: "ogen takes one type, and null after it: use oneOf",
		`"exclusiveM\w+"`:  "ogen cannot read that: use minimum or maximum, and say the rest in words",
		`"(401|403|429)":`: "the default answer says that for every route: #/components/responses/Refusal",
	} {
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if found := regexp.MustCompile(pattern).Find(text); found != nil {
				t.Errorf("%s has %s: %s", file, found, advice)
			}
		}
	}
}
