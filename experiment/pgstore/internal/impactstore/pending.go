package impactstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/flagoutbox"
)

// pendingSQL reads the approved experiments that have yet to start a run, the pending proposals and the pending change requests. While
// an experiment is running or paused, every change of its audience has an impact of its own.
const pendingSQL = `
SELECT 'experiment' AS kind, key, 0::bigint AS id, NULL::jsonb, '{}'::jsonb
FROM experiment e
WHERE state IN ('draft', 'stopped') AND EXISTS (SELECT FROM agreement a WHERE a.experiment_id = e.id AND a.version = e.version)
UNION ALL
SELECT 'flag', key, 0, definition, '{}' FROM feature_flag_proposal WHERE NOT approved
UNION ALL
SELECT kind, key, id, NULL, request FROM change_request WHERE status = 'pending' AND request ?| '{segment,definition,step}'
ORDER BY kind, key, id`

// ReadPending returns the changes whose reviews depend on other definitions.
func ReadPending(ctx context.Context, q tables.Querier) ([]impact.Pending, error) {
	rows, err := q.Query(ctx, pendingSQL)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (p impact.Pending, err error) {
		var r Request
		err = row.Scan(&p.Kind, &p.Key, &p.Request, &p.Flag, &r)
		p.Segment, p.Definition, p.Step = r.Segment, r.Definition, (*experiment.Step)(r.Step)
		return p, err
	})
}

const cancelApprovalsSQL = `DELETE FROM agreement a USING experiment e WHERE e.key = $1 AND a.experiment_id = e.id AND a.version = e.version`

// CancelReview ends a change request, or the approvals of an experiment's current version. The note says why.
func CancelReview(ctx context.Context, tx pgx.Tx, c impact.Change, r experiment.CanceledReview, note experiment.Note) error {
	if r.Request != 0 {
		return closeRequests(ctx, tx, closing{statusOutdated, note, c.Now}, `id = $5`, r.Request)
	}
	if _, err := tx.Exec(ctx, cancelApprovalsSQL, r.Key); err != nil {
		return err
	}
	summary := fmt.Sprintf("flag %s: the approval of the experiment %s was canceled%s", r.Flag, r.Key, describeNote(note))
	return flagoutbox.Add(ctx, tx, flagoutbox.Entry{Flag: r.Flag, Kind: flagoutbox.KindProposalClosed, Summary: summary, At: c.Now})
}
