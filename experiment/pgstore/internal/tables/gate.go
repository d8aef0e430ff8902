package tables

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

// Gate describes a change that can affect the values of feature flags, for the checks that all such changes pass. The change's
// ChangeFunc may set Subject, Approved, Request and Note.
type Gate struct {
	impact.Subject

	// Approved means that another user has approved the change, or that the change needs no approval for a reason of its own.
	Approved bool
	// Request is the proposal or change request that the change approves, if any.
	Request Request
	// Note, if not nil, replaces the request's note in the flags' histories.
	Note *experiment.Note
	// Propose stores the change for an approver. It is called instead of keeping a change that needs approval, in a transaction
	// in which the ChangeFunc has been undone.
	Propose func(ctx context.Context, tx pgx.Tx, c impact.Change, i experiment.Impact) error

	Prepare func(ctx context.Context, tx pgx.Tx) error // if not nil, runs before the ChangeFunc
	Check   func(i experiment.Impact) error            // if not nil, can refuse the change for its impact
}

// Request identifies a proposal or a change request, and says when it was stored.
type Request struct {
	ID int64
	At time.Time
}

const testedSQL = `
SELECT ARRAY(
	SELECT key FROM experiment WHERE id IN (SELECT experiment_id FROM forced)
	UNION
	SELECT key FROM change_request WHERE status = 'issued' AND closed_at > $1
)`

// ReadTested returns the keys of the experiments that have testers or valid preview tokens.
func ReadTested(ctx context.Context, tx pgx.Tx, now time.Time) (keys []string, err error) {
	err = tx.QueryRow(ctx, testedSQL, now).Scan(&keys)
	return keys, err
}
