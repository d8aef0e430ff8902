package logical_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtemp"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/logical"
)

type server struct {
	t    *testing.T
	port int
}

func startServer(t *testing.T) server {
	t.Helper()
	s := server{t, pgtest.FreePorts(t, 1)[0]}
	pg, err := pgtemp.NewServer(pgtest.Dir(t), "data", s.dsn("postgres"), "listen_addresses = '127.0.0.1'", fmt.Sprint("port = ", s.port),
		"unix_socket_directories = ''", "wal_level = logical", "wal_retrieve_retry_interval = 100ms", "max_prepared_transactions = 1",
		"max_logical_replication_workers = 6")
	if err == nil {
		err = pg.Start(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	s.mustQuery("postgres", "CREATE ROLE clerk", "CREATE DATABASE shop OWNER clerk")
	s.mustQuery("shop", shopSQL)
	return s
}

const shopSQL = `SET ROLE clerk;
CREATE TABLE item (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text NOT NULL, loud text GENERATED ALWAYS AS (upper(name)) STORED);
CREATE TABLE "it's ""odd""" (id serial PRIMARY KEY, item int REFERENCES item);
CREATE TABLE keyless (n int, more json);
CREATE UNLOGGED TABLE scratch (n int PRIMARY KEY);
CREATE TABLE sale (day int, n int, PRIMARY KEY (day, n)) PARTITION BY RANGE (day);
CREATE TABLE sale_1 PARTITION OF sale FOR VALUES FROM (0) TO (10); ALTER TABLE sale_1 REPLICA IDENTITY FULL;
CREATE TABLE grows (n int PRIMARY KEY, old text, small smallint);
CREATE TABLE rewritten (n int PRIMARY KEY, m int);
CREATE TABLE loses_key (n int PRIMARY KEY);
CREATE TABLE goes (n serial PRIMARY KEY);
CREATE TABLE comes_again (n int PRIMARY KEY);
CREATE TYPE mood AS ENUM ('good');
CREATE MATERIALIZED VIEW counted AS SELECT count(*) FROM item;
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.keyless VALUES (NEW.id); RETURN NEW; END';
CREATE TRIGGER note AFTER INSERT ON item FOR EACH ROW EXECUTE FUNCTION note();
CREATE TABLE watched (n int PRIMARY KEY) PARTITION BY RANGE (n); CREATE TABLE watched_1 PARTITION OF watched DEFAULT; CREATE TABLE seen (id serial PRIMARY KEY);
CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.seen DEFAULT VALUES; RETURN NEW; END';
CREATE TRIGGER always AFTER INSERT ON watched FOR EACH ROW EXECUTE FUNCTION see(); ALTER TABLE watched ENABLE ALWAYS TRIGGER always;
CREATE TRIGGER replica AFTER INSERT ON keyless FOR EACH ROW EXECUTE FUNCTION see(); ALTER TABLE keyless ENABLE REPLICA TRIGGER replica;
CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT 2 * n';
CREATE FUNCTION unqualified(n int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN twice(n); END';
CREATE INDEX ON watched (unqualified(n)); ALTER TABLE keyless ADD CHECK (unqualified(n) > 0);
INSERT INTO item (name) VALUES ('first'); INSERT INTO grows VALUES (1, 'x', 1); INSERT INTO rewritten VALUES (1, 1);
INSERT INTO loses_key VALUES (1); INSERT INTO comes_again VALUES (1)`

func (s server) dsn(database string) string {
	return fmt.Sprintf("host=127.0.0.1 port=%d user=postgres sslmode=disable dbname=%s", s.port, database)
}

func (s server) connect(ctx context.Context, database string) (*pgx.Conn, error) {
	return pgx.Connect(ctx, s.dsn(database))
}

func (s server) connectAsAgent(ctx context.Context, database string) (*pgx.Conn, error) {
	return pgx.Connect(ctx, s.dsn(database)+" application_name=agent")
}

// mustQuery runs each statement in its own transaction, and returns the first column of all result rows.
func (s server) mustQuery(database string, statements ...string) []string {
	s.t.Helper()
	conn, err := s.connect(s.t.Context(), database)
	if err != nil {
		s.t.Fatal(err)
	}
	defer conn.Close(s.t.Context())
	var all []string
	for _, sql := range statements {
		results, err := conn.PgConn().Exec(s.t.Context(), sql).ReadAll()
		if err != nil {
			s.t.Fatalf("%s: %v", sql, err)
		}
		for _, r := range results {
			for _, row := range r.Rows {
				all = append(all, string(row[0]))
			}
		}
	}
	return all
}

// dumpShop returns the output of pg_dump for the database shop, along with the materialized view's contents and the
// roles. The lines are sorted, so that the order of rows does not matter.
func (s server) dumpShop() []string {
	s.t.Helper()
	lines := strings.Split(pgDump(s.t, s.dsn("shop")), "\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "restrict ") }) // a random key
	lines = append(lines, s.mustQuery("shop", "SELECT count FROM counted", "SELECT (rolname, rolcanlogin, rolpassword) FROM pg_authid")...)
	slices.Sort(lines)
	return lines
}

// startPublishedStream starts two servers and returns a stream between them that is published but not subscribed yet.
func startPublishedStream(t *testing.T) (from, to server, s logical.Stream) {
	t.Helper()
	from, to = startServer(t), startServer(t)
	s = logical.Stream{Name: "back", From: from.connect, To: to.connect, Source: from.dsn}
	for range 2 {
		if _, err := s.Publish(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return from, to, s
}

// runTwice runs each step twice, because every step must be idempotent.
func runTwice(t *testing.T, steps ...func(context.Context) error) {
	t.Helper()
	for _, step := range steps {
		for range 2 {
			if err := step(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func subscribeStep(s logical.Stream, after pgcluster.LSN) func(context.Context) error {
	return func(ctx context.Context) error { return s.Subscribe(ctx, after) }
}

func TestStream_replicatesAllChanges(t *testing.T) {
	t.Parallel()
	from, to, s := startPublishedStream(t)
	const early = `INSERT INTO item (name) VALUES ('in the copy')`
	from.mustQuery("shop", early)
	to.mustQuery("shop", early)
	after, _ := pgcluster.ParseLSN(from.mustQuery("shop", "SELECT pg_current_wal_lsn()")[0])
	from.mustQuery("shop", `INSERT INTO item (name) VALUES ('before the subscription')`)
	runTwice(t, subscribeStep(s, after))

	from.mustQuery("postgres", "CREATE ROLE reader LOGIN PASSWORD 'a'", "GRANT clerk TO reader", "DO $$ BEGIN FOR i IN 1..500 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$")
	from.mustQuery("shop", "SET ROLE clerk",
		`INSERT INTO item (name) SELECT 'item ' || generate_series(1, 100)`, `UPDATE item SET name = 'é\' WHERE id = 7`, `DELETE FROM item WHERE id = 9`,
		`INSERT INTO "it's ""odd""" (item) VALUES (7)`, `INSERT INTO scratch VALUES (1)`, `INSERT INTO sale VALUES (1, 1)`,
		`UPDATE keyless SET more = '{}' WHERE n = 5`, `DELETE FROM keyless WHERE n = 6`,
		`CREATE TABLE sale_2 PARTITION OF sale FOR VALUES FROM (10) TO (20)`, `UPDATE sale SET day = 11`,
		`CREATE TABLE passing (n int); INSERT INTO passing VALUES (1); UPDATE passing SET n = 2`, `DROP TABLE passing`,
		`CREATE SCHEMA feeds; CREATE TABLE feeds.fresh (id bigint GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY, no serial, item int REFERENCES item, t text COLLATE "C" DEFAULT 'a' CHECK (t <> ''))`,
		`INSERT INTO feeds.fresh (item) VALUES (7), (8); CREATE INDEX ON feeds.fresh (t); GRANT SELECT ON feeds.fresh, item TO reader`,
		`CREATE VIEW feeds.seen AS SELECT t FROM feeds.fresh; CREATE FUNCTION feeds.one() RETURNS int LANGUAGE sql AS 'SELECT 1'; REVOKE ALL ON FUNCTION feeds.one FROM PUBLIC`,
		`INSERT INTO grows VALUES (2); ALTER TABLE grows ADD at timestamptz NOT NULL DEFAULT clock_timestamp(), DROP old, ALTER small TYPE bigint; INSERT INTO grows VALUES (3, 1e12)`,
		`ALTER TABLE rewritten ALTER m TYPE int USING m * 2`,
		`ALTER TABLE loses_key DROP CONSTRAINT loses_key_pkey; INSERT INTO loses_key VALUES (1); UPDATE loses_key SET n = 2`,
		`INSERT INTO goes DEFAULT VALUES`, `DROP TABLE goes`,
		`DROP TABLE comes_again; CREATE TABLE comes_again (n int PRIMARY KEY); INSERT INTO comes_again VALUES (2)`,
		`INSERT INTO watched VALUES (1), (2)`,
		`CREATE TRIGGER later AFTER INSERT ON scratch FOR EACH ROW EXECUTE FUNCTION see(); ALTER TABLE scratch ENABLE ALWAYS TRIGGER later`,
		`REFRESH MATERIALIZED VIEW counted`)
	runTwice(t, s.CatchUp)
	if got := to.mustQuery("shop", "SELECT count(*) FROM item"); got[0] != "102" {
		t.Errorf("%s items have streamed, want 102", got)
	}
	if st, err := s.Check(t.Context()); err != nil || len(st.Gaps) > 0 || st.BytesToCopy == 0 {
		t.Errorf("Check() = %+v, %v, want something to copy and no gap", st, err)
	}
	runTwice(t, s.Finalize)
	from.mustQuery("shop", `INSERT INTO item (name) VALUES ('after all'); INSERT INTO watched VALUES (3); REFRESH MATERIALIZED VIEW counted`) // The rollback was abandoned after Finalize, and is now retried.
	next := from.mustQuery("shop", "SELECT pg_current_xact_id()")[0]
	runTwice(t, s.Finalize, s.Unsubscribe, s.Unpublish)

	if got := to.mustQuery("shop", "SELECT pg_current_xact_id() > '"+next+"'"); got[0] != "t" {
		t.Errorf("the transaction IDs are not past %s", next)
	}
	want, got := from.dumpShop(), to.dumpShop()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("dumps (-from +to):\n%s", diff)
	}
	left := append(from.mustQuery("shop", "SELECT slot_name FROM pg_replication_slots"), to.mustQuery("shop", "SELECT subname FROM pg_subscription")...)
	if len(left) > 0 || strings.Contains(strings.Join(want, "\n"), logical.SlotPrefix) {
		t.Errorf("objects of the stream remain: %v", left)
	}
}

func TestStream_reportsGaps(t *testing.T) {
	t.Parallel()
	from, to, s := startPublishedStream(t)
	runTwice(t, subscribeStep(s, 0))
	const renameValue = `ALTER TYPE mood RENAME VALUE 'good' TO 'fine'`
	from.mustQuery("shop", renameValue, `SELECT lo_from_bytea(4711, 'x')`, `CREATE DATABASE other`, `BEGIN; INSERT INTO scratch VALUES (1); PREPARE TRANSACTION 'p'`)
	want := []string{
		"database other is new",
		"in database shop, large objects have changed",
		"in database shop, the transaction 'p' is prepared, and neither committed nor rolled back",
		"in database shop, type public.mood has changed",
	}
	expectGaps := func(want ...string) {
		t.Helper()
		err := s.Finalize(t.Context())
		if gap, ok := errors.AsType[*logical.GapError](err); !ok || !slices.Equal(gap.Gaps, want) {
			t.Fatalf("Finalize() = %v, want gaps %q", err, want)
		}
	}
	if st, err := s.Check(t.Context()); err != nil || !slices.Equal(st.Gaps, want) {
		t.Errorf("Check() = %q, %v, want %q", st.Gaps, err, want)
	}
	expectGaps(want...)

	to.mustQuery("shop", renameValue)
	from.mustQuery("shop", `SELECT lo_unlink(4711)`, `DROP DATABASE other`, `ROLLBACK PREPARED 'p'`, `ALTER TABLE grows RENAME old TO new`)
	const order = "in database shop, the order of the columns of public.grows has changed"
	if st, err := s.Check(t.Context()); err != nil || !slices.Equal(st.Gaps, []string{order}) {
		t.Errorf("before writes are blocked, Check() = %q, %v", st.Gaps, err)
	}
	expectGaps(order)
	if got := to.mustQuery("shop", "SELECT old FROM grows"); !slices.Equal(got, []string{"x"}) {
		t.Errorf("after the refusal the table has %q", got)
	}
	to.mustQuery("shop", `ALTER TABLE grows RENAME old TO new`)
	runTwice(t, s.Finalize)

	to.mustQuery("shop", `INSERT INTO sale VALUES (1, 1)`)
	from.mustQuery("shop", `INSERT INTO sale VALUES (1, 1), (1, 2)`, `UPDATE rewritten SET m = 5`)
	if err := s.CatchUp(t.Context()); err == nil || !strings.Contains(err.Error(), "cannot be applied") {
		t.Errorf("CatchUp() over a conflict = %v", err)
	}

	// Drop the slots, as a failover does if the slots are not copied.
	runTwice(t, s.Unsubscribe)
	from.mustQuery("shop", `DO $$ BEGIN LOOP BEGIN PERFORM pg_drop_replication_slot(slot_name) FROM pg_replication_slots; EXIT; EXCEPTION WHEN object_in_use THEN END; END LOOP; END $$`)
	_, published := s.Publish(t.Context())
	_, checked := s.Check(t.Context())
	for _, err := range []error{published, checked, s.Subscribe(t.Context(), 0), s.Finalize(t.Context())} {
		if !errors.Is(err, logical.ErrBroken) {
			t.Errorf("without the slot a step returns %v", err)
		}
	}
	if n, err := s.CountWrittenRows(t.Context()); n != 3 || err != nil {
		t.Errorf("CountWrittenRows() = %d, %v, want 3", n, err)
	}
}

func pgDump(t *testing.T, source string, options ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), filepath.Join(pgtest.BinDir(t), "pg_dump"), append(options, source)...).CombinedOutput()
	if err != nil {
		t.Fatalf("pg_dump: %v: %s", err, out)
	}
	return string(out)
}
