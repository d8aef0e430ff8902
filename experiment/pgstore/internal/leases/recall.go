package leases

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// A change that affects the bucketing of a layer commits only while no SDK lease holds the layer. Renewals share
// the definitions lock, so no lease is granted during a change. If a lease blocks the change, the change rolls
// back, recalls the layer, waits without holding a lock, and runs again. Renewals do not grant a recalled layer.
// A layer's filter lists the units that SDKs cannot evaluate locally, and must be rebuilt after such a change.

const (
	recallTimeout        = 3 * time.Second       // per request; the client then receives the list of leases and retries
	recallEvery          = 50 * time.Millisecond // how often a waiting change repeats the recall and checks the leases
	recallDuration       = 3 * time.Second       // longer than the pause between two requests of a client
	importRecallDuration = 10 * time.Second      // so that no filter is built between two parts of an import
)

// heldError means that leases hold some of the layers that a change needs.
type heldError struct{ layers []string }

func (e *heldError) Error() string {
	return fmt.Sprint("SDK leases hold at least one of the layers ", e.layers)
}

// RecallAndRetry calls try. If try fails because Fence found leases, RecallAndRetry recalls the layers and calls
// try again. Unless wait is set, it returns an *experiment.LeasedError if SDKs keep the layers beyond recallTimeout.
func RecallAndRetry(ctx context.Context, db pgtx.Writer, wait bool, try func() error) error {
	for deadline := (time.Time{}); ; {
		err := try()
		held, ok := errors.AsType[*heldError](err)
		if !ok {
			return err
		}
		if deadline.IsZero() {
			deadline = time.Now().Add(recallTimeout)
		}
		if err := recallLayers(ctx, db, held.layers, wait, deadline); err != nil {
			return err
		}
	}
}

const (
	// InUseSQL is a condition that is true if any lease or filter exists. A change of the definitions must then call Fence.
	InUseSQL = `EXISTS (SELECT FROM lease) OR EXISTS (SELECT FROM lease_filter)`

	// EverUsedSQL is a condition that is true if the cluster has ever granted a lease. Leases and filters are deleted an hour after
	// they end, although an SDK may still have unsent assignments, but the sequence of filter IDs remains.
	EverUsedSQL = `(SELECT is_called FROM lease_filter_id_seq) OR EXISTS (SELECT FROM lease)`

	// adoptLeasesSQL extends the leases that another PostgreSQL server timed, as before a failover, because that server's clock
	// may differ. The column server holds the start time of the server that timed the lease. Each such lease gets up to five
	// more minutes, but ends at most one lease length from now.
	adoptLeasesSQL = `
UPDATE lease SET server = pg_postmaster_start_time(), ends_at = least(clock_timestamp() + length, ends_at + interval '5 minutes')
WHERE server <> pg_postmaster_start_time() AND holds <> '{}'`

	// clearExpiredSQL clears the layers of expired leases, so that a new primary does not extend these leases.
	clearExpiredSQL = `
UPDATE lease SET holds = '{}'
WHERE id IN (SELECT id FROM lease WHERE ends_at < clock_timestamp() AND server = pg_postmaster_start_time() AND holds <> '{}' FOR UPDATE SKIP LOCKED)`

	holdersSQL = leasesSQL + ` AND holds && $1 ORDER BY ends_at DESC`

	recallSQL = `
INSERT INTO lease_recall SELECT unnest($1::text[]), clock_timestamp() + $2::interval
ON CONFLICT (layer) DO UPDATE SET ends_at = excluded.ends_at`
)

// Fence runs at the end of the transaction that changes the definitions from before to after. It returns an
// error that RecallAndRetry recognizes if a lease holds an affected layer. Otherwise, it drops the filters of
// the affected layers and carries the other filters over to the new version. importInto names the experiment
// into which the transaction imported assignments, if any. That experiment's layer counts as affected too.
func Fence(ctx context.Context, tx pgx.Tx, before, after *experiment.Snapshot, importInto string) error {
	layers, duration := before.Redrawn(after), time.Duration(0) // Redrawn returns the layers whose bucketing changes.
	if layer := after.LayerOf(importInto); layer != "" && !slices.Contains(layers, layer) {
		layers, duration = append(layers, layer), importRecallDuration
	}
	var holders []leaseRow
	var b pgx.Batch
	if len(layers) > 0 {
		queueRecall(&b, layers, duration, &holders)
		b.Queue(`DELETE FROM lease_filter WHERE layer = ANY ($1)`, layers)
	}
	b.Queue(`UPDATE lease_filter SET version = $2 WHERE version = $1`, before.Version(), after.Version())
	if err := tx.SendBatch(ctx, &b).Close(); err != nil {
		return fmt.Errorf("check for SDK leases: %w", err)
	}
	if len(holders) > 0 {
		return &heldError{layers}
	}
	return nil
}

// queueRecall queues statements that withhold the layers from renewals for a duration, and that list their
// current holders.
func queueRecall(b *pgx.Batch, layers []string, duration time.Duration, holders *[]leaseRow) {
	b.Queue(recallSQL, layers, duration)
	b.Queue(adoptLeasesSQL)
	b.Queue(holdersSQL, layers).Query(func(r pgx.Rows) (err error) {
		*holders, err = pgx.CollectRows(r, pgx.RowToStructByPos[leaseRow])
		return err
	})
}

// recallLayers returns nil once no lease holds the layers. Unless wait is set, it returns an *experiment.LeasedError if
// leases still hold them after the deadline.
func recallLayers(ctx context.Context, db pgtx.Writer, layers []string, wait bool, deadline time.Time) error {
	tick := time.NewTicker(recallEvery)
	defer tick.Stop()
	for {
		var holders []leaseRow
		err := db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
			var b pgx.Batch
			queueRecall(&b, layers, recallDuration, &holders)
			return c.SendBatch(ctx, &b).Close()
		})
		if err != nil || len(holders) == 0 {
			return err
		}
		if !wait && time.Now().After(deadline) {
			return &experiment.LeasedError{Leases: leasesOfRows(holders), Left: holders[0].Left}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
