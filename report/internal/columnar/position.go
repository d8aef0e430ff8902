package columnar

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// position says which rows the copy has. The copy stores its position in the same transaction as the rows.
type position struct {
	Format int    `json:"format"`
	Fields int    `json:"fields"` // the number of event fields
	ID     string `json:"id"`     // see the table columnar_copy
	Step   int64  `json:"step"`   // see the table columnar_copy

	Backfill       []blockRange `json:"backfill"`        // the blocks that the first build has yet to read
	BackfillBlocks int64        `json:"backfill_blocks"` // the number of blocks at the start of the build

	Relations []relation `json:"relations"` // as of the latest step

	// Seen is a pg_snapshot. The copy has the changes of all transactions that the snapshot sees.
	Seen string `json:"seen"`
	// Backlog is set while the copy applies more changes than fit into one step.
	Backlog *backlog `json:"backlog"`
	// Ahead means that the copy may already have rows whose insertion it has not yet read from change_log.
	Ahead bool `json:"ahead"`
	// DeletedAt is the time of the first deletion since the file was written. The file may still contain the deleted rows.
	DeletedAt time.Time `json:"deleted_at"`
}

// backlog is the part of change_log that the snapshot Target sees, after the entry with the key (XID, No).
type backlog struct {
	Target string `json:"target"`
	XID    string `json:"xid"`
	No     int64  `json:"no"`
}

// errObsolete means that the copy must be rebuilt.
var errObsolete = errors.New("the columnar copy no longer matches PostgreSQL")

// loadPosition reads the position from the copy. The ID is empty if the copy is new.
func loadPosition(ctx context.Context, s *engine.Session) (p position, err error) {
	result, err := s.Query(ctx, `SELECT state FROM copy_position`)
	if err != nil || len(result.Rows) == 0 {
		return p, err
	}
	text, _ := result.Rows[0][0].(string)
	if json.Unmarshal([]byte(text), &p) != nil || p.Format != format || p.Fields != len(eventfields.All()) {
		return p, fmt.Errorf("%w: another release of xpd wrote the copy", errObsolete)
	}
	return p, nil
}

// saveSQL returns the statements that store p in a table. If two transactions replace the position, the second one fails.
func (p position) saveSQL(table string) string {
	text, _ := json.Marshal(p) // All fields can be encoded.
	return `DELETE FROM ` + table + `; INSERT INTO ` + table + ` VALUES (` + engine.Quote(string(text)) + `);`
}

// systemSQL changes when the data is copied logically, as by a major upgrade or pg_dump. Transaction IDs then lose their meaning.
const systemSQL = `(SELECT change_log_system())`

// ownRowSQL selects the row of the copy $2 of node $1, if that row permits the step $3. The row is one step ahead if the
// engine did not commit the last step.
const ownRowSQL = `node = $1 AND id = $2 AND step - $3 IN (0, 1) AND system = ` + systemSQL

// forgetOtherSystemsSQL deletes the entries and the copies that came from another system. While no copy of this system exists,
// no entry is needed. The lock keeps a copy from registering in the meantime.
const forgetOtherSystemsSQL = `
SELECT pg_advisory_xact_lock(` + dblock.ChangeLog + `);
DELETE FROM columnar_copy WHERE system <> ` + systemSQL + `;
DELETE FROM change_log WHERE xid >= pg_snapshot_xmin(pg_current_snapshot()) AND NOT EXISTS (SELECT FROM columnar_copy)`

// register records a new copy of a node, and returns its ID. From then on, Prune keeps the changes that the copy needs.
// A new copy counts as a change, because its cause may be a change that bypassed the triggers, which stored results must not miss.
func register(ctx context.Context, db pgtx.Writer, node string) (id string, err error) {
	newID := rand.Text()
	return newID, pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, forgetOtherSystemsSQL+`; UPDATE change_tally SET total = total + 1`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `
INSERT INTO columnar_copy VALUES ($1, $2, `+systemSQL+`, 0, pg_snapshot_xmin(pg_current_snapshot()), now())
ON CONFLICT (node) DO UPDATE SET id = excluded.id, step = 0, needed_xid = excluded.needed_xid, seen_at = now()`, node, newID)
		return err
	})
}

// observation describes the snapshot of a transaction on the primary.
type observation struct {
	snapshot    string
	serverStart time.Time
	relations   []relation
	isRowStale  bool // the copy's row should be updated even without changes, so that it neither expires nor retains old entries
}

// observe returns errObsolete unless the history of tx includes everything that the copy has read (see confirm), and
// no DDL has changed those rows.
func observe(ctx context.Context, tx pgx.Tx, node string, p position) (o observation, err error) {
	err = tx.QueryRow(ctx, `
SELECT pg_current_snapshot()::text, pg_postmaster_start_time(),
	seen_at < now() - interval '1 hour' OR seen_at < now() - interval '20 seconds' AND (SELECT max(xid) FROM change_log) >= needed_xid IS TRUE
FROM columnar_copy WHERE `+ownRowSQL, node, p.ID, p.Step).Scan(&o.snapshot, &o.serverStart, &o.isRowStale)
	if errors.Is(err, pgx.ErrNoRows) {
		err = fmt.Errorf("%w: the database was restored or upgraded, a table was truncated, or the copy's row in the table columnar_copy was deleted", errObsolete)
	}
	if err != nil {
		return o, err
	}
	if o.relations, err = readRelations(ctx, tx); err != nil {
		return o, err
	}
	if p.Step == 0 {
		return o, checkLogged(o.relations)
	}
	return o, compareRelations(ctx, tx, p.Relations, o.relations)
}

var errWritesBlocked = errors.New("PostgreSQL does not accept writes")

// confirm counts the step that follows p in PostgreSQL. It must be called after the step's reads, and before the engine commits.
//
// The commit follows everything that the step has read in the same server's WAL, and waits for the standbys. A failover therefore
// keeps all of those rows. Any operation that loses one of the rows also loses this commit, which observe then notices.
func (f *follower) confirm(ctx context.Context, p position, o observation) error {
	if f.confirming.Load() > 0 { // While writes are blocked, each attempt would occupy another connection.
		return fmt.Errorf("%w: an earlier commit still waits for a standby", ErrBehind)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, f.CommitTimeout, errWritesBlocked)
	defer cancel()
	err := f.DB.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		f.confirming.Add(1)
		defer f.confirming.Add(-1)
		tag, err := c.Exec(ctx, `
UPDATE columnar_copy SET step = $3::bigint + 1, needed_xid = pg_snapshot_xmin($4::text::pg_snapshot), seen_at = now()
WHERE `+ownRowSQL+` AND pg_postmaster_start_time() = $5`, f.Node, p.ID, p.Step, p.Seen, o.serverStart)
		if err == nil && tag.RowsAffected() == 0 {
			err = errors.New("the primary has changed")
		}
		return err
	})
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%w: cannot record the copy's position in PostgreSQL: %w", ErrBehind, err)
	if errors.Is(context.Cause(ctx), errWritesBlocked) { // Reports must not wait for the end of an outage.
		f.status.setProblem(fmt.Errorf("%w: %w", errUpdate, errWritesBlocked))
	}
	return err
}

// Prune deletes the entries of change_log that every copy has applied. It gives up a copy that has made no progress for a day.
func Prune(ctx context.Context, db pgtx.Writer) error {
	const batchSize = 2000
	for {
		deleted := new(int64)
		err := pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `SET LOCAL synchronous_commit = local; SET LOCAL plan_cache_mode = force_custom_plan;`+forgetOtherSystemsSQL+`;
DELETE FROM columnar_copy WHERE seen_at < now() - interval '1 day'`)
			if err != nil {
				return err
			}
			tag, err := tx.Exec(ctx, `
DELETE FROM change_log WHERE ctid = ANY (ARRAY(
	SELECT ctid FROM change_log WHERE xid < (SELECT least(min(needed_xid), pg_snapshot_xmax(pg_current_snapshot())) FROM columnar_copy) ORDER BY xid LIMIT $1))`, batchSize)
			*deleted = tag.RowsAffected()
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot prune the table change_log: %w", err)
		}
		if *deleted < batchSize {
			return nil
		}
	}
}

// unregister lets Prune delete the changes that only the copy of the given node needs.
func unregister(ctx context.Context, db pgtx.Writer, node string) error {
	return db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, `DELETE FROM columnar_copy WHERE node = $1`, node)
		return err
	})
}
