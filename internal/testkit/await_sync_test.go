package testkit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwait_returnsOnceTheConditionHolds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		checks := 0
		if Await(t, "the third check", func() bool { checks++; return checks == 3 }); checks != 3 {
			t.Errorf("Await returned after %d checks, want 3", checks)
		}
	})
}

func TestRetry_reportsTheLastCompleteCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		refused, checks := errors.New("refused"), 0
		err := retry(ctx, "the server", func(ctx context.Context) error {
			if checks++; checks < 3 {
				return refused
			}
			<-ctx.Done()
			return errors.New("interrupted")
		})
		if !errors.Is(err, refused) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("retry() = %v, want the timeout and the refusal", err)
		}
	})
}
