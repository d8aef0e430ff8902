package pgstore

import (
	"context"
	"encoding/json"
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

// negligibleShare is the share of a run's duration for which a lost change may withdraw the treatments without biasing the run. A stop
// shortly before the loss of a site must not cost the run its verdict.
const negligibleShare = 0.01

func (w lateWriter) RecordBias(ctx context.Context, change late.Change) error {
	experiments, err := w.Experiments(ctx)
	if err != nil {
		return err
	}
	for _, e := range experiments {
		isOwn := change.Kind == late.KindExperiment && change.Key == e.Key
		if isOwn || slices.Contains(change.Biased, e.Key) || switchesOffFlagOf(e, change) {
			if err := w.recordLostEdit(ctx, e.Key, change); err != nil {
				return err
			}
		}
	}
	return nil
}

// switchesOffFlagOf reports whether the change is a switched-off version of a flag that e sets.
func switchesOffFlagOf(e experiment.Experiment, change late.Change) bool {
	var f experiment.FeatureFlag
	setsFlag := func(t experiment.Treatment) bool { return t.Values[change.Key] != experiment.Value{} }
	return change.Kind == experiment.TargetFlag && slices.ContainsFunc(e.Treatments, setsFlag) && json.Unmarshal(change.Definition, &f) == nil && f.SwitchedOff
}

// recordLostEdit stores the biasing fields of a change for the run that an experiment had at the time of the change.
func (w lateWriter) recordLostEdit(ctx context.Context, key string, change late.Change) error {
	versions, err := w.Versions(ctx, key)
	versions = slices.DeleteFunc(versions, func(v experiment.Version) bool { return v.UpdatedAt.After(change.At) })
	if err != nil || len(versions) == 0 || !versions[len(versions)-1].State.Live() {
		return err
	}
	e := versions[len(versions)-1].Experiment
	fields, err := listBiasingFields(e, change)
	if err != nil || len(fields) == 0 {
		return err
	}
	return pgtx.Write(ctx, w.db, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, recordLostEditSQL, e.Run.ID, change.Kind, change.Key, fields, change.Version, change.At, change.Author)
		return err
	})
}

// listBiasingFields returns the fields with which a change has treated the enrolled units of e differently. Other biasing edits affect
// only the analysis or later enrollments, and the recovery leaves those enrollments out.
func listBiasingFields(e experiment.Experiment, change late.Change) (fields []string, err error) {
	hasLasted := change.LastEventAt.Sub(change.At).Seconds() > negligibleShare*change.At.Sub(e.Run.StartedAt).Seconds()
	if slices.Contains(change.Biased, e.Key) {
		fields = append(fields, exclusionsField)
	}
	if hasLasted && switchesOffFlagOf(e, change) {
		fields = append(fields, "switched_off")
	}
	if change.Kind != late.KindExperiment {
		return fields, nil
	}
	lost := experiment.Experiment{State: change.State, Run: e.Run}
	if change.RunStartedAt.After(e.Run.StartedAt) {
		lost.Run = &experiment.Run{No: e.Run.No + 1}
	}
	if err := decodeDefinition(change.Definition, nil, &lost); err != nil {
		return nil, err
	}
	for _, c := range experiment.Changes(&e, &lost, experiment.AnyUnits) {
		if c.Effect == experiment.EffectUnits && hasLasted || strings.HasSuffix(c.Field, ".values") && lost.State.Live() {
			fields = append(fields, c.Field)
		}
	}
	return fields, nil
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
