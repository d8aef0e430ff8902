package report_test

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// selectGuardedFigures returns the figures that package autopause reads.
func selectGuardedFigures(r report.Report) []any {
	figures := []any{r.Treatments, r.SRM}
	for _, m := range r.Metrics {
		for _, result := range m.Results {
			if m.DefinedAs.Guardrail {
				figures = append(figures, m.Metric, m.Problem, result.Treatment, result.Units, result.Converted)
			}
			if c := result.Comparison; c != nil && m.DefinedAs.Guardrail {
				figures = append(figures, c.NominalP(), c.Difference.Estimate, c.Lift.Estimate, c.Adjusted)
			}
		}
	}
	return figures
}

func TestGuardrailReport_matchesTheReport(t *testing.T) {
	t.Parallel()
	for seed := range numberFromEnv("XPD_SEEDS", 4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			w := newWorldWith(t, seed, func(w *world, d *experiment.Definition) {
				d.PlannedUnits, d.FixedHorizon = []int64{0, 100, 0}[seed%3], seed%3 == 2
				d.Metrics = []experiment.Metric{{Key: "goal", Kind: experiment.MetricCount, Event: "visit"}}
				for _, kind := range experiment.MetricKinds() {
					if m := w.randomMetric(kind); seed%4 != 3 { // A run without guardrails still needs its counts.
						m.Guardrail, m.Observed = true, false
						d.Metrics = append(d.Metrics, m)
					}
				}
			})
			w.simulate(200)
			w.changeWeights()
			w.simulate(100)
			now := time.Now().Add(time.Hour)
			reporter := w.runReporter(t, report.Options{Now: func() time.Time { return now }, StoreAbove: math.MaxInt64, Timeout: time.Hour})
			want := testkit.Must(reporter.Report(t.Context(), "button"))(t)
			if want.LeftOut.IsUneven {
				want = testkit.Must(reporter.ReportWith(t.Context(), "button", report.Settings{Conflicting: true}))(t)
			}
			got := testkit.Must(reporter.GuardrailReport(t.Context(), "button"))(t)
			if diff := cmp.Diff(selectGuardedFigures(want), selectGuardedFigures(got), cmpopts.EquateApprox(1e-9, 0)); diff != "" {
				t.Errorf("the figures differ (-report +guardrails):\n%s", diff)
			}
			if slices.ContainsFunc(got.Metrics, func(m content.Metric) bool { return !m.DefinedAs.Guardrail }) {
				t.Error("the result has a metric that is not a guardrail")
			}
		})
	}
}
