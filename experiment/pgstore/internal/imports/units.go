package imports

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// loadRow is the index of an input row, with the key of the row's unit.
type loadRow struct {
	key experiment.UnitKey
	row int32
}

// sortByUnit returns the rows sorted by unit key. All transactions write in that order, so that they cannot deadlock.
func sortByUnit(in experiment.AssignmentImport) []loadRow {
	rows := make([]loadRow, len(in.Rows))
	for i, r := range in.Rows {
		rows[i] = loadRow{r.Unit.Key(), int32(i)}
	}
	sortRows(rows)
	return rows
}

// sortRows sorts rows by unit key, and then by their position in the input.
func sortRows(rows []loadRow) {
	slices.SortFunc(rows, func(a, b loadRow) int { return cmp.Or(bytes.Compare(a.key[:], b.key[:]), cmp.Compare(a.row, b.row)) })
}

// unitsPerTransaction bounds how long a concurrent request for one of the units has to wait.
const unitsPerTransaction = 5000

// partUnits holds the units of a part, with the start time of the server that stored them.
type partUnits struct {
	tables.Units

	started time.Time
}

// storeUnits stores the units of a part ahead of the part's transaction, so that this work overlaps with the
// previous part. It uses short transactions with asynchronous commits. The units become durable with the
// part's transaction, which comes later in the WAL, provided that the server has not changed or restarted.
func (imp *Importer) storeUnits(
	ctx context.Context, part experiment.ImportPart, readUnits func(ctx context.Context, c *pgx.Conn) (tables.Units, error),
) (partUnits, error) {
	var stored partUnits
	err := imp.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		u, err := readUnits(ctx, c)
		if err != nil {
			return err
		}
		var started time.Time
		if err := c.QueryRow(ctx, `SELECT pg_postmaster_start_time()`).Scan(&started); err != nil {
			return fmt.Errorf("read the start time of the PostgreSQL server: %w", err)
		}
		stored = partUnits{u, started}
		return imp.copyNewUnits(allowYields(withStandbyWait(ctx, imp.db)), c, part, u)
	})
	return stored, err
}

// restoreIfLost stores the units again if a failover or a restart may have lost them. started is the current server's start time.
func (u partUnits) restoreIfLost(ctx context.Context, tx pgx.Tx, started time.Time) error {
	if started.Equal(u.started) {
		return nil
	}
	if _, err := tx.Exec(ctx, tables.InsertUnitsSQL, u.Keys, u.Types, u.IDs); err != nil {
		return fmt.Errorf("insert units: %w", err)
	}
	return nil
}

// copyNewUnits stores the units of u that are not stored yet, in transactions of at most unitsPerTransaction units.
func (imp *Importer) copyNewUnits(ctx context.Context, c *pgx.Conn, part experiment.ImportPart, u tables.Units) error {
	var stored map[[16]byte]bool
	if !imp.newUnits.expectsAllNew(part) {
		// Without ByKeySQL, every part would scan the whole table, which grows with each part.
		err := pgx.BeginFunc(ctx, c, func(tx pgx.Tx) (err error) {
			if _, err := tx.Exec(ctx, tables.ByKeySQL); err != nil {
				return fmt.Errorf("configure the query planner: %w", err)
			}
			stored, err = findStoredKeys(ctx, tx, `SELECT key FROM unit WHERE key = ANY ($1::uuid[])`, u.Keys)
			return err
		})
		if err != nil {
			return err
		}
		imp.newUnits.update(part, len(stored) == 0)
	}
	for from := 0; from < len(u.Keys); {
		to := min(from+unitsPerTransaction, len(u.Keys))
		if shouldYield(ctx) {
			to = min(from+throttledRows, len(u.Keys))
			if err := throttle.Yield(ctx); err != nil {
				return err
			}
		}
		chunk := tables.Units{Keys: u.Keys[from:to], Types: u.Types[from:to], IDs: u.IDs[from:to]}
		err := copyUnits(forbidYields(ctx), c, chunk, stored)
		if tables.HasCode(err, pgerrcode.UniqueViolation) {
			imp.newUnits.update(part, false)
			_, err = c.Exec(ctx, tables.InsertUnitsSQL, chunk.Keys, chunk.Types, chunk.IDs)
		}
		if err != nil {
			return fmt.Errorf("insert units: %w", err)
		}
		from = to
	}
	return nil
}

// copyUnits copies the units of u that are not stored yet, in a separate transaction.
func copyUnits(ctx context.Context, c *pgx.Conn, u tables.Units, stored map[[16]byte]bool) error {
	out, n := newCopyBuffer(len(u.Keys)*64), 0 // 64 bytes is an estimate of the encoded size of a row
	for i, key := range u.Keys {
		if stored[key] || i > 0 && key == u.Keys[i-1] {
			continue
		}
		n++
		out.beginRow(3)
		out.bytes(key[:])
		out.text(u.Types[i])
		out.text(u.IDs[i])
	}
	if n == 0 {
		return nil
	}
	return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL synchronous_commit = off`); err != nil {
			return err
		}
		return out.copyTo(ctx, c, "unit (key, type, id)")
	})
}
