package autopause_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/autopause"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/robust"
	"github.com/xpd-platform/xpd/stats/figure"
)

// sales holds the aggregates of one treatment's sales.
type sales struct{ units, buyers, sum, squares float64 }

func (s sales) result(treatment string) content.Result {
	mean := s.sum / s.units
	return content.Result{
		Treatment: treatment, Units: int64(s.units), Converted: int64(s.buyers),
		Value: figure.Of(mean), Variance: figure.Of((s.squares - s.sum*mean) / (s.units - 1)),
	}
}

func newSalesReport(control, treated sales) content.Report {
	a, b := control.result("blue"), treated.result("green")
	difference := b.Value.Value - a.Value.Value
	z := difference / math.Sqrt(a.Variance.Value/control.units+b.Variance.Value/treated.units)
	meanOf := func(r content.Result) robust.Mean {
		return robust.Mean{Units: r.Units, Value: r.Value.Value, Variance: r.Variance.Value}
	}
	b.Comparison = &content.Comparison{
		RobustP: robust.CompareMeans([]robust.Stratum[robust.Mean]{{Weight: 1, Control: meanOf(a), Treatment: meanOf(b)}}, 0.05).P,
		Test:    content.TestWelchT, P: figure.Of(math.Erfc(math.Abs(z) / math.Sqrt2)),
		Difference: figure.Effect{Estimate: figure.Of(difference)}, Lift: figure.Effect{Estimate: figure.Of(difference / a.Value.Value)},
	}
	return content.Report{Metrics: []content.Metric{{Metric: "sales", Results: []content.Result{a, b}}}}
}

// The simulated sales are skewed: 5 % of the units buy, and the amounts are log-normal. Each run is checked 200 times.
func TestHarms_areAlwaysValid(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		share, factor, margin float64 // green's share of the units, the factor on green's buyer rate, and the guardrail's margin
		runs                  int
		least, most           float64 // the bounds for the share of stopped runs
	}{
		"no harm":                    {0.5, 1, 0, 300, 0, 0.01},
		"no harm, a small treatment": {0.02, 1, 0, 300, 0, 0.01},
		"harm equal to the margin":   {0.5, 0.7, 0.3, 300, 0, 0.01},
		"half of the buyers":         {0.5, 0.5, 0, 50, 0.9, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e, rng, stopped := newRampedExperiment(), rand.New(rand.NewPCG(1, 2)), 0.0
			e.Ramp, e.Metrics = nil, []experiment.Metric{{Key: "sales", Guardrail: true, Margin: tt.margin, OnHarm: experiment.OnHarmSwitchOff}}
			add := func(s *sales, units, rate float64) {
				s.units += units
				for at := rng.ExpFloat64() / rate; at < units; at += rng.ExpFloat64() / rate {
					amount := math.Exp(rng.NormFloat64())
					s.buyers, s.sum, s.squares = s.buyers+1, s.sum+amount, s.squares+amount*amount
				}
			}
			for range tt.runs {
				var control, treated sales
				for range 200 {
					add(&control, 100*(1-tt.share), 0.05)
					add(&treated, 100*tt.share, 0.05*tt.factor)
					if len(autopause.Harms(e, newSalesReport(control, treated))) > 0 {
						stopped++
						break
					}
				}
			}
			if got := stopped / float64(tt.runs); got < tt.least || got > tt.most {
				t.Errorf("%.3f of the runs were stopped, want %v to %v", got, tt.least, tt.most)
			}
			t.Logf("%v of %d runs were stopped", stopped, tt.runs)
		})
	}
}

func TestHarms_coverEveryCurrency(t *testing.T) {
	t.Parallel()
	e := newRampedExperiment()
	e.Ramp, e.Metrics = nil, []experiment.Metric{{Key: "sales", Guardrail: true, OnHarm: experiment.OnHarmPause}}
	withBuyers := func(buyers float64) sales { return sales{100_000, buyers, 50 * buyers, 3000 * buyers} }
	for name, tt := range map[string]struct {
		euros, dollars float64 // green's buyers, against blue's 5,000 and 500
		want           int
	}{
		"no harm":                  {5000, 480, 0},
		"harm in the main one":     {4000, 500, 1},
		"harm in the second one":   {5000, 100, 1},
		"harm in both counts once": {4000, 100, 1},
	} {
		r := newSalesReport(withBuyers(5000), withBuyers(tt.euros))
		r.Metrics[0].Others = []content.InCurrency{{Currency: "USD", Results: newSalesReport(withBuyers(500), withBuyers(tt.dollars)).Metrics[0].Results}}
		if got := autopause.Harms(e, r); len(got) != tt.want {
			t.Errorf("%s: the harms are %v, want %d", name, got, tt.want)
		}
	}
}

func TestHarms_excludeMitigatedTreatments(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(*experiment.Experiment)
		want   int
	}{
		"no mitigation": {func(*experiment.Experiment) {}, 1},
		"emptied":       {func(e *experiment.Experiment) { e.Treatments[1].Emptied = true }, 0},
		"closed":        {func(e *experiment.Experiment) { e.Treatments[1].Weight = 0 }, 0},
		"closed, but the guardrail switches off": {func(e *experiment.Experiment) {
			e.Treatments[1].Weight, e.Metrics[1].OnHarm = 0, experiment.OnHarmSwitchOff
		}, 1},
		"switched off": {func(e *experiment.Experiment) { e.SwitchedOff = true }, 0},
	} {
		e := newRampedExperiment()
		tt.change(&e)
		if got := autopause.Harms(e, newReport(0, 6)); len(got) != tt.want {
			t.Errorf("%s: Harms() = %v, want %d", name, got, tt.want)
		}
	}
}

func TestHarms_ofASmallTreatment(t *testing.T) {
	t.Parallel()
	for returns, want := range map[int64]int{1: 0, 25: 1} {
		r := newReport(0, 10)
		results := r.Metrics[1].Results
		results[0].Units, results[0].Converted, results[1].Units, results[1].Converted = 20_000, 0, 200, returns
		if got := autopause.Harms(newRampedExperiment(), r); len(got) != want {
			t.Errorf("with %d returns against none: Harms() = %v, want %d", returns, got, want)
		}
	}
}
