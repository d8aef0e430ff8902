package display_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

func TestPrintImpact_startsWithThePairsOfValues(t *testing.T) {
	t.Parallel()
	old, _ := experiment.JSONValue(map[string]int{"a": 1, "b": 2})
	next, _ := experiment.JSONValue(map[string]int{"a": 1, "b": 3})
	var got strings.Builder
	display.PrintChanges(&got, []experiment.Change{{Field: "default", From: old.Literal(), To: next.Literal()}})
	display.PrintImpact(&got, "", experiment.Impact{Flags: []experiment.FlagImpact{{Flag: "box", Moves: []experiment.ValueMove{
		{From: old, To: next, FromSource: "rule 1", ToSource: "rule 2", Audience: "units that match a", Percent: 10},
		{From: next, To: old, FromSource: "rule 2", ToSource: "the default", Audience: "all units", Percent: 100},
		{From: old, To: next, FromSource: "the default", ToSource: "rule 2", Audience: "units that match b", Percent: 5},
	}}}})
	const want = `~ default: b: 2 → 3
impact: box changes its JSON value (b: 2 → 3) for 2 groups of units, together up to 15 % of all units
impact: box changes from rule 2 to the default (b: 3 → 2) for all units
    group: from rule 1 to rule 2 (b: 2 → 3) for up to 10 % of units that match a
    group: from the default to rule 2 (b: 2 → 3) for up to 5 % of units that match b
`
	if got.String() != want {
		t.Errorf("got:\n%swant:\n%s", &got, want)
	}
}
