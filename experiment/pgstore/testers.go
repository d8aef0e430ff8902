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
func (s *Store) Testers(ctx context.Context, key string, limit int) (testers []experiment.Tester, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		e, err := readExperiment(ctx, c, key)
		if err != nil {
			return err
		}
		rows, err := c.Query(ctx, testersSQL, e.ID, limit)
		if err != nil {
			return err
		}
		testers, err = pgx.CollectRows(rows, func(r pgx.CollectableRow) (tester experiment.Tester, err error) {
			err = r.Scan(&tester.Unit.Type, &tester.Unit.ID, &tester.Treatment, &tester.Since)
			return tester, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the testers of experiment %q: %w", key, err)
	}
	return testers, nil
}

const latestExclusionsSQL = `
SELECT u.type, u.id, x.reason, x.at
FROM (SELECT * FROM exclusion ORDER BY at DESC, unit_key LIMIT $1) x
JOIN unit u ON u.key = x.unit_key
ORDER BY x.at DESC, u.id`

// Exclusions returns up to limit of the units that all reports exclude, newest first.
func (s *Store) Exclusions(ctx context.Context, limit int) (exclusions []experiment.Exclusion, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, err := c.Query(ctx, latestExclusionsSQL, limit)
		if err != nil {
			return err
		}
		exclusions, err = pgx.CollectRows(rows, func(r pgx.CollectableRow) (exclusion experiment.Exclusion, err error) {
			err = r.Scan(&exclusion.Unit.Type, &exclusion.Unit.ID, &exclusion.Reason, &exclusion.Since)
			return exclusion, err
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list exclusions: %w", err)
	}
	return exclusions, nil
}

// Accounts returns, for every experiment, an explanation (experiment.Account) of the decision for the assignment request q. It
// stores nothing, and bypasses the cache, because another node may have enrolled the unit with attributes that q lacks.
func (s *Store) Accounts(ctx context.Context, q experiment.Question) ([]experiment.Account, error) {
	snap, err := s.Definitions(ctx)
	for err == nil {
		now := s.now()
		k, current, loadErr := s.loadUnit(ctx, q.Unit.Key(), cachePeriod{snap.Version(), snap.Generation(now)}, true)
		if err = loadErr; err != nil {
			break
		}
		if current {
			q, _ = snap.Previewed(q, now)
			q, attributesErr := withAttributes(ctx, s, snap, q)
			explanations := snap.Accounts(q, k.known, now)
			return explanations, attributesErr()
		}
		snap, err = s.refresh(ctx, snap.Version())
	}
	return nil, fmt.Errorf("explain the treatments of a unit: %w", err)
}
