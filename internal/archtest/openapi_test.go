package archtest

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the OpenAPI files in their style")

// openAPIWidth is how long a line of an OpenAPI file may get before its value is
// spread over several.
const openAPIWidth = 140

// The OpenAPI files have one compact style, so that a change shows as what it is.
func TestOpenAPI_style(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../*/httpapi/*openapi.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no OpenAPI files: %v", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var spread bytes.Buffer
		if err := json.Indent(&spread, bytes.TrimSpace(text), "", "  "); err != nil {
			t.Errorf("%s: %v", file, err)
			continue
		}
		want := strings.Join(fold(strings.Split(spread.String(), "\n")), "\n") + "\n"
		switch {
		case want == string(text):
		case *update:
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Error(err)
			}
		default:
			t.Errorf("%s is in another style: run go test ./internal/archtest -run OpenAPI -update", file)
		}
	}
}

// A node puts all OpenAPI files into one, and does not start if two describe one name.
// Generators make a type of each component, so a schema and a parameter may not share one either.
func TestOpenAPI_names(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../*/*/*openapi.json")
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

// What make test-servers would find out with generators, and what would be said in every route.
func TestOpenAPI_plain(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../*/*/*openapi.json")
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

// fold puts every value of indented JSON that fits on a line on one.
func fold(lines []string) []string {
	var out []string
	for len(lines) > 0 {
		first := lines[0]
		indent := first[:len(first)-len(strings.TrimLeft(first, " "))]
		if !strings.HasSuffix(first, "{") && !strings.HasSuffix(first, "[") {
			out, lines = append(out, first), lines[1:]
			continue
		}
		end := 1 + slices.IndexFunc(lines[1:], func(l string) bool {
			return strings.HasPrefix(l, indent+"}") || strings.HasPrefix(l, indent+"]")
		})
		line := first
		for _, l := range lines[1 : end+1] {
			if strings.HasSuffix(line, ",") {
				line += " "
			}
			line += strings.TrimLeft(l, " ")
		}
		if len(line) <= openAPIWidth {
			out = append(out, line)
		} else {
			out = append(append(append(out, first), fold(lines[1:end])...), lines[end])
		}
		lines = lines[end+1:]
	}
	return out
}
