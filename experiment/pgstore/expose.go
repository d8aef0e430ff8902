package pgstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// Expose records that u saw its treatments, and returns one result per request, in order. The earliest exposure fixes the
// time, even if it arrives last. A time in the future or before the assignment is clamped. A stopped experiment still
// accepts exposures, because they may arrive late. An exposure from before the unit's erasure is discarded. For an exposure
// without an assignment, see early_exposures.go.
//
// A run may have just started, with the unit assigned on another node. Expose therefore retries whenever newer
// definitions have other runs.
func (s *Store) Expose(
	ctx context.Context, u experiment.Unit, requests []experiment.ExposureRequest,
) ([]experiment.ExposureResult, error) {
	snap, err := s.definitionsUnlessBlocked(ctx)
	var results []experiment.ExposureResult
	if err == nil && len(requests) > 0 {
		results, err = exposureCall{s: s, unit: u, requests: requests, now: s.timestamp()}.run(ctx, snap)
	}
	if err != nil {
		return nil, fmt.Errorf("record exposures: %w", err)
	}
	for _, r := range results {
		s.metrics.experiments.countExposure(r)
	}
	return results, nil
}

// exposureCall is one call of Expose.
type exposureCall struct {
	s        *Store
	unit     experiment.Unit
	requests []experiment.ExposureRequest
	now      time.Time
}

// run stores the exposures. If this node's definitions or cached identity may have been outdated, run builds the rows again,
// and stores the new rows if their keys differ.
func (c exposureCall) run(ctx context.Context, snap *experiment.Snapshot) ([]experiment.ExposureResult, error) {
	results := make([]experiment.ExposureResult, len(c.requests))
	var written []exposureRow
	var writtenVersion int64 // The database had this version at the last write. A refresh can return an older one.
	for skipCache := false; ; {
		rows, isCurrent, err := c.buildRows(ctx, snap, skipCache)
		if err != nil {
			return nil, err
		}
		if isCurrent && snap.Version() == writtenVersion && slices.EqualFunc(rows, written, exposureRow.hasSameKey) {
			return results, nil
		}
		if isCurrent {
			found, err := c.s.exposures.submit(ctx, rows, len(rows))
			if err != nil {
				return nil, err
			}
			c.copyResults(results, snap, found.results)
			written, writtenVersion, isCurrent = rows, found.version, found.version == snap.Version()
			// Another node may have just merged the unit with an ID that has an assignment.
			skipCache = snap.Aliased() && slices.ContainsFunc(results, isNotAssigned)
			if isCurrent && !skipCache {
				return results, nil
			}
		}
		if !isCurrent {
			snap, err = c.s.refresh(ctx, snap.Version())
		}
		if err != nil {
			return nil, err
		}
	}
}

// copyResults copies the results of an attempt into results. It keeps the results that an earlier attempt has confirmed.
func (c exposureCall) copyResults(results []experiment.ExposureResult, snap *experiment.Snapshot, attempt []experiment.ExposureResult) {
	for i, r := range c.requests {
		if results[i].Outcome == experiment.ExposureConfirmed {
			continue
		}
		results[i] = attempt[i]
		results[i].Experiment = r.Experiment
		if _, ok := snap.Run(r.Experiment); !ok {
			results[i].Outcome = experiment.ExposureUnknownExperiment
		}
	}
}

func (r exposureRow) hasSameKey(other exposureRow) bool { return r.rowKey == other.rowKey }

func isNotAssigned(r experiment.ExposureResult) bool {
	return r.Outcome == experiment.ExposureNotAssigned
}

// buildRows returns one row per request. If isCurrent is false, the definitions have changed and the caller must retry.
func (c exposureCall) buildRows(ctx context.Context, snap *experiment.Snapshot, skipCache bool) (rows []exposureRow, isCurrent bool, err error) {
	key := c.unit.Key()
	rows = make([]exposureRow, len(c.requests))
	for i, r := range c.requests {
		at := slices.MinFunc([]time.Time{r.At.UTC().Truncate(time.Microsecond), c.now}, time.Time.Compare)
		rows[i] = exposureRow{reportedKey: key, at: at, trustedAt: at, isTrusted: !r.Untrusted}
		if r.Untrusted {
			rows[i].trustedAt = c.now
		}
		if snap.ShowsEndedRun(r) {
			continue
		}
		var precedesRun bool
		if rows[i].run, precedesRun = snap.ExposureRun(r.Experiment, c.unit.Type, rows[i].trustedAt); precedesRun {
			if rows[i].run, err = findRunAt(ctx, c.s.db, rows[i].run, at); err != nil {
				return nil, false, err
			}
		}
	}
	state, isCurrent, err := c.loadState(ctx, snap, rows, skipCache)
	if err != nil || !isCurrent {
		return nil, false, err
	}
	for i, r := range c.requests {
		currentRun, _ := snap.Run(r.Experiment)
		rows[i].unit = state.assignmentKey(key, rows[i].run)
		if rows[i].run == currentRun {
			rows[i].overriddenSince = overriddenSince(snap, r.Experiment, c.unit, state.known, c.now)
		}
	}
	return rows, true, nil
}

// findRunAt returns the run of an experiment that was current at the given time. A time before the first run comes from
// a wrong clock, and gets currentRun.
func findRunAt(ctx context.Context, db DB, currentRun int32, at time.Time) (run int32, err error) {
	err = db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return c.QueryRow(ctx, `
SELECT coalesce((
	SELECT id FROM run WHERE experiment_id = (SELECT experiment_id FROM run WHERE id = $1) AND started_at <= $2 ORDER BY no DESC LIMIT 1
), $1)`, currentRun, at).Scan(&run)
	})
	return run, err
}

// loadState returns the unit's stored data if the exposures depend on that data: an assignment may belong to an ID
// that was merged with the unit, or another experiment may override a parameter. skipCache forces a read from the
// database. If isCurrent is false, the definitions have changed and the data must not be used.
func (c exposureCall) loadState(ctx context.Context, snap *experiment.Snapshot, rows []exposureRow, skipCache bool) (_ unitState, isCurrent bool, _ error) {
	// Another node may have enrolled the unit in an overriding experiment since the unit was cached.
	mayBeOverridden := slices.ContainsFunc(c.requests, func(r experiment.ExposureRequest) bool { return snap.HasRivals(r.Experiment) })
	if !snap.Aliased() && !mayBeOverridden {
		return unitState{}, true, nil
	}
	// The cache does not have the assignments of archived experiments and earlier runs.
	if slices.ContainsFunc(rows, func(r exposureRow) bool { return r.run != 0 && !slices.Contains(snap.RunsInUse(), r.run) }) {
		found, err := lookUpUnits(ctx, c.s.db, snap, allRuns, []experiment.UnitKey{c.unit.Key()}, nil)
		if err != nil {
			return unitState{}, false, err
		}
		return found[0].unitState, found[0].version == snap.Version(), nil
	}
	return c.s.loadUnit(ctx, c.unit.Key(), cachePeriod{snap.Version(), snap.Generation(c.s.now())}, skipCache || mayBeOverridden)
}
