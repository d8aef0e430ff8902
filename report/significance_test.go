package report_test

import (
	"errors"
	"math"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// expectDifference checks the displayed interval of the first metric's absolute difference. The expected limits are Newcombe's, from a
// separate implementation in Python.
func expectDifference(t *testing.T, r report.Report, low, high float64) {
	t.Helper()
	got, _, _ := r.Metrics[0].Results[1].Comparison.Shown(r.Method)
	if math.Abs(got.Interval.Low-low) > 1e-6 || math.Abs(got.Interval.High-high) > 1e-6 {
		t.Errorf("the interval of the difference is %+v, want %g to %g", got.Interval, low, high)
	}
}

func invalidField(err error) string {
	if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return invalid.Field
	}
	return ""
}

// 100 against 126 of 1,000 has z = 1.836. That is significant at 10 % in a fixed-horizon test (1.645) and at the last of four interim
// analyses (1.720), but in neither at 5 %.
func TestSignificanceLevel_decidesTheWinner(t *testing.T) {
	t.Parallel()
	for name, method := range map[string]func(*experiment.Definition){
		"fixed horizon": func(d *experiment.Definition) { d.FixedHorizon = true },
		"planned":       withPlan(2000),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStory(t, func(d *experiment.Definition) {
				method(d)
				d.SignificanceLevel = 0.1
			})
			simulateRun := func() {
				for _, buyers := range []int{31, 32, 31, 32} {
					s.simulateWave(250, 25, buyers)
					s.advanceClock(day)
				}
			}
			simulateRun()
			changed := s.d
			changed.SignificanceLevel = 0
			if _, err := s.ReviseExperiment(experiment.WithNote(t.Context(), experiment.Note{AcceptBias: true}), changed, 0); invalidField(err) != "significance_level" {
				t.Errorf("changing the level during the run: %v, want a refusal", err)
			}
			s.moveToState(experiment.StateStopped)
			s.revise(func(d *experiment.Definition) { d.SignificanceLevel = 0 }) // for the next run
			r := s.expectReport("100/1000 126/1000", "90 % confidence interval")
			s.expectWinner(r, "b")
			if r.Method.FixedHorizon {
				expectDifference(t, r, 0.0026930, 0.0493555)
			}
			if h, err := s.History(t.Context(), "button", content.HistoryQuery{}); err != nil || h.Alpha != 0.1 {
				t.Errorf("the history has the level %g, %v, want 0.1", h.Alpha, err)
			}

			s.takeStep(experiment.Step{NewRun: true})
			simulateRun()
			s.moveToState(experiment.StateStopped)
			s.expectWinner(s.expectReport("100/1000 126/1000", "95 % confidence interval"), "")
			first, err := s.ReportWith(t.Context(), "button", report.Settings{Run: 1})
			testkit.NoError(s.t, err)
			s.expectWinner(first, "b")
		})
	}
}

func TestSignificanceLevel_widensTheSequentialInterval(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.SignificanceLevel = 0.01 })
	s.simulateWave(1000, 100, 146)
	expectDifference(t, s.expectReport("100/1000 146/1000", "99 % confidence interval"), -0.0078897, 0.1001365)
}

// The sizes follow Fleiss's formula, and the factors for four interim analyses come from numerical integration in Python.
func TestSignificanceLevel_changesTheSampleSize(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.SignificanceLevel = 0.1 })
	for _, tt := range []struct {
		q             content.PowerQuery
		units, factor float64
	}{
		{content.PowerQuery{}, 29502, 1.0196},
		{content.PowerQuery{SignificanceLevel: 0.01}, 43898, 1.0090},
		{content.PowerQuery{Experiment: "button"}, 23238, 1.0289},
	} {
		tt.q.Lift, tt.q.Rate, tt.q.UnitsPerDay = 0.1, new(0.1), 1000
		p, err := s.Power(t.Context(), tt.q)
		testkit.NoError(s.t, err)
		if units := float64(*p.Plan.FixedHorizon.Units); math.Abs(units-tt.units) > 5 || math.Abs(float64(p.Planned)-tt.units*tt.factor) > 140 {
			t.Errorf("%+v: %g units, and %d in a plan, want %g and %g", tt.q, units, p.Planned, tt.units, tt.units*tt.factor)
		}
	}
	if _, err := s.Power(t.Context(), content.PowerQuery{Lift: 0.1, Rate: new(0.1), UnitsPerDay: 1, SignificanceLevel: 0.95}); invalidField(err) != "significance_level" {
		t.Errorf("a confidence level in place of the significance level: %v, want a refusal", err)
	}
}
