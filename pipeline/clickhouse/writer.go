package clickhouse

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
)

type writer struct {
	*Client

	sink           pipeline.Sink
	lastEraseCheck time.Time // when the writer last checked for users to erase
	createdTables  bool      // a table was missing on open, and nothing has been written since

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
	if w.warning, err = w.enableFsync(ctx); err != nil {
		return err
	}
	if err := w.disableSetting(ctx, "async_insert"); err != nil { // with async_insert, a server may acknowledge data before writing it
		return err
	}
	return w.Exec(ctx, `INSERT INTO `+w.Table("places")+` SELECT * FROM `+w.Table("places")+` LIMIT 0`)
}

// requiredTables returns the names of the tables without which the sink counts as having lost its data.
func (w *writer) requiredTables() []string {
	names := []string{offsetsTable().name}
	for _, t := range pipeline.Tables() {
		if w.sink.Wants(t.Name) {
			names = append(names, t.Name+versionsSuffix)
		}
	}
	return names
}

func (w *writer) hasTables(ctx context.Context) (bool, error) {
	names := w.requiredTables()
	n, err := w.Number(ctx, `SELECT count() FROM system.tables WHERE database = `+Quote(w.database)+` AND name IN (`+Quote(names...)+`)`)
	return n == int64(len(names)), err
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
	n, err := w.Number(ctx, fmt.Sprintf(`SELECT count() FROM %s WHERE generation = %d AND position >= %d`, w.Table("places"), at.Generation, at.Position))
	return n > 0, err
}

// Write inserts a batch. It records the offset after the rows if the backfill is complete (b.Whole), and before the rows
// otherwise, so that the table of offsets never claims a consistent state too early.
func (w *writer) Write(ctx context.Context, b pipeline.Batch) error {
	now := time.Now()
	w.createdTables = false
	if b.Whole && now.Sub(w.lastEraseCheck) >= eraseCheckInterval {
		if err := w.erase(ctx, now); err != nil {
			return fmt.Errorf("cannot erase the rows of deleted units: %w", err)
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
	offsetRow := encodeRow(b.Through.Generation, b.Through.Position, b.Whole, b.ID, now)
	if !b.Whole {
		if err := w.insert(ctx, offsetsTable(), offsetRow); err != nil {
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
	return w.insert(ctx, offsetsTable(), offsetRow)
}

// encodeRow encodes non-nullable values as one RowBinary row.
func encodeRow(values ...any) (b []byte) {
	for _, v := range values {
		b = appendValue(b, v, false)
	}
	return b
}

func (w *writer) insert(ctx context.Context, t table, rows []byte) error {
	if err := w.post(ctx, `INSERT INTO `+w.Table(t.name)+` (`+columnListSQL(t.columns)+`) FORMAT RowBinary`, rows, nil); err != nil {
		return fmt.Errorf("write %s: %w", t.name, err)
	}
	return nil
}
