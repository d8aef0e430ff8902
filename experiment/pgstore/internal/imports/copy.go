package imports

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// copyBuffer contains rows in the binary format of COPY. The driver's own encoding costs several times as much
// per value as storing the value in PostgreSQL.
type copyBuffer struct {
	b      []byte
	rows   int
	chunks []int // the offset in b of every throttledRows-th row, at which a separate COPY can start
}

// copyHeader and copyTrailer enclose the rows of a binary COPY. The header has no flags and no extension.
const copyHeader, copyTrailer = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00", "\xff\xff"

func newCopyBuffer(size int) *copyBuffer { return &copyBuffer{b: make([]byte, 0, size)} }

// beginRow starts a row of n columns.
func (c *copyBuffer) beginRow(n uint16) {
	if c.rows%throttledRows == 0 {
		c.chunks = append(c.chunks, len(c.b))
	}
	c.rows++
	c.b = binary.BigEndian.AppendUint16(c.b, n)
}

func (c *copyBuffer) writeLength(n int) { c.b = binary.BigEndian.AppendUint32(c.b, uint32(n)) } //nolint:gosec // rows are small

func (c *copyBuffer) null() { c.b = binary.BigEndian.AppendUint32(c.b, math.MaxUint32) }

func (c *copyBuffer) bytes(v []byte) {
	c.writeLength(len(v))
	c.b = append(c.b, v...)
}

func (c *copyBuffer) text(v string) {
	c.writeLength(len(v))
	c.b = append(c.b, v...)
}

func (c *copyBuffer) int16(v int16) {
	c.writeLength(2)
	c.b = binary.BigEndian.AppendUint16(c.b, uint16(v)) //nolint:gosec // the same bits
}

func (c *copyBuffer) int32(v int32) {
	c.writeLength(4)
	c.b = binary.BigEndian.AppendUint32(c.b, uint32(v)) //nolint:gosec // the same bits
}

func (c *copyBuffer) int64(v int64) {
	c.writeLength(8)
	c.b = binary.BigEndian.AppendUint64(c.b, uint64(v)) //nolint:gosec // the same bits
}

// time writes a timestamptz, which PostgreSQL encodes as microseconds since 2000-01-01 UTC.
func (c *copyBuffer) time(t time.Time) {
	c.int64(t.UnixMicro() - 946_684_800_000_000)
}

func (c *copyBuffer) optionalInt(v *int64) {
	if v == nil {
		c.null()
		return
	}
	c.int64(*v)
}

// optionalText writes NULL for an empty string.
func (c *copyBuffer) optionalText(v string) {
	if v == "" {
		c.null()
		return
	}
	c.text(v)
}

// optionalJSON writes jsonb, or NULL for an empty string.
func (c *copyBuffer) optionalJSON(v string) {
	if v == "" {
		c.null()
		return
	}
	c.writeLength(1 + len(v))
	c.b = append(append(c.b, 1), v...) // the version of the jsonb format
}

// plainField takes the result of eventfields.Field.In.
func (c *copyBuffer) plainField(field any) {
	switch value := field.(type) {
	case **int64:
		c.optionalInt(*value)
	case **float64:
		c.optionalFloat(*value)
	case *string:
		c.optionalText(*value)
	case *map[string]experiment.Value:
		c.optionalJSON(tables.EncodeProperties(*value))
	}
}

func (c *copyBuffer) optionalFloat(v *float64) {
	if v == nil {
		c.null()
		return
	}
	c.writeLength(8)
	c.b = binary.BigEndian.AppendUint64(c.b, math.Float64bits(*v))
}

// allNewGuess remembers whether all rows of the previous part of an import were new. If so, the next part
// skips the lookup of stored rows, which takes a third as long as the COPY.
type allNewGuess struct {
	allNew atomic.Pointer[[16]byte] // the ID of the import whose previous part had only new rows, or nil
}

func (h *allNewGuess) expectsAllNew(part experiment.ImportPart) bool {
	last := h.allNew.Load()
	return last != nil && *last == part.Import
}

func (h *allNewGuess) update(part experiment.ImportPart, allNew bool) {
	h.allNew.Store(nil)
	if allNew {
		h.allNew.Store(&part.Import)
	}
}

// copyNew copies the rows that are not stored yet directly into the tables. findStored returns the keys of the rows that
// already exist, and write returns the function that copies all other rows. copyNew returns false, and copies nothing, if
// another transaction has stored one of the rows in the meantime.
func (h *allNewGuess) copyNew(
	ctx context.Context, tx pgx.Tx, part experiment.ImportPart,
	findStored func() (stored map[[16]byte]bool, err error), write func(stored map[[16]byte]bool) func(conn *pgx.Conn) error,
) (bool, error) {
	if h.expectsAllNew(part) {
		if copied, err := tryCopy(ctx, tx, write(nil)); copied || err != nil {
			return copied, err
		}
	}
	stored, err := findStored()
	if err != nil {
		return false, err
	}
	h.update(part, len(stored) == 0)
	return tryCopy(ctx, tx, write(stored))
}

// tryCopy calls write under a savepoint. If one of the rows already exists, tryCopy rolls back to the
// savepoint and returns false.
func tryCopy(ctx context.Context, tx pgx.Tx, write func(conn *pgx.Conn) error) (bool, error) {
	err := pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return write(tx.Conn()) }) // a savepoint
	if tables.HasCode(err, pgerrcode.UniqueViolation) {
		return false, nil
	}
	return err == nil, err
}

// findStoredKeys runs a query with keys as $1, and returns the keys that the query finds.
func findStoredKeys(ctx context.Context, q tables.Querier, sql string, keys [][16]byte, args ...any) (map[[16]byte]bool, error) {
	rows, err := q.Query(ctx, sql, append([]any{keys}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("look up existing rows: %w", err)
	}
	stored, err := pgx.CollectRows(rows, pgx.RowTo[[16]byte])
	if err != nil {
		return nil, fmt.Errorf("look up existing rows: %w", err)
	}
	storedSet := make(map[[16]byte]bool, len(stored))
	for _, key := range stored {
		storedSet[key] = true
	}
	return storedSet, nil
}

// copyTo copies the rows into a table, named with its columns, in the caller's transaction.
func (c *copyBuffer) copyTo(ctx context.Context, conn *pgx.Conn, table string) error {
	for i := 0; i < len(c.chunks); {
		from, to, yields := c.chunks[i], len(c.b), shouldYield(ctx)
		if yields {
			i++
		} else {
			i += chunkRows / throttledRows
		}
		if i < len(c.chunks) {
			to = c.chunks[i]
		}
		chunk := io.MultiReader(strings.NewReader(copyHeader), bytes.NewReader(c.b[from:to]), strings.NewReader(copyTrailer))
		if _, err := conn.PgConn().CopyFrom(ctx, chunk, "COPY "+table+" FROM STDIN (FORMAT binary)"); err != nil {
			return fmt.Errorf("copy rows into %s: %w", table, err)
		}
		if to < len(c.b) {
			awaitStandbys(ctx)
		}
		if yields {
			if err := throttle.Yield(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
