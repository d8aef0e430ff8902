package experimentform

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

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
