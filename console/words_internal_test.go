package console

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

func TestWords(t *testing.T) {
	t.Parallel()
	for got, want := range map[string]string{
		significant(0.0123, 3):                             "0.0123",
		significant(-12.345, 3):                            "−12.3",
		significant(1234.5, 3):                             "1,235",
		significant(0, 3):                                  "0",
		percent(0.12345):                                   "12.3 %",
		formatMoney(1e40, "EUR"):                           "1e+38 EUR",
		formatMoney(123450, "EUR"):                         "1,234.50 EUR",
		formatMoney(-5, "JPY"):                             "−5 JPY",
		sentence("is wrong"):                               "Is wrong.",
		sentence("big_gift has none"):                      "big_gift has none.",
		sentence("is it?"):                                 "Is it?",
		withNoBreakSpaces("blue won: 12.3 % against 10 %"): "blue won: 12.3 % against 10 %",
	} {
		if got = strings.ReplaceAll(got, nbsp, " "); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// A change is displayed without JSON punctuation, and shows only the parts that differ.
func TestFormatChange(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][2]string{
		`{"field": "state", "from": "draft", "to": "running"}`:                                                                              {"draft", "running"},
		`{"field": "slots", "from": [{"from": 0, "to": 10000}], "to": [{"from": 0, "to": 50}]}`:                                             {"100 % of the units", "0.5 % of the units"},
		`{"field": "treatments.a.values", "from": {"b": 1.5, "a": true}}`:                                                                   {"a: true, b: 1.5", "none"},
		`{"field": "treatments", "from": ["a", "b"], "to": ["b", "a"]}`:                                                                     {"a, b", "b, a"},
		`{"field": "metrics", "from": [{"key": "a", "kind": "mean"}, {"key": "b", "kind": "count"}], "to": [{"key": "a", "kind": "mean"}]}`: {"b (kind: count)", "none"},
	} {
		var c experiment.Change
		if err := json.Unmarshal([]byte(text), &c); err != nil {
			t.Fatal(err)
		}
		from, to := formatChange(c)
		if got := [2]string{strings.ReplaceAll(from, nbsp, " "), strings.ReplaceAll(to, nbsp, " ")}; got != want {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

// Converting a definition to a form and back preserves the definition.
func TestDraft_preservesTheDefinition(t *testing.T) {
	t.Parallel()
	start, most := time.Date(2026, 5, 4, 8, 0, 30, 5, time.UTC), 5000.5
	want := experiment.Definition{
		Key: "button", Layer: "page", Description: "Is green better?", Slots: []experiment.SlotRange{{From: 0, To: 1234}, {From: 5000, To: 6000}},
		Treatments: []experiment.Treatment{
			{Key: "gone", Emptied: true},
			{Key: "blue", Control: true, Weight: 3, Values: map[string]experiment.Value{
				"a": experiment.StringValue("7"), "b": experiment.IntValue(7), "c": experiment.FloatValue(7), "d": experiment.BoolValue(true),
				"e": experiment.StringValue("true"), "f": experiment.StringValue(" two\nlines: "), "g": experiment.StringValue("a: b"),
			}},
		},
		Start: &start, Ramp: []experiment.RampStep{{At: start, Slots: 7}}, Eligible: "age > 7", MaxUnits: 99, FixedHorizon: true, PlannedUnits: 400, ExpectedUnits: 500,
		Requires: []experiment.Requirement{{Experiment: "other"}}, FollowUpHours: new(1.5), SignificanceLevel: 0.07,
		Metrics: []experiment.Metric{
			{Key: "a", Kind: experiment.MetricSales, Event: "purchase", Guardrail: true, Margin: 0.07, Cap: &most, BaselineDays: 14},
			{Key: "b", Kind: experiment.MetricFunnel, Event: "purchase", Observed: true, Steps: &experiment.Steps{"view", "cart"}, Window: &experiment.Window{ToHours: 24}},
			{Key: "c", Kind: experiment.MetricCount, Event: "view", LowerIsBetter: true, Per: "session", CapQuantile: 0.99, Where: &experiment.Conditions{"device": experiment.StringValue("mobile")}},
		},
	}
	zone := time.FixedZone("somewhere", 3600)
	form := draftOf(client.Experiment{Definition: want}, zone)
	got, bad := form.definition(want, zone)
	if diff := cmp.Diff(want, got, cmp.Comparer(experiment.Value.Equal)); diff != "" || len(bad) > 0 {
		t.Errorf("%v (-want +got):\n%s", bad, diff)
	}
}

func TestAllocateSlots(t *testing.T) {
	t.Parallel()
	r := func(from, to int) experiment.SlotRange { return experiment.SlotRange{From: from, To: to} }
	live := func(key string, slots ...experiment.SlotRange) client.Experiment {
		return client.Experiment{Definition: experiment.Definition{Key: key, Layer: "page", Slots: slots}, State: experiment.StateRunning}
	}
	all := []client.Experiment{live("a", r(1000, 2000)), live("b", r(0, 500), r(9000, 10000)), {Definition: experiment.Definition{Key: "old", Layer: "page", Slots: []experiment.SlotRange{r(0, 10000)}}, State: experiment.StateStopped}}
	tests := []struct {
		key  string
		has  []experiment.SlotRange
		want int
		got  []experiment.SlotRange
	}{
		{"new", nil, 600, []experiment.SlotRange{r(500, 1000), r(2000, 2100)}},
		{"new", nil, 7500, []experiment.SlotRange{r(500, 1000), r(2000, 9000)}},
		{"a", []experiment.SlotRange{r(1000, 2000)}, 1000, []experiment.SlotRange{r(1000, 2000)}},
		{"a", []experiment.SlotRange{r(1000, 2000)}, 300, []experiment.SlotRange{r(1000, 1300)}},
		{"a", []experiment.SlotRange{r(1000, 2000)}, 1600, []experiment.SlotRange{r(500, 2100)}},
		{"b", []experiment.SlotRange{r(0, 500), r(9000, 10000)}, 1501, []experiment.SlotRange{r(0, 501), r(9000, 10000)}},
	}
	for _, tt := range tests {
		if diff := cmp.Diff(tt.got, allocateSlots(tt.has, freeSlots("page", tt.key, all), tt.want)); diff != "" {
			t.Errorf("%s, %d (-want +got):\n%s", tt.key, tt.want, diff)
		}
	}
}
