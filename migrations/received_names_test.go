package migrations_test

import (
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
)

// TestApply_receivedNames checks that event types and feed attributes from before the upgrade are listed, without a last-seen time.
func TestApply_receivedNames(t *testing.T) {
	t.Parallel()
	pool := pgtest.New(t)
	migrateTo(t, pool, 27)
	if _, err := pool.Exec(t.Context(), `
INSERT INTO event (id, unit_key, type, occurred_at, received_at)
SELECT gen_random_uuid(), gen_random_uuid(), unnest('{view,view,signup,(voided),(voided)}'::text[]), now(), now();
INSERT INTO attribute_name VALUES ('plan');
ANALYZE event`); err != nil {
		t.Fatal(err)
	}
	if err := migrations.Apply(t.Context(), pool.Config().ConnConfig); err != nil {
		t.Fatal(err)
	}
	var got string
	err := pool.QueryRow(t.Context(), `SELECT string_agg(kind || ' ' || name, ', ' ORDER BY kind, name) FROM received_name WHERE seen_at IS NULL`).Scan(&got)
	if want := "attribute plan, event signup, event view"; err != nil || got != want {
		t.Errorf("received names = %q, %v; want %q", got, err, want)
	}
}
