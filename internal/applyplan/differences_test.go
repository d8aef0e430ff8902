package applyplan_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/applyplan"
)

func TestDifferences_followsRules(t *testing.T) {
	t.Parallel()
	const a, b, position = `{"when":"a","value":1}`, `{"when":"b","value":2}`, `{"experiment":"e"}`
	for _, c := range []struct{ old, next, want string }{
		{a + "," + b, a + "," + b, ""},
		{a + "," + b, position + "," + a + "," + b, `+ rules[0].experiment: "e"`},
		{position + "," + a, a, `- rules[was 0].experiment: "e"`},
		{a + "," + b, `{"when":"b","value":3}`, `~ rules[0].value: 2 → 3; - rules[was 0].value: 1; - rules[was 0].when: "a"`},
		{a + "," + position, position + "," + a, `+ rules[0].experiment: "e"; - rules[was 1].experiment: "e"`},
	} {
		flag := func(rules string) json.RawMessage { return json.RawMessage(`{"rules":[` + rules + `]}`) }
		if got := strings.Join(applyplan.Differences(flag(c.old), flag(c.next)), "; "); got != c.want {
			t.Errorf("from %s to %s: %s, want %s", c.old, c.next, got, c.want)
		}
	}
}
