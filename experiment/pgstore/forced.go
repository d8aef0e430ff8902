package pgstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

const forceSQL = `
INSERT INTO forced (unit_key, experiment_id, treatment, at) VALUES ($1, $2, $3, $4)
ON CONFLICT (unit_key, experiment_id) DO UPDATE SET treatment = excluded.treatment`

const forcedTreatmentSQL = `SELECT coalesce(max(treatment), '') FROM forced WHERE unit_key = $1 AND experiment_id = $2`

// insertTesterUnitSQL stores the unit's type and ID, so that testers can be listed.
const insertTesterUnitSQL = `INSERT INTO unit (key, type, id) VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`

// excludeForcedSQL excludes a new tester from the reports of the live run if the tester or a merged ID already has an
// assignment, because the unit may see two treatments. A run that has ended keeps the unit.
const excludeForcedSQL = `
INSERT INTO assignment_conflict (run_id, unit_key)
SELECT run_id, unit_key FROM assignment
WHERE unit_key IN (` + idsOfSQL + `) AND run_id = (SELECT run_id FROM experiment WHERE id = $2 AND state IN ('running', 'paused'))
ON CONFLICT DO NOTHING`

// removeTesterSQL keeps a former tester out of the reports of the live run. A later merge or enrollment would otherwise count what the
// tester did under the forced treatment.
const removeTesterSQL = `
WITH removed AS (DELETE FROM forced WHERE unit_key = $1 AND experiment_id = $2 RETURNING unit_key)
INSERT INTO assignment_conflict (run_id, unit_key)
SELECT e.run_id, removed.unit_key FROM removed, experiment e WHERE e.id = $2 AND e.state IN ('running', 'paused')
ON CONFLICT DO NOTHING`

// ForceTreatment makes u a tester with the given treatment, in any state of the experiment. The reports of a live
// run then ignore the unit, including its earlier activity as a regular unit. An empty treatment removes the tester, but the
// live run continues to ignore the unit. It returns experiment.ErrNotFound or an *experiment.InvalidError.
func (s *Store) ForceTreatment(ctx context.Context, key string, u experiment.Unit, treatment string) error {
	unit, at := [16]byte(u.Key()), s.timestamp()
	request := impactstore.Request{Kind: impact.KindExperiment, Key: key, Tester: &impactstore.Tester{Type: u.Type, ID: u.ID, Treatment: treatment}}
	err := s.changeOrRequest(ctx, request, func(ctx context.Context, tx pgx.Tx, gate *tables.Gate) (done bool, err error) {
		e, err := readExperiment(ctx, tx, key)
		if err != nil {
			return false, err
		}
		gate.Tester = &impact.TesterChange{To: treatment}
		if err := tx.QueryRow(ctx, forcedTreatmentSQL, unit, e.ID).Scan(&gate.Tester.From); err != nil {
			return false, err
		}
		if treatment == "" {
			_, err := tx.Exec(ctx, removeTesterSQL, unit, e.ID)
			return false, err
		}
		if !slices.ContainsFunc(e.Treatments, func(o experiment.Treatment) bool { return o.Key == treatment }) {
			return false, &experiment.InvalidError{Field: "treatment", Reason: fmt.Sprintf("the experiment %s has no treatment %q", key, treatment)}
		}
		if err := requireTargetingSupport(ctx, tx); err != nil {
			return false, err
		}
		var b pgx.Batch
		b.Queue(insertTesterUnitSQL, unit, u.Type, u.ID)
		b.Queue(forceSQL, unit, e.ID, treatment, at)
		b.Queue(excludeForcedSQL, unit, e.ID)
		return false, tx.SendBatch(ctx, &b).Close()
	})
	if err != nil {
		return fmt.Errorf("cannot change a tester of experiment %q: %w", key, err)
	}
	return nil
}

const excludePreviewedSQL = `
INSERT INTO assignment_conflict (run_id, unit_key)
SELECT run_id, $1 FROM unnest($2::int4[]) AS r (run_id)
ON CONFLICT DO NOTHING`

// excludePreviewed excludes a unit from the reports of the given runs, in which a preview token has forced its treatment.
func excludePreviewed(ctx context.Context, db DB, u experiment.Unit, runs []int32) error {
	if len(runs) == 0 {
		return nil
	}
	return db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		_, err := c.Exec(ctx, excludePreviewedSQL, [16]byte(u.Key()), runs)
		return err
	})
}

// PreviewTreatment returns a preview token, which forces a treatment in every request that includes it, until the token
// expires. The token needs the same rights and approval as a tester.
func (s *Store) PreviewTreatment(ctx context.Context, key, treatment string, expires time.Time) (token string, err error) {
	snap, err := s.loadLatest(ctx) // Another node may have just created the experiment or the treatment.
	if err == nil {
		if token, err = snap.Preview(key, treatment, expires); err != nil {
			return "", err
		}
		err = s.recordPreview(ctx, key, treatment, expires)
	}
	if err != nil {
		return "", fmt.Errorf("cannot create a preview token for experiment %q: %w", key, err)
	}
	if experiment.NoteOf(ctx).DryRun { // A dry run passes the gate without an approval.
		return "", nil
	}
	return token, nil
}

// recordPreview passes a preview token through the gate, and makes later changes of the experiment account for the token.
func (s *Store) recordPreview(ctx context.Context, key, treatment string, expires time.Time) error {
	request := impactstore.Request{Kind: impact.KindExperiment, Key: key, Preview: treatment}
	return s.changeOrRequest(ctx, request, func(ctx context.Context, tx pgx.Tx, gate *tables.Gate) (done bool, err error) {
		gate.Tester = &impact.TesterChange{To: treatment, IsPreview: true}
		if gate.Approved, err = impactstore.IsPreviewApproved(ctx, tx, key, treatment, s.timestamp()); err != nil {
			return false, err
		}
		return false, impactstore.RecordPreview(ctx, tx, key, s.timestamp(), expires)
	})
}
