package pool_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/panics"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

func TestDo_reportsThatAFailedCallMayHaveWritten(t *testing.T) { //nolint:tparallel // The subtests share a server.
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	p := startPools(t, c)
	p.Retarget(openTarget(1, c, 0))

	t.Run("a final error after a lost connection", func(t *testing.T) { //nolint:paralleltest // see above
		errFinal, attempts := errors.New("final"), 0
		err := p.Do(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
			if attempts++; attempts > 1 {
				return errFinal
			}
			_, err := conn.Exec(ctx, "INSERT INTO written VALUES (1); COMMIT; SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)")
			return err
		})
		if !errors.Is(err, errFinal) || !errors.Is(err, pool.ErrUnknown) {
			t.Errorf("Do() = %v, want the function's error and ErrUnknown", err)
		}
		c.WaitUntil(0, "SELECT count(*) = 1 FROM written")
	})

	t.Run("a panic", func(t *testing.T) { //nolint:paralleltest // see above
		ctx := panics.NewContext(t.Context(), panics.NewRecorder(slog.New(slog.DiscardHandler)))
		for range maxConns + 1 { // Each call must release its connection and its lock.
			err := p.Do(ctx, func(ctx context.Context, conn *pgx.Conn) error {
				_, err := conn.Exec(ctx, "SELECT pg_advisory_lock(1)")
				if err != nil {
					return err
				}
				panic("a bug")
			})
			if !panics.Is(err) || !errors.Is(err, pool.ErrUnknown) {
				t.Fatalf("Do() = %v, want the panic and ErrUnknown", err)
			}
		}
		c.WaitUntil(0, "SELECT count(*) = 0 FROM pg_locks WHERE locktype = 'advisory'")
		if err := p.Do(ctx, insertRow(2, nil)); err != nil {
			t.Errorf("Do() = %v after the panics", err)
		}
	})
}
