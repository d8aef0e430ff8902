package pgstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// A change that redraws a layer commits only while no lease holds that. Renewals share the lock on
// the definitions, so what a change sees of them stays so. If one is in its way, the change is rolled
// back, recalls the layer, waits without any lock, and is made again.

const (
	recallPatience = 3 * time.Second // of one request; its sender then hears who is waited for, and asks again
	recallEvery    = 50 * time.Millisecond
	recallLasts    = 3 * time.Second  // longer than a client rests between two requests
	importLasts    = 10 * time.Second // so that no filter is made between two parts of an import
)

// changing is one change of the definitions.
type changing struct {
	s       *Store
	fn      changeFunc
	imports string // the experiment into which it writes assignments, if it does
	patient bool   // it waits for leases until its context ends
}

// heldError says that leases hold some of the layers that a change needs.
type heldError struct{ layers []string }

func (e *heldError) Error() string { return fmt.Sprint("leases hold one of ", e.layers) }

func (ch changing) run(ctx context.Context) error {
	for until := (time.Time{}); ; {
		err := ch.try(ctx)
		held, ok := errors.AsType[*heldError](err)
		if !ok {
			return err
		}
		if until.IsZero() {
			until = time.Now().Add(recallPatience)
		}
		if err := ch.recall(ctx, held.layers, until); err != nil {
			return err
		}
	}
}

const (
	anyLeaseSQL   = `SELECT version, EXISTS (SELECT FROM lease) OR EXISTS (SELECT FROM lease_filter) FROM definitions`
	isFilteredSQL = `SELECT EXISTS (SELECT FROM lease_filter f JOIN layer l ON l.key = f.layer WHERE l.id = $1)`

	// Another primary has another clock, so there a lease is counted anew, as far as clocks may differ.
	adoptLeasesSQL = `
UPDATE lease SET server = pg_postmaster_start_time(), ends_at = least(clock_timestamp() + length, ends_at + interval '5 minutes')
WHERE server <> pg_postmaster_start_time() AND holds <> '{}'`

	// So that no lease which has ended here is counted anew there.
	voidLeasesSQL = `
UPDATE lease SET holds = '{}'
WHERE id IN (SELECT id FROM lease WHERE ends_at < clock_timestamp() AND server = pg_postmaster_start_time() AND holds <> '{}' FOR UPDATE SKIP LOCKED)`

	holdersSQL = leasesSQL + ` AND holds && $1 ORDER BY ends_at DESC`

	recallSQL = `
INSERT INTO lease_recall SELECT unnest($1::text[]), clock_timestamp() + $2::interval
ON CONFLICT (layer) DO UPDATE SET ends_at = excluded.ends_at`
)

// before returns the definitions as they are, or nil if nobody has a lease: then a change has
// nothing more to do.
func (ch changing) before(ctx context.Context, tx pgx.Tx) (*experiment.Snapshot, error) {
	var version int64
	var leased bool
	if err := tx.QueryRow(ctx, anyLeaseSQL).Scan(&version, &leased); err != nil || !leased {
		return nil, err
	}
	if snap := ch.s.snapshot.Load(); snap != nil && snap.Version() == version {
		return snap, nil
	}
	return ch.read(ctx, tx, version)
}

func (ch changing) read(ctx context.Context, tx pgx.Tx, version int64) (*experiment.Snapshot, error) {
	d, err := readDefinitions(ctx, tx)
	if err != nil {
		return nil, err
	}
	d.Version = version
	return ch.s.compiler.snapshot(d)
}

// fence returns a *heldError if a lease is in the way of what the transaction has done. If not, it
// drops the filters that are wrong now, and carries the others over.
func (ch changing) fence(ctx context.Context, tx pgx.Tx, before *experiment.Snapshot, version int64) error {
	after, err := ch.read(ctx, tx, version)
	if err != nil {
		return err
	}
	layers, lasts := before.Redrawn(after), time.Duration(0)
	if layer := after.LayerOf(ch.imports); layer != "" && !slices.Contains(layers, layer) {
		layers, lasts = append(layers, layer), importLasts
	}
	var holders []leaseRow
	var b pgx.Batch
	if len(layers) > 0 {
		queueRecall(&b, layers, lasts, &holders)
		b.Queue(`DELETE FROM lease_filter WHERE layer = ANY ($1)`, layers)
	}
	b.Queue(`UPDATE lease_filter SET version = $2 WHERE version = $1`, before.Version(), version)
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("look for leases: %w", err)
	}
	if len(holders) > 0 {
		return &heldError{layers}
	}
	return nil
}

// queueRecall has nobody get the layers for a while, and finds out who holds them.
func queueRecall(b *pgx.Batch, layers []string, lasts time.Duration, holders *[]leaseRow) {
	b.Queue(recallSQL, layers, lasts)
	b.Queue(adoptLeasesSQL)
	b.Queue(holdersSQL, layers).Query(func(r pgx.Rows) (err error) {
		*holders, err = pgx.CollectRows(r, pgx.RowToStructByPos[leaseRow])
		return err
	})
}

// recall returns nil once nobody holds the layers.
func (ch changing) recall(ctx context.Context, layers []string, until time.Time) error {
	tick := time.NewTicker(recallEvery)
	defer tick.Stop()
	for {
		var holders []leaseRow
		err := ch.s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
			var b pgx.Batch
			queueRecall(&b, layers, recallLasts, &holders)
			return c.SendBatch(ctx, &b).Close()
		})
		if err != nil || len(holders) == 0 {
			return err
		}
		if !ch.patient && time.Now().After(until) {
			return &experiment.LeasedError{Leases: leasesOfRows(holders), Left: holders[0].Left}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
