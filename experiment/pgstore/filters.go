package pgstore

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
)

// A filter is made by the node at which a lease lacks it. It is announced while nobody writes
// assignments; from then on a trigger adds new members, and only a late decision can add a stray.
// Then all assignments are gone through once.

const (
	maxPrints  = 8 << 20 // of a layer: 32 MB in each process, and a wrong "maybe" for one unit in 500
	scanPages  = 500     // of assignments in one statement: some 60,000 rows
	tidyEvery  = time.Minute
	makeAtMost = 100 * time.Millisecond
)

// filters makes and tidies the filters of layers.
type filters struct{ s *Store }

// wanted says that a layer has none.
func (f filters) wanted() {
	select {
	case f.s.unmade <- struct{}{}:
	default: // it is known already
	}
}

func (f filters) run(ctx context.Context) error {
	tidy := time.NewTicker(tidyEvery)
	defer tidy.Stop()
	for {
		var err error
		rest := makeAtMost
		select {
		case <-ctx.Done():
			return nil
		case <-f.s.unmade:
			err = f.make(ctx)
		case <-tidy.C:
			err = f.tidy(ctx)
		}
		if err != nil && ctx.Err() == nil {
			f.s.log.WarnContext(ctx, "filters for leases are not kept up; shops ask the nodes meanwhile", "error", err)
			if rest = time.Second; errors.As(err, new(*experiment.InvalidError)) { // until an upgrade is over
				rest = 10 * time.Second
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(rest):
		}
	}
}

// abandonedSQL is true of a filter that is of no use, and that nobody works on.
const abandonedSQL = `(version <> (SELECT version FROM definitions) OR state = 'making' AND abs(extract(epoch FROM clock_timestamp() - worked_at)) > 10)`

const unmadeSQL = `
SELECT key FROM layer
EXCEPT SELECT layer FROM lease_filter WHERE NOT ` + abandonedSQL + `
EXCEPT SELECT layer FROM lease_recall WHERE ends_at > clock_timestamp()`

const announceSQL = `
INSERT INTO lease_filter (layer, version, members, state, worked_at)
SELECT $1, $2, coalesce($3::int4[], '{}'), 'making', clock_timestamp()
WHERE $1 IN (` + unmadeSQL + `)
RETURNING id`

// make makes the filters that are missing.
func (f filters) make(ctx context.Context) error {
	var unmade []string
	var version int64
	err := f.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		if err := c.QueryRow(ctx, `SELECT version, ARRAY(`+unmadeSQL+`) FROM definitions`).Scan(&version, &unmade); err != nil || len(unmade) == 0 {
			return err
		}
		return noNodeListens(ctx, c, "leases", "no leases", listenOfForm2, listenOfForm3, listenOfForm8)
	})
	if err != nil || len(unmade) == 0 {
		return err
	}
	if err := f.s.reach(ctx, version); err != nil {
		return err
	}
	m := making{s: f.s, snap: f.s.snapshot.Load(), prints: map[int64]int{}}
	if err := m.announce(ctx, unmade); err != nil || len(m.layers) == 0 {
		return err
	}
	return m.scan(ctx)
}

// making is some filters that are being made.
type making struct {
	s      *Store
	snap   *experiment.Snapshot
	layers map[int64]experiment.LayerRuns // by filter
	prints map[int64]int
}

func (m *making) announce(ctx context.Context, unmade []string) error {
	err := m.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		m.layers = map[int64]experiment.LayerRuns{}
		var b pgx.Batch
		queueExclusive(&b)
		b.Queue(checkDefinitionsSQL, m.snap.Version())
		b.Queue(`DELETE FROM lease_filter WHERE ` + abandonedSQL)
		for _, l := range m.snap.LayerRuns() {
			if !slices.Contains(unmade, l.Layer) {
				continue
			}
			b.Queue(announceSQL, l.Layer, m.snap.Version(), l.Members).Query(func(r pgx.Rows) error {
				var id int64
				_, err := pgx.ForEachRow(r, []any{&id}, func() error { m.layers[id] = l; return nil })
				return err
			})
		}
		return c.SendBatch(ctx, &b).Close()
	})
	if hasCode(err, codeStale) { // the next renewal asks again
		m.layers = nil
		return nil
	}
	return err
}

func queueExclusive(b *pgx.Batch) {
	b.Queue(lockLoadSQL)
	b.Queue(`SELECT lock_definitions()`)
}

const (
	// Rows keep their places but for those of deleted units, unless the table is written anew.
	extentSQL = `SELECT pg_relation_size('assignment') / current_setting('block_size')::int, pg_relation_filenode('assignment')`

	scanSQL = `
SELECT a.run_id, a.treatment, u.type, u.id, a.unit_key
FROM assignment a
CROSS JOIN LATERAL (SELECT type, id FROM unit WHERE key = a.unit_key OFFSET 0) u
WHERE a.ctid >= $1 AND a.ctid < $2 AND a.run_id = ANY ($3)`

	addPrintsSQL = `INSERT INTO lease_print (filter, stray, prints) VALUES ($1, $2, $3)`
	tooLargeSQL  = `UPDATE lease_filter SET state = 'too large', members = '{}' WHERE id `
)

// scan goes through the assignments in parts, so that it holds no connection and no snapshot for long.
func (m *making) scan(ctx context.Context) error {
	var pages, file uint32
	err := m.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error { return c.QueryRow(ctx, extentSQL).Scan(&pages, &file) })
	for from := uint32(0); err == nil && from < pages && len(m.layers) > 0; from += scanPages {
		var found map[printsOf][]byte
		if found, err = m.read(ctx, from); err == nil {
			err = m.keep(ctx, found)
		}
	}
	if err != nil {
		return fmt.Errorf("go through the assignments: %w", err)
	}
	return m.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, `UPDATE lease_filter SET state = 'ready' WHERE id = ANY ($1) AND state = 'making' AND pg_relation_filenode('assignment') = $2`,
			slices.Collect(maps.Keys(m.layers)), file)
		return err
	})
}

type printsOf struct {
	filter int64
	stray  bool
}

// read returns the prints of the part that begins at a page.
func (m *making) read(ctx context.Context, from uint32) (found map[printsOf][]byte, err error) {
	filterOf := map[int32]int64{} // by run
	for id, l := range m.layers {
		for _, run := range l.All {
			filterOf[run] = id
		}
	}
	if len(filterOf) == 0 {
		return found, nil
	}
	now := m.s.now().Add(-experiment.ScheduleMargin) // no process goes by an earlier time
	var u experiment.Unit
	var key [16]byte
	var row experiment.Assignment
	add := func() {
		to := printsOf{filterOf[row.RunID], m.snap.Stray(u, row, now)}
		if to.stray || slices.Contains(m.layers[to.filter].Members, row.RunID) {
			found[to] = append(found[to], key[:experiment.PrintBytes]...)
		}
	}
	err = m.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found = map[printsOf][]byte{}
		var b pgx.Batch
		b.Queue(byKeySQL)
		b.Queue(scanSQL, pgtype.TID{BlockNumber: from, Valid: true}, pgtype.TID{BlockNumber: from + scanPages, Valid: true}, slices.Collect(maps.Keys(filterOf))).
			Query(func(r pgx.Rows) error {
				_, err := pgx.ForEachRow(r, []any{&row.RunID, &row.Treatment, &u.Type, &u.ID, &key}, func() error { add(); return nil })
				return err
			})
		return c.SendBatch(ctx, &b).Close()
	})
	return found, err
}

// keep stores prints, and gives up the filters that are too large or were dropped meanwhile.
func (m *making) keep(ctx context.Context, found map[printsOf][]byte) error {
	var large, left []int64
	for of, prints := range found {
		if m.prints[of.filter] += len(prints) / experiment.PrintBytes; m.prints[of.filter] > maxPrints {
			large = append(large, of.filter)
		}
	}
	ids := slices.Collect(maps.Keys(m.layers))
	err := m.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var b pgx.Batch
		for of, prints := range found {
			b.Queue(addPrintsSQL, of.filter, of.stray, prints)
		}
		b.Queue(tooLargeSQL+`= ANY ($1)`, large)
		b.Queue(`UPDATE lease_filter SET worked_at = clock_timestamp() WHERE id = ANY ($1) AND state = 'making' RETURNING id`, ids).Query(func(r pgx.Rows) (err error) {
			left, err = pgx.CollectRows(r, pgx.RowTo[int64])
			return err
		})
		return c.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return err
	}
	maps.DeleteFunc(m.layers, func(id int64, l experiment.LayerRuns) bool {
		if slices.Contains(large, id) {
			m.s.log.WarnContext(ctx, "the filter of a layer is too large, so shops ask the nodes about it", "layer", l.Layer, "most_units", maxPrints)
		}
		return !slices.Contains(left, id)
	})
	return nil
}

// Each statement that enrols has written a row for each filter.
const mergePrintsSQL = `
WITH small AS (
	SELECT id, count(*) OVER (PARTITION BY filter, stray) AS alike FROM lease_print
	WHERE octet_length(prints) < 65536 AND xid < pg_snapshot_xmin(pg_current_snapshot())::text::bigint
), gone AS (
	DELETE FROM lease_print WHERE id IN (SELECT id FROM small WHERE alike > 1) RETURNING *
)
INSERT INTO lease_print (filter, stray, xid, merged, prints)
SELECT filter, stray, max(xid), true, string_agg(prints, '') FROM gone GROUP BY filter, stray`

// tidy keeps the tables of leases small, and empties them an hour after the last lease has ended.
func (f filters) tidy(ctx context.Context) error {
	var leased, filtered bool
	err := f.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `SELECT EXISTS (SELECT FROM lease), EXISTS (SELECT FROM lease_filter) OR EXISTS (SELECT FROM lease_print)`).Scan(&leased, &filtered)
	})
	if err != nil || !leased && !filtered {
		return err
	}
	return f.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		var leases, prints pgx.Batch // apart, so that no renewal waits for prints
		if !leased {
			queueExclusive(&leases)
			leases.Queue(`DELETE FROM lease_filter WHERE NOT EXISTS (SELECT FROM lease)`)
		}
		leases.Queue(adoptLeasesSQL)
		leases.Queue(voidLeasesSQL)
		leases.Queue(`DELETE FROM lease WHERE ends_at < clock_timestamp() - interval '1 hour'`)
		prints.Queue(`DELETE FROM lease_print WHERE filter NOT IN (SELECT id FROM lease_filter)`)
		prints.Queue(mergePrintsSQL)
		prints.Queue(tooLargeSQL+`IN (SELECT filter FROM lease_print GROUP BY filter HAVING sum(octet_length(prints)) > $1) AND state = 'ready'`, maxPrints*experiment.PrintBytes)
		return errors.Join(c.SendBatch(ctx, &leases).Close(), c.SendBatch(ctx, &prints).Close())
	})
}
