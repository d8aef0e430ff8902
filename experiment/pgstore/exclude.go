package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// excludeSQL returns whether the unit had no exclusion before.
const excludeSQL = `
INSERT INTO exclusion (unit_key, reason, at) VALUES ($1, $2, $3)
ON CONFLICT (unit_key) DO UPDATE SET reason = excluded.reason
RETURNING NOT EXISTS (SELECT FROM exclusion WHERE unit_key = $1)`

// ExcludeUnit excludes u from all reports, including those of past runs, until IncludeUnit is called. The unit
// continues to get treatments.
func (s *Store) ExcludeUnit(ctx context.Context, u experiment.Unit, reason string) error {
	key, at := [16]byte(u.Key()), s.timestamp()
	return changeExclusion(ctx, s.db, key, func(ctx context.Context, tx pgx.Tx) (isChanged bool, err error) {
		units := tables.NewUnits(map[experiment.UnitKey]experiment.Unit{u.Key(): u})
		if _, err := tx.Exec(ctx, tables.InsertUnitsSQL, units.Keys, units.Types, units.IDs); err != nil {
			return false, err
		}
		err = tx.QueryRow(ctx, excludeSQL, key, reason, at).Scan(&isChanged)
		return isChanged, err
	})
}

// IncludeUnit undoes ExcludeUnit for u and for all IDs that were merged with u.
func (s *Store) IncludeUnit(ctx context.Context, u experiment.Unit) error {
	return changeExclusion(ctx, s.db, u.Key(), func(ctx context.Context, tx pgx.Tx) (bool, error) {
		tag, err := tx.Exec(ctx, `DELETE FROM exclusion WHERE unit_key IN (`+idsOfSQL+`)`, [16]byte(u.Key()))
		return tag.RowsAffected() > 0, err
	})
}

// changeExclusion runs change in a transaction whose commit waits for the standbys. change reports whether it has excluded or included the unit.
func changeExclusion(ctx context.Context, db DB, unit [16]byte, change func(context.Context, pgx.Tx) (bool, error)) error {
	err := pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
		isChanged, err := change(ctx, tx)
		if err == nil {
			err = inputs.RecordExclusions(ctx, tx)
		}
		if err == nil && isChanged {
			err = inputs.RecordChangedExclusion(ctx, tx, unit)
		}
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, tables.AwaitStandbysSQL) // Wait even if nothing changed.
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot change the exclusion of a unit from reports: %w", err)
	}
	return nil
}
