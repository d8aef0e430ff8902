package experiment_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestChange_ListChangedPaths(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		field    string
		from, to any
		want     string
	}{
		{"default", `{"a":1,"b":{"c":true,"d":"<"}}`, `{"a":1,"b":{"c":false,"d":">"}}`, `b.c: true → false; b.d: "<" → ">"`},
		{"default", `{"a":null,"x.y":{}}`, `{"b":[1],"x.y":[]}`, `a: null → (absent); b: (absent) → [1]; ["x.y"]: {} → []`},
		{"default", `{"id":9007199254740993}`, `{"id":9007199254740992}`, `id: 9007199254740993 → 9007199254740992`},
		{"default", `["a","b","c"]`, `["a","x","b","c"]`, `[1]: (absent) → "x"`},
		{"default", `[{"n":1},{"n":2}]`, `[{"n":1},{"n":3}]`, `[1].n: 2 → 3`},
		{"default", `["a"]`, `{"a":1}`, ""},
		{"default", `{broken`, `{"a":1}`, ""},
		{"default", nil, `{"a":1}`, ""},
		{"description", `{"a":1}`, `{"a":2}`, ""},
		{"rule 2", `{"a":1} for 10 %`, `{"a":2} for 50 %`, "a: 1 → 2; for 10 % → for 50 %"},
		{"flag f.g, rule 2", `{"a":1} for 10 %`, `{"a":2} for 10 %`, "a: 1 → 2"},
		{"rule 2", `{"a":1} for 10 %`, `{"a":1} for 50 %`, ""},
		{"treatments.new.values", json.RawMessage(`{"box":{"a":1},"n":1}`), json.RawMessage(`{"box":{"a":2},"n":1}`), "box.a: 1 → 2"},
		{"values", map[string]any{"n": 1}, map[string]any{"n": 2}, ""},
	} {
		var got []string
		for _, p := range (experiment.Change{Field: c.field, From: c.from, To: c.to}).ListChangedPaths() {
			got = append(got, p.Describe())
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s from %s to %s: got %q, want %q", c.field, c.from, c.to, got, c.want)
		}
	}
}
