package leases

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/throttle"
)

// A layer's filter lists the fingerprints (prefixes of unit keys, "prints" in SQL) of the units that an SDK cannot evaluate from
// the definitions alone. There are two kinds. A stray is a unit whose stored assignment disagrees with the current slots and
// weights. A member is an enrolled unit that a targeting rule, a prerequisite, a pause or an end time might now exclude.
//
// The node that receives a lease renewal builds any missing filters. It first registers each filter under the exclusive
// definitions lock. From then on, a trigger adds newly enrolled units, and only an SDK's assignment that arrives after an edit
// can add a stray. The node then scans all assignments once.

const (
	maxFingerprints  = 8 << 20 // fingerprints per layer: 32 MB in each SDK, and a false positive for one unit in 500
	scanPages        = 500     // pages of assignments per statement: about 60,000 rows
	cleanUpEvery     = time.Minute
	minBuildInterval = 100 * time.Millisecond
)

// requestFilters asks maintainFilters to build the missing filters.
func (m *Manager) requestFilters() {
	select {
	case m.filterMissing <- struct{}{}:
	default: // a request is already pending
	}
}

// maintainFilters builds the missing filters on request and cleans up the lease tables periodically, until ctx ends.
func (m *Manager) maintainFilters(ctx context.Context) error {
	cleanup := time.NewTicker(cleanUpEvery)
	defer cleanup.Stop()
	for {
		var err error
		pause := minBuildInterval
		select {
		case <-ctx.Done():
			return nil
		case <-m.filterMissing:
			err = m.buildFilters(ctx)
		case <-cleanup.C:
			err = m.cleanUp(ctx)
		}
		if err != nil && ctx.Err() == nil {
			m.log.WarnContext(ctx, "cannot maintain the unit filters for SDK leases; SDKs request treatments from the nodes meanwhile", "error", err)
			if pause = time.Second; errors.As(err, new(*experiment.InvalidError)) { // a rolling upgrade is in progress
				pause = 10 * time.Second
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// abandonedSQL matches a filter that is outdated, or whose build has made no progress for 10 seconds. The state
// 'making' means that the filter is being built, and worked_at is the time of the last progress.
const abandonedSQL = `(version <> (SELECT version FROM definitions) OR state = 'making' AND abs(extract(epoch FROM clock_timestamp() - worked_at)) > 10)`

const missingFiltersSQL = `
SELECT key FROM layer
EXCEPT SELECT layer FROM lease_filter WHERE NOT ` + abandonedSQL + `
EXCEPT SELECT layer FROM lease_recall WHERE ends_at > clock_timestamp()`

const registerFilterSQL = `
INSERT INTO lease_filter (layer, version, members, state, worked_at)
SELECT $1, $2, coalesce($3::int4[], '{}'), 'making', clock_timestamp()
WHERE $1 IN (` + missingFiltersSQL + `)
RETURNING id`

// buildFilters builds the missing filters.
func (m *Manager) buildFilters(ctx context.Context) error {
	var missing []string
	var version int64
	err := m.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		if err := c.QueryRow(ctx, `SELECT version, ARRAY(`+missingFiltersSQL+`) FROM definitions`).Scan(&version, &missing); err != nil || len(missing) == 0 {
			return err
		}
		return m.store.CheckNodes(ctx, c)
	})
	if err != nil || len(missing) == 0 {
		return err
	}
	snap, err := m.store.AwaitVersion(ctx, version)
	if err != nil {
		return err
	}
	fb := filterBuild{manager: m, snap: snap, counts: map[int64]int{}}
	if err := fb.register(ctx, missing); err != nil || len(fb.layers) == 0 {
		return err
	}
	return fb.scan(ctx)
}

// filterBuild is a set of filters that are being built.
type filterBuild struct {
	manager *Manager
	snap    *experiment.Snapshot
	layers  map[int64]experiment.LayerRuns // by filter ID
	counts  map[int64]int                  // the number of fingerprints so far, by filter ID
}

// register creates the filters of the missing layers, and sets fb.layers to the filters that this node must build.
func (fb *filterBuild) register(ctx context.Context, missing []string) error {
	err := fb.manager.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		fb.layers = map[int64]experiment.LayerRuns{}
		var b pgx.Batch
		queueExclusiveLock(&b)
		b.Queue(tables.CheckDefinitionsSQL, fb.snap.Version())
		b.Queue(`DELETE FROM lease_filter WHERE ` + abandonedSQL)
		for _, l := range fb.snap.LayerRuns() {
			if !slices.Contains(missing, l.Layer) {
				continue
			}
			b.Queue(registerFilterSQL, l.Layer, fb.snap.Version(), l.Members).Query(func(r pgx.Rows) error {
				var id int64
				_, err := pgx.ForEachRow(r, []any{&id}, func() error { fb.layers[id] = l; return nil })
				return err
			})
		}
		return c.SendBatch(ctx, &b).Close()
	})
	if tables.HasCode(err, tables.CodeStale) { // the next renewal requests the filters again
		fb.layers = nil
		return nil
	}
	return err
}

// queueExclusiveLock queues the statements that take the exclusive definitions lock.
func queueExclusiveLock(b *pgx.Batch) {
	b.Queue(tables.LockChangesSQL)
	b.Queue(`SELECT lock_definitions()`)
}

const (
	// extentSQL returns the number of pages and the file node of the table assignment. Rows keep their physical location,
	// except for rows of deleted units, unless the table is rewritten, which changes the file node.
	extentSQL = `SELECT pg_relation_size('assignment') / current_setting('block_size')::int, pg_relation_filenode('assignment')`

	scanSQL = `
SELECT a.run_id, a.treatment, u.type, u.id, a.unit_key
FROM assignment a
CROSS JOIN LATERAL (SELECT type, id FROM unit WHERE key = a.unit_key OFFSET 0) u
WHERE a.ctid >= $1 AND a.ctid < $2 AND a.run_id = ANY ($3)`

	addFingerprintsSQL = `INSERT INTO lease_print (filter, stray, prints) VALUES ($1, $2, $3)`
	// tooLargeSQL marks filters as too large for local evaluation. The caller appends the rest of the condition on id.
	tooLargeSQL = `UPDATE lease_filter SET state = 'too large', members = '{}' WHERE id `
)

// scan fills the filters from the stored assignments, and then marks the filters as ready. It reads the table in ranges of
// pages, so that it holds no connection or snapshot for long.
func (fb *filterBuild) scan(ctx context.Context) error {
	var pages, file uint32
	err := fb.manager.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error { return c.QueryRow(ctx, extentSQL).Scan(&pages, &file) })
	for from := uint32(0); err == nil && from < pages && len(fb.layers) > 0; from += scanPages {
		err = throttle.Run(ctx, "lease_filters", func(ctx context.Context) error {
			found, err := fb.readFingerprints(ctx, from)
			if err != nil {
				return err
			}
			return fb.storeFingerprints(ctx, found)
		})
	}
	if err != nil {
		return fmt.Errorf("scan the assignments: %w", err)
	}
	return fb.manager.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, `UPDATE lease_filter SET state = 'ready' WHERE id = ANY ($1) AND state = 'making' AND pg_relation_filenode('assignment') = $2`,
			slices.Collect(maps.Keys(fb.layers)), file)
		return err
	})
}

// fingerprintSet identifies the strays or the members of one filter.
type fingerprintSet struct {
	filter int64
	stray  bool // true for the strays, false for the members
}

// readFingerprints returns the fingerprints of the page range that starts at the given page.
func (fb *filterBuild) readFingerprints(ctx context.Context, from uint32) (found map[fingerprintSet][]byte, err error) {
	filterOf := map[int32]int64{} // by run
	for id, l := range fb.layers {
		for _, run := range l.All {
			filterOf[run] = id
		}
	}
	if len(filterOf) == 0 {
		return found, nil
	}
	now := fb.manager.now().Add(-experiment.ScheduleMargin) // the earliest time that any SDK can use
	var u experiment.Unit
	var key [16]byte
	var row experiment.Assignment
	add := func() {
		set := fingerprintSet{filterOf[row.RunID], fb.snap.Stray(u, row, now)}
		if set.stray || slices.Contains(fb.layers[set.filter].Members, row.RunID) {
			found[set] = append(found[set], key[:experiment.PrintBytes]...)
		}
	}
	err = fb.manager.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found = map[fingerprintSet][]byte{}
		var b pgx.Batch
		b.Queue(tables.ByKeySQL)
		b.Queue(scanSQL, pgtype.TID{BlockNumber: from, Valid: true}, pgtype.TID{BlockNumber: from + scanPages, Valid: true}, slices.Collect(maps.Keys(filterOf))).
			Query(func(r pgx.Rows) error {
				_, err := pgx.ForEachRow(r, []any{&row.RunID, &row.Treatment, &u.Type, &u.ID, &key}, func() error { add(); return nil })
				return err
			})
		return c.SendBatch(ctx, &b).Close()
	})
	return found, err
}

// storeFingerprints stores fingerprints, and abandons the filters that are too large or were dropped in the meantime.
func (fb *filterBuild) storeFingerprints(ctx context.Context, found map[fingerprintSet][]byte) error {
	var tooLarge, stillBuilding []int64
	for set, fingerprints := range found {
		if fb.counts[set.filter] += len(fingerprints) / experiment.PrintBytes; fb.counts[set.filter] > maxFingerprints {
			tooLarge = append(tooLarge, set.filter)
		}
	}
	ids := slices.Collect(maps.Keys(fb.layers))
	err := fb.manager.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		for set, fingerprints := range found {
			b.Queue(addFingerprintsSQL, set.filter, set.stray, fingerprints)
		}
		b.Queue(tooLargeSQL+`= ANY ($1)`, tooLarge)
		b.Queue(`UPDATE lease_filter SET worked_at = clock_timestamp() WHERE id = ANY ($1) AND state = 'making' RETURNING id`, ids).Query(func(r pgx.Rows) (err error) {
			stillBuilding, err = pgx.CollectRows(r, pgx.RowTo[int64])
			return err
		})
		return c.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return err
	}
	maps.DeleteFunc(fb.layers, func(id int64, l experiment.LayerRuns) bool {
		if slices.Contains(tooLarge, id) {
			fb.manager.log.WarnContext(ctx, "the unit filter of a layer is too large for local evaluation, so SDKs request the layer's treatments from the nodes",
				"layer", l.Layer, "most_units", maxFingerprints)
		}
		return !slices.Contains(stillBuilding, id)
	})
	return nil
}

// mergeFingerprintsSQL merges the rows of lease_print below 64 KiB, because every statement that enrolls units adds a small
// row to each filter.
const mergeFingerprintsSQL = `
WITH small AS (
	SELECT id, count(*) OVER (PARTITION BY filter, stray) AS alike FROM lease_print
	WHERE octet_length(prints) < 65536 AND xid < pg_snapshot_xmin(pg_current_snapshot())::text::bigint
), gone AS (
	DELETE FROM lease_print WHERE id IN (SELECT id FROM small WHERE alike > 1) RETURNING *
)
INSERT INTO lease_print (filter, stray, xid, merged, prints)
SELECT filter, stray, max(xid), true, string_agg(prints, '') FROM gone GROUP BY filter, stray`

// cleanUp keeps the lease tables small, and empties them one hour after the last lease has ended.
func (m *Manager) cleanUp(ctx context.Context) error {
	var leased, filtered bool
	err := m.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT EXISTS (SELECT FROM lease), EXISTS (SELECT FROM lease_filter) OR EXISTS (SELECT FROM lease_print)`).Scan(&leased, &filtered)
	})
	if err != nil || !leased && !filtered {
		return err
	}
	return m.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var leases, fingerprints pgx.Batch // separate transactions, so that renewals do not wait for the merge
		if !leased {
			queueExclusiveLock(&leases)
			leases.Queue(`DELETE FROM lease_filter WHERE NOT EXISTS (SELECT FROM lease)`)
		}
		leases.Queue(adoptLeasesSQL)
		leases.Queue(clearExpiredSQL)
		leases.Queue(`DELETE FROM lease WHERE ends_at < clock_timestamp() - interval '1 hour'`)
		fingerprints.Queue(`DELETE FROM lease_print WHERE filter NOT IN (SELECT id FROM lease_filter)`)
		fingerprints.Queue(mergeFingerprintsSQL)
		fingerprints.Queue(tooLargeSQL+`IN (SELECT filter FROM lease_print GROUP BY filter HAVING sum(octet_length(prints)) > $1) AND state = 'ready'`,
			maxFingerprints*experiment.PrintBytes)
		return errors.Join(c.SendBatch(ctx, &leases).Close(), c.SendBatch(ctx, &fingerprints).Close())
	})
}
