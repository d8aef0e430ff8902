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

const excludeSQL = `
INSERT INTO exclusion (unit_key, reason, at) VALUES ($1, $2, $3)
ON CONFLICT (unit_key) DO UPDATE SET reason = excluded.reason`

// ExcludeUnit excludes u from all reports, including those of past runs, until IncludeUnit is called. The unit
// continues to get treatments.
func (s *Store) ExcludeUnit(ctx context.Context, u experiment.Unit, reason string) error {
	key, at := [16]byte(u.Key()), s.timestamp()
	return changeExclusion(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		units := tables.NewUnits(map[experiment.UnitKey]experiment.Unit{u.Key(): u})
		if _, err := tx.Exec(ctx, tables.InsertUnitsSQL, units.Keys, units.Types, units.IDs); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, excludeSQL, key, reason, at)
		return err
	})
}

// IncludeUnit undoes ExcludeUnit for u and for all IDs that were merged with u.
func (s *Store) IncludeUnit(ctx context.Context, u experiment.Unit) error {
	return changeExclusion(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `DELETE FROM exclusion WHERE unit_key IN (`+idsOfSQL+`)`, [16]byte(u.Key()))
		return err
	})
}

// changeExclusion runs change in a transaction whose commit waits for the standbys.
func changeExclusion(ctx context.Context, db DB, change func(context.Context, pgx.Tx) error) error {
	err := pgtx.Write(ctx, db, func(ctx context.Context, tx pgx.Tx) error {
		if err := change(ctx, tx); err != nil {
			return err
		}
		if err := inputs.RecordExclusions(ctx, tx); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, tables.AwaitStandbysSQL) // Wait even if nothing changed.
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot change the exclusion of a unit from reports: %w", err)
	}
	return nil
}
