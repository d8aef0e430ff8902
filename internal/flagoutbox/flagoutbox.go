// Package flagoutbox queues the changes of feature flags for notifications. An entry is written in the transaction of its change,
// so a dry run notifies nobody, and a failover loses no entry.
package flagoutbox

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtx"
)

// Kind is what happened to a flag. The values are stored.
type Kind string

// Kinds of entries.
const (
	KindChanged        Kind = "changed"
	KindSwitchedOff    Kind = "switched_off"
	KindProposed       Kind = "proposed"
	KindProposalClosed Kind = "proposal_closed"
)

// Entry is one change of a flag.
type Entry struct {
	ID      int64 // set by the database
	Flag    string
	Kind    Kind
	Summary string // a sentence that names the flag, the author and the change
	At      time.Time
}

// Add queues e. The caller must hold the definitions lock, so that entries commit in the order of their IDs.
func Add(ctx context.Context, tx pgx.Tx, e Entry) error {
	_, err := tx.Exec(ctx, `INSERT INTO feature_flag_outbox (key, kind, summary, at) VALUES ($1, $2, $3, $4)`, e.Flag, e.Kind, e.Summary, e.At)
	return err
}

// Drain passes all queued entries to send, oldest first, and deletes them if send returns true. After a failure, send can get an
// entry again.
func Drain(ctx context.Context, db pgtx.DB, send func([]Entry) bool) error {
	var entries []Entry
	err := db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, err := c.Query(ctx, `SELECT id, key, kind, summary, at FROM feature_flag_outbox ORDER BY id`)
		if err == nil {
			entries, err = pgx.CollectRows(rows, pgx.RowToStructByPos[Entry])
		}
		return err
	})
	if err == nil && len(entries) > 0 && send(entries) {
		err = pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
			_, err := tx.Exec(ctx, `DELETE FROM feature_flag_outbox WHERE id <= $1`, entries[len(entries)-1].ID)
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("send the notifications about flags: %w", err)
	}
	return nil
}
