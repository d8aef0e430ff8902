package tuningbench

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

// newTestOptions returns the options for a short run in a temporary directory.
func newTestOptions(t *testing.T) Options {
	t.Helper()
	return Options{
		Rounds: minRounds, Each: 2 * time.Second, Seed: 1,
		Dir: pgtest.Dir(t), PGBin: pgtest.BinDir(t), PGUser: pgtest.OSUser(), Progress: t.Output(),
	}
}

// sleepExperiments returns one experiment whose variant A sleeps for 15 ms. A busy machine can make B just as slow, so
// tests can rely only on the lower bound of A.
func sleepExperiments([]string) []Experiment {
	return []Experiment{{
		Name: "nap", Setup: `CREATE TABLE t AS SELECT i FROM generate_series(0, 99) i`,
		Args: func(rnd *rand.Rand) []any { return []any{rnd.IntN(100)} },
		A:    Way{Name: "sleeps", SQL: `SELECT pg_sleep(0.015) FROM t WHERE i = $1`},
		B:    Way{Name: "does not", SQL: `SELECT FROM t WHERE i = $1`},
		Rate: 50, Judged: p50,
	}}
}

func checkDirIsEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the run has left %v behind, %v", left, err)
	}
}

func TestRun(t *testing.T) {
	t.Parallel()
	o := newTestOptions(t)
	report, err := run(t.Context(), o, sleepExperiments)
	if err != nil {
		t.Fatal(err)
	}
	checkDirIsEmpty(t, o.Dir)
	var table strings.Builder
	if err := report.WriteText(&table); err != nil {
		t.Fatal(err)
	}
	t.Log(table.String())
	if len(report.Results) != 1 || len(report.Results[0].Effects) == 0 {
		t.Fatalf("got %+v", report)
	}
	if median := report.Results[0].Effects[0]; median.Floor <= 0 || median.B <= 0 || median.A < Millis(15*time.Millisecond) {
		t.Errorf("got %+v, want all three measured, and A at 15 ms at least", median)
	}
}

func TestRun_leavesNothingWhenInterrupted(t *testing.T) {
	t.Parallel()
	o := newTestOptions(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	o.Progress = writerFunc(func(text string) {
		if strings.Contains(text, "round 1 of") {
			interrupt()
		}
	})
	if _, err := run(ctx, o, sleepExperiments); !errors.Is(err, context.Canceled) {
		t.Errorf("run() = %v, want context.Canceled", err)
	}
	checkDirIsEmpty(t, o.Dir)
}

type writerFunc func(text string)

func (w writerFunc) Write(p []byte) (int, error) {
	w(string(p))
	return len(p), nil
}
