package pool_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

// Some errors are no answer to the caller, since they end by themselves: somebody makes
// room on the disk, or another primary takes over; PostgreSQL hears of the new secret; the next
// login is quicker than a transaction_timeout.
func TestDo_retriesTransientServerErrors(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	p := start(t, c)
	p.Retarget(target(1, c, 0))
	for condition, reason := range map[string]string{"disk_full": "disk_full", "invalid_password": "secret", "25P04": "connection"} {
		tries := 0
		err := p.Do(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
			if tries++; tries > 2 {
				return nil
			}
			_, err := conn.Exec(ctx, `DO $$ BEGIN RAISE 'not now' USING ERRCODE = '`+condition+`'; END $$`)
			return err
		})
		if err != nil {
			t.Fatalf("%s: Do() = %v, want that it tries until it is over", condition, err)
		}
		if got, err := retries(p.reg, reason); err != nil || got != 2 {
			t.Errorf("retries for %s = %v, %v, want 2", reason, got, err)
		}
	}
}
