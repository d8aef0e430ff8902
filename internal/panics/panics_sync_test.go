package panics_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/internal/panics"
)

func TestRestart_backsOffAndReports(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		recorder := panics.NewRecorder(slog.New(slog.NewTextHandler(&log, nil)))
		errFinal, started := errors.New("final"), time.Now()
		var starts []time.Duration
		err := panics.Restart(panics.NewContext(t.Context(), recorder), "example", func(context.Context) error {
			if starts = append(starts, time.Since(started)); len(starts) < 4 {
				panic("bad\nrow")
			}
			return errFinal
		})
		if want := []time.Duration{0, time.Second, 3 * time.Second, 7 * time.Second}; !errors.Is(err, errFinal) || !slices.Equal(starts, want) {
			t.Errorf("Restart() = %v with starts at %v, want the worker's error and starts at %v", err, starts, want)
		}
		if strings.Count(log.String(), panics.LogMessage) != 1 || !strings.Contains(log.String(), "panics_sync_test.go") {
			t.Errorf("want one log line with the stack trace, got %s", log.String())
		}
		time.Sleep(15 * time.Minute)
		if fs := recorder.Findings(); len(fs) != 1 || fs[0].Code != "XPD-D072" || !strings.Contains(fs[0].Problem, "example (bad row)") {
			t.Errorf("Findings() = %+v, want the panic", fs)
		}
		time.Sleep(15 * time.Minute)
		if fs := recorder.Findings(); len(fs) > 0 {
			t.Errorf("Findings() = %+v half an hour after the last panic", fs)
		}
	})
}

func TestLoop_endsDuringTheBackoff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(panics.NewContext(t.Context(), panics.NewRecorder(slog.New(slog.DiscardHandler))), time.Hour)
		defer cancel()
		started := time.Now()
		panics.Loop(ctx, "example", func(context.Context) { panic("always") })
		if took := time.Since(started); took != time.Hour {
			t.Errorf("Loop() returned after %v, want it to end with its context", took)
		}
	})
}

func TestCatch_needsARecorder(t *testing.T) {
	t.Parallel()
	defer func() {
		if recover() == nil {
			t.Error("the panic was swallowed")
		}
	}()
	_ = panics.Catch(t.Context(), "example", func() error { panic("bug") })
}
