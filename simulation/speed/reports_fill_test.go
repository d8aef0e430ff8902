package speed

import (
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation"
)

// The workload has ten overlapping experiments with six metrics each. A user is exposed to half of the experiments, and sends
// ten events: 90 % page views, 9 % carts and 1 % purchases. Three in ten users have sent ten more events in the 90 days before.

var (
	reportKeys = []string{"e0", "e1", "e2", "e3", "e4", "e5", "e6", "e7", "e8", "e9"}
	devices    = []string{"mobile", "desktop", "tablet", "app"}
)

// importedRunsSQL selects the runs of startImportedExperiment.
const importedRunsSQL = `(SELECT run.id FROM run JOIN experiment e ON e.id = experiment_id WHERE key LIKE 'imported%')`

func defineReportExperiment(key string) client.Definition {
	return client.Definition{
		Key: key, Layer: key, Slots: []client.Slots{{From: 0, To: experiment.SlotCount / 2}},
		Treatments: []client.Arm{{Key: "a", Control: true, Weight: 1}, {Key: "b", Weight: 1}},
		Metrics: []client.Metric{
			{Key: "buyers", Kind: "conversion", Event: "purchase"},
			{Key: "revenue", Kind: "sales", Event: "purchase", BaselineDays: 14},
			{Key: "order_value", Kind: "sales", Event: "purchase", Per: "purchase", Observed: true},
			{Key: "cart", Kind: "conversion", Event: "add_to_cart", Guardrail: true, OnHarm: "pause"},
			{Key: "views", Kind: "count", Event: "page_view", Observed: true},
			{Key: "load_time", Kind: "mean", Event: "page_view", Per: "page_view", LowerIsBetter: true, Observed: true},
		},
	}
}

func (b *reportBench) installExperiments() {
	ctx := b.t.Context()
	api, err := client.NewWith([]string{b.nodes[0].url}, client.Options{})
	testkit.NoError(b.t, err)
	var definitions []client.Definition
	for _, key := range reportKeys {
		definitions = append(definitions, defineReportExperiment(key))
	}
	testkit.NoError(b.t, simulation.Install(ctx, api, definitions))
	b.exec(`UPDATE run SET started_at = started_at - interval '30 days'; UPDATE experiment_version SET at = at - interval '30 days';
SELECT bump_definitions()`)
}

// usersSQL returns a subquery of count users, who are numbered from first and arrive during the 28 days after start.
func usersSQL(first, count int, start time.Time) string {
	return fmt.Sprintf(`(
    SELECT i, md5(i::text)::uuid AS key, to_timestamp(%[3]d + 28 * 86400::float8 * (i - %[1]d) / %[2]d) AS at,
        jsonb_build_object('device', ('{%[4]s}'::text[])[1 + i %% 4]) AS properties
    FROM generate_series(%[1]d, %[1]d + %[2]d - 1) i OFFSET 0) u`, first, count, start.Unix(), strings.Join(devices, ","))
}

func insertEventsSQL(table, users string) string {
	return `
INSERT INTO ` + table + ` (id, unit_key, occurred_at, received_at, value, items_total, currency, type, order_id, properties)
SELECT lpad(to_hex(i::bigint * 10 + k), 32, '0')::uuid, key, at + k * interval '1 minute', at + k * interval '1 minute',
    CASE WHEN r >= .1 THEN round(100 + r * 900) END, CASE WHEN r < .01 THEN 500 + (r * 1e6)::int END, CASE WHEN r < .01 THEN 'EUR' END,
    CASE WHEN r < .01 THEN 'purchase' WHEN r < .1 THEN 'add_to_cart' ELSE 'page_view' END, CASE WHEN r < .01 THEN i || '-' || k END, properties
FROM (SELECT *, random() AS r FROM (SELECT *, generate_series(0, 9) AS k FROM ` + users + `) numbered) e`
}

// withEarlierVisitsSQL adds a visit in the previous 90 days for three in ten users. The added visits are numbered from first.
func withEarlierVisitsSQL(users string, first int) string {
	return fmt.Sprintf(`(
    SELECT i + %d AS i, key, at - (1 + abs(hashint4(i) %% 89)) * interval '1 day' AS at, properties FROM %s WHERE i %% 10 < 3
    UNION ALL SELECT * FROM %[2]s) visits`, first, users)
}

// bulkLoadSQL fills a table without triggers, and builds the indexes afterwards. An index on random keys gets as much free
// space as single inserts would leave.
const bulkLoadSQL = `
SET LOCAL session_replication_role = replica; SET LOCAL work_mem = '256MB'; SET LOCAL maintenance_work_mem = '1GB';
DO $$
DECLARE
    x record;
    restore text := '';
BEGIN
    TRUNCATE %[1]s;
    FOR x IN SELECT indexrelid::regclass::text AS name, indisprimary, pg_get_indexdef(indexrelid) AS sql FROM pg_index WHERE indrelid = '%[1]s'::regclass LOOP
        restore := restore || regexp_replace(x.sql, '\((unit_)?key[^)]*\)', '\& WITH (fillfactor = 70)') || '; ALTER INDEX ' || x.name || ' RESET (fillfactor);';
        IF x.indisprimary THEN
            restore := restore || 'ALTER TABLE %[1]s ADD PRIMARY KEY USING INDEX ' || x.name || ';';
            EXECUTE 'ALTER TABLE %[1]s DROP CONSTRAINT ' || x.name;
        ELSE
            EXECUTE 'DROP INDEX ' || x.name;
        END IF;
    END LOOP;
    %[2]s;
    EXECUTE restore;
END $$`

func (b *reportBench) fill() {
	b.logf("Storing %d users …", b.units)
	b.installExperiments()
	users := usersSQL(0, b.units, time.Now().AddDate(0, 0, -29))
	// Unnesting the runs for each user stores the rows in the order of arrival.
	enrolled := `(SELECT i, key, at, unnest(ARRAY(SELECT run_id FROM experiment)) AS run_id FROM ` + users + `) pairs`
	const isEnrolled = ` WHERE hashint8(i * 100::bigint + run_id) % 2 = 0`
	var g errgroup.Group
	for table, insert := range map[string]string{
		"event":    insertEventsSQL("event", withEarlierVisitsSQL(users, 2*b.units)), // The part "history" uses the numbers in between.
		"unit":     `INSERT INTO unit (key, type, id) SELECT key, 'user', 'f' || i FROM ` + users,
		"exposure": `INSERT INTO exposure (unit_key, exposed_at, run_id) SELECT key, at, run_id FROM ` + enrolled + isEnrolled,
		"assignment": `INSERT INTO assignment (unit_key, assigned_at, run_id, version, treatment) SELECT key, at, run_id, ` +
			versionAndTreatmentSQL + ` FROM ` + enrolled + isEnrolled,
	} {
		g.Go(func() error {
			if _, err := b.pool.Exec(b.t.Context(), fmt.Sprintf(bulkLoadSQL, table, insert)); err != nil {
				return fmt.Errorf("fill the table %s: %w", table, err)
			}
			_, err := b.pool.Exec(b.t.Context(), `VACUUM (ANALYZE) `+table)
			return err
		})
	}
	testkit.NoError(b.t, g.Wait())
	b.checkpoint()
}

// versionAndTreatmentSQL selects the last two values of an assignment. All experiments have the same treatment numbers.
const versionAndTreatmentSQL = `(SELECT max(version) FROM experiment), (SELECT min(no) FROM treatment) + (random() < .5)::int`

// startImportedExperiment starts an eleventh experiment, which enrolls no user of the live load.
func (b *reportBench) startImportedExperiment() (key string, archive func()) {
	ctx, key := b.t.Context(), fmt.Sprint("imported", time.Now().Unix())
	api, err := b.cluster.Client()
	testkit.NoError(b.t, err)
	_, err = api.CreateLayer(ctx, key, "account")
	testkit.NoError(b.t, err)
	_, err = api.CreateExperiment(ctx, defineReportExperiment(key))
	testkit.NoError(b.t, err)
	_, err = api.MoveExperiment(ctx, key, client.Start, 0)
	testkit.NoError(b.t, err)
	return key, func() {
		_, err := api.MoveExperiment(ctx, key, client.Stop, 0)
		testkit.NoError(b.t, err)
		_, err = api.MoveExperiment(ctx, key, client.Archive, 0)
		testkit.NoError(b.t, err)
	}
}

// importAssignments stores exposed units in batches, but commits only at the end, so that the copies get the whole backlog at once.
func (b *reportBench) importAssignments(key string, count int) {
	const batchRows = 10_000
	const batchSQL = `
WITH assigned AS (
    INSERT INTO assignment (unit_key, assigned_at, run_id, version, treatment)
    SELECT (lpad(to_hex(i * 4294967295 / $3::int), 8, '0') || left(md5(i::text), 24))::uuid, -- Ascending keys are faster to insert.
        now(), (SELECT run_id FROM experiment WHERE key = $4), ` + versionAndTreatmentSQL + `
    FROM generate_series($1::int, $2::int) i RETURNING *)
INSERT INTO exposure (unit_key, exposed_at, run_id) SELECT unit_key, assigned_at, run_id FROM assigned`
	ctx := b.t.Context()
	tx, err := b.pool.Begin(ctx)
	testkit.NoError(b.t, err)
	defer tx.Rollback(ctx) //nolint:errcheck // The rollback fails after the commit.
	for first := 0; first < count; first += batchRows {
		_, err := tx.Exec(ctx, batchSQL, first, min(first+batchRows, count)-1, count, key)
		testkit.NoError(b.t, err)
	}
	b.checkpoint()
	testkit.NoError(b.t, tx.Commit(ctx))
}
