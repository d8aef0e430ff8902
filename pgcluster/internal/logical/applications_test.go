package logical_test

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster/internal/logical"
)

// startStream returns two servers that have run the same statements in the database shop, and a
// running stream between them.
func startStream(t *testing.T, statements ...string) (from, to server, s logical.Stream) {
	t.Helper()
	from, to = startServer(t), startServer(t)
	from.mustQuery("shop", statements...)
	to.mustQuery("shop", statements...)
	return from, to, connectStream(t, from, to)
}

func connectStream(t *testing.T, from, to server) logical.Stream {
	t.Helper()
	s := logical.Stream{Name: "back", From: from.connectAsAgent, To: to.connectAsAgent, Source: from.dsn}
	if _, err := s.Publish(t.Context()); err != nil {
		t.Fatal(err)
	}
	runTwice(t, subscribeStep(s, 0))
	return s
}

// expectTakeover ends the stream as a rollback does, and compares the database shop on both servers.
func expectTakeover(t *testing.T, from, to server, s logical.Stream) {
	t.Helper()
	runTwice(t, s.CatchUp)
	if st, err := s.Check(t.Context()); err != nil || len(st.Gaps) > 0 {
		t.Fatalf("Check() = %+v, %v, want no gap", st, err)
	}
	runTwice(t, s.Finalize, s.Unsubscribe, s.Unpublish)
	if diff := cmp.Diff(from.dumpShop(), to.dumpShop()); diff != "" {
		t.Errorf("dumps (-from +to):\n%s", diff)
	}
	if left := from.mustQuery("shop", "SELECT nspname FROM pg_namespace WHERE nspname ~ 'xpd' UNION SELECT slot_name FROM pg_replication_slots"); len(left) > 0 {
		t.Errorf("%v is left of the stream", left)
	}
}

func TestStream_letsTheOwnerDump(t *testing.T) {
	t.Parallel()
	from, to := startServer(t), startServer(t)
	for _, srv := range []server{from, to} {
		srv.mustQuery("shop", "ALTER ROLE clerk LOGIN")
	}
	before := from.dumpShop()
	s := connectStream(t, from, to)
	for _, user := range []string{"clerk", "postgres"} {
		dump := pgDump(t, from.dsn("shop")+" user="+user, "--no-publications")
		if strings.Contains(dump, logical.SlotPrefix) || !strings.Contains(dump, "COPY public.item") {
			t.Errorf("the dump of %s has objects of the stream, or lacks the tables:\n%s", user, dump)
		}
	}
	pgDump(t, from.dsn("shop")+" user=clerk")
	expectTakeover(t, from, to, s)
	if diff := cmp.Diff(before, from.dumpShop()); diff != "" {
		t.Errorf("dumps (-before the stream +after):\n%s", diff)
	}
}

const (
	generatedSQL = `
CREATE TABLE full_identity (n int PRIMARY KEY, twice int GENERATED ALWAYS AS (2 * n) STORED); ALTER TABLE full_identity REPLICA IDENTITY FULL;
CREATE TABLE generated_key (n int, twice int GENERATED ALWAYS AS (2 * n) STORED PRIMARY KEY);
INSERT INTO full_identity VALUES (1), (2); INSERT INTO generated_key VALUES (1), (2)`

	changeGeneratedSQL = `
UPDATE full_identity SET n = 3 WHERE n = 1; DELETE FROM full_identity WHERE n = 2;
UPDATE generated_key SET n = 3 WHERE n = 1; DELETE FROM generated_key WHERE n = 2`
)

func TestStream_allowsUpdatesWithGeneratedColumns(t *testing.T) {
	t.Parallel()
	from, to, s := startStream(t, generatedSQL)
	from.mustQuery("shop", changeGeneratedSQL)
	for major, want := range map[int][]string{17: {"generated_key"}, 18: {"full_identity", "generated_key"}} {
		got := from.mustQuery("shop", "SELECT name FROM ("+logical.UnstreamedSQL(major)+") t (name) WHERE name ~ 'full|generated' ORDER BY 1")
		if !slices.Equal(got, want) {
			t.Errorf("version %d does not stream %v, want %v", major, got, want)
		}
	}
	expectTakeover(t, from, to, s)
}

func TestStream_survivesTruncate(t *testing.T) {
	t.Parallel()
	from, to, s := startStream(t, `
CREATE TABLE a (n int PRIMARY KEY); CREATE TABLE without_key (n int REFERENCES a);
CREATE TABLE b (n int PRIMARY KEY); CREATE TABLE parted (n int PRIMARY KEY REFERENCES b) PARTITION BY HASH (n);
CREATE TABLE part PARTITION OF parted FOR VALUES WITH (MODULUS 1, REMAINDER 0);
CREATE TABLE c (n int PRIMARY KEY); CREATE TABLE reloaded (n int PRIMARY KEY CONSTRAINT to_c REFERENCES c);
CREATE TABLE sale_note (day int, n int, FOREIGN KEY (day, n) REFERENCES sale);
CREATE TABLE quiet (n int PRIMARY KEY); CREATE TABLE quiet_note (n int CONSTRAINT to_quiet REFERENCES quiet);
INSERT INTO a VALUES (1); INSERT INTO without_key VALUES (1); INSERT INTO b VALUES (1); INSERT INTO parted VALUES (1)`)
	from.mustQuery("shop", "TRUNCATE a CASCADE", "TRUNCATE b CASCADE", "TRUNCATE sale CASCADE",
		"ALTER TABLE reloaded DROP CONSTRAINT to_c; TRUNCATE c; ALTER TABLE reloaded ADD CONSTRAINT to_c FOREIGN KEY (n) REFERENCES c",
		"INSERT INTO a VALUES (1), (2); INSERT INTO without_key VALUES (2); INSERT INTO b VALUES (1); INSERT INTO parted VALUES (1)")
	runTwice(t, s.CatchUp)
	if got := to.mustQuery("shop", "SELECT count(*) FROM pg_constraint WHERE conname = 'to_quiet'"); got[0] != "1" {
		t.Error("a foreign key to a table that was not truncated was dropped")
	}
	expectTakeover(t, from, to, s)
}

func TestStream_replicatesNewEnumValues(t *testing.T) {
	t.Parallel()
	from, to, s := startStream(t, `CREATE TABLE one (n int PRIMARY KEY, m mood); CREATE TABLE many (n int PRIMARY KEY, m mood[])`)
	from.mustQuery("shop", `ALTER TYPE mood ADD VALUE 'it''s bad'`, `ALTER TYPE mood ADD VALUE 'great' BEFORE 'good'`, `ALTER TYPE mood ADD VALUE 'fine' AFTER 'great'`,
		`INSERT INTO one VALUES (1, 'great'); INSERT INTO many VALUES (1, '{fine}')`)
	expectTakeover(t, from, to, s)
	const order = "SELECT enum_range(NULL::mood)"
	if got, want := to.mustQuery("shop", order), from.mustQuery("shop", order); !slices.Equal(got, want) {
		t.Errorf("the values are %v, want %v", got, want)
	}
}

func TestStream_noticesWritesToLargeObjects(t *testing.T) {
	t.Parallel()
	from, _, s := startStream(t, `SELECT lo_from_bytea(4711, 'old')`)
	if st, err := s.Check(t.Context()); err != nil || len(st.Gaps) > 0 {
		t.Fatalf("Check() = %+v, %v, want no gap", st, err)
	}
	from.mustQuery("shop", `SELECT lo_put(4711, 0, 'new')`)
	if st, err := s.Check(t.Context()); err != nil || !slices.Equal(st.Gaps, []string{"in database shop, large objects have changed"}) {
		t.Errorf("Check() = %+v, %v, want the large objects named", st, err)
	}
}

// startYielding runs YieldDatabases until the test ends, and returns when it holds its locks.
func startYielding(t *testing.T, from server, s logical.Stream) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })
	locked := make(chan struct{})
	report := sync.OnceFunc(func() { close(locked) })
	running.Go(func() {
		defer report()
		if err := s.YieldDatabases(ctx, "postgres", func() bool { report(); return true }); ctx.Err() == nil {
			t.Errorf("YieldDatabases() = %v", err)
		}
	})
	<-locked
	err := poll.Until(ctx, 10*time.Millisecond, func(context.Context) (bool, error) {
		return from.mustQuery("postgres", "SELECT bool_and(active) FROM pg_replication_slots")[0] == "t", nil //nolint:contextcheck // mustQuery uses the context of the test
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestStream_followsCommandsOnDatabases(t *testing.T) {
	t.Parallel()
	from, to := startServer(t), startServer(t)
	for _, srv := range []server{from, to} {
		srv.mustQuery("postgres", "ALTER ROLE clerk CREATEDB",
			"CREATE DATABASE blue OWNER clerk", "CREATE DATABASE first OWNER clerk", "CREATE DATABASE second OWNER clerk",
			"ALTER DATABASE shop SET work_mem = '5MB'", "ALTER DATABASE first SET work_mem = '6MB'")
	}
	s := connectStream(t, from, to)
	startYielding(t, from, s)
	from.mustQuery("postgres", "SET ROLE clerk", "DROP DATABASE first", "DROP DATABASE second WITH (FORCE)", "CREATE DATABASE copied TEMPLATE shop",
		"ALTER DATABASE shop RENAME TO green", "ALTER DATABASE blue RENAME TO shop", `ALTER DATABASE green RENAME TO blue`)
	from.mustQuery("blue", "INSERT INTO item (name) VALUES ('in blue')")
	runTwice(t, s.CatchUp)
	if got := to.mustQuery("blue", "SELECT max(name) FROM item"); got[0] != "in blue" {
		t.Errorf("the renamed database has streamed %q", got)
	}
	if st, err := s.Check(t.Context()); err != nil || !slices.Equal(st.Gaps, []string{"database copied is new"}) {
		t.Errorf("Check() = %+v, %v, want only the new database named", st, err)
	}
	from.mustQuery("postgres", "DROP DATABASE copied", "DROP DATABASE shop", "ALTER DATABASE blue RENAME TO shop")
	expectTakeover(t, from, to, s)
	const list = "SELECT datname FROM pg_database ORDER BY 1"
	if got, want := to.mustQuery("postgres", list), from.mustQuery("postgres", list); !slices.Equal(got, want) {
		t.Errorf("the databases are %v, want %v", got, want)
	}
}

func TestUnpublish_cleansTemplatesAndClosedDatabases(t *testing.T) {
	t.Parallel()
	from := startServer(t)
	s := logical.Stream{Name: "back", From: from.connectAsAgent}
	if _, err := s.Publish(t.Context()); err != nil {
		t.Fatal(err)
	}
	from.mustQuery("postgres", "CREATE DATABASE model TEMPLATE shop IS_TEMPLATE true", "ALTER DATABASE shop ALLOW_CONNECTIONS false")
	runTwice(t, s.Unpublish)
	if left := from.mustQuery("model", "SELECT evtname FROM pg_event_trigger UNION SELECT slot_name FROM pg_replication_slots"); len(left) > 0 {
		t.Errorf("%v is left of the stream", left)
	}
}

func TestStream_resumesStreamOfPreviousRelease(t *testing.T) {
	t.Parallel()
	released, err := os.ReadFile("testdata/publish-0.3.sql")
	if err != nil {
		t.Fatal(err)
	}
	from, to := startServer(t), startServer(t)
	for _, srv := range []server{from, to} {
		srv.mustQuery("shop", generatedSQL, `SELECT lo_from_bytea(4711, 'x')`, `CREATE TABLE note (day int, n int, FOREIGN KEY (day, n) REFERENCES sale)`)
	}
	from.mustQuery("postgres", string(released))
	from.mustQuery("shop", string(released))
	s := connectStream(t, from, to)
	if _, err := s.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	from.mustQuery("shop", changeGeneratedSQL, "TRUNCATE sale CASCADE", "INSERT INTO item (name) VALUES ('later')")
	expectTakeover(t, from, to, s)
}
