package tables

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

const recordDeletionSQL = `
INSERT INTO definition_deletion (object, author, reason, at) VALUES ($1, $2, $3, $4)
ON CONFLICT (object) DO UPDATE SET author = excluded.author, reason = excluded.reason, at = excluded.at`

// RecordDeletion remembers who has deleted a flag, a segment or a draft, so that a later apply can name that user.
func RecordDeletion(ctx context.Context, tx pgx.Tx, kind, key string, at time.Time) error {
	note := experiment.NoteOf(ctx)
	_, err := tx.Exec(ctx, recordDeletionSQL, kind+" "+key, note.Author, note.Reason, at)
	return err
}
