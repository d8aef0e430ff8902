package pool_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestDo_hasNoTransactionTimeout(t *testing.T) {
	t.Parallel()
	if v, err := pgcluster.ParseVersion(pgtest.Major(t)); err != nil || !v.Has(pgcluster.SettingNamed("transaction_timeout")) {
		t.Skip("this test needs another PostgreSQL version: transaction_timeout came with 17")
	}
	c := pgtest.NewCluster(t, 1)
	c.Exec(0, "ALTER ROLE ALL SET transaction_timeout = '1h'")
	p := startPools(t, c)
	p.Retarget(openTarget(1, c, 0))
	var now, otherwise string
	err := p.Read(t.Context(), func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT setting, reset_val FROM pg_settings WHERE name = 'transaction_timeout'").Scan(&now, &otherwise)
	})
	if err != nil || now != "0" || otherwise == "0" {
		t.Errorf("transaction_timeout = %s, and %s for others, %v, want none for the pools alone", now, otherwise, err)
	}
}
