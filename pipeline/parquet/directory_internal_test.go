package parquet

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestDirectory_thatHangs(t *testing.T) {
	t.Parallel()
	f := directory(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		calls, back := make(chan struct{}, 10), make(chan struct{})
		try := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return f.do(ctx, func() error { calls <- struct{}{}; <-back; return nil })
		}
		for range 3 {
			if err := try(); !errors.Is(err, context.DeadlineExceeded) || len(calls) != 1 {
				t.Errorf("do() = %v, and %d calls hang, want 1", err, len(calls))
			}
		}
		close(back)
		if err := try(); err != nil {
			t.Errorf("do() = %v after the network share has recovered", err)
		}
	})
}
