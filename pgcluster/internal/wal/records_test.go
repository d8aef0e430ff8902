package wal

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// expectedRecordsSQL has PostgreSQL's own reader list the records that ParseRecords has to find.
const expectedRecordsSQL = `
SELECT start_lsn || ' ' || kind FROM pg_get_wal_records_info($1::text::pg_lsn, $2::text::pg_lsn), LATERAL (SELECT CASE
	WHEN resource_manager = 'Transaction' AND record_type LIKE 'COMMIT%' THEN 1
	WHEN resource_manager = 'Transaction' AND record_type LIKE 'ABORT%' THEN 2
	WHEN record_type = 'RESTORE_POINT' THEN 3
	WHEN resource_manager IN ('Database', 'Tablespace') OR record_type = 'INPLACE' THEN 4 END AS kind) k
WHERE kind IS NOT NULL ORDER BY start_lsn`

func TestParseRecords_agreesWithPostgreSQL(t *testing.T) {
	t.Parallel()
	c := pgtest.NewCluster(t, 1)
	conn, err := pgx.Connect(t.Context(), c.DSN(0))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	query := func(into any, sql string, args ...any) {
		t.Helper()
		if err := conn.QueryRow(t.Context(), sql, args...).Scan(into); err != nil {
			t.Fatal(err)
		}
	}
	position := func() uint64 {
		var n uint64
		query(&n, "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint")
		return n
	}
	var size uint64
	query(&size, "SELECT setting::bigint FROM pg_settings WHERE name = 'wal_segment_size'")
	c.Exec(0, "SELECT pg_create_physical_replication_slot('keep', true)")
	c.Exec(0, "CREATE EXTENSION pg_walinspect; CREATE TABLE t (i int)")
	c.Exec(0, "SELECT pg_switch_wal()")
	first, started := position()/size, time.Now().Add(-time.Second)
	for _, sql := range []string{
		"BEGIN; INSERT INTO t VALUES (1); ROLLBACK",
		"CREATE DATABASE crm STRATEGY file_copy", "DROP DATABASE crm",
		// Many small transactions put commit records across page boundaries.
		"DO $$ BEGIN FOR i IN 1..2000 LOOP SET LOCAL synchronous_commit = off; INSERT INTO t VALUES (i); COMMIT; END LOOP; END $$",
		"SELECT pg_logical_emit_message(true, 'test', repeat('x', " + fmt.Sprint(size) + "))", // It ends in the next segment.
		"SELECT pg_create_restore_point('größe 1')", "SELECT pg_switch_wal()",
	} {
		c.Exec(0, sql)
	}
	end := position() / size
	c.Exec(0, "INSERT INTO t VALUES (0)")

	read := func(n uint64) (content []byte) {
		query(&content, "SELECT pg_read_binary_file('pg_wal/' || $1)", Segment{Timeline: 1, Number: n, Size: size}.Name())
		return content
	}
	var got, want []string
	for n := first; n < end; n++ {
		for _, r := range ParseRecords(Segment{Timeline: 1, Number: n, Size: size}, read(n), func() []byte { return read(n + 1) }) {
			got = append(got, fmt.Sprint(r.LSN, " ", r.Kind))
			if r.Kind != NonTransactional && (r.Time.Before(started) || r.Time.After(time.Now())) || (r.Kind == RestorePoint) != (r.Name == "größe 1") {
				t.Errorf("wrong time or name in %+v", r)
			}
		}
	}
	query(&want, "SELECT array("+expectedRecordsSQL+")", pgcluster.LSN(first*size).String(), pgcluster.LSN(end*size).String())
	if diff := cmp.Diff(want, got); diff != "" || len(want) < 2000 {
		t.Errorf("of %d records (-want +got):\n%s", len(want), diff)
	}
}
