package alerts_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/internal/testkit"
)

const rulesFile = "../../monitoring/alerts.yml"

// requireProgram returns the path of a program. If the program is missing, the test fails in CI and is skipped
// elsewhere.
func requireProgram(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	switch {
	case testing.Short():
		t.Skip("needs " + name)
	case err != nil && os.Getenv("CI") != "":
		t.Fatal(err)
	case err != nil:
		t.Skip(name + " is not here: make test-servers fetches it")
	}
	return path
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	testkit.NoError(t, err)
	return text
}

// writeJSON writes a JSON file, which Prometheus can read as YAML.
func writeJSON(t *testing.T, path string, v any) {
	t.Helper()
	text, err := json.Marshal(v)
	testkit.NoError(t, err)
	testkit.NoError(t, os.WriteFile(path, text, 0o600))
}

type rule struct {
	Alert       string            `json:"alert,omitempty"`
	Record      string            `json:"record,omitempty"`
	Expr        string            `json:"expr"`
	For         string            `json:"for,omitempty"`
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

func readRules(t *testing.T) []rule {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	testkit.NoError(t, yaml.Unmarshal(readFile(t, rulesFile), &file))
	var all []rule
	for _, g := range file.Groups {
		all = append(all, g.Rules...)
	}
	return all
}

// expression is a PromQL expression from a rule or a dashboard.
type expression struct {
	where string
	expr  string
	text  string // a summary or legend that refers to labels of the result
	panel bool
}

// listExpressions returns the expressions of all rules and dashboards, with the dashboard variables replaced by values.
func listExpressions(t *testing.T, instance string) []expression {
	t.Helper()
	var all []expression
	for _, r := range readRules(t) {
		all = append(all, expression{where: r.Alert + r.Record, expr: r.Expr, text: r.Annotations["summary"]})
	}
	files, err := filepath.Glob("../../monitoring/dashboards/*.json")
	if err != nil || len(files) < 4 {
		t.Fatalf("dashboards: %v, %v", files, err)
	}
	values := map[string]string{"cluster": clusterName, "instance": instance, "experiment": ".+"}
	for _, file := range files {
		var board struct {
			Annotations struct{ List []struct{ Name, Expr string } }
			Templating  struct {
				List []struct{ Name, Type, Query string }
			}
			Panels []struct {
				Title   string
				Targets []struct{ Expr, LegendFormat string }
			}
		}
		testkit.NoError(t, json.Unmarshal(readFile(t, file), &board))
		name, known := filepath.Base(file)+": ", []string{"$__rate_interval", "1m", "$__range", "1h"}
		for _, v := range board.Templating.List { // An undeclared variable is not replaced, and matches nothing.
			if v.Type == "query" {
				query := strings.TrimSuffix(strings.TrimPrefix(v.Query, "label_values("), ", "+v.Name+")")
				all = append(all, expression{name + v.Name, strings.NewReplacer(known...).Replace(query), "{{" + v.Name + "}}", true})
				known = append(known, "$"+v.Name, values[v.Name])
			}
		}
		fill := strings.NewReplacer(known...).Replace
		for _, a := range board.Annotations.List {
			all = append(all, expression{where: name + a.Name, expr: fill(a.Expr)})
		}
		for _, p := range board.Panels {
			if len(p.Targets) == 0 {
				t.Errorf("%s%s has no query; this test does not check panels inside rows", name, p.Title)
			}
			for _, target := range p.Targets {
				all = append(all, expression{name + p.Title, fill(target.Expr), target.LegendFormat, true})
			}
		}
	}
	return all
}
