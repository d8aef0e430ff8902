package columnar

import (
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// blockRange is the part of a table, or of one of its partitions, that the backfill has yet to read.
type blockRange struct {
	Table    string `json:"table"`
	Relation string `json:"relation"` // the quoted name of the partition
	File     int64  `json:"file"`     // changes if a command such as VACUUM FULL moves the rows
	From     int64  `json:"from"`
	To       int64  `json:"to"`
}

// planBackfill returns the first position of a copy. The blocks hold all rows that the snapshot of tx sees. Each block is read
// later, in a snapshot of its own, and change_log then corrects the rows that have changed in between.
func planBackfill(ctx context.Context, tx pgx.Tx, id string, o observation) (p position, err error) {
	p = position{Format: format, Fields: len(eventfields.All()), ID: id, Seen: o.snapshot, Ahead: true}
	var names []string
	var oids []int64
	for _, r := range o.relations {
		names, oids = append(names, r.Table), append(oids, r.OID)
	}
	rows, _ := tx.Query(ctx, `
SELECT name, rel::text, pg_relation_filenode(rel)::bigint, 0, pg_relation_size(rel) / current_setting('block_size')::bigint
FROM unnest($1::text[], $2::bigint[]::regclass[]) relations (name, rel)
WHERE pg_relation_size(rel) > 0`, names, oids) // CollectRows returns the error.
	p.Backfill, err = pgx.CollectRows(rows, pgx.RowToStructByPos[blockRange])
	p.BackfillBlocks = p.remainingBlocks()
	return p, err
}

func (p position) remainingBlocks() (blocks int64) {
	for _, r := range p.Backfill {
		blocks += r.To - r.From
	}
	return blocks
}

// backfill copies the next blocks, and returns the position after them. Its steps are large, because DuckDB writes full row
// groups straight to the file, and smaller ones to its WAL first.
func (f *follower) backfill(ctx context.Context, s *engine.Session, p position) (position, error) {
	p.Backfill = slices.Clone(p.Backfill)
	for copied, bytes := 0, 0; len(p.Backfill) > 0 && copied < 3*f.StepRows && bytes < 64<<20; {
		r, blocks := &p.Backfill[0], int64(max(1, f.StepRows/400))
		if throttle.IsLimited(ctx) {
			blocks = max(1, blocks/4)
		}
		t := tables()[slices.IndexFunc(tables(), func(t table) bool { return t.name == r.Table })]
		part := *r
		part.To = min(r.To, r.From+blocks)
		rows, err := f.readBlocks(ctx, t, part)
		if err != nil {
			return p, err
		}
		if err := t.insert(ctx, s, rows); err != nil {
			return p, err
		}
		copied, bytes = copied+rows.Count, bytes+len(rows.Data)
		if r.From = part.To; r.From == r.To {
			p.Backfill = p.Backfill[1:]
		}
		f.status.setBehind(stageBuilding, 1-float64(p.remainingBlocks())/float64(p.BackfillBlocks))
	}
	return p, nil
}

// readBlocks reads the rows in a range of blocks. A partition that was dropped or truncated has no rows.
func (f *follower) readBlocks(ctx context.Context, t table, r blockRange) (rows engine.Rows, err error) {
	err = pgtx.ReadLong(ctx, f.DB, t.name, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
			// The lock keeps the file from changing. A TID range scan is cheaper than the parallel scan that the planner may prefer.
			if _, err := tx.Exec(ctx, `SET LOCAL enable_seqscan = off; SET LOCAL jit = off; LOCK TABLE `+t.name+` IN ACCESS SHARE MODE`); err != nil {
				return err
			}
			var file, size int64
			err := tx.QueryRow(ctx, `SELECT coalesce(pg_relation_filenode(rel)::bigint, 0), coalesce(pg_relation_size(rel), 0) FROM to_regclass($1) rel`,
				r.Relation).Scan(&file, &size)
			if rows = (engine.Rows{}); err != nil || size == 0 {
				return err
			}
			if file != r.File {
				return fmt.Errorf("%w: the table %s was rewritten during the build", errObsolete, r.Relation)
			}
			rows, err = ReadRows(ctx, tx, typesOf(t.columns), `SELECT `+namesSQL(t.columns)+` FROM ONLY `+r.Relation+` WHERE ctid >= $1::text::tid AND ctid < $2::text::tid`,
				fmt.Sprintf("(%d,0)", r.From), fmt.Sprintf("(%d,0)", r.To))
			return err
		})
	})
	return rows, err
}
