package report_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
)

// A report as of a time before the stop is no final analysis.
func TestReport_asOfATimeBeforeTheStop(t *testing.T) {
	t.Parallel()
	for name, d := range map[string]experiment.Definition{"fixed horizon": {FixedHorizon: true}, "planned": {PlannedUnits: 100_000}, "always valid": {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.startWithBuyers(t, d, 160, 220)
			then, asOf := f.readReport(t), time.Now()
			f.stopExperiment(t)
			got, err := f.ReportWith(t.Context(), "button", report.Settings{AsOf: &asOf})
			testkit.NoError(t, err)
			if got.Answer != then.Answer || got.Winner != "" || got.State != then.State {
				t.Errorf("the report of a %s run says %q, but the report at that time said %q", got.State, got.Answer, then.Answer)
			}
		})
	}
}

func TestReport_keepsUnitsThatTestAfterTheRun(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.runStore(t)
	f.startWithBuyers(t, experiment.Definition{}, 10, 10)
	f.stopExperiment(t)
	testkit.NoError(t, f.ForceTreatment(t.Context(), "button", unit("a1"), "b"))
	token, err := f.PreviewTreatment(t.Context(), "button", "b", time.Now().Add(time.Hour))
	testkit.NoError(t, err)
	_, err = f.Decide(t.Context(), experiment.Question{Unit: unit("a2"), Experiments: []string{"button"}, Previews: []string{token}})
	testkit.NoError(t, err)
	if got := f.readReport(t).Exposed(); got != 1600 {
		t.Errorf("the stopped run has %d units, want 1600", got)
	}
}
