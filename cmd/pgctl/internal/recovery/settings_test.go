package recovery_test

import (
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/recovery"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// The function describe is wrongly declared immutable, as in many applications. Its result shows the session's settings.
const settingsSchemaSQL = `
CREATE FUNCTION describe(at timestamptz) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
	RETURN concat_ws('|', at::date, interval '1 day', 0.1::float8 + 0.2, 'a'::bytea, to_tsvector('Häuser'),
		current_setting('lc_monetary'), current_setting('shop.region', true));
END $$;
CREATE DOMAIN morning AS timestamptz CHECK (extract(hour FROM VALUE) < 12);
CREATE TABLE visits (
	id int PRIMARY KEY, at morning CHECK (at::date = '2026-06-02'), label text GENERATED ALWAYS AS (describe(at)) STORED,
	ratio float8, day date, span interval, price money DEFAULT 1234.56
);
CREATE INDEX ON visits (describe(at));
INSERT INTO visits (id, at, ratio, day, span) VALUES (1, '2026-06-01 23:30Z', 0.1::float8 + 0.2, '2026-03-04', '-1 day +2 hours');
CREATE MATERIALIZED VIEW days AS SELECT describe(at) FROM visits`

func TestRestore_usesSettingsOfDatabase(t *testing.T) {
	t.Parallel()
	primary := recovery.Conninfo(pgtest.NewCluster(t, 1).DSN(0))
	source, live := primary.With("dbname", "earlier"), primary.With("dbname", "shop")
	execute(t, primary, "CREATE DATABASE earlier TEMPLATE template0", "ALTER ROLE ALL SET bytea_output = 'escape'")
	for _, setting := range []string{
		"timezone = 'Asia/Tokyo'", "datestyle = 'German'", "intervalstyle = 'sql_standard'", "extra_float_digits = 0",
		"default_text_search_config = 'german'", "lc_monetary = 'C.utf8'", "shop.region = 'east'",
	} {
		execute(t, primary, "ALTER DATABASE earlier SET "+setting)
	}
	execute(t, source, settingsSchemaSQL)
	const label = "02.06.2026|1 0:00:00|0.3|a|'haus':1|C.utf8|east"
	expectRestored := func(db recovery.Conninfo) {
		t.Helper()
		expectValue(t, db, "SELECT label FROM visits", label)
		expectValue(t, db, "TABLE days", label)
		expectValue(t, db.With("options", "-c enable_seqscan=off"), "SELECT id FROM visits WHERE describe(at) = $$"+label+"$$", "1")
		expectValue(t, db, "SELECT (ratio, day, span, price) = (0.1::float8 + 0.2, '2026-03-04', '-1 day +2 hours', 1234.56::money) FROM visits", "true")
	}
	expectRestored(source)
	s := &fixture{t: t, source: source, live: live, name: "shop", restorer: openRestorer(t, primary, nil)}
	_, err := s.restorer.RestoreDatabase(t.Context(), source, recovery.DatabaseRequest{Name: "shop"})
	testkit.NoError(t, err)
	expectRestored(live)

	// With the database's settings, the changed ratio has the same text as the original.
	for _, mistake := range []string{"DROP TABLE visits CASCADE", "UPDATE visits SET ratio = 0.3"} {
		execute(t, live, mistake)
		_, err = s.restore(t.Context(), wholeTables("visits"))
		testkit.NoError(t, err)
		expectRestored(live)
	}

	execute(t, live, "DELETE FROM visits", "ALTER TABLE visits ALTER span TYPE interval(3), ADD added text DEFAULT describe('2026-06-01 23:30Z')")
	_, err = s.restore(t.Context(), missingRows("visits"))
	testkit.NoError(t, err)
	expectRestored(live)
	expectValue(t, live, "SELECT added FROM visits", label)
}

func TestRestoreTables_explainsRowsInDefaultPartition(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	execute(t, s.live, "DROP TABLE orders_2025", "CREATE TABLE other_orders PARTITION OF orders DEFAULT", "INSERT INTO orders (year) VALUES (2025)")
	_, err := s.restore(t.Context(), missingRows("orders"))
	expectError(t, err, "other_orders", "Move those rows out of the default partition")
}
