package kept

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/report/content"
)

// maxBreakdowns bounds those that are kept of one run.
const maxBreakdowns = 10

const (
	keepSQL = `
WITH run AS (INSERT INTO kept_run (run_id, scope, through) VALUES ($1, '', now()) ON CONFLICT DO NOTHING)
INSERT INTO kept_breakdown (run_id, property, days)
SELECT $1, $2, $3 WHERE ($2 <> '' OR $3 > 0) AND $4 > (SELECT count(*) FROM kept_breakdown WHERE run_id = $1)
ON CONFLICT DO NOTHING`

	afreshSQL = `
WITH forgotten AS (DELETE FROM kept_breakdown WHERE run_id = $1)
UPDATE kept_run SET scope = '' WHERE run_id = $1 AND NOT frozen`
)

// Request has the sums of a run kept from now on, with the breakdown that by asks for.
func Request(ctx context.Context, db Writer, run int32, by content.Settings) error {
	return write(ctx, db, keepSQL, run, by.By, by.Days, maxBreakdowns)
}

// Serves reports whether kept sums can be what a report with these settings is made of.
func Serves(by content.Settings) bool { return readsEvents(by) == "" }

// Has reports whether any sums of a run were worked out.
func Has(ctx context.Context, c *pgx.Conn, run int32) (has bool, err error) {
	err = c.QueryRow(ctx, `SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND scope <> '')`, run).Scan(&has)
	return has, err
}

// IsAskedFor reports whether the sums of a run are to be kept, as they are once it is large.
func IsAskedFor(ctx context.Context, c *pgx.Conn, run int32) (asked bool, err error) {
	err = c.QueryRow(ctx, `SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1)`, run).Scan(&asked)
	return asked, err
}

// Rebuild has the sums of a run worked out anew, without breakdowns.
func Rebuild(ctx context.Context, db Writer, run int32) error { return write(ctx, db, afreshSQL, run) }

// write changes which sums are kept, also for somebody who has given up. Without db none are.
func write(ctx context.Context, db Writer, sql string, args ...any) error {
	if db == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	err := db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, sql, args...)
		return err
	})
	if err != nil {
		return fmt.Errorf("ask for the sums of the run: %w", err)
	}
	return nil
}

// Preview says whether the sums for a report with these settings are kept, or will be.
func Preview(ctx context.Context, c *pgx.Conn, run int32, by content.Settings) (out content.Preview, err error) {
	var text string
	var frozen bool
	var asked int
	err = c.QueryRow(ctx, `
SELECT k.scope, k.frozen, count(b.*), ($2 = '' OR count(*) FILTER (WHERE b.property = $2) > 0) AND coalesce(max(b.days), 0) >= $3
FROM kept_run k LEFT JOIN kept_breakdown b USING (run_id)
WHERE run_id = $1
GROUP BY k.run_id`, run, by.By, by.Days).Scan(&text, &frozen, &asked, &out.Asked)
	if errors.Is(err, pgx.ErrNoRows) {
		return content.Preview{Keepable: Serves(by)}, nil
	} else if err != nil {
		return out, fmt.Errorf("look for kept sums: %w", err)
	}
	has, err := parseScope(text)
	out.Large, out.Keepable = true, Serves(by) && !frozen && (out.Asked || asked < maxBreakdowns)
	out.Kept = Serves(by) && text != "" && (by.By == "" || slices.Contains(has.By, by.By)) && by.Days <= has.Days
	out.Asked = out.Asked && out.Keepable && !out.Kept
	out.Keepable = out.Keepable || out.Kept
	return out, err
}
