package writerecovery

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
)

// The order of a lost refund may have come from SQL tracking or a query feed. The refund then waits until that source records the order
// again, because the order's transaction may be lost too.

const (
	requeueInterval = time.Minute

	refundsLostOrderSQL = `jsonb_typeof(l.data -> 'lost_order_times') = 'array'`

	// hasOrderReturnedSQL compares the time of placing too, because the application can give a lost order's ID to a new order.
	hasOrderReturnedSQL = `EXISTS (
	SELECT FROM event o WHERE o.unit_key = l.unit_key AND o.order_id = l.data ->> 'order_id' AND o.type = 'purchase' AND o.items_total >= 0
		AND o.occurred_at IN (SELECT t::timestamptz FROM jsonb_array_elements_text(nullif(l.data -> 'lost_order_times', 'null')) t) OFFSET 0)`

	// requeueRefundsSQL moves the refunds of the recovery $1 whose orders have returned to a new recovery.
	requeueRefundsSQL = `
WITH due AS MATERIALIZED (
	SELECT no, row_number() OVER (ORDER BY no) - 1 AS new_no FROM lost_write l
	WHERE recovery = $1 AND outcome = '` + wire.FromSQL + `' AND (data ->> 'is_from_sql')::bool IS NOT TRUE AND ` + refundsLostOrderSQL + ` AND ` + hasOrderReturnedSQL + `
), sequel AS (
	INSERT INTO recovery (id, node, fork, saved_at, total, uploaded)
	SELECT id || '-refunds-' || first, node, fork, saved_at, total_due, total_due
	FROM recovery, (SELECT min(no) AS first, count(*) AS total_due FROM due) counted WHERE id = $1 AND total_due > 0
	RETURNING id
)
UPDATE lost_write l SET recovery = sequel.id, no = due.new_no, outcome = NULL FROM due, sequel WHERE l.recovery = $1 AND l.no = due.no`
)

// requeueRefunds continues the finished recoveries whose refunds can be stored now.
func (p *processor) requeueRefunds(ctx context.Context, recoveries []wire.Recovery) error {
	if time.Since(p.requeuedAt) < requeueInterval {
		return nil
	}
	for _, r := range recoveries {
		for _, c := range r.Counts {
			if c.Outcome != wire.FromSQL || r.FinishedAt.IsZero() {
				continue
			}
			if err := p.exec(ctx, requeueRefundsSQL, r.ID); err != nil {
				return err
			}
			p.requeuedAt = time.Now()
		}
	}
	return nil
}
