package power

import (
	"math"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// In a fixed population with varying visit rates, a forecast from the first two weeks predicts the next two weeks better than a linear
// extrapolation of the last week.
func TestForecast(t *testing.T) {
	t.Parallel()
	const people, days = 1e5, 14
	for _, often := range []struct{ visits, alike float64 }{{0.05, 1}, {0.2, 0.5}, {1, 2}} { // the mean visits per day, and the shape of their gamma distribution
		seen := func(day float64) float64 {
			return people * (1 - math.Pow(1+day*often.visits/often.alike, -often.alike))
		}
		curve := make([]float64, days)
		for i := range curve {
			curve[i] = seen(float64(i + 1))
		}
		truth, line := seen(2*days), 2*seen(days)-seen(days/2)+seen(days)-seen(days/2)
		got := float64(forecast(curve, 1)[2*days-1])
		if got < truth*0.98 || got > truth*1.13 || math.Abs(got-truth) > 0.6*math.Abs(line-truth) {
			t.Errorf("%+v: forecast %.0f, want %.0f; a straight line has %.0f", often, got, truth, line)
		}
	}
	for name, tt := range map[string]struct {
		seen []float64
		day  int
		want int64
	}{
		"observed days are unchanged": {[]float64{10, 15, 18, 20}, 2, 7},
		"one day":                     {[]float64{10}, 30, 150},
		"no more new units":           {[]float64{10, 20, 20, 20}, 300, 10},
		"constant enrollment":         {[]float64{10, 20, 30, 40}, 100, 500},
		"growing enrollment":          {[]float64{1, 2, 4, 40}, 8, 40},
		"a late start":                {[]float64{0, 0, 0, 40}, 8, 40},
	} {
		if got := forecast(tt.seen, 0.5)[tt.day-1]; got != tt.want {
			t.Errorf("%s: %d by day %d, want %d", name, got, tt.day, tt.want)
		}
	}
}

// versionHistory lists the versions of an experiment.
type versionHistory []experiment.Version

// Days on which the experiment could not enroll units do not count toward the traffic estimate.
func TestEnrolled(t *testing.T) {
	t.Parallel()
	day := func(n int) time.Time { return time.Date(2026, 3, n, 0, 0, 0, 0, time.UTC) }
	run := experiment.Run{ID: 2, StartedAt: day(1)}
	version := func(at int, s experiment.State, slots int, ramp ...experiment.RampStep) experiment.Version {
		d := experiment.Definition{Key: "button", Slots: []experiment.SlotRange{{From: 0, To: slots}}, Ramp: ramp}
		return experiment.Version{Experiment: experiment.Experiment{Definition: d, State: s, Run: &run, UpdatedAt: day(at)}}
	}
	old := version(1, experiment.StateRunning, 10_000)
	old.Run = &experiment.Run{ID: 1}
	off := version(6, experiment.StateRunning, 1000)
	off.SwitchedOff = true
	const running, paused, stopped = experiment.StateRunning, experiment.StatePaused, experiment.StateStopped
	for name, tt := range map[string]struct {
		versions versionHistory
		share    float64
		until    int
	}{
		"running":               {versionHistory{old, version(1, running, 5000)}, 0.5, 20},
		"paused, then stopped":  {versionHistory{version(1, running, 5000), version(4, paused, 5000), version(9, stopped, 5000)}, 0.5, 4},
		"resumed after a pause": {versionHistory{version(1, running, 5000), version(4, paused, 5000), version(9, running, 5000)}, 0.5, 20},
		"slots reduced":         {versionHistory{version(1, running, 5000), version(4, running, 1000)}, 0.5, 20},
		"switched off":          {versionHistory{version(1, running, 1000), off}, 0.1, 6},
		"ramp in progress": {
			versionHistory{version(1, running, 5000, experiment.RampStep{At: day(2), Slots: 100}, experiment.RampStep{At: day(25), Slots: 5000})}, 0.01, 20,
		},
	} {
		p := PastExperiment{Experiment: tt.versions[len(tt.versions)-1].Experiment}
		p.RecordEnrollment(tt.versions, day(20))
		if p.share != tt.share || !p.until.Equal(day(tt.until)) {
			t.Errorf("%s: %g of the layer until %s, want %g until day %d", name, p.share, p.until.Format(time.DateOnly), tt.share, tt.until)
		}
	}
}

// An effect of half a standard deviation needs 126 units that contribute to the metric and whose window has closed.
func TestAnalyze_countsContributingUnits(t *testing.T) {
	t.Parallel()
	begin := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for name, tt := range map[string]struct {
		metric      experiment.Metric
		units       int64 // per treatment
		days, needs int
	}{
		"a mean": {experiment.Metric{}, 500, 1, 126},
		"a ratio to which half of the units contribute": {experiment.Metric{Per: "visit"}, 250, 1, 252},
		"a window of ten days":                          {experiment.Metric{Window: &experiment.Window{ToHours: 240}}, 500, 11, 126},
	} {
		tt.metric.Key, tt.metric.Kind = "m", experiment.MetricMean
		p := PastExperiment{
			Experiment: experiment.Experiment{
				Definition: experiment.Definition{
					Key: "button", Metrics: []experiment.Metric{tt.metric},
					Treatments: []experiment.Treatment{{Key: "green", Weight: 1}, {Key: "blue", Control: true, Weight: 1}},
				},
				Run: &experiment.Run{No: 1, StartedAt: begin},
			},
			HourlyNewUnits: []Newcomers{{begin, 1000}}, until: begin.AddDate(0, 0, 1), exposed: 1000,
			metric: &content.Metric{Metric: "m", Kind: tt.metric.Kind, DefinedAs: &tt.metric, Results: []content.Result{
				{Units: tt.units, Value: figure.Of(110), Variance: figure.Of(900)}, {Units: tt.units, Value: figure.Of(100), Variance: figure.Of(400)},
			}},
		}
		got, err := p.Analyze(content.PowerQuery{Experiment: "button", Lift: 0.1})
		if err != nil {
			t.Fatal(err)
		}
		if plan := got.Plan.FixedHorizon; plan.Units == nil || plan.Days == nil || *plan.Units != int64(tt.needs) || *plan.Days != tt.days {
			t.Errorf("%s: %s", name, got.Answer)
		}
	}
}
