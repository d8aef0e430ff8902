package pgstore

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

const testersSQL = `
SELECT coalesce(u.type, ''), coalesce(u.id, ''), f.treatment, f.at
FROM forced f
LEFT JOIN unit u ON u.key = f.unit_key
WHERE f.experiment_id = $1
ORDER BY f.at DESC, u.id
LIMIT $2`

// Testers returns up to limit testers of an experiment, newest first, or experiment.ErrNotFound.
func (s *Store) Testers(ctx context.Context, key string, limit int) (all []experiment.Tester, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		e, err := readExperiment(ctx, c, key)
		if err != nil {
			return err
		}
		rows, err := c.Query(ctx, testersSQL, e.ID, limit)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, func(r pgx.CollectableRow) (one experiment.Tester, err error) {
			err = r.Scan(&one.Unit.Type, &one.Unit.ID, &one.Treatment, &one.Since)
			return one, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("testers of %q: %w", key, err)
	}
	return all, nil
}

const latestExclusionsSQL = `
SELECT u.type, u.id, x.reason, x.at
FROM (SELECT * FROM exclusion ORDER BY at DESC, unit_key LIMIT $1) x
JOIN unit u ON u.key = x.unit_key
ORDER BY x.at DESC, u.id`

// Exclusions returns up to limit of the units that all reports exclude, newest first.
func (s *Store) Exclusions(ctx context.Context, limit int) (all []experiment.Exclusion, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, err := c.Query(ctx, latestExclusionsSQL, limit)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, func(r pgx.CollectableRow) (one experiment.Exclusion, err error) {
			err = r.Scan(&one.Unit.Type, &one.Unit.ID, &one.Reason, &one.Since)
			return one, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list exclusions: %w", err)
	}
	return all, nil
}

// Accounts explains the unit's decision in every experiment, and stores nothing. It bypasses the cache, because another
// node may have enrolled the unit with attributes that this request lacks.
func (s *Store) Accounts(ctx context.Context, q experiment.Question) ([]experiment.Account, error) {
	snap, err := s.Definitions(ctx)
	for err == nil {
		now := s.now()
		k, current, failed := s.loadUnit(ctx, q.Unit.Key(), cachePeriod{snap.Version(), snap.Generation(now)}, true)
		if err = failed; err != nil {
			break
		}
		if current {
			q, _ = snap.Previewed(q, now)
			q, attributesErr := withAttributes(ctx, s, snap, q)
			all := snap.Accounts(q, k.known, now)
			return all, attributesErr()
		}
		snap, err = s.refresh(ctx, snap.Version())
	}
	return nil, fmt.Errorf("explain a unit: %w", err)
}
