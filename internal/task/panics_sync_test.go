package task_test

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/task"
)

func TestRunner_survivesPanics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var steps, stops, workerRuns, healthySteps atomic.Int64
		var workers task.Workers[string, int]
		logger := slog.New(slog.DiscardHandler)
		recorder := panics.NewRecorder(logger)
		runner := task.NewRunner(task.Options{IsPrimary: func() bool { return true }, Logger: logger, Panics: recorder},
			task.Task{
				Name: "broken", Interval: interval, Throttled: true,
				Step:     func(context.Context) error { steps.Add(1); panic("in the step") },
				Stop:     func() { stops.Add(1) },
				Findings: func() []finding.Finding { panic("in the findings") },
			},
			task.Task{
				Name: "sinks", Interval: interval, Stop: func() { workers.StopAll(); panic("in Stop") },
				Step: func(ctx context.Context) error {
					healthySteps.Add(1)
					if workers.RemoveFinished(); workers.Len() == 0 {
						workers.Start(ctx, "lake", 0, func(context.Context) { workerRuns.Add(1); panic("in the worker") })
					}
					return nil
				},
			})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute+interval/2) // A step must not coincide with the end.
		defer cancel()
		if err := runner.Run(ctx); err != nil {
			t.Fatal(err)
		}
		// Delays of 1, 2, 4, … 256 s allow ten attempts in ten minutes.
		if steps.Load() != 10 || stops.Load() != 11 || workerRuns.Load() != 10 || healthySteps.Load() < 1400 {
			t.Errorf("%d steps with %d stops, %d runs of the worker, and %d steps of the other task", steps.Load(), stops.Load(), workerRuns.Load(), healthySteps.Load())
		}
		if fs := recorder.Findings(); len(fs) != 1 || !strings.Contains(fs[0].Problem, "task broken (in the step), task sinks (in Stop), task sinks, worker lake (in the worker)") {
			t.Errorf("Findings() = %+v, want all three panics", fs)
		}
		if fs := runner.Findings(); len(fs) > 0 {
			t.Errorf("the stopped runner reports %+v", fs)
		}
	})
}
