package impactstore

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

// A preview token is verified by its signature alone, and shows the current values of its treatment. The gate must therefore know
// which experiments have valid tokens. Each such experiment has a row in change_request with the status "issued", which no list
// shows. The row's closed_at is the time at which the experiment's last token expires.

// PreviewApprovalLifetime is how long an approved change request lets users create preview links for its treatment.
const PreviewApprovalLifetime = 7 * 24 * time.Hour

// recordPreviewSQL uses the experiment's key, because a token stays valid if its draft is deleted and created again. The
// row gets a negative ID, so that the numbers of the change requests have no gaps.
const recordPreviewSQL = `
WITH extended AS (
	UPDATE change_request SET closed_at = greatest(closed_at, $3) WHERE status = 'issued' AND key = $1 RETURNING id
)
INSERT INTO change_request (id, kind, key, version, topic, request, units, changes, impact, author, reason, at, status, closed_at)
OVERRIDING SYSTEM VALUE
SELECT least(0, (SELECT min(id) FROM change_request)) - 1, 'experiment', $1, 0, '', '{}', '{}', '[]', '{}', '', '', $2, 'issued', $3
WHERE NOT EXISTS (SELECT FROM extended)`

// RecordPreview records that an experiment has a preview token until expires. The caller must hold the definitions lock.
func RecordPreview(ctx context.Context, tx pgx.Tx, key string, now, expires time.Time) error {
	_, err := tx.Exec(ctx, recordPreviewSQL, key, now, expires)
	return err
}

const previewApprovedSQL = `
SELECT EXISTS (
	SELECT FROM change_request
	WHERE status = 'approved' AND key = $1 AND changes -> 0 ->> 'field' = $2 AND changes -> 0 ->> 'to' = $3 AND closed_at > $4
)`

// IsPreviewApproved reports whether a recent change request for a preview link of the treatment was approved.
func IsPreviewApproved(ctx context.Context, tx pgx.Tx, key, treatment string, now time.Time) (approved bool, err error) {
	err = tx.QueryRow(ctx, previewApprovedSQL, key, impact.PreviewField, treatment, now.Add(-PreviewApprovalLifetime)).Scan(&approved)
	return approved, err
}
