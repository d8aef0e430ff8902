package autopause_test

import (
	"context"
	"log/slog"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/autopause"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

func ramped() experiment.Experiment {
	return experiment.Experiment{
		State: experiment.StateRunning, Version: 3,
		Definition: experiment.Definition{
			Key: "button", Ramp: []experiment.RampStep{{Slots: 100}},
			Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
			Metrics:    []experiment.Metric{{Key: "sales"}, {Key: "returns", LowerIsBetter: true, Guardrail: true}},
		},
	}
}

// found returns a report whose split has a chi-square statistic, and whose returns have a z.
func found(chi, z float64) content.Report {
	compared := func(key string, lower bool) content.Metric {
		return content.Metric{Metric: key, LowerIsBetter: lower, Results: []content.Result{
			{Treatment: "blue", Units: 5000, Converted: 500},
			{Treatment: "green", Units: 5000, Converted: 500, Comparison: &content.Comparison{
				P: figure.Of(math.Erfc(math.Abs(z) / math.Sqrt2)), Difference: figure.Effect{Estimate: figure.Of(z / 100)},
			}},
		}}
	}
	return content.Report{
		Treatments: []content.Treatment{{Assigned: 5000, Exposed: 5000}, {Assigned: 5000, Exposed: 5000}},
		SRM:        content.SRM{ChiSquare: figure.ChiSquare{Statistic: figure.Of(chi), DF: 1}},
		Metrics:    []content.Metric{compared("sales", false), compared("returns", true)},
	}
}

func TestWhy(t *testing.T) {
	t.Parallel()
	capped := ramped()
	capped.Ramp, capped.MaxUnits = nil, 10_000
	free := ramped()
	free.Ramp = nil
	tests := map[string]struct {
		e    experiment.Experiment
		r    content.Report
		want string
	}{
		"all is well":               {ramped(), found(3, 1), ""},
		"a split by chance":         {ramped(), found(9, 0), ""},
		"a broken split":            {ramped(), found(40, 0), "sample ratio mismatch"},
		"more returns":              {ramped(), found(0, 6), "returns is worse in green"},
		"fewer returns, less sales": {ramped(), found(0, -6), ""},
		"without a ramp":            {free, found(40, 6), ""},
		"all units that it wants":   {capped, found(0, 0), "10000 units"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := autopause.Why(tt.e, tt.r)
			for _, h := range autopause.Harms(tt.e, tt.r) {
				got += h.String()
			}
			if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
				t.Errorf("Why() = %q, want %q", got, tt.want)
			}
		})
	}
}

type one struct {
	experiment.Experiment
	paused chan int64
}

func (o one) Experiments(context.Context) ([]experiment.Experiment, error) {
	return []experiment.Experiment{o.Experiment}, nil
}

func (o one) StepExperiment(_ context.Context, _ string, s experiment.Step, version int64) (experiment.Experiment, error) {
	if s.To == experiment.StatePaused {
		o.paused <- version
	}
	return o.Experiment, nil
}

func TestRun(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	o := one{ramped(), make(chan int64)}
	done := make(chan error, 1)
	go func() {
		done <- autopause.Run(ctx, autopause.Options{
			Experiments: o, Here: func() bool { return true }, Every: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
			Report: func(context.Context, string) (content.Report, error) { return found(40, 0), nil },
		})
	}()
	if version := <-o.paused; version != 3 {
		t.Errorf("paused version %d, want the one that was looked at", version)
	}
	go func() { // it may be about to pause it again
		for range o.paused {
		}
	}()
	cancel()
	if err := <-done; err != nil {
		t.Errorf("Run() = %v", err)
	}
	close(o.paused)
}
