package outbox

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pipeline"
)

// chunkBlocks is the number of table blocks that one step of a backfill reads: 4 MB with the default block size.
const chunkBlocks = 512

// backfill is the progress of a sink's backfill. Rows are read by their physical location, which is the same on every
// node. A row moves only when it changes, and that change is sent anyway.
type backfill struct {
	Begun  int64      `json:"begun"`            // start time in Unix microseconds, which identifies this backfill
	From   *time.Time `json:"from,omitempty"`   // if set, only rows that were stored since this time are sent
	Done   []string   `json:"done,omitempty"`   // the completed tables
	File   uint32     `json:"file,omitempty"`   // filenode of the current table; if it changes, as after VACUUM FULL, all rows have moved
	Block  int64      `json:"block,omitempty"`  // the next block of the current table
	Blocks int64      `json:"blocks,omitempty"` // the number of blocks that the current table had when its backfill began
}

// nextSource returns the first table that the sink still needs, or false if the backfill is complete.
func (c backfill) nextSource(def pipeline.Sink) (source, bool) {
	tables := sources()
	i := slices.IndexFunc(tables, func(s source) bool { return def.Wants(s.Name) && !slices.Contains(c.Done, s.Name) })
	if i < 0 {
		return source{}, false
	}
	return tables[i], true
}

// lastRows is displayed as the table name while the sink has not yet received the batch that ends its backfill.
const lastRows = "the last rows"

// progress returns the table that is being backfilled, and the share of its blocks that has been sent, from 0 to 1.
func (c backfill) progress(def pipeline.Sink) (table string, share float64) {
	s, ok := c.nextSource(def)
	if !ok {
		return lastRows, 1
	}
	return s.Name, float64(c.Block) / float64(max(1, c.Blocks))
}

// chunk holds the next rows of a backfill, as of the offset of its batch. It is sent once the sink has all changes up
// to that offset.
type chunk struct {
	pipeline.Batch

	before, after backfill // the progress without and with this chunk
}

// isNextFor reports whether p is still the next chunk for a sink. p may be nil. generation identifies the current
// numbering of the export stream, and s.State.Copy is the sink's backfill in progress.
func (p *chunk) isNextFor(s sink, generation int64) bool {
	return p != nil && s.State.Copy != nil && reflect.DeepEqual(*s.State.Copy, p.before) && generation == p.Through.Generation && s.Position <= p.Through.Position
}

// readChunk reads the chunk that follows the progress c of the backfill of the sink def.
func readChunk(ctx context.Context, db DB, def pipeline.Sink, c backfill) (*chunk, error) {
	p := new(chunk) // on the heap, because an abandoned attempt may still write to it
	err := db.Read(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return At(ctx, conn, pgx.ReadOnly, db, func(tx pgx.Tx, offset *pipeline.Place) error {
			if offset == nil {
				return errNotReady
			}
			*p = chunk{before: c, after: c, Batch: pipeline.Batch{Through: *offset}}
			return p.read(ctx, tx, def)
		})
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// extentSQL describes the table $1 and its partitions: their combined filenode, the blocks of the largest, and their number. A
// range of blocks selects rows from all partitions.
const extentSQL = `
SELECT bit_xor(pg_relation_filenode(rel)::int8)::oid, max(pg_relation_size(rel)) / current_setting('block_size')::int, count(*), clock_timestamp()
FROM (SELECT $1::text::regclass UNION ALL SELECT inhrelid::regclass FROM pg_inherits WHERE inhparent = $1::text::regclass) tables (rel)`

// read fills p with the rows of the next chunkBlocks blocks of the current table, and advances p.after past those blocks.
// If the table was rewritten or its partitions have changed since the previous chunk, read starts again at its first block.
func (p *chunk) read(ctx context.Context, tx pgx.Tx, def pipeline.Sink) (err error) {
	c := &p.after
	src, ok := c.nextSource(def)
	if !ok {
		return nil
	}
	var file uint32
	var blocks, partitions int64
	if _, err = tx.Exec(ctx, `LOCK TABLE `+src.pgTable+` IN ACCESS SHARE MODE`); err == nil {
		err = tx.QueryRow(ctx, extentSQL, src.pgTable).Scan(&file, &blocks, &partitions, &p.Day)
	}
	if err != nil {
		return err
	}
	if c.File != file {
		c.File, c.Block, c.Blocks = file, 0, blocks
	}
	step := max(chunkBlocks/partitions, 1)
	block := func(n int64) string { return fmt.Sprintf("(%d,0)", n) }
	p.Records, err = src.read(ctx, tx, nil, src.backfillSQL(), p.Through.Generation, p.Through.Position, block(c.Block), block(c.Block+step), p.Day, c.From)
	if c.Block += step; c.Block >= c.Blocks {
		*c = backfill{Begun: c.Begun, From: c.From, Done: append(slices.Clone(c.Done), src.Name)}
	}
	return err
}

// markChunkSent records that the sink has received a chunk, unless another backfill has started in the meantime.
// After the last chunk, it records the position at which the backfill ended (WholeAt). If the backfill covered all rows,
// it also records that the sink no longer misses any (Lacks), and from which position on (ExactFrom).
func (s *sink) markChunkSent(p *chunk) {
	if !p.isNextFor(*s, p.Through.Generation) {
		return
	}
	s.State.Copy = &p.after
	if len(p.Records) > 0 {
		s.markAccepted()
	}
	if _, more := p.after.nextSource(s.Definition); more {
		return
	}
	s.State.Copy, s.State.WholeAt, s.State.OverflowedAt, s.State.EmptiedAt = nil, p.Through.Position, nil, nil
	if s.State.Lacks && p.after.From == nil {
		s.State.Lacks, s.State.ExactFrom = false, p.Through.Position
	}
}
