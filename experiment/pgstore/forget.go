package pgstore

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/xpd-platform/xpd/experiment"
)

// ForgetUnit deletes all ids of the person who has u and parts them from what the person got
// and did, so that reports stay as they are and nobody can tell whose rows these were. It
// holds the definitions as a change of them does: no node may answer from what it remembers
// of the person, nor enrol it meanwhile.
func (s *Store) ForgetUnit(ctx context.Context, u experiment.Unit) (experiment.Forgotten, error) {
	secret := rand.Text()
	var out experiment.Forgotten
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		if _, err := tx.Exec(ctx, byKeySQL); err != nil {
			return false, err
		}
		rows, err := tx.Query(ctx, idsOfSQL, [16]byte(u.Key()))
		if err != nil {
			return false, err
		}
		ids, err := pgx.CollectRows(rows, pgx.RowTo[[16]byte])
		if err != nil {
			return false, err
		}
		var found experiment.Forgotten
		var b pgx.Batch
		for _, id := range ids {
			queueForget(&b, id, secret, &found)
		}
		err = tx.SendBatch(ctx, &b).Close()
		// A try whose answer was lost may have left nothing to this one.
		out.Assignments = max(out.Assignments, found.Assignments)
		out.Exposures = max(out.Exposures, found.Exposures)
		out.Events = max(out.Events, found.Events)
		return false, err
	})
	if err != nil {
		return experiment.Forgotten{}, fmt.Errorf("delete a unit: %w", err)
	}
	return out, nil
}

// queueForget puts nobody's key in the place of an id's. What belonged to one person still
// does, as reports count by people, and what belonged to one order.
func queueForget(b *pgx.Batch, old [16]byte, secret string, found *experiment.Forgotten) {
	var nobody [16]byte
	_, _ = rand.Read(nobody[:]) // documented never to fail
	for _, part := range []struct {
		sql   string
		count *int64
	}{
		{`UPDATE assignment SET unit_key = $2 WHERE unit_key = $1`, &found.Assignments},
		{`UPDATE exposure SET unit_key = $2 WHERE unit_key = $1`, &found.Exposures},
	} {
		b.Queue(part.sql, old, nobody).Exec(func(tag pgconn.CommandTag) error {
			*part.count += tag.RowsAffected()
			return nil
		})
	}
	// The shop knows whose order it was.
	b.Queue(`UPDATE event SET unit_key = $2, order_id = md5(order_id || $3) WHERE unit_key = $1`, old, nobody, secret).
		Exec(func(tag pgconn.CommandTag) error {
			found.Events += tag.RowsAffected()
			return nil
		})
	b.Queue(`UPDATE assignment_conflict SET unit_key = $2 WHERE unit_key = $1`, old, nobody)
	b.Queue(`UPDATE exclusion SET unit_key = $2, reason = '' WHERE unit_key = $1`, old, nobody)
	b.Queue(`UPDATE alias SET unit_key = $2 WHERE unit_key = $1`, old, nobody)
	b.Queue(`UPDATE alias SET person = $2 WHERE person = $1`, old, nobody)
	b.Queue(`DELETE FROM unit_attribute WHERE unit_key = $1`, old)
	b.Queue(`DELETE FROM forced WHERE unit_key = $1`, old)
	b.Queue(`UPDATE segment SET listed = listed - 1 WHERE list IN (SELECT list FROM segment_unit WHERE unit_key = $1 AND list = segment.list)`, old)
	b.Queue(`DELETE FROM segment_unit WHERE list IN (SELECT list FROM segment) AND unit_key = $1`, old)
	b.Queue(`DELETE FROM unit WHERE key = $1`, old)
}
