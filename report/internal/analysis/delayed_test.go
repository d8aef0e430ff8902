package analysis

import (
	"context"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// simulatedUnit is exposed at some time, and may convert later.
type simulatedUnit struct {
	treatment          int16
	exposed, converted time.Time // converted is zero if the unit never converts.
}

// simulatedRun is a Source and a LookSource of a conversion without a window.
type simulatedRun struct {
	Source // The Source is nil, because the test requests no segments, days or quantiles.

	units             []simulatedUnit // sorted by exposure time
	exposures, events time.Time
}

func (s simulatedRun) Strata() Strata { return nil }

func (s simulatedRun) IsMissing(experiment.Metric) bool { return false }

func (s simulatedRun) Caps(context.Context, experiment.Metric, int64) (Caps, error) {
	return Caps{}, nil
}

func (s simulatedRun) NeverReceived(context.Context, experiment.Metric) (string, error) {
	return "", nil
}

func (s simulatedRun) countUnits() (exposed, converted [2]int64) {
	for _, u := range s.units {
		if u.exposed.After(s.exposures) {
			break
		}
		if exposed[u.treatment]++; !u.converted.IsZero() && !u.converted.After(s.events) {
			converted[u.treatment]++
		}
	}
	return exposed, converted
}

func (s simulatedRun) Counts(context.Context) ([]Count, error) {
	n, _ := s.countUnits()
	return []Count{{Assigned: n[0], Exposed: n[0]}, {Treatment: 1, Assigned: n[1], Exposed: n[1]}}, nil
}

func (s simulatedRun) Sums(context.Context, experiment.Metric, Caps) (rows []SumsRow, _ error) {
	_, converted := s.countUnits()
	for i, n := range converted {
		sum := strconv.FormatInt(n, 10)
		rows = append(rows, SumsRow{Treatment: int16(i), Counted: n, Converted: n, Sum: sum, Squares: sum})
	}
	return rows, nil
}

func (s simulatedRun) Milestones(_ context.Context, sizes []int64) (cuts []Milestone, _ error) {
	for _, size := range sizes {
		if at := s.units[size-1].exposed; !at.After(s.exposures) {
			cuts = append(cuts, Milestone{At: at, LastExposure: at, Units: size})
		}
	}
	return cuts, nil
}

func (s simulatedRun) Through(exposures, events time.Time) Source {
	s.exposures, s.events = exposures, events
	return s
}

func (simulatedRun) ReceivedSince(context.Context, time.Time, time.Time, time.Time) (bool, error) {
	return false, nil
}

// delayedCase is a planned run of 2,000 units without an effect. Times are in days.
type delayedCase struct {
	name          string
	enrolment     float64 // the time until the planned number of units is enrolled
	delay         float64 // the mean time to a conversion
	stop, traffic float64 // the time of the stop, and the total traffic as a multiple of the planned size
}

// hasVerdict simulates one run, and reports whether any of its analyses gives a verdict.
func (c delayedCase) hasVerdict(t *testing.T, random *rand.Rand) bool {
	t.Helper()
	const size = 2000
	start := time.Unix(1e9, 0)
	after := func(from time.Time, days float64) time.Time { return from.Add(Hours(24 * days)) }
	s := simulatedRun{units: make([]simulatedUnit, int(size*c.traffic)), exposures: after(start, c.stop), events: after(start, c.stop)}
	for i := range s.units {
		u := &s.units[i]
		u.treatment, u.exposed = int16(random.IntN(2)), after(start, c.enrolment*float64(i+1)/size)
		if random.Float64() < 0.3 {
			u.converted = after(u.exposed, c.delay*random.ExpFloat64())
		}
	}
	e := newTwoArmExperiment(experiment.Metric{Key: "bought", Kind: experiment.MetricConversion})
	e.PlannedUnits, e.Run = size, &experiment.Run{StartedAt: start, StoppedAt: s.events}
	interim, err := ComputeInterimAnalyses(t.Context(), s, e, Interim{}, s.events)
	if err != nil {
		t.Fatal(err)
	}
	d, r := NewDesign(e, []Weight{{Weight: 1}, {Treatment: 1, Weight: 1}}), content.Report{Alpha: experiment.DefaultAlpha, StoppedAt: &s.events}
	if err := d.Fill(t.Context(), s, interim, content.Settings{}, &r); err != nil {
		t.Fatal(err)
	}
	if !r.Metrics[0].Results[1].Comparison.Decided() {
		t.Fatalf("the run was not tested: %+v", r.Metrics[0])
	}
	return r.Metrics[0].Direction(*r.Metrics[0].Results[1].Comparison, experiment.DefaultAlpha) != 0
}

// Without an effect, 5 % of planned runs get a verdict at an interim analysis or at the stop, regardless of the delay of the outcomes
// and the time of the stop. XPD_BENCH=stats simulates more runs.
func TestPlan_typeIErrorWithDelayedOutcomes(t *testing.T) {
	t.Parallel()
	runs := 40
	if os.Getenv("XPD_BENCH") == "stats" {
		runs = 1500
	}
	cases := []delayedCase{
		{name: "outcomes within hours", enrolment: 8, delay: 0.2, stop: 9.5, traffic: 1.2},
		{name: "outcomes after a week", enrolment: 8, delay: 7, stop: 9.5, traffic: 1.2},
		{name: "newsletter", enrolment: 0.01, delay: 1, stop: 7, traffic: 1},
		{name: "stopped early", enrolment: 8, delay: 3, stop: 5.5, traffic: 1},
		{name: "stopped in the follow-up", enrolment: 2, delay: 3, stop: 2.9, traffic: 1.5},
		{name: "three times the plan", enrolment: 8, delay: 3, stop: 24, traffic: 3},
	}
	all := 0
	check := func(name string, wrong, of int) {
		standardError := math.Sqrt(experiment.DefaultAlpha * (1 - experiment.DefaultAlpha) / float64(of))
		rate := float64(wrong) / float64(of)
		t.Logf("%-25s %5d runs, false verdicts %.2f %% (standard error %.2f %%)", name, of, 100*rate, 100*standardError)
		if math.Abs(rate-experiment.DefaultAlpha) > 3*standardError {
			t.Errorf("%s: the type I error is not 5 %%", name)
		}
	}
	for i, c := range cases {
		random, wrong := rand.New(rand.NewPCG(7, uint64(i))), 0
		for range runs {
			if c.hasVerdict(t, random) {
				wrong++
			}
		}
		check(c.name, wrong, runs)
		all += wrong
	}
	check("all", all, runs*len(cases))
}
