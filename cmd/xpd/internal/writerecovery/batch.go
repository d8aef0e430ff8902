package writerecovery

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/lostwrites"
	"github.com/xpd-platform/xpd/internal/lostwrites/late"
	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

const batchRows = 500

// batch is a range of a recovery's rows that have the same kind.
type batch struct {
	db     pgtx.DB
	writer late.Writer

	recovery   string
	first, end int64
	kind       kind
}

const (
	// byKeySQL suits statements that look up a few rows in large tables, and read a table that has no statistics yet.
	byKeySQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`

	// inBatchSQL is true for the rows l of a batch. It takes the arguments of batch.args.
	inBatchSQL   = `l.recovery = $1 AND l.no >= $2 AND l.no < $3`
	isPendingSQL = inBatchSQL + ` AND l.outcome = '` + pending + `'`
)

func (b batch) args() []any { return []any{b.recovery, b.first, b.end} }

// findBatch returns the rows of a recovery that follow the processed rows.
func findBatch(ctx context.Context, db pgtx.DB, writer late.Writer, recovery string, processed int64) (batch, error) {
	b := batch{db: db, writer: writer, recovery: recovery, first: processed}
	var name string
	err := db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT kind, max(no) + 1 FROM lost_write l WHERE `+inBatchSQL+` GROUP BY kind ORDER BY 2 LIMIT 1`,
			recovery, processed, processed+batchRows).Scan(&name, &b.end)
	})
	if err != nil {
		return b, err
	}
	kinds := listKinds()
	i := slices.IndexFunc(kinds, func(k kind) bool { return k.name == name })
	if i < 0 {
		return b, fmt.Errorf("a later release of xpd has saved rows of the kind %q: upgrade this node", name)
	}
	b.kind = kinds[i]
	return b, nil
}

// process gives each row its outcome, and stores the rows that need storing. It can be repeated after a failure at any point.
func (b batch) process(ctx context.Context) error {
	err := b.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		return b.setOutcomes(ctx, tx, inBatchSQL+` AND l.outcome IS NULL`, b.kind.beforeSQL)
	})
	if err == nil {
		err = b.kind.store(b, ctx)
	}
	if err == nil {
		err = b.write(ctx, b.finish)
	}
	return err
}

func (b batch) write(ctx context.Context, fn pgtx.Func) error {
	return pgtx.Write(ctx, b.db, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, byKeySQL); err != nil {
			return err
		}
		return fn(ctx, tx)
	})
}

// setOutcomes sets the outcome of the rows that satisfy a condition to the value of an expression. The planner takes a new recovery
// for one row, so the statement must be fast with any order of the join.
func (b batch) setOutcomes(ctx context.Context, tx pgx.Tx, condition, outcome string) error {
	_, err := tx.Exec(ctx, `
WITH found AS MATERIALIZED (SELECT l.no, (`+outcome+`)::text AS outcome FROM lost_write l `+b.kind.joinSQL+` WHERE `+condition+`)
UPDATE lost_write l SET outcome = found.outcome FROM found WHERE `+inBatchSQL+` AND l.no = found.no`, b.args()...)
	return err
}

const countOutcomesSQL = `
INSERT INTO recovery_count AS c (recovery, kind, outcome, rows)
SELECT recovery, kind, outcome, count(*) FROM lost_write l WHERE ` + inBatchSQL + ` GROUP BY recovery, kind, outcome
ON CONFLICT (recovery, kind, outcome) DO UPDATE SET rows = c.rows + excluded.rows`

// finish counts the outcomes, deletes the rows that the cluster now has, and outdates the stored results.
func (b batch) finish(ctx context.Context, tx pgx.Tx) error {
	tag, err := tx.Exec(ctx, `UPDATE recovery SET processed = $3 WHERE id = $1 AND processed = $2`, b.args()...)
	if err != nil || tag.RowsAffected() == 0 { // An earlier attempt has committed.
		return err
	}
	if err := b.setOutcomes(ctx, tx, isPendingSQL, b.kind.afterSQL); err != nil {
		return err
	}
	for _, sql := range []string{
		countOutcomesSQL,
		`DELETE FROM lost_write l WHERE ` + inBatchSQL + ` AND outcome IN ('` + wire.Recovered + `', '` + wire.Present + `')`,
		`UPDATE lost_write l SET ` + lostwrites.AnonymizeSQL + ` WHERE ` + inBatchSQL + ` AND outcome = '` + wire.Erased + `'`,
	} {
		if _, err := tx.Exec(ctx, sql, b.args()...); err != nil {
			return err
		}
	}
	return inputs.RecordRecovery(ctx, tx)
}

// readPending decodes the rows that must be stored. The columns can use the kind's tables.
func readPending[T any](ctx context.Context, b batch, columns string, scan pgx.RowToFunc[T]) (rows []T, err error) {
	err = pgtx.Read(ctx, b.db, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, byKeySQL); err != nil {
			return err
		}
		found, _ := tx.Query(ctx, `SELECT `+columns+` FROM lost_write l `+b.kind.joinSQL+` WHERE `+isPendingSQL+` AND l.unit_key IS NOT NULL ORDER BY l.no`,
			b.args()...) // CollectRows returns the error.
		rows, err = pgx.CollectRows(found, scan)
		return err
	})
	return rows, err
}
