package pgstore

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// This file completes the requests that have overtaken a queued merge. Both steps follow the merge's commit. A sender repeats the
// merge until the steps have succeeded too.

// errAccountErased reports a merge from before the erasure of its target, if the other ID has not been erased since the sign-in.
var errAccountErased = errors.New("the account was erased after the sign-in")

// unmergedIDSQL returns the key $1, unless the ID is merged or has been erased since the time $2.
const unmergedIDSQL = `SELECT $1::uuid WHERE NOT EXISTS (SELECT FROM alias WHERE unit_key = $1) AND erased_at($1) <= $2`

// completeErasure erases the anonymous ID of a merge that the account's erasure has overtaken. A merged ID stays, because the ID
// belongs to another user or to a later sign-in.
//
// The erasure of an anonymous ID is never extended to the account. On a shared device, the ID may have belonged to another user, and
// the erasure has removed the evidence of that.
func (s *Store) completeErasure(ctx context.Context, q aliasRequest) error {
	_, err := s.eraseIDs(ctx, unmergedIDSQL, [16]byte(q.from.Key()), q.at)
	return err
}

// waitingExposuresSQL finds the early exposures in the merged identity of the key $1 that another ID's assignment can take, and that
// would change the identity's stored exposure. The minute is the tolerance of applyEarlyExposuresSQL.
const waitingExposuresSQL = `
SELECT u.type, u.id, x.key, early.first_at
FROM alias own
JOIN alias id ON id.person = own.person
CROSS JOIN LATERAL (SELECT * FROM early_exposure WHERE unit_key = id.unit_key OFFSET 0) early
JOIN unit u ON u.key = coalesce(early.reported_key, early.unit_key)
JOIN run ON run.id = early.run_id
JOIN experiment x ON x.id = run.experiment_id
WHERE own.unit_key = $1 AND EXISTS (
	SELECT FROM alias other
	CROSS JOIN LATERAL (SELECT assigned_at FROM assignment WHERE unit_key = other.unit_key AND run_id = early.run_id LIMIT 1) a
	WHERE other.person = own.person AND other.unit_key <> early.unit_key AND a.assigned_at <= early.last_at + interval '1 minute' AND NOT EXISTS (
		SELECT FROM exposure WHERE unit_key = other.unit_key AND run_id = early.run_id AND exposed_at <= greatest(early.first_at, a.assigned_at) OFFSET 0))`

// applyWaitingExposures records again the exposures that arrived before the merge of u, for an ID without an assignment of its own.
// It needs no lock: an exposure that commits after the query looks up the identity again, and finds the merge.
func (s *Store) applyWaitingExposures(ctx context.Context, u experiment.Unit) error {
	type exposure struct {
		UnitType, UnitID, Experiment string
		At                           time.Time
	}
	var waiting []exposure
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		rows, _ := c.Query(ctx, waitingExposuresSQL, [16]byte(u.Key())) // CollectRows returns any error.
		waiting, err = pgx.CollectRows(rows, pgx.RowToStructByPos[exposure])
		return err
	})
	for _, x := range waiting {
		if err == nil {
			_, err = s.Expose(ctx, experiment.Unit{Type: x.UnitType, ID: x.UnitID}, []experiment.ExposureRequest{{Experiment: x.Experiment, At: x.At}})
		}
	}
	return err
}
