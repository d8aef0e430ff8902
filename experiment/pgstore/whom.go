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

// Testers returns at most limit of those who try an experiment out, the latest first, or
// experiment.ErrNotFound.
func (t Targets) Testers(ctx context.Context, key string, limit int) (all []experiment.Tester, err error) {
	err = t.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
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

// Exclusions returns at most limit of the units that no report counts, the latest first.
func (t Targets) Exclusions(ctx context.Context, limit int) (all []experiment.Exclusion, err error) {
	err = t.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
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

// Accounts explains what every experiment gives a unit, and stores nothing. It reads the unit
// afresh: another node may have enrolled it, by attributes that this question lacks.
func (t Targets) Accounts(ctx context.Context, q experiment.Question) ([]experiment.Account, error) {
	snap, err := t.s.definitions(ctx)
	for err == nil {
		now := t.s.now()
		k, current, failed := t.s.knownOf(ctx, q.Unit.Key(), period{snap.Version(), snap.Generation(now)}, true)
		if err = failed; err != nil {
			break
		}
		if current {
			q, _ = snap.Previewed(q, now)
			q, unread := withAttributes(ctx, t.s, snap, q)
			all := snap.Accounts(q, k.known, now)
			return all, unread()
		}
		snap, err = t.s.refresh(ctx, snap.Version())
	}
	return nil, fmt.Errorf("explain a unit: %w", err)
}
