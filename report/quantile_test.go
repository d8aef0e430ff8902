package report_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/content"
)

// withRoundsMetrics defines a fixed-horizon test with metrics of the event rounds.
func withRoundsMetrics(metrics ...experiment.Metric) func(*experiment.Definition) {
	for i := range metrics {
		metrics[i].Key, metrics[i].Event = fmt.Sprint("m", i), "rounds"
	}
	return func(d *experiment.Definition) { d.FixedHorizon, d.Metrics = true, metrics }
}

// reportValues gives each treatment n units, with the events that valuesOf returns, and returns the report after the stop.
func (s *story) reportValues(n int, valuesOf func(treatment string, unit int) []float64) report.Report {
	s.t.Helper()
	var events []experiment.Event
	for _, treatment := range []string{"a", "b"} {
		ids := units(treatment, n)
		s.importExposures(s.t, treatment, s.now(), ids...)
		for i, id := range ids {
			for _, value := range valuesOf(treatment, i) {
				events = append(events, newRoundsEvent(id, s.now().Add(time.Minute), value))
			}
		}
	}
	s.importEvents(s.t, events...)
	s.advanceClock(time.Hour)
	s.moveToState(experiment.StateStopped)
	return s.readReport(s.t)
}

// The medians of 149 and of 151 fives among 300 ratings are 4 and 5, but the shares hardly differ.
func TestQuantile_ofTiedValues(t *testing.T) {
	t.Parallel()
	runOnBothEngines(t, withRoundsMetrics(experiment.Metric{Kind: experiment.MetricQuantile, Quantile: 0.5}), func(s *story) {
		r := s.reportValues(300, func(treatment string, unit int) []float64 {
			if unit < 149 || unit < 151 && treatment == "b" {
				return []float64{5}
			}
			return []float64{4}
		})
		c := r.Metrics[0].Results[1].Comparison
		if r.Winner != "" || c.Difference.Estimate.Value != 1 || c.Decisive.Value < 0.8 || c.Intervals.Difference.Low != -1 || c.Intervals.Difference.High != 1 {
			s.t.Errorf("%s\n%+v, want no winner, and a difference of 1 with the interval -1 to 1", r.Answer, c)
		}
	})
}

func TestReport_detectsConstantValues(t *testing.T) {
	t.Parallel()
	metrics := withRoundsMetrics(
		experiment.Metric{Kind: experiment.MetricMean, LowerIsBetter: true},
		experiment.Metric{Kind: experiment.MetricQuantile, Quantile: 0.95, LowerIsBetter: true, Guardrail: true, Margin: 0.1})
	runOnBothEngines(t, metrics, func(s *story) {
		r := s.reportValues(20, func(treatment string, _ int) []float64 { return map[string][]float64{"a": {1}, "b": {30}}[treatment] })
		const assignments = 137_846_528_820 // of 20 among 40 units
		for _, m := range r.Metrics {
			if c := *m.Results[1].Comparison; r.Find(m, c) != content.Worse || math.Abs(c.Decisive.Value*assignments-2) > 1e-6 {
				s.t.Errorf("%s: %s, p = %v", m.Kind, m.Answer, c.Decisive)
			}
		}
	})
}

// Repeating each unit's value adds no information. The values are 1 to 400, so each median has a standard error of 10, and the
// difference has a margin of error of 1.96 · 10 · √2 = 27.7. Ties round it up.
func TestQuantile_countsUnitsRatherThanEvents(t *testing.T) {
	t.Parallel()
	for _, repeats := range []int{1, 5} {
		t.Run(fmt.Sprint(repeats, " events per unit"), func(t *testing.T) {
			t.Parallel()
			runOnBothEngines(t, withRoundsMetrics(experiment.Metric{Kind: experiment.MetricQuantile, Quantile: 0.5}), func(s *story) {
				r := s.reportValues(400, func(_ string, unit int) []float64 { return slices.Repeat([]float64{float64(unit + 1)}, repeats) })
				if i := r.Metrics[0].Results[1].Comparison.Intervals.Difference; i.High < 27.5 || i.High > 29.5 || math.Abs(i.Low+i.High) > 0.1 {
					s.t.Errorf("the interval of the difference is %+v, want about -28 to 28", i)
				}
			})
		})
	}
}

func TestReport_saysWhyThereIsNoResult(t *testing.T) {
	t.Parallel()
	p99, capped := experiment.Metric{Kind: experiment.MetricQuantile, Quantile: 0.99}, experiment.Metric{Kind: experiment.MetricMean, CapQuantile: 0.95}
	for want, c := range map[string]struct {
		metric      experiment.Metric
		first, rest float64 // the value of each treatment's first unit, and the factor for the values of the other units
	}{
		"no verdict for b: too few units have values beyond the quantile": {p99, 1, 1},
		"no verdict for b: a few units make up most":                      {experiment.Metric{Kind: experiment.MetricMean}, 1e6, 1},
		"less than 5 % of the units have a value above 0":                 {capped, 1, -1},
		"no unit has a value above 0":                                     {capped, -1, -1},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			r := newStory(t, withRoundsMetrics(c.metric)).reportValues(50, func(_ string, unit int) []float64 {
				if unit == 0 {
					return []float64{c.first}
				}
				return []float64{c.rest * float64(unit)}
			})
			if got := strings.Join(append(r.Notes(r.Metrics[0]), r.Answer), "\n"); !strings.Contains(got, want) {
				t.Errorf("the report says:\n%s", got)
			}
		})
	}
}
