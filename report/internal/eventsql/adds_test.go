package eventsql

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/report/content"
)

// The recipe for a new kind of metric says that its Adds decides what each event adds.
func TestAdds_ofANewKind(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	tx, err := pgtest.NewMigrated(t, migrations.Apply).Begin(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback(ctx) }()
	if _, err := tx.Exec(ctx, `
WITH unit AS MATERIALIZED (SELECT gen_random_uuid() AS key, now() AS at),
assigned AS (INSERT INTO assignment (unit_key, assigned_at, version, run_id, treatment) SELECT key, at, 1, 1, 0 FROM unit),
exposed AS (INSERT INTO exposure (unit_key, exposed_at, run_id) SELECT key, at, 1 FROM unit)
INSERT INTO event (id, unit_key, type, occurred_at, received_at, value, items_total)
SELECT gen_random_uuid(), key, type, at, at, value, 100 FROM unit, unnest('{rating, purchase}'::text[]) type, unnest('{1.5, -4, 5}'::float8[]) value`); err != nil {
		t.Fatal(err)
	}
	// The scope starts on the report engine, which would round these expressions. Any use of this session would panic.
	onEngine := NewScope(View{Tx: tx, duck: &columnarSession{}}, experiment.Run{ID: 1}, content.Settings{}, time.Now())
	for adds, want := range map[string]float64{"abs(value)::numeric": 10.5, "(value > 4)::int::numeric": 1, "0.5::numeric": 1.5} {
		for _, event := range []string{"rating", "purchase"} {
			kind := experiment.MetricTraits{Additive: true, NeedsValue: true, Adds: adds}
			s := onEngine.forKind(kind, event)
			q := s.query()
			got, err := collectOne[struct{ Sum float64 }](ctx, q, "sum",
				`SELECT sum(value)::float8 AS sum FROM (`+classifiedEventsSQL(q, s, s.filterFor(experiment.Metric{Event: event}), kind)+`) e`)
			if err != nil || got.Sum != want {
				t.Errorf("the events %q add up to %v with %s, and the error is %v; want %v", event, got.Sum, adds, err, want)
			}
		}
	}
}
