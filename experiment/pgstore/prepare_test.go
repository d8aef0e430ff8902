package pgstore_test

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// Prepare also plans the statements on a standby, so that requests do not wait for planning after a promotion.
func TestPrepare_plansOnAStandby(t *testing.T) {
	t.Parallel()
	cluster := pgtest.NewCluster(t, 2)
	primary, err := pgx.ParseConfig(cluster.DSN(0))
	if err != nil {
		t.Fatal(err)
	}
	if err := pgtest.UseCurrentSchema(t.Context(), primary, migrations.Apply); err != nil {
		t.Fatal(err)
	}
	cluster.WaitUntil(1, "SELECT to_regprocedure('check_definitions(bigint)') IS NOT NULL")
	standby, err := pgx.Connect(t.Context(), cluster.DSN(1))
	if err != nil {
		t.Fatal(err)
	}
	if err := pgstore.Prepare(t.Context(), standby); err != nil {
		t.Fatal(err)
	}
	var prepared, planned int
	const sql = "SELECT count(*), count(*) FILTER (WHERE custom_plans + generic_plans > 0) FROM pg_prepared_statements"
	if err := standby.QueryRow(t.Context(), sql, pgx.QueryExecModeSimpleProtocol).Scan(&prepared, &planned); err != nil {
		t.Fatal(err)
	}
	if prepared == 0 || planned != prepared {
		t.Errorf("%d of %d statements are planned, want all", planned, prepared)
	}
}
