package recovery_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/recovery"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func expectWarning(t *testing.T, warnings []string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(warnings, "\n"), part) {
			t.Errorf("no warning contains %q: %q", part, warnings)
		}
	}
}

// The live database is a copy of the source, so its objects have the same OIDs, as after the restore of a backup.
func TestRestore_afterMigrations(t *testing.T) {
	t.Parallel()
	primary := recovery.Conninfo(pgtest.NewCluster(t, 1).DSN(0))
	source, live := primary.With("dbname", "earlier"), primary.With("dbname", "shop")
	execute(t, primary, "CREATE DATABASE earlier TEMPLATE template0")
	execute(t, source, `
CREATE TABLE renamed (id serial); CREATE TABLE widened (id serial); CREATE SEQUENCE dropped;
CREATE TABLE logs (id int GENERATED ALWAYS AS IDENTITY, year int, PRIMARY KEY (id, year)) PARTITION BY LIST (year);
CREATE TABLE logs_2025 PARTITION OF logs FOR VALUES IN (2025); CREATE TABLE other_logs PARTITION OF logs DEFAULT; INSERT INTO logs (year) VALUES (1), (1);
CREATE TABLE visits (id int PRIMARY KEY, at timestamptz, day date);
INSERT INTO visits VALUES (1, '2026-06-01 23:30Z', '2026-03-04'), (2, '2026-06-01 12:00Z', '2026-04-03'), (3, '2026-06-01 12:00Z', '2026-03-04');
CREATE SCHEMA xpd; CREATE TABLE xpd.queue ();
CREATE TABLE owners (id serial); CREATE POLICY own ON owners USING (id > 0);
CREATE TABLE shares (id int DEFAULT nextval('owners_id_seq')); CREATE POLICY known ON shares AS RESTRICTIVE USING (id IN (TABLE owners));
CREATE FUNCTION list_owners() RETURNS SETOF owners LANGUAGE sql AS 'TABLE owners'; CREATE VIEW all_owners AS TABLE owners`)
	execute(t, primary, "CREATE DATABASE shop TEMPLATE earlier", "ALTER DATABASE shop SET timezone = 'Europe/Berlin'", "ALTER DATABASE shop SET datestyle = 'SQL, DMY'")
	execute(t, live, `
ALTER TABLE renamed RENAME TO new_name; ALTER SEQUENCE renamed_id_seq RENAME TO new_name_id_seq; SELECT setval('new_name_id_seq', 5000);
ALTER SEQUENCE widened_id_seq AS bigint; SELECT setval('widened_id_seq', 3000000000); DROP SEQUENCE dropped;
ALTER TABLE logs DETACH PARTITION logs_2025; TRUNCATE logs RESTART IDENTITY; DELETE FROM visits; DROP TABLE owners CASCADE`)
	s := &fixture{t: t, source: source, live: live, name: "shop", restorer: openRestorer(t, primary, nil)}

	_, err := s.restore(t.Context(), wholeTables("renamed"))
	expectError(t, err, "public.renamed is now named public.new_name")
	_, err = s.restore(t.Context(), wholeTables("logs"))
	expectError(t, err, "public.logs_2025 is no longer a partition")

	_, err = s.restore(t.Context(), missingRows("other_logs"))
	testkit.NoError(t, err)
	expectValue(t, live, "INSERT INTO logs (year) VALUES (1) RETURNING id", "3")

	request := missingRows("visits")
	request.Where = "at::date = '2026-06-02' OR day = '03/04/2026'"
	_, err = s.restore(t.Context(), request)
	testkit.NoError(t, err)
	expectValue(t, live, "SELECT concat(id, '/', at = '2026-06-01 23:30Z', '/', day = '2026-04-03') FROM visits ORDER BY id", "1/t/f 2/f/t")

	tables, err := s.restore(t.Context(), wholeTables("owners"))
	testkit.NoError(t, err)
	expectWarning(t, tables.Warnings, ": default value for column id of table public.shares, function public.list_owners(), policy known on table public.shares")

	execute(t, live, "CREATE SUBSCRIPTION feed CONNECTION '' PUBLICATION p WITH (connect = false, slot_name = NONE)",
		"INSERT INTO pg_subscription_rel SELECT oid, 'visits'::regclass, 'r' FROM pg_subscription", "INSERT INTO visits VALUES (4)")
	tables, err = s.restore(t.Context(), wholeTables("visits"))
	testkit.NoError(t, err)
	expectWarning(t, tables.Warnings, "public.visits (subscription feed)", "SQL tracking")

	database, err := s.restorer.RestoreDatabase(t.Context(), source, recovery.DatabaseRequest{Name: "shop", Replace: true})
	testkit.NoError(t, err)
	expectValue(t, live, "SELECT nextval('renamed_id_seq')", "5001")
	expectWarning(t, database.Warnings, ": public.dropped, public.widened_id_seq", "DROP SUBSCRIPTION there: feed", "SQL tracking")
}

// Each of these objects makes a plain pg_restore fail, or gets other values.
func TestRestoreDatabase_loadsWhatPgRestoreRejects(t *testing.T) {
	t.Parallel()
	primary := recovery.Conninfo(pgtest.NewCluster(t, 1).DSN(0))
	source, live := primary.With("dbname", "earlier"), primary.With("dbname", "shop")
	execute(t, primary, "CREATE DATABASE earlier TEMPLATE template0", "CREATE ROLE app LOGIN", "ALTER DATABASE earlier SET quote_all_identifiers = on")
	execute(t, source, `
CREATE EXTENSION earthdistance CASCADE; CREATE EXTENSION unaccent; CREATE EXTENSION hstore VERSION '1.4';
CREATE FUNCTION plain(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT unaccent($1)';
CREATE TABLE places (id int PRIMARY KEY, name text, search text GENERATED ALWAYS AS (plain(name)) STORED, lat float8, lon float8);
CREATE INDEX ON places USING gist (ll_to_earth(lat, lon)); INSERT INTO places (id, name, lat, lon) VALUES (1, 'Köln', 51, 7);
CREATE TABLE offers (ends timestamptz CHECK (ends > now())); INSERT INTO offers VALUES (now() + '1 ms');
CREATE TABLE notes AS SELECT generate_series(1, 2) AS n; CREATE POLICY first ON notes USING (n = 1);
ALTER TABLE notes OWNER TO app, ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
CREATE MATERIALIZED VIEW visible AS TABLE notes; ALTER MATERIALIZED VIEW visible OWNER TO app;
CREATE MATERIALIZED VIEW broken AS SELECT 1 / (3 - count(*)) FROM notes; INSERT INTO notes VALUES (3); ALTER TABLE places OWNER TO app`)
	s := &fixture{t: t, source: source, live: live, name: "shop", restorer: openRestorer(t, primary, nil)}
	result, err := s.restorer.RestoreDatabase(t.Context(), source, recovery.DatabaseRequest{Name: "shop"})
	testkit.NoError(t, err)
	expectWarning(t, result.Warnings, "instead of 1.4", "public.places.search", "division by zero", "public.broken")
	expectValue(t, live, "SELECT concat_ws(' ', search, (SELECT count(*) FROM offers), (TABLE visible)) FROM places", "Koln 1 1")
	expectValue(t, live, "SELECT count(proconfig) FROM pg_proc WHERE proname IN ('plain', 'll_to_earth')", "0")
	_, err = connect(t, live).Exec(t.Context(), "INSERT INTO offers VALUES ('2000-01-01')")
	expectError(t, err, "offers_ends_check")

	execute(t, live, "UPDATE places SET lat = 0")
	tables, err := s.restore(t.Context(), wholeTables("places"))
	testkit.NoError(t, err)
	expectValue(t, live.With("user", "app"), "SELECT lat FROM "+tables.Tables[0].KeptIn, "0")
}
