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

func newRampedExperiment() experiment.Experiment {
	return experiment.Experiment{
		State: experiment.StateRunning, Version: 3,
		Definition: experiment.Definition{
			Key: "button", Ramp: []experiment.RampStep{{Slots: 100}},
			Treatments: []experiment.Treatment{{Key: "blue", Control: true, Weight: 1}, {Key: "green", Weight: 1}},
			Metrics:    []experiment.Metric{{Key: "sales"}, {Key: "returns", LowerIsBetter: true, Guardrail: true}},
		},
	}
}

// newReport returns a report whose SRM check has the chi-square statistic chi, and whose metrics have the z-score z.
func newReport(chi, z float64) content.Report {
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
	capped := newRampedExperiment()
	capped.Ramp, capped.MaxUnits = nil, 10_000
	free := newRampedExperiment()
	free.Ramp = nil
	tests := map[string]struct {
		e    experiment.Experiment
		r    content.Report
		want string
	}{
		"no problem":                {newRampedExperiment(), newReport(3, 1), ""},
		"an imbalance by chance":    {newRampedExperiment(), newReport(9, 0), ""},
		"a sample ratio mismatch":   {newRampedExperiment(), newReport(40, 0), "sample ratio mismatch"},
		"more returns":              {newRampedExperiment(), newReport(0, 6), "returns is worse in green"},
		"fewer returns, less sales": {newRampedExperiment(), newReport(0, -6), ""},
		"without a ramp":            {free, newReport(40, 6), ""},
		"the unit limit is reached": {capped, newReport(0, 0), "10000 units"},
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

type singleExperimentStore struct {
	experiment.Experiment
	paused chan int64
}

func (o singleExperimentStore) Experiments(context.Context) ([]experiment.Experiment, error) {
	return []experiment.Experiment{o.Experiment}, nil
}

func (o singleExperimentStore) StepExperiment(_ context.Context, _ string, s experiment.Step, version int64) (experiment.Experiment, error) {
	if s.To == experiment.StatePaused {
		o.paused <- version
	}
	return o.Experiment, nil
}

func TestRun(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	o := singleExperimentStore{newRampedExperiment(), make(chan int64)}
	done := make(chan error, 1)
	go func() {
		done <- autopause.Run(ctx, autopause.Options{
			Experiments: o, Here: func() bool { return true }, Every: time.Millisecond, Logger: slog.New(slog.DiscardHandler),
			Report: func(context.Context, string) (content.Report, error) { return newReport(40, 0), nil },
		})
	}()
	if version := <-o.paused; version != 3 {
		t.Errorf("paused version %d, want the version that was evaluated", version)
	}
	go func() { // Run may be about to pause the experiment again, so drain the channel.
		for range o.paused {
		}
	}()
	cancel()
	if err := <-done; err != nil {
		t.Errorf("Run() = %v", err)
	}
	close(o.paused)
}
