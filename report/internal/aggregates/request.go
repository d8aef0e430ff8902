package aggregates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/report/content"
)

// maxBreakdowns is the maximum number of breakdowns that are aggregated for one run.
const maxBreakdowns = 10

const (
	// registerRunSQL registers the run $1 and, unless the run already has $4 breakdowns, a breakdown by the property $2 and by
	// $3 days. The column scope holds the encoded aggregateSpec, and is empty until the Keeper has built the aggregates.
	registerRunSQL = `
WITH run AS (INSERT INTO kept_run (run_id, scope, through) VALUES ($1, '', now()) ON CONFLICT DO NOTHING)
INSERT INTO kept_breakdown (run_id, property, days)
SELECT $1, $2, $3 WHERE ($2 <> '' OR $3 > 0) AND $4 > (SELECT count(*) FROM kept_breakdown WHERE run_id = $1)
ON CONFLICT DO NOTHING`

	// rebuildSQL deletes the run's breakdown requests. Unless the run is frozen, it also deletes the interim analyses and clears
	// the stored spec, which makes the Keeper build the aggregates again.
	rebuildSQL = `
WITH forgotten AS (DELETE FROM kept_breakdown WHERE run_id = $1),
	reopened AS (DELETE FROM interim_analysis WHERE run_id = $1 AND NOT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND frozen))
UPDATE kept_run SET scope = '' WHERE run_id = $1 AND NOT frozen`
)

// Request registers a run for incremental aggregation, with the breakdown that settings specifies.
func Request(ctx context.Context, db Writer, run int32, settings content.Settings) error {
	return execDetached(ctx, db, registerRunSQL, run, settings.By, settings.Days, maxBreakdowns)
}

// Serves reports whether aggregates can serve a report with these settings.
func Serves(settings content.Settings) bool { return unsupportedSetting(settings) == "" }

// Has reports whether a run's aggregates have been built.
func Has(ctx context.Context, c *pgx.Conn, run int32) (has bool, err error) {
	err = c.QueryRow(ctx, `SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1 AND scope <> '')`, run).Scan(&has)
	return has, err
}

// IsRequested reports whether a run is registered for incremental aggregation, which happens once the run is large.
func IsRequested(ctx context.Context, c *pgx.Conn, run int32) (requested bool, err error) {
	err = c.QueryRow(ctx, `SELECT EXISTS (SELECT FROM kept_run WHERE run_id = $1)`, run).Scan(&requested)
	return requested, err
}

// Rebuild requests that a run's aggregates be recomputed, without breakdowns, and that its interim analyses be
// evaluated again.
func Rebuild(ctx context.Context, db Writer, run int32) error {
	return execDetached(ctx, db, rebuildSQL, run)
}

// execDetached runs a statement with a short timeout of its own, even if ctx is already canceled. It does nothing if db
// is nil.
func execDetached(ctx context.Context, db Writer, sql string, args ...any) error {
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
		return fmt.Errorf("cannot store the run's aggregation request or interim analyses: %w", err)
	}
	return nil
}

// Preview reports the state of the aggregates for a report with these settings. In the result, Asked means that they are
// being built, Kept that they exist, Keepable that they exist or could be built, and Large that the run is registered.
func Preview(ctx context.Context, c *pgx.Conn, run int32, settings content.Settings) (out content.Preview, err error) {
	var text string
	var frozen bool
	var breakdowns int
	err = c.QueryRow(ctx, `
SELECT k.scope, k.frozen, count(b.*), ($2 = '' OR count(*) FILTER (WHERE b.property = $2) > 0) AND coalesce(max(b.days), 0) >= $3
FROM kept_run k LEFT JOIN kept_breakdown b USING (run_id)
WHERE run_id = $1
GROUP BY k.run_id`, run, settings.By, settings.Days).Scan(&text, &frozen, &breakdowns, &out.Asked)
	if errors.Is(err, pgx.ErrNoRows) {
		return content.Preview{Keepable: Serves(settings)}, nil
	} else if err != nil {
		return out, fmt.Errorf("read the state of the run's incremental aggregates: %w", err)
	}
	spec, err := parseSpec(text)
	out.Large, out.Keepable = true, Serves(settings) && !frozen && (out.Asked || breakdowns < maxBreakdowns)
	out.Kept = Serves(settings) && text != "" && (settings.By == "" || slices.Contains(spec.By, settings.By)) && settings.Days <= spec.Days
	out.Asked = out.Asked && out.Keepable && !out.Kept
	out.Keepable = out.Keepable || out.Kept
	return out, err
}
