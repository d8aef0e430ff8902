package experiment_test

import (
	"testing"

	"github.com/xpd-platform/xpd/experiment"
)

func TestChanges_afterTheStop(t *testing.T) {
	t.Parallel()
	audience := func(d *experiment.Definition) { d.Eligible = `country == "DE"` }
	values := func(d *experiment.Definition) {
		d.Treatments[1].Values = map[string]experiment.Value{"size": experiment.IntValue(99)}
	}
	for name, tt := range map[string]struct {
		outcome experiment.Outcome
		edit    func(*experiment.Definition)
		want    experiment.Effect
	}{
		"audience":         {edit: audience, want: experiment.EffectNewUnits},
		"slots":            {edit: func(d *experiment.Definition) { d.Slots = nil }, want: experiment.EffectNewUnits},
		"values":           {edit: values, want: experiment.EffectNewUnits},
		"kept values":      {experiment.Outcome{Keep: true}, values, experiment.EffectUnits},
		"shipped audience": {experiment.Outcome{Ship: "green", TestedAudience: true}, audience, experiment.EffectBias},
		"method":           {edit: func(d *experiment.Definition) { d.FixedHorizon = true }, want: experiment.EffectBias},
	} {
		running := runningExperiment(1, "button", "page", 0, 1000)
		stopped, err := running.Take(experiment.Step{To: experiment.StateStopped, Outcome: tt.outcome}, epoch)
		if err != nil {
			t.Fatal(err)
		}
		next := stopped
		next.Definition = runningExperiment(1, "button", "page", 0, 1000).Definition
		tt.edit(&next.Definition)
		if got := experiment.Changes(&stopped, &next, 120); len(got) != 1 || got[0].Effect != tt.want {
			t.Errorf("%s: the changes are %+v, want the effect %s", name, got, tt.want)
		}
	}
}
