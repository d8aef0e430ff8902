package pgstore_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/storetest"
	"github.com/xpd-platform/xpd/tuning/pgexplain"
)

// With many units and events, the store's statements have the indexes that they need, and no index is duplicated.
func TestStatements_haveTheirIndexes(t *testing.T) {
	t.Parallel()
	pool := storetest.NewDB(t)
	exec := func(sql string) {
		t.Helper()
		if _, err := pool.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
	exec("CREATE EXTENSION pg_stat_statements")
	exec(`WITH u AS (INSERT INTO unit SELECT gen_random_uuid(), 'user', 'old' || i FROM generate_series(1, 30000) i RETURNING key),
a AS (INSERT INTO assignment SELECT key, now(), 1, 1000, 1 FROM u), x AS (INSERT INTO exposure SELECT key, now(), 1000 FROM u)
INSERT INTO event (id, unit_key, occurred_at, received_at, type, value) SELECT gen_random_uuid(), key, now(), now(), 'view', random() FROM u`)
	exec("ANALYZE")

	s := storetest.Start(t, storetest.Options(pool))
	storetest.MustLayer(t, s, "checkout")
	storetest.MustRun(t, s, storetest.EvenSplit("button", "checkout", 0, 10000))
	u, id := storetest.User(1), experiment.EventID(uuid.New())
	storetest.MustDecide(t, s, u, "button")
	_, err := s.Record(t.Context(), []experiment.Event{{ID: id, Unit: u, Type: "view", OccurredAt: time.Now()}})
	for _, do := range []func() error{
		func() error { return err },
		func() error { _, err := s.WholeHistory(t.Context(), u); return err },
		func() error { return s.VoidEvent(t.Context(), id) },
		func() error { return s.ExcludeUnit(t.Context(), u, "a test") },
		func() error { return s.IncludeUnit(t.Context(), u) },
		func() error { _, err := s.ForgetUnit(t.Context(), u); return err },
	} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}
	exec("SELECT count(value) FROM event WHERE value = 7") // This control query has no index and must be reported.

	conf := pool.Config().ConnConfig
	inspector := conf.Database + "_looker" // The statements of this role are not analyzed.
	exec("CREATE ROLE " + inspector + " SUPERUSER LOGIN")
	t.Cleanup(func() {
		if _, err := pool.Exec(context.WithoutCancel(t.Context()), "DROP ROLE "+inspector); err != nil {
			t.Error(err)
		}
	})
	report, err := pgexplain.Reader{Admin: inspector, AnyDatabase: conf.Database, Only: conf.Database, Connect: func(ctx context.Context, database, role string) (*pgx.Conn, error) {
		c := conf.Copy()
		c.Database, c.User = database, role
		return pgx.ConnectConfig(ctx, c)
	}}.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	found := false
	for _, f := range report.Findings {
		if strings.HasPrefix(f.Statement, "SELECT count(value)") {
			found = true
			continue
		}
		t.Errorf("%s: %s\n%s\n%v", f.Kind, f.Problem, f.Statement, f.Do)
	}
	if !found || report.Statements < 20 {
		t.Errorf("%d statements were analyzed, and the control query was reported: %t; %v", report.Statements, found, report.Notes)
	}
}
