package logical_test

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/migrations"
	"github.com/xpd-platform/xpd/pgcluster/internal/logical"
)

// expectReplicated prepares both servers, runs the statements on the source while a stream runs, and compares the servers' dumps.
func expectReplicated(t *testing.T, prepare func(server), statements ...string) {
	t.Helper()
	from, to := startServer(t), startServer(t)
	prepare(from)
	prepare(to)
	s := logical.Stream{Name: "back", From: from.connect, To: to.connect, Source: from.dsn}
	if _, err := s.Publish(t.Context()); err != nil {
		t.Fatal(err)
	}
	runTwice(t, subscribeStep(s, 0))
	from.mustQuery("shop", statements...)
	runTwice(t, s.Finalize, s.Unsubscribe, s.Unpublish)
	if diff := cmp.Diff(from.dumpShop(), to.dumpShop()); diff != "" {
		t.Errorf("dumps (-from +to):\n%s", diff)
	}
}

func TestStream_replacesViewsWithDependents(t *testing.T) {
	t.Parallel()
	const overNarrowed = `CREATE VIEW over_narrowed AS SELECT n FROM narrowed; GRANT SELECT ON over_narrowed TO clerk`
	expectReplicated(t, func(s server) {
		s.mustQuery("shop", `CREATE VIEW removed AS SELECT n FROM goes`,
			`CREATE VIEW replaced WITH (security_barrier) AS SELECT n, 'a'::varchar(5) COLLATE "C" AS "it's" FROM removed`,
			`CREATE VIEW over_replaced AS SELECT * FROM replaced; COMMENT ON VIEW over_replaced IS 'kept'`,
			`CREATE MATERIALIZED VIEW stored AS SELECT * FROM over_replaced`,
			`CREATE VIEW narrowed AS SELECT n, m FROM rewritten`, overNarrowed)
	},
		`CREATE VIEW newer AS SELECT n FROM grows`,
		`CREATE OR REPLACE VIEW replaced AS SELECT n, 'b'::varchar(5) COLLATE "C" AS "it's", 1.5 AS added FROM newer`,
		`CREATE VIEW over_added AS SELECT added FROM replaced`, `DROP TABLE goes CASCADE`,
		`DROP VIEW narrowed CASCADE; CREATE VIEW narrowed AS SELECT n FROM rewritten`, overNarrowed)
}

// PostgreSQL changes a column's type only while no view or trigger uses the column. A migration therefore drops these objects
// and creates them again, with the same text.
func TestStream_changesTypeOfUsedColumn(t *testing.T) {
	t.Parallel()
	const users = `CREATE VIEW selecting AS SELECT n, m FROM rewritten; CREATE VIEW over_selecting AS SELECT m FROM selecting;
		GRANT SELECT ON selecting, over_selecting TO clerk;
		CREATE VIEW filtering AS SELECT n FROM rewritten WHERE m > 0; CREATE VIEW of_child AS SELECT m FROM child;
		CREATE TRIGGER watching BEFORE UPDATE OF m ON rewritten FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()`
	expectReplicated(t, func(s server) {
		s.mustQuery("shop", `CREATE TABLE child (PRIMARY KEY (n)) INHERITS (rewritten); INSERT INTO child VALUES (3, 3)`, users)
	},
		`DROP VIEW selecting, filtering, of_child CASCADE; DROP TRIGGER watching ON rewritten`, `ALTER TABLE rewritten ALTER m TYPE bigint`, users,
		`INSERT INTO rewritten VALUES (2, 5000000000)`)
}

func TestStream_keepsColumnThatBecomesInherited(t *testing.T) {
	t.Parallel()
	expectReplicated(t, func(s server) {
		s.mustQuery("shop", `CREATE TABLE child (note text, PRIMARY KEY (n)) INHERITS (rewritten); INSERT INTO child VALUES (2, 2, 'kept')`)
	}, `ALTER TABLE rewritten ADD note text`)
}

// xpd changes its own schema at any time, when it starts or drops a partition of the events.
func TestStream_replicatesEventPartitions(t *testing.T) {
	t.Parallel()
	startPartition := func(name string) string {
		return fmt.Sprintf(`SELECT start_event_partition('%[1]s');
			INSERT INTO event (id, unit_key, type, occurred_at, received_at) VALUES (md5('%[1]s')::uuid, md5('user')::uuid, 'visit', '2026-01-01', '2026-01-01')`, name)
	}
	expectReplicated(t, func(s server) {
		conf, err := pgx.ParseConfig(s.dsn("shop"))
		if err == nil {
			err = migrations.Apply(t.Context(), conf)
		}
		if err != nil {
			t.Fatal(err)
		}
		// The migrations store times and random values, which differ between the servers.
		s.mustQuery("shop", s.mustQuery("shop", `SELECT 'SET session_replication_role = replica; DELETE FROM ' || relid::regclass FROM pg_stat_user_tables
			WHERE relname <> 'counted'`)...)
		s.mustQuery("shop", startPartition("event_kept"), startPartition("event_dropped"), `DELETE FROM change_log`)
	}, startPartition("event_new"), `ALTER TABLE event ADD note text`, `CREATE OR REPLACE VIEW event_intake AS SELECT * FROM event_new`,
		startPartition("event_newest"), `DROP TABLE event_dropped`)
}
