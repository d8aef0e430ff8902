package clickhouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

type writer struct {
	*Client

	sink           pipeline.Sink
	lastEraseCheck time.Time       // when the writer last checked for users to erase
	createdTables  bool            // a table was missing on open, and nothing has been written since
	foundOffset    *pipeline.Place // the offset that the check before the current batch (Has) found, or nil

	warning string // set if ClickHouse refused to sync inserts to disk
}

// Open creates the missing database, tables and columns, and verifies that the user may write.
func Open(ctx context.Context, s pipeline.Sink, keys pipeline.Keys) (pipeline.Writer, error) {
	c, err := Connect(s, keys)
	if err != nil {
		return nil, err
	}
	w := &writer{Client: c, sink: s}
	if err := w.prepare(ctx); err != nil {
		_ = c.Close()
		return nil, err
	}
	return w, nil
}

// prepare migrates the schema, makes inserts durable, and checks the permission to write with an insert of no rows. It
// sets w.createdTables and w.warning.
func (w *writer) prepare(ctx context.Context) error {
	hasAll, err := w.hasTables(ctx)
	if err != nil {
		return err
	}
	w.createdTables = !hasAll
	if err := w.migrate(ctx, w.sink); err != nil {
		return err
	}
	for _, server := range w.servers() {
		warning, err := server.enableFsync(ctx, append(w.requiredTables(), erasuresTable().name))
		if err != nil {
			return err
		}
		w.warning = cmp.Or(w.warning, warning)
		if err := server.disableSetting(ctx, "async_insert"); err != nil { // with async_insert, a server may acknowledge data before writing it
			return err
		}
		offsets := w.Table(w.localName(offsetsTable().name))
		if err := server.Exec(ctx, `INSERT INTO `+offsets+` SELECT * FROM `+offsets+` LIMIT 0`); err != nil {
			return err
		}
	}
	if w.IsCluster() {
		_, err = w.hasReached(ctx, pipeline.Place{}) // fails unless the first server can read from every shard
	}
	return err
}

// requiredTables returns the names of the tables without which a server counts as having lost its data.
func (w *writer) requiredTables() []string {
	names := []string{w.localName(offsetsTable().name)}
	for _, t := range pipeline.Tables() {
		if w.sink.Wants(t.Name) {
			names = append(names, w.localName(t.Name+versionsSuffix))
		}
	}
	return names
}

// hasTables reports whether every server has the required tables.
func (w *writer) hasTables(ctx context.Context) (bool, error) {
	names := w.requiredTables()
	for _, server := range w.servers() {
		n, err := server.Number(ctx, `SELECT count() FROM system.tables WHERE database = `+Quote(w.database)+` AND name IN (`+Quote(names...)+`)`)
		if err != nil || n != int64(len(names)) {
			return false, err
		}
	}
	return true, nil
}

// Has reports whether all tables exist and a batch has reached the export offset at. A negative result makes xpd send all rows
// again, so Has repeats the check before it returns false: the first request may have reached a lagging replica.
// Has also returns false if Open had to create a table and nothing has been written since.
func (w *writer) Has(ctx context.Context, at pipeline.Place) (bool, error) {
	if w.createdTables {
		return false, nil
	}
	const checks, pause = 3, 500 * time.Millisecond
	for check := 1; ; check++ {
		if has, err := w.hasOffset(ctx, at); err != nil || has || check == checks {
			if has {
				w.foundOffset = &at
			}
			return has, err
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(pause):
		}
	}
}

// hasOffset is one check of Has: it reports whether all required tables exist and a batch has reached the offset at.
func (w *writer) hasOffset(ctx context.Context, at pipeline.Place) (bool, error) {
	if hasAll, err := w.hasTables(ctx); err != nil || !hasAll {
		return false, err
	}
	return w.hasReached(ctx, at)
}

// Write inserts a batch. It records the offset after the rows if the backfill is complete (b.Whole), and before the rows
// otherwise, so that the table of offsets never claims a consistent state too early.
func (w *writer) Write(ctx context.Context, b pipeline.Batch) error {
	now := time.Now()
	w.createdTables = false
	if b.Whole && now.Sub(w.lastEraseCheck) >= eraseCheckInterval {
		for _, server := range w.servers() {
			if err := server.erase(ctx, w.sink, now); err != nil {
				return fmt.Errorf("cannot erase the rows of deleted units: %w", err)
			}
		}
		w.lastEraseCheck = now
	}
	rows := map[string][]byte{}
	for _, r := range b.Records {
		encoded, err := appendRecord(rows[r.Table.Name], r)
		if err != nil {
			return err
		}
		rows[r.Table.Name] = appendValue(encoded, now.UnixMicro(), false)
	}
	if !b.Whole {
		if err := w.advanceOffset(ctx, b, now); err != nil {
			return err
		}
	}
	for _, t := range pipeline.Tables() {
		if rows[t.Name] == nil {
			continue
		}
		if err := w.insert(ctx, versionsTable(t), rows[t.Name]); err != nil {
			return err
		}
	}
	if !b.Whole {
		return nil
	}
	return w.advanceOffset(ctx, b, now)
}

// advanceOffset records the offset of b. It fails if the destination was emptied since Has, because a new offset would hide the loss.
func (w *writer) advanceOffset(ctx context.Context, b pipeline.Batch, now time.Time) error {
	if w.foundOffset != nil {
		if has, err := w.Has(ctx, *w.foundOffset); !has {
			return cmp.Or(err, errors.New("the destination was emptied during a batch, so xpd will send all rows again"))
		}
		w.foundOffset = nil
	}
	return w.insertOffset(ctx, b, now)
}

// encodeRow encodes non-nullable values as one RowBinary row.
func encodeRow(values ...any) (b []byte) {
	for _, v := range values {
		b = appendValue(b, v, false)
	}
	return b
}

func (c *Client) insert(ctx context.Context, t table, rows []byte) error {
	if err := c.post(ctx, `INSERT INTO `+c.Table(t.name)+` (`+columnListSQL(t.columns)+`) FORMAT RowBinary`, rows, nil); err != nil {
		return fmt.Errorf("write %s: %w", t.name, err)
	}
	return nil
}
