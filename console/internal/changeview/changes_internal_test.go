package changeview

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

// A change is displayed without JSON punctuation, and shows only the parts that differ.
func TestFormatChange(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][2]string{
		`{"field": "state", "from": "draft", "to": "running"}`:                                                                              {"draft", "running"},
		`{"field": "slots", "from": [{"from": 0, "to": 10000}], "to": [{"from": 0, "to": 50}]}`:                                             {"100 % of the users", "0.5 % of the users"},
		`{"field": "treatments.a.values", "from": {"b": 1.5, "a": true}}`:                                                                   {"a: true, b: 1.5", "none"},
		`{"field": "treatments", "from": ["a", "b"], "to": ["b", "a"]}`:                                                                     {"a, b", "b, a"},
		`{"field": "metrics", "from": [{"key": "a", "kind": "mean"}, {"key": "b", "kind": "count"}], "to": [{"key": "a", "kind": "mean"}]}`: {"b (kind: count)", "none"},
	} {
		var c experiment.Change
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			t.Fatal(err)
		}
		from, to := formatChange(c)
		if got := [2]string{strings.ReplaceAll(from, display.NBSP, " "), strings.ReplaceAll(to, display.NBSP, " ")}; got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}
