package eventsql

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/report/internal/power"
)

// The queries in this file read samples, so they are fast regardless of the amount of data.

// paceSQL samples the exposure times of a run. Unit keys are hashes, so the lowest keys are a random sample.
const paceSQL = `
SELECT min(at) FILTER (WHERE isfinite(at)), count(*), count(*) FILTER (WHERE at > $2)
FROM (
	SELECT (SELECT exposed_at FROM exposure x WHERE x.unit_key = low.unit_key AND x.run_id = low.run_id) AS at
	FROM (SELECT unit_key, run_id FROM exposure ORDER BY unit_key, run_id LIMIT 40000) low
	WHERE run_id = $1
	LIMIT 2000
) sample`

// Pace estimates the arrival rate of a run's units. It returns the first exposure and the number of recent exposures in a sample.
func Pace(ctx context.Context, v View, run int32, now time.Time) (p power.Pace, err error) {
	if err := v.Tx.QueryRow(ctx, paceSQL, run, now.Add(-power.PaceSpan)).Scan(&p.First, &p.Units, &p.Recent); err != nil {
		return p, fmt.Errorf("estimate the rate of new exposures: %w", err)
	}
	return p, nil
}

// PropertiesSQL selects the event properties that are suitable for a breakdown, most common first, from a sample of
// about 60 table pages. It also selects the attributes that feeds (scheduled imports) have imported.
func PropertiesSQL() string {
	return `
SELECT ARRAY(
	SELECT p.key
	FROM event ` + PageSampleSQL(60) + `, jsonb_each_text(properties) p
	GROUP BY p.key
	HAVING count(DISTINCT p.value) <= greatest(5, count(*) / 5)
	ORDER BY count(*) DESC, p.key
	LIMIT 12), ARRAY(SELECT name FROM attribute_name ORDER BY name LIMIT 8)`
}

// eventBytesSQL is the size of all partitions of the event table, without indexes.
const eventBytesSQL = `(SELECT sum(heap_bytes)::bigint FROM event_partition)`

// PageSampleSQL returns the clause that limits the table event to a repeatable sample of about the given number of pages.
func PageSampleSQL(pages int) string {
	return `TABLESAMPLE SYSTEM (least(100, 100.0 * ` + strconv.Itoa(pages) + ` * 8192 / greatest(1, ` + eventBytesSQL + `))) REPEATABLE (1)`
}

// RowsSQL estimates how many rows a report has to read for each metric. The divisors convert table sizes in bytes to rows.
const RowsSQL = `SELECT ` + eventBytesSQL + ` / 110 + pg_relation_size('exposure') / 30`

// HasFewExposures reports whether PostgreSQL can read all assignments and exposures quickly. These tables have no index by run, so a
// report reads them several times, even for a small run.
func HasFewExposures(ctx context.Context, tx pgx.Tx) (hasFew bool, err error) {
	const maxBytes = 128 << 20
	_, exposureBytes, err := readTableSizes(ctx, tx)
	return err == nil && exposureBytes <= maxBytes, err
}

func readTableSizes(ctx context.Context, tx pgx.Tx) (eventBytes, exposureBytes int64, err error) {
	err = tx.QueryRow(ctx, `SELECT `+eventBytesSQL+`, pg_relation_size('exposure')`).Scan(&eventBytes, &exposureBytes)
	return eventBytes, exposureBytes, err
}

// IsSmall reports whether a result covers few units. run is the ID of a run, or 0 for a result on all units. The table
// exposure has no index by run, so IsSmall counts in the lowest unit keys of a large table. Those keys are a random sample.
func IsSmall(ctx context.Context, tx pgx.Tx, run int32) (small bool, err error) {
	const maxUnits, maxEventBytes, sampleBytes = 20_000, 32 << 20, 8 << 20
	eventBytes, exposureBytes, err := readTableSizes(ctx, tx)
	if err != nil || run == 0 {
		return err == nil && eventBytes < maxEventBytes, err
	}
	share, lastKey := 1.0, [16]byte(bytes.Repeat([]byte{0xff}, 16))
	if exposureBytes > sampleBytes {
		share = float64(sampleBytes) / float64(exposureBytes)
		binary.BigEndian.PutUint32(lastKey[:], uint32(share*math.MaxUint32))
	}
	err = tx.QueryRow(ctx, `SELECT count(*) <= $3 FROM exposure WHERE run_id = $1 AND unit_key <= $2`, pgx.QueryExecModeCacheDescribe,
		run, lastKey, int64(share*maxUnits)).Scan(&small)
	return small, err
}
