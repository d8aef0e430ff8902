package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/erase"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/erasure"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// ForgetUnit erases u and all IDs that were merged with u, and anonymizes their assignments, exposures and events. Reports
// stay unchanged, but the rows no longer identify anyone. ForgetUnit returns the numbers of anonymized rows. It runs as
// a change of the definitions, so that no node serves the IDs from its cache or enrolls them concurrently.
//
// ForgetUnit records the time of the erasure, even for an unknown ID, so that earlier data is discarded if it arrives later.
func (s *Store) ForgetUnit(ctx context.Context, u experiment.Unit) (experiment.Forgotten, error) {
	return s.eraseIDs(ctx, idsToEraseSQL, [16]byte(u.Key()))
}

// idsToEraseSQL adds to an identity the anonymous IDs whose merge into it a recovery of lost writes has left out, unless they have been
// merged since. The erasure removes the only record of such a merge.
const idsToEraseSQL = `
WITH own AS MATERIALIZED (` + idsOfSQL + `)
SELECT unit_key FROM own
UNION
SELECT l.unit_key FROM lost_write l
WHERE l.other_key = ANY (ARRAY(SELECT unit_key FROM own)) AND l.kind = 'merge' AND l.outcome <> 'pending'
	AND NOT EXISTS (SELECT FROM alias WHERE unit_key = l.unit_key OFFSET 0)`

// eraseIDs erases the IDs of one user, whose keys the query returns under the exclusive definitions lock.
func (s *Store) eraseIDs(ctx context.Context, query string, args ...any) (experiment.Forgotten, error) {
	var added erasure.Ledger
	var out experiment.Forgotten
	err := s.change(ctx, func(ctx context.Context, tx pgx.Tx) (done bool, err error) {
		if _, err := tx.Exec(ctx, tables.ByKeySQL); err != nil {
			return false, err
		}
		rows, err := tx.Query(ctx, query, args...)
		if err != nil {
			return false, err
		}
		ids, err := pgx.CollectRows(rows, pgx.RowTo[[16]byte])
		if err != nil || len(ids) == 0 {
			return err == nil, err
		}
		var found experiment.Forgotten
		found, added, err = erase.Identity(ctx, tx, ids, s.timestamp)
		// An earlier attempt with an unknown outcome may already have anonymized the rows.
		out.Assignments = max(out.Assignments, found.Assignments)
		out.Exposures = max(out.Exposures, found.Exposures)
		out.Events = max(out.Events, found.Events)
		return false, err
	})
	if err != nil {
		return experiment.Forgotten{}, fmt.Errorf("erase a unit: %w", err)
	}
	if s.onErasure != nil && !experiment.NoteOf(ctx).DryRun {
		s.onErasure(added)
	}
	return out, nil
}

// NewErasureLedger returns the database's record of erasures. It needs no Store, so that a node can repeat erasures before it
// loads any restored data.
func NewErasureLedger(db DB) erase.Ledger {
	return erase.Ledger{DB: db, Change: func(ctx context.Context, fn pgtx.Func) error {
		return pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
			if err := lockExclusive(ctx, tx); err != nil {
				return err
			}
			if err := fn(ctx, tx); err != nil {
				return err
			}
			_, err := finishChange(ctx, tx, false)
			return err
		})
	}}
}
