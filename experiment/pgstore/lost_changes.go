package pgstore

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/lostwrites/late"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// A recovery of lost writes repeats no change of a definition, but stores the rows that followed the change. This file finds what such
// a change means for the runs.

const (
	recordLostEditSQL = `
INSERT INTO lost_edit (run_id, kind, key, field, version, at, author) SELECT $1, $2, $3, unnest($4::text[]), $5, $6, $7 ON CONFLICT DO NOTHING`

	lostEditReason = "the change was lost with a primary, but the recovered events include its effects: start a new run"
)

func (w lateWriter) RecordBias(ctx context.Context, change late.Change) error {
	keys := change.Biased
	if change.Kind == late.KindExperiment && change.State.Live() {
		keys = []string{change.Key}
	}
	for _, key := range keys {
		versions, err := w.Versions(ctx, key)
		if err != nil && !errors.Is(err, experiment.ErrNotFound) {
			return err
		}
		versions = slices.DeleteFunc(versions, func(v experiment.Version) bool { return v.UpdatedAt.After(change.At) })
		if len(versions) > 0 && versions[len(versions)-1].State.Live() {
			if err := w.recordLostEdit(ctx, versions[len(versions)-1].Experiment, change); err != nil {
				return err
			}
		}
	}
	return nil
}

// recordLostEdit stores the biasing fields of a change for the run of e, which is the experiment at the time of the change.
func (w lateWriter) recordLostEdit(ctx context.Context, e experiment.Experiment, change late.Change) error {
	fields := []string{exclusionsField}
	if change.Kind == late.KindExperiment {
		var lost experiment.Experiment
		if err := decodeDefinition(change.Definition, nil, &lost); err != nil {
			return err
		}
		// The other biasing edits affect only the analysis or later enrollments, and the recovery leaves those enrollments out.
		fields, lost.Run = nil, e.Run
		for _, c := range experiment.Biased(experiment.Changes(&e, &lost, experiment.AnyUnits)) {
			if strings.HasSuffix(c.Field, ".values") {
				fields = append(fields, c.Field)
			}
		}
	}
	if len(fields) == 0 {
		return nil
	}
	return pgtx.Write(ctx, w.db, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, recordLostEditSQL, e.Run.ID, change.Kind, change.Key, fields, change.Version, change.At, change.Author)
		return err
	})
}

// addLostEdits adds to edits the lost changes that bias the current run of e.
func (s *Store) addLostEdits(ctx context.Context, e experiment.Experiment, edits []experiment.TargetVersion) ([]experiment.TargetVersion, error) {
	if e.Run == nil {
		return edits, nil
	}
	var lost []experiment.TargetVersion
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		rows, _ := c.Query(ctx, `SELECT kind, key, field, version, at, author FROM lost_edit WHERE run_id = $1 ORDER BY 1, 2, 3`, e.Run.ID) // CollectRows returns the error.
		lost, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (v experiment.TargetVersion, err error) {
			v.Changes = []experiment.Change{{Effect: experiment.EffectBias, Why: lostEditReason}}
			err = row.Scan(&v.Kind, &v.Key, &v.Changes[0].Field, &v.Version, &v.At, &v.Author)
			v.At = v.At.UTC()
			return v, err
		})
		return err
	})
	return append(edits, lost...), err
}

func (w lateWriter) ListAffectedExperiments(ctx context.Context, change late.Change) (keys []string, err error) {
	if change.Kind != experiment.TargetDomain && change.Kind != experiment.TargetSegment {
		return nil, nil
	}
	var targets experiment.Definitions
	var versions []targetRow
	err = w.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		if targets, err = w.readTargets(ctx, c); err == nil {
			versions, err = readTarget(ctx, c, change.Kind, change.Key)
		}
		return err
	})
	if errors.Is(err, experiment.ErrNotFound) && change.Kind == experiment.TargetDomain { // The root domain exists implicitly.
		versions = []targetRow{domainVersion(experiment.Domain{Key: change.Key})}
	} else if err != nil && !errors.Is(err, experiment.ErrNotFound) {
		return nil, err
	}
	if isKnown, err := hasEquivalentVersion(versions, change); isKnown || err != nil {
		return nil, err
	}
	experiments, err := w.Experiments(ctx)
	for _, e := range experiments {
		asked := targets.Asked(e)
		if change.Kind == experiment.TargetDomain && slices.Contains(asked.Domains, change.Key) ||
			change.Kind == experiment.TargetSegment && slices.Contains(asked.Segments, change.Key) {
			keys = append(keys, e.Key)
		}
	}
	return keys, err
}

// hasEquivalentVersion reports whether a version that applied at the time of the change, or a later version, treats units as the change does.
// A version does not record the members of its ID list, so no version is equivalent to an edit of a list.
func hasEquivalentVersion(versions []targetRow, change late.Change) (bool, error) {
	lost, list, err := targetRow{Kind: change.Kind, Key: change.Key, Definition: change.Definition}.decode()
	if err != nil || list.Added+list.Removed > 0 {
		return false, err
	}
	for i, v := range versions {
		if i+1 < len(versions) && versions[i+1].At.Before(change.At) {
			continue
		}
		stored, _, err := v.decode()
		if err != nil || reflect.DeepEqual(withoutAdministrativeFields(stored), withoutAdministrativeFields(lost)) {
			return err == nil, err
		}
	}
	return false, nil
}

// withoutAdministrativeFields clears the fields of a domain or a segment that affect no unit.
func withoutAdministrativeFields(target any) any {
	switch t := target.(type) {
	case experiment.Domain:
		t.Description, t.SecondPerson = "", false
		return t
	case experiment.Segment:
		t.Description = ""
		return t
	}
	return target
}
