package drain

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/xpd-platform/xpd/internal/tracking"
)

const (
	batchRows    = 1000
	maxRowBytes  = 64 << 10
	closeTimeout = time.Second
)

// errDatabaseWanted means that a command waits for the session to end.
var errDatabaseWanted = errors.New("a command is dropping, renaming or copying the database")

// queue reads and removes the rows of xpd.queue in one database.
type queue struct {
	primary  tracking.Primary
	database string
	conn     *pgx.Conn // nil while there is no session
}

// row is a row of xpd.queue.
type row struct {
	Location       pgtype.TID
	Xact, Seq      int64
	IsFromCopy     bool
	Kind           string
	Data           []byte // nil if the row has more than maxRowBytes
	rejectedReason string
}

// snapshot describes which transactions had ended at some time: those below next, except for those in running.
type snapshot struct {
	next    int64
	running []int64
}

const checkSQL = `
SELECT EXISTS (
		SELECT FROM pg_locks WHERE locktype = 'object' AND classid = 'pg_database'::regclass AND mode IN ('ShareLock', 'AccessExclusiveLock')
			AND objid = (SELECT oid FROM pg_database WHERE datname = current_database())),
	` + tracking.IsReadableSQL + `, pg_snapshot_xmax(s)::text::bigint, ARRAY(SELECT pg_snapshot_xip(s)::text::bigint)
FROM pg_current_snapshot() s`

// open makes sure that the queue has a session that may be used, and returns the current snapshot.
func (q *queue) open(ctx context.Context) (s snapshot, err error) {
	if q.conn == nil {
		if q.conn, err = q.primary.Connect(ctx, q.database); err != nil {
			return s, err
		}
	}
	var isWanted, isReadable bool
	switch err := q.conn.QueryRow(ctx, checkSQL).Scan(&isWanted, &isReadable, &s.next, &s.running); {
	case err != nil:
		return s, fmt.Errorf("inspect the schema xpd: %w", err)
	case isWanted:
		return s, errDatabaseWanted
	case !isReadable:
		return s, tracking.ErrNotInstalled
	}
	return s, nil
}

func (q *queue) close(ctx context.Context) {
	if q.conn != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTimeout)
		defer cancel()
		_ = q.conn.Close(ctx) // The session has no open transaction.
		q.conn = nil
	}
}

// readSQL returns up to $5 rows after the key ($2, $3), from the transactions in $1 and from all transactions since $4. Each
// index scan starts exactly at its first row.
const (
	rowColumnsSQL = `SELECT ctid, xact, seq, queued_in <> current_database(), CASE WHEN kind IN ('event', 'order', 'exposure', 'alias') THEN kind ELSE '' END,
		CASE WHEN octet_length(data::text) <= $6 THEN data END FROM xpd.queue`
	readSQL = `
SELECT q.* FROM unnest($1::bigint[]) late, LATERAL (` + rowColumnsSQL + `
	WHERE xact = late AND seq > CASE WHEN late = $2::bigint THEN $3::bigint ELSE 0 END ORDER BY xact, seq LIMIT $5) q WHERE late >= $2
UNION ALL
(` + rowColumnsSQL + ` WHERE (xact, seq) > (greatest($2, $4::bigint), CASE WHEN $2 >= $4 THEN $3 ELSE 0 END) ORDER BY xact, seq LIMIT $5)
ORDER BY xact, seq LIMIT $5`
)

// read returns the next rows after the given row, from the transactions that had not ended in drained. It does not visit
// the rows of other transactions, which vacuum cannot remove while any old transaction is open.
func (q *queue) read(ctx context.Context, drained snapshot, after row) ([]row, error) {
	readRows := func(maxBytes int) ([]row, error) {
		rows, _ := q.conn.Query(ctx, readSQL, drained.running, after.Xact, after.Seq, drained.next, batchRows, maxBytes) // CollectRows returns the error.
		return pgx.CollectRows(rows, pgx.RowToStructByPos[row])
	}
	batch, err := readRows(maxRowBytes)
	if isUntranslatable(err) { // One row has failed the query, so read the data of each row separately.
		batch, err = readRows(0)
		for i := 0; i < len(batch) && err == nil; i++ {
			err = q.readData(ctx, &batch[i])
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read xpd.queue: %w", err)
	}
	return batch, nil
}

// readData reads the data of one row, and rejects the row if the server cannot convert the data to UTF-8.
func (q *queue) readData(ctx context.Context, r *row) error {
	const sql = `SELECT CASE WHEN octet_length(data::text) <= $3 THEN data END FROM xpd.queue WHERE xact = $1 AND seq = $2`
	err := q.conn.QueryRow(ctx, sql, r.Xact, r.Seq, maxRowBytes).Scan(&r.Data)
	if isUntranslatable(err) {
		r.reject(errors.New("the row has a character that has no equivalent in UTF-8"))
		return nil
	}
	return err
}

func isUntranslatable(err error) bool {
	e, ok := errors.AsType[*pgconn.PgError](err)
	return ok && e.Code == pgerrcode.UntranslatableCharacter
}

// confirmReplication returns nil if the standbys have all commits that the session has read. A commit is visible earlier with
// synchronous_commit = off, or if its wait was canceled, and a failover can still undo such a commit.
//
// A later commit on the same server is the proof. The pool may have made that commit on a new primary, or after a crash. In the
// first case the start times differ, and in the second case the session has ended.
func (q *queue) confirmReplication(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	var startedAt time.Time
	err := q.primary.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, "SELECT pg_postmaster_start_time() FROM pg_logical_emit_message(true, 'xpd', '')").Scan(&startedAt)
	})
	var isSameServer bool
	if err == nil {
		err = q.conn.QueryRow(ctx, "SELECT pg_postmaster_start_time() = $1", startedAt).Scan(&isSameServer)
	}
	if err == nil && !isSameServer {
		err = errors.New("the primary has changed")
	}
	if err != nil {
		return fmt.Errorf("wait for the standbys: %w", err)
	}
	return nil
}

// removeSQL finds the rows by their locations, which leaves the planner no slow choice. The keys protect other rows that
// have taken these locations, as after VACUUM FULL. The JSON object $3 has the reasons of the rejected rows by key.
const removeSQL = `
WITH removed AS (
	DELETE FROM xpd.queue WHERE ctid = ANY ($1) AND xact || ':' || seq = ANY ($2) RETURNING *, $3::jsonb ->> (xact || ':' || seq) AS reason
), rejected AS (
	INSERT INTO xpd.rejected SELECT clock_timestamp(), seq, kind, reason, data::jsonb FROM removed WHERE reason IS NOT NULL
)
SELECT count(*) FROM removed`

// reopenIfEnded replaces the session if the server has ended it, which happens if storing the rows takes long.
func (q *queue) reopenIfEnded(ctx context.Context) (err error) {
	if q.conn.Ping(ctx) != nil {
		q.close(ctx)
		_, err = q.open(ctx)
	}
	return err
}

// remove deletes the rows, and moves the rejected rows among them to xpd.rejected.
func (q *queue) remove(ctx context.Context, batch []row) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := q.reopenIfEnded(ctx); err != nil {
		return err
	}
	locations, keys, reasons := make([]pgtype.TID, len(batch)), make([]string, len(batch)), map[string]string{}
	for i, r := range batch {
		locations[i], keys[i] = r.Location, fmt.Sprintf("%d:%d", r.Xact, r.Seq)
		if r.rejectedReason != "" {
			reasons[keys[i]] = r.rejectedReason
		}
	}
	var removed int
	// Without a prepared statement, the plan has the keys as a constant and looks them up in a hash table.
	if err := q.conn.QueryRow(ctx, removeSQL, pgx.QueryExecModeCacheDescribe, locations, keys, reasons).Scan(&removed); err != nil {
		return fmt.Errorf("remove the stored rows from xpd.queue: %w", err)
	}
	if removed < len(batch) {
		return errors.New("another session has changed the rows of xpd.queue")
	}
	return nil
}

// Earlier releases move the rows of xpd.alias to xpd.rejected, with this reason.
const isPostponedSQL = `kind = 'alias' AND reason = 'kind: must be event, order or exposure'`

// readPostponed returns the first merges that a node of an earlier release has rejected because it did not know their kind.
func (q *queue) readPostponed(ctx context.Context) ([]row, error) {
	const sql = `SELECT ctid, 0::bigint, seq, false, kind, data FROM xpd.rejected WHERE ` + isPostponedSQL + ` ORDER BY seq LIMIT $1`
	rows, _ := q.conn.Query(ctx, sql, batchRows) // CollectRows returns the error.
	return pgx.CollectRows(rows, pgx.RowToStructByPos[row])
}

// removePostponed deletes rows of readPostponed, and gives the rejected rows among them their real reason.
func (q *queue) removePostponed(ctx context.Context, batch []row) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if err := q.reopenIfEnded(ctx); err != nil {
		return err
	}
	const sql = `
WITH removed AS (DELETE FROM xpd.rejected WHERE ` + isPostponedSQL + ` AND seq = ANY ($1) RETURNING seq, kind, data)
INSERT INTO xpd.rejected SELECT clock_timestamp(), seq, kind, reason, data
FROM removed JOIN unnest($1::bigint[], $2::text[]) r (seq, reason) USING (seq) WHERE reason <> ''`
	seqs, reasons := make([]int64, len(batch)), make([]string, len(batch))
	for i, r := range batch {
		seqs[i], reasons[i] = r.Seq, r.rejectedReason
	}
	_, err := q.conn.Exec(ctx, sql, seqs, reasons)
	return err
}

// expireRejected deletes some of the rows that were rejected more than 30 days ago.
func (q *queue) expireRejected(ctx context.Context) error {
	_, err := q.conn.Exec(ctx, `DELETE FROM xpd.rejected WHERE ctid = ANY (ARRAY(
		SELECT ctid FROM xpd.rejected WHERE rejected_at < now() - interval '30 days' LIMIT 10000))`)
	return err
}
