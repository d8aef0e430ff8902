package power

import (
	"math"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// TestForecast: of people who come as often as they like, and whom nobody joins, the curve of the
// first two weeks tells more about the next two than its last week does.
func TestForecast(t *testing.T) {
	t.Parallel()
	const people, days = 1e5, 14
	for _, often := range []struct{ visits, alike float64 }{{0.05, 1}, {0.2, 0.5}, {1, 2}} { // a day; gamma distributed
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
		"what is known stays": {[]float64{10, 15, 18, 20}, 2, 7},
		"one day":             {[]float64{10}, 30, 150},
		"all have been seen":  {[]float64{10, 20, 20, 20}, 300, 10},
		"as many every day":   {[]float64{10, 20, 30, 40}, 100, 500},
		"more and more":       {[]float64{1, 2, 4, 40}, 8, 40},
		"a late beginning":    {[]float64{0, 0, 0, 40}, 8, 40},
	} {
		if got := forecast(tt.seen, 0.5)[tt.day-1]; got != tt.want {
			t.Errorf("%s: %d by day %d, want %d", name, got, tt.day, tt.want)
		}
	}
}

// past has the versions of every experiment.
type past []experiment.Version

// TestEnrolled: days on which nobody could join say nothing about the traffic.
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
		versions past
		share    float64
		until    int
	}{
		"it runs":                     {past{old, version(1, running, 5000)}, 0.5, 20},
		"it was paused, then stopped": {past{version(1, running, 5000), version(4, paused, 5000), version(9, stopped, 5000)}, 0.5, 4},
		"it went on after a pause":    {past{version(1, running, 5000), version(4, paused, 5000), version(9, running, 5000)}, 0.5, 20},
		"it gave up slots":            {past{version(1, running, 5000), version(4, running, 1000)}, 0.5, 20},
		"it is switched off":          {past{version(1, running, 1000), off}, 0.1, 6},
		"its ramp has not ended": {
			past{version(1, running, 5000, experiment.RampStep{At: day(2), Slots: 100}, experiment.RampStep{At: day(25), Slots: 5000})}, 0.01, 20,
		},
	} {
		p := PastExperiment{Experiment: tt.versions[len(tt.versions)-1].Experiment}
		p.RecordEnrollment(tt.versions, day(20))
		if p.share != tt.share || !p.until.Equal(day(tt.until)) {
			t.Errorf("%s: %g of the layer until %s, want %g until day %d", name, p.share, p.until.Format(time.DateOnly), tt.share, tt.until)
		}
	}
}

// TestCumulativeUnits: a day that is not over does not count, unless there is no other.
func TestCumulativeUnits(t *testing.T) {
	t.Parallel()
	at := func(hours int) time.Time { return time.Date(2026, 3, 1, hours, 0, 0, 0, time.UTC) }
	came := []Newcomers{{at(7), 4}, {at(30), 3}, {at(31), 2}, {at(24 + 24 + 9), 1}}
	for name, tt := range map[string]struct {
		started, until int // hours
		want           []float64
	}{
		"the third day goes on":                 {0, 60, []float64{7, 9}},
		"the first day goes on":                 {0, 10, []float64{7}},
		"nobody new for a week":                 {0, 7 + 5*24, []float64{7, 9, 10, 10, 10}},
		"the history of another system is over": {1000, 2000, []float64{7, 9, 10}},
	} {
		p := PastExperiment{HourlyNewUnits: came, until: at(tt.until), Experiment: experiment.Experiment{Run: &experiment.Run{StartedAt: at(tt.started)}}}
		got := p.cumulativeUnits()
		if len(got) != len(tt.want) || got[len(got)-1] != tt.want[len(got)-1] || got[0] != tt.want[0] {
			t.Errorf("%s: %v, want %v", name, got, tt.want)
		}
	}
}

// TestPrecedent: half a standard deviation takes 126 units, of those that have a part in the metric
// and whose window has ended.
func TestPrecedent(t *testing.T) {
	t.Parallel()
	begin := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for name, tt := range map[string]struct {
		metric      experiment.Metric
		units       int64 // of each treatment
		days, needs int
	}{
		"a mean":                            {experiment.Metric{}, 500, 1, 126},
		"a ratio in which half have a part": {experiment.Metric{Per: "visit"}, 250, 1, 252},
		"a window of ten days":              {experiment.Metric{Window: &experiment.Window{ToHours: 240}}, 500, 11, 126},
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
