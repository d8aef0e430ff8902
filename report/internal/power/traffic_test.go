package power

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats/figure"
)

func atHour(hour int) time.Time { return time.Date(2026, 3, 1, hour, 0, 0, 0, time.UTC) }

// newPastRun returns a run that has lasted for a number of hours. The run is paused and resumed in turn at the hours in changes.
func newPastRun(hours int, unitsAt func(hour int) int64, changes ...int) *PastExperiment {
	p := &PastExperiment{Horizon: atHour(hours), Experiment: experiment.Experiment{
		Definition: experiment.Definition{Key: "button", Treatments: []experiment.Treatment{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}}},
		Run:        &experiment.Run{No: 1, StartedAt: atHour(0)}, State: experiment.StateRunning, UpdatedAt: atHour(0),
	}}
	for hour := range hours {
		if units := unitsAt(hour); units > 0 {
			p.HourlyNewUnits = append(p.HourlyNewUnits, Newcomers{atHour(hour), units})
		}
	}
	versions := []experiment.Version{{Experiment: p.Experiment}}
	for i, hour := range changes {
		e := p.Experiment
		e.State, e.UpdatedAt = []experiment.State{experiment.StatePaused, experiment.StateRunning}[i%2], atHour(hour)
		versions = append(versions, experiment.Version{Experiment: e})
	}
	p.RecordEnrollment(versions, atHour(hours))
	return p
}

func countIf(condition bool, units int64) int64 {
	if condition {
		return units
	}
	return 0
}

func TestAnalyze_measuresTrafficWhileTheRunEnrolled(t *testing.T) {
	t.Parallel()
	const week = 7 * 24
	steady := func(int) int64 { return 10 }
	for name, tt := range map[string]struct {
		hours       int
		unitsAt     func(hour int) int64
		changes     []int
		week, month float64
		note        string
	}{
		"six hours":                       {6, steady, nil, 1680, 6720, "only 6 hours"},
		"a partial second day":            {36, steady, nil, 1680, 6720, "only 1 day of"},
		"a partial last day":              {week + 5, steady, nil, 1680, 6720, "for 7 days"},
		"an enrollment that ended":        {4 * week, func(h int) int64 { return countIf(h < week+3, 10) }, nil, 1680, 6720, "excludes 20 days"},
		"stragglers after the end":        {4 * week, func(h int) int64 { return countIf(h < week, 10) + countIf(h%50 == 0, 1) }, nil, 1680, 6720, "excludes 21 days"},
		"a tester before the launch":      {4 * week, func(h int) int64 { return countIf(h == 0, 1) + countIf(h >= 2*week, 10) }, nil, 1680, 6720, "excludes 14 days"},
		"daily testers before the launch": {4 * week, func(h int) int64 { return countIf(h%24 == 0 && h < 2*week, 2) + countIf(h >= 2*week, 10) }, nil, 1700, 6720, "excludes 14 days"},
		"a pause":                         {3 * week, func(h int) int64 { return countIf(h < 72 || h >= 72+week, 10) }, []int{72, 72 + week}, 1680, 6720, "excludes 7 days"},
		"a mailing":                       {4 * week, func(h int) int64 { return countIf(h == 0, 1500) }, nil, 1500, 1500, "no new units on 27 of its 28 days"},
		"yesterday's mailing":             {30, func(h int) int64 { return countIf(h == 0, 1500) }, nil, 1500, 1500, "only 1 day of"},
		"a mailing that fades":            {4 * week, func(h int) int64 { return 32 >> (h / 24) }, nil, 1512, 1512, "no new units on 22"},
		"a weekly mailing":                {4 * week, func(h int) int64 { return countIf(h%week == 0, 1000) }, nil, 1000, 4000, "no new units on 24"},
		"a late burst":                    {4 * week, func(h int) int64 { return 1 + countIf(h == 3*week, 5000) }, nil, 168, 5672, "for 28 days"},
		"working days":                    {2 * week, func(h int) int64 { return countIf(h%week < 120 && h%24 < 8, 10) }, nil, 400, 1600, "no new units on 4"},
	} {
		for _, isImported := range []bool{false, true} {
			p := newPastRun(tt.hours, tt.unitsAt, tt.changes...)
			if isImported {
				if p.Run.StartedAt = atHour(tt.hours); !strings.Contains(tt.note, "excludes") && name != "a mailing" {
					continue // The time after an imported history says nothing about its traffic.
				}
			}
			got, err := p.Analyze(content.PowerQuery{Experiment: "button", Days: 7, Rate: new(0.1)})
			if err != nil {
				t.Fatal(err)
			}
			first, fourth := float64(got.After[0].Units), float64(got.After[2].Units)
			if math.Abs(first/tt.week-1) > 0.02 || math.Abs(fourth/tt.month-1) > 0.02 || !strings.Contains(strings.Join(got.Notes, " "), tt.note) {
				t.Errorf("%s (imported: %t): %g and %g units after 1 and 4 weeks, want %g and %g; the notes are %q, want %q",
					name, isImported, first, fourth, tt.week, tt.month, got.Notes, tt.note)
			}
		}
	}
}

// The layer has 100 new units an hour throughout.
func TestAnalyze_scalesTrafficByItsShare(t *testing.T) {
	t.Parallel()
	const week = 7 * 24
	for name, tt := range map[string]struct {
		hours, changeAt, before, after int
	}{
		"a week at each share": {2 * week, week, 1000, 10000},
		"a recent step":        {2 * week, 2*week - 1, 1000, 10000},
		"a step at this time":  {2 * week, 2 * week, 1000, 10000},
		"a lowered share":      {3 * week, week, 5000, 500},
		"a long low share":     {4 * week, 48, 5000, 2000},
	} {
		for _, isRamp := range []bool{true, false} {
			p := newPastRun(tt.hours, func(h int) int64 {
				return countIf(h < tt.changeAt, int64(tt.before-tt.after)/100) + int64(tt.after)/100
			})
			first, second := p.Experiment, p.Experiment
			first.Slots, second.Slots, second.UpdatedAt = []experiment.SlotRange{{To: tt.before}}, []experiment.SlotRange{{To: tt.after}}, atHour(tt.changeAt)
			versions := []experiment.Version{{Experiment: first}, {Experiment: second}}
			if isRamp {
				first.Slots = []experiment.SlotRange{{To: experiment.SlotCount}}
				first.Ramp = []experiment.RampStep{{At: atHour(0), Slots: tt.before}, {At: atHour(tt.changeAt), Slots: tt.after}}
				versions = []experiment.Version{{Experiment: first}}
			}
			p.RecordEnrollment(versions, atHour(tt.hours))
			got, err := p.Analyze(content.PowerQuery{Experiment: "button", Days: 7, Rate: new(0.1), Traffic: 1})
			if err != nil {
				t.Fatal(err)
			}
			if first, fourth := got.After[0].Units, got.After[2].Units; first != 100*week || fourth != 400*week {
				t.Errorf("%s (ramp: %t): %d and %d units after 1 and 4 weeks, want %d and %d", name, isRamp, first, fourth, 100*week, 400*week)
			}
		}
	}
}

// newCountMetric returns a count with the given mean. It has an adjustment if reduction is above 0.
func newCountMetric(mean, reduction float64) content.Metric {
	control := content.Result{Units: 500, Value: figure.Of(mean), Variance: figure.Of(mean)}
	treatment := control
	if treatment.Comparison = new(content.Comparison); reduction > 0 {
		treatment.Comparison.Adjusted = &content.Adjusted{Reduction: figure.Of(reduction)}
	}
	m := experiment.Metric{Key: "visits", Kind: experiment.MetricCount}
	return content.Metric{Metric: m.Key, Kind: m.Kind, DefinedAs: &m, Results: []content.Result{control, treatment}}
}

func TestAnalyze_explainsItsFigures(t *testing.T) {
	t.Parallel()
	for want, tt := range map[string]struct {
		hours, days int
		reduction   float64 // of each day; the whole run has none
		window      *experiment.Window
	}{
		"The stated baseline is for a run of 7 days":                         {hours: 240, days: 7},
		"did not enroll for 47 days, so the stated baseline is from 10 days": {hours: 240, days: 47},
		"did not enroll for 28 days, so the stated baseline is from 6 hours": {hours: 6, days: 28},
		"correlation of 0.1 (as measured for visits)":                        {hours: 240, days: 7, reduction: 0.01},
		"only an example: xpd has measured no saving for visits":             {hours: 240, days: 7},
		"has not ended for any unit. Plan for more than 7 days":              {hours: 240, days: 7, window: &experiment.Window{ToHours: 168}},
	} {
		p := newPastRun(tt.hours, func(int) int64 { return 10 })
		p.metric, p.exposed = new(newCountMetric(10, 0)), 1000
		p.metric.DefinedAs.Window = tt.window
		for i := range tt.hours/24 + 1 {
			p.days = append(p.days, analysis.MetricSoFar{Metric: newCountMetric(float64(i+1), tt.reduction), Exposed: 1000})
		}
		got, err := p.Analyze(content.PowerQuery{Experiment: "button", Days: tt.days})
		if err != nil {
			t.Fatal(err)
		}
		if text := got.Answer + got.Savings[0].How + strings.Join(got.Notes, " "); !strings.Contains(text, want) {
			t.Errorf("%s\nwant %q", text, want)
		}
	}
}

func TestMeasureTraffic_countsAYoungRunFromItsStart(t *testing.T) {
	t.Parallel()
	p := newPastRun(1, func(int) int64 { return 10 })
	p.Run.StartedAt = atHour(0).Add(50 * time.Minute)
	if got := p.measureTraffic().observed; got != 10*time.Minute {
		t.Errorf("the traffic was observed for %v, want 10 minutes", got)
	}
}
