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

// readWithBaseline returns the report with a baseline treatment, and checks that the baseline does not change the verdict.
func (s *story) readWithBaseline(baseline string) report.Report {
	s.t.Helper()
	want := s.readCurrentReport()
	r, err := s.ReportWith(s.t.Context(), "button", report.Settings{Baseline: baseline})
	testkit.NoError(s.t, err)
	if r.Answer != want.Answer || r.Winner != want.Winner || r.Metrics[0].Results[0].Comparison != nil || want.AgainstBaseline != nil {
		s.t.Errorf("the baseline changed the report: %q, want %q", r.Answer, want.Answer)
	}
	return r
}

// The treatment c was added in a season with higher rates, so only the second period can compare b and c.
func TestBaseline_comparesWithinSharedPeriods(t *testing.T) {
	t.Parallel()
	for method, change := range map[string]func(*experiment.Definition){"always valid": nil, "planned": withPlan(10_000)} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			runOnBothEngines(t, change, func(s *story) {
				s.simulateWave(2000, 100, 150)
				s.advanceClock(day)
				s.revise(addTreatmentC)
				s.simulateWave(2000, 600, 900, 720)
				s.advanceClock(2 * day)
				r := s.readWithBaseline("b")
				m := r.AgainstBaseline.Metrics[0]
				if m.Results[1].Comparison != nil {
					s.t.Error("the baseline is compared with itself")
				}
				c := *m.Results[2].Comparison
				if lift := c.Lift.Estimate.Value; math.Abs(lift+0.2) > 1e-9 || r.Find(m, c) != content.Worse || c.Likely.Value > 0.01 {
					s.t.Errorf("c against b: lift %v, %s, chance %v; want -20 %% and worse", lift, r.Find(m, c), c.Likely)
				}
				if got := r.Find(m, *m.Results[0].Comparison); got != content.Worse {
					s.t.Errorf("the control against b is %s, want worse", got)
				}
			})
		})
	}
}

func TestBaseline_withholdsAFixedHorizonTest(t *testing.T) {
	t.Parallel()
	s := newStory(t, func(d *experiment.Definition) { d.FixedHorizon = true })
	s.simulateWave(2000, 100, 300)
	if c := s.readWithBaseline("b").AgainstBaseline.Metrics[0].Results[0].Comparison; c.Withheld != content.NotYet || c.Likely.Defined {
		t.Errorf("a running fixed-horizon test has a result: %+v", c)
	}
	s.moveToState(experiment.StateStopped)
	if c := s.readWithBaseline("b").AgainstBaseline.Metrics[0].Results[0].Comparison; !c.Decided() {
		t.Errorf("a stopped fixed-horizon test has no result: %+v", c)
	}
}

func TestBaseline_unknownTreatment(t *testing.T) {
	t.Parallel()
	s := newStory(t, nil)
	_, err := s.ReportWith(t.Context(), "button", report.Settings{Baseline: "x"})
	if invalid, ok := errors.AsType[*experiment.InvalidError](err); !ok || invalid.Field != "baseline" || invalid.Reason != `the run has no treatment "x": choose one of a, b` {
		t.Errorf("error = %v", err)
	}
}
