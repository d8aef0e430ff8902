package pgstore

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
)

// copyText is rows in the binary form of COPY. The driver's own way costs several times as
// much for each value as PostgreSQL does to store it.
type copyText struct {
	b      []byte
	rows   int
	slices []int // where each begins in b
}

// The header has no flags and no extension.
const copyHeader, copyTrailer = "PGCOPY\n\xff\r\n\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00", "\xff\xff"

func newCopyText(size int) *copyText { return &copyText{b: make([]byte, 0, size)} }

// begin begins a row of n columns, whose values follow.
func (c *copyText) begin(n uint16) {
	if c.rows%sliceRows == 0 {
		c.slices = append(c.slices, len(c.b))
	}
	c.rows++
	c.b = binary.BigEndian.AppendUint16(c.b, n)
}

func (c *copyText) size(n int) { c.b = binary.BigEndian.AppendUint32(c.b, uint32(n)) } //nolint:gosec // rows are small

func (c *copyText) null() { c.b = binary.BigEndian.AppendUint32(c.b, math.MaxUint32) }

func (c *copyText) bytes(v []byte) {
	c.size(len(v))
	c.b = append(c.b, v...)
}

func (c *copyText) text(v string) {
	c.size(len(v))
	c.b = append(c.b, v...)
}

func (c *copyText) int16(v int16) {
	c.size(2)
	c.b = binary.BigEndian.AppendUint16(c.b, uint16(v)) //nolint:gosec // the same bits
}

func (c *copyText) int32(v int32) {
	c.size(4)
	c.b = binary.BigEndian.AppendUint32(c.b, uint32(v)) //nolint:gosec // the same bits
}

func (c *copyText) int64(v int64) {
	c.size(8)
	c.b = binary.BigEndian.AppendUint64(c.b, uint64(v)) //nolint:gosec // the same bits
}

// time writes microseconds since 2000.
func (c *copyText) time(t time.Time) {
	c.int64(t.UnixMicro() - 946_684_800_000_000)
}

func (c *copyText) optionalInt(v *int64) {
	if v == nil {
		c.null()
		return
	}
	c.int64(*v)
}

// optionalText writes null for no text.
func (c *copyText) optionalText(v string) {
	if v == "" {
		c.null()
		return
	}
	c.text(v)
}

// optionalJSON writes jsonb, and null for no text.
func (c *copyText) optionalJSON(v string) {
	if v == "" {
		c.null()
		return
	}
	c.size(1 + len(v))
	c.b = append(append(c.b, 1), v...) // the version of the form
}

func (c *copyText) optionalFloat(v *float64) {
	if v == nil {
		c.null()
		return
	}
	c.size(8)
	c.b = binary.BigEndian.AppendUint64(c.b, math.Float64bits(*v))
}

// allNewGuess is what the last part of an import makes likely for the next one: that none of its
// rows is stored yet. Nobody then has to look for them first, which takes a third of the time
// that COPY does.
type allNewGuess struct{ allNew atomic.Pointer[[16]byte] }

func (h *allNewGuess) holds(part experiment.ImportPart) bool {
	last := h.allNew.Load()
	return last != nil && *last == part.Import
}

func (h *allNewGuess) learn(part experiment.ImportPart, allNew bool) {
	h.allNew.Store(nil)
	if allNew {
		h.allNew.Store(&part.Import)
	}
}

// copyNew copies rows that are not stored yet, which write is told, straight into the tables. It
// returns false if that failed because somebody else stored one of them meanwhile.
func (h *allNewGuess) copyNew(
	ctx context.Context, tx pgx.Tx, part experiment.ImportPart,
	look func() (stored map[[16]byte]bool, err error), write func(stored map[[16]byte]bool) func(conn *pgx.Conn) error,
) (bool, error) {
	if h.holds(part) {
		if fresh, err := copyFresh(ctx, tx, write(nil)); fresh || err != nil {
			return fresh, err
		}
	}
	stored, err := look()
	if err != nil {
		return false, err
	}
	h.learn(part, len(stored) == 0)
	return copyFresh(ctx, tx, write(stored))
}

// copyFresh lets write copy straight into the tables, which is as fast as PostgreSQL is, but
// fails if somebody else has one of the rows by now. It then takes all back and returns
// false.
func copyFresh(ctx context.Context, tx pgx.Tx, write func(conn *pgx.Conn) error) (bool, error) {
	err := pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return write(tx.Conn()) }) // a savepoint
	if hasCode(err, pgerrcode.UniqueViolation) {
		return false, nil
	}
	return err == nil, err
}

// found returns which of keys a query finds, whose argument $1 they are.
func found(ctx context.Context, q querier, sql string, keys [][16]byte, args ...any) (map[[16]byte]bool, error) {
	rows, err := q.Query(ctx, sql, append([]any{keys}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("look for what is stored: %w", err)
	}
	stored, err := pgx.CollectRows(rows, pgx.RowTo[[16]byte])
	if err != nil {
		return nil, fmt.Errorf("look for what is stored: %w", err)
	}
	all := make(map[[16]byte]bool, len(stored))
	for _, key := range stored {
		all[key] = true
	}
	return all, nil
}

// copyTo copies the rows into a table, named with its columns, in the caller's transaction.
func (c *copyText) copyTo(ctx context.Context, conn *pgx.Conn, table string) error {
	for i, from := range c.slices {
		to := len(c.b)
		if i+1 < len(c.slices) {
			to = c.slices[i+1]
		}
		slice := io.MultiReader(strings.NewReader(copyHeader), bytes.NewReader(c.b[from:to]), strings.NewReader(copyTrailer))
		if _, err := conn.PgConn().CopyFrom(ctx, slice, "COPY "+table+" FROM STDIN (FORMAT binary)"); err != nil {
			return fmt.Errorf("copy the rows: %w", err)
		}
		if to < len(c.b) {
			keepPace(ctx)
		}
	}
	return nil
}
