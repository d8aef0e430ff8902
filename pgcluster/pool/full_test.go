package pool_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
)

// Do retries errors that resolve without the caller. A full disk ends with free space or a failover, an invalid
// password ends when PostgreSQL gets the new secret, and a login that exceeded transaction_timeout can succeed the next
// time.
func TestDo_retriesTransientServerErrors(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	p := startPools(t, c)
	p.Retarget(openTarget(1, c, 0))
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
			t.Fatalf("%s: Do() = %v, want retries until the error ends", condition, err)
		}
		if got, err := countRetries(p.reg, reason); err != nil || got != 2 {
			t.Errorf("retries for %s = %v, %v, want 2", reason, got, err)
		}
	}
}
