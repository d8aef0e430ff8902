package pgstore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/lostwrites/late"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// A recovery of lost writes stores the events that followed a lost change of a definition. This file records the changes that have
// thereby biased a run or a holdout, and reads them for reports.

const (
	recordLostEditSQL = `
INSERT INTO lost_edit AS stored (run_id, kind, key, field, version, at, until, author)
SELECT DISTINCT $1::int4, $2::text, $3::text, unnest($4::text[]), $5::int8, $6::timestamptz, greatest($6, $7::timestamptz), $8::text
ON CONFLICT (run_id, kind, key, field) DO UPDATE SET at = least(stored.at, excluded.at), until = greatest(stored.until, excluded.until)`

	// holdoutRunID stands for all holdouts in the table lost_edit.
	holdoutRunID int32 = 0

	lostEditReason = "the change was lost with a primary, but the recovered events include its effects: start a new run"

	// negligibleShare is the share of a run's duration for which a lost change may replace the treatments' values without biasing the run.
	// A stop shortly before the loss of a site must not cost the run its verdict.
	negligibleShare = 0.01
)

// lostChange is a lost change with its effects on parameters.
type lostChange struct {
	late.Change

	version    experiment.Experiment // set for a change of an experiment
	defaults   []string              // the parameters that got another value in a flag or a domain
	overridden []string              // the parameters of a flag's kill switch, or of an experiment that has started
	holdouts   []string              // the fields that have changed who is held out, or what the held-out units get
}

func (w lateWriter) RecordBias(ctx context.Context, change late.Change) error {
	c := lostChange{Change: change}
	if err := w.findEffects(ctx, &c); err != nil {
		return err
	}
	experiments, err := w.Experiments(ctx)
	if err != nil {
		return err
	}
	for _, e := range experiments {
		if !c.mayAffect(e) {
			continue
		}
		then, err := w.findVersionAt(ctx, e.Key, c.At)
		if err == nil && then.State.Live() {
			err = w.recordLostEdit(ctx, then.Run.ID, change, c.listBiasingFields(then))
		}
		if err != nil {
			return err
		}
	}
	return w.recordLostEdit(ctx, holdoutRunID, change, c.holdouts)
}

// findVersionAt returns an experiment as it was at a time, or the zero value if the experiment did not exist.
func (w lateWriter) findVersionAt(ctx context.Context, key string, at time.Time) (e experiment.Experiment, err error) {
	versions, err := w.Versions(ctx, key)
	if errors.Is(err, experiment.ErrNotFound) {
		return e, nil
	}
	for _, v := range versions {
		if !v.UpdatedAt.After(at) {
			e = v.Experiment
		}
	}
	return e, err
}

// findEffects compares the lost version with the version that the cluster had at the same time.
func (w lateWriter) findEffects(ctx context.Context, c *lostChange) error {
	if c.Kind == late.KindExperiment {
		c.version.State = c.State
		then, err := w.findVersionAt(ctx, c.Key, c.At)
		err = errors.Join(err, decodeDefinition(c.Definition, nil, &c.version))
		c.addExperimentEffects(then, c.version)
		return err
	}
	versions, err := w.readVersionsSince(ctx, c.Change)
	if err != nil {
		return err
	}
	stored, _, storedErr := versions[0].decode()
	lost, _, err := decodeLostTarget(c.Change)
	switch next := lost.(type) {
	case experiment.FeatureFlag:
		old, _ := stored.(experiment.FeatureFlag)
		c.addFlagEffects(old, next)
	case experiment.Domain:
		old, _ := stored.(experiment.Domain)
		c.addDomainEffects(old, next)
	}
	return errors.Join(storedErr, err)
}

func (c *lostChange) addExperimentEffects(old, next experiment.Experiment) {
	if next.State.Live() && !old.State.Live() {
		c.overridden = next.ListFlagNames()
	}
	isShipped := func(t experiment.Treatment) bool { return t.Key == next.Outcome.Ship && !t.Control }
	if next.Outcome.Ship != old.Outcome.Ship && slices.ContainsFunc(next.Treatments, isShipped) && c.LastEventAt.After(c.At) {
		c.holdouts = []string{"ship"}
	}
}

func (c *lostChange) addFlagEffects(old, next experiment.FeatureFlag) {
	if next.SwitchedOff != old.SwitchedOff {
		c.overridden = []string{c.Key}
	} else if slices.ContainsFunc(experiment.FlagChanges(old, next), func(c experiment.Change) bool { return c.Effect == experiment.EffectUnits }) {
		c.defaults = []string{c.Key}
	}
}

func (c *lostChange) addDomainEffects(old, next experiment.Domain) {
	for _, values := range []map[string]experiment.Value{old.Values, next.Values} {
		for name := range values {
			if old.Values[name] != next.Values[name] {
				c.defaults = append(c.defaults, name)
			}
		}
	}
	if !admitsSameUnits(old, next) || old.Withhold != next.Withhold {
		c.holdouts = []string{"holdout"}
	}
}

func (c *lostChange) isOf(e experiment.Experiment) bool {
	return c.Kind == late.KindExperiment && c.Key == e.Key
}

// mayAffect saves reading the versions of unrelated experiments.
func (c *lostChange) mayAffect(e experiment.Experiment) bool {
	isChanged := func(name string) bool {
		return slices.Contains(c.defaults, name) || slices.Contains(c.overridden, name)
	}
	return c.isOf(e) || slices.Contains(c.Biased, e.Key) || slices.ContainsFunc(e.ListFlagNames(), isChanged)
}

// listBiasingFields returns the fields with which the change has treated the enrolled units of e differently. Other biasing edits affect
// only the analysis or later enrollments, and the recovery leaves those enrollments out.
func (c *lostChange) listBiasingFields(e experiment.Experiment) (fields []string) {
	hasLasted := c.LastEventAt.Sub(c.At).Seconds() > negligibleShare*c.At.Sub(e.Run.StartedAt).Seconds()
	if c.isOf(e) {
		return c.listOwnFields(e, hasLasted)
	}
	if slices.Contains(c.Biased, e.Key) {
		fields = append(fields, exclusionsField)
	}
	if !hasLasted || c.Layer == e.Layer { // The experiments of one layer share no units.
		return fields
	}
	for _, name := range e.ListFlagNames() {
		inherits := func(t experiment.Treatment) bool { return t.Values[name] == experiment.Value{} }
		if slices.Contains(c.overridden, name) || slices.Contains(c.defaults, name) && slices.ContainsFunc(e.Treatments, inherits) {
			fields = append(fields, "values."+name)
		}
	}
	return fields
}

func (c *lostChange) listOwnFields(e experiment.Experiment, hasLasted bool) (fields []string) {
	lost := c.version
	if lost.Run = e.Run; c.RunStartedAt.After(e.Run.StartedAt) {
		lost.Run = &experiment.Run{No: e.Run.No + 1}
	}
	for _, change := range experiment.Changes(&e, &lost, experiment.AnyUnits) {
		if change.Effect == experiment.EffectUnits && hasLasted || strings.HasSuffix(change.Field, ".values") && lost.State.Live() {
			fields = append(fields, change.Field)
		}
	}
	return fields
}

func (w lateWriter) recordLostEdit(ctx context.Context, runID int32, c late.Change, fields []string) error {
	if len(fields) == 0 {
		return nil
	}
	return pgtx.Write(ctx, w.db, func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, recordLostEditSQL, runID, c.Kind, c.Key, fields, c.Version, c.At, c.LastEventAt, c.Author)
		return err
	})
}

// ListLostHoldoutChanges returns the changes that were lost with a primary and can affect a holdout, if their recovered events overlap a
// period. A change of a domain has altered its holdout or its traffic, and any other change is the ship of an experiment's treatment.
func (s *Store) ListLostHoldoutChanges(ctx context.Context, from, to time.Time) ([]experiment.TargetVersion, error) {
	return s.readLostEdits(ctx, `run_id = $1 AND until > $2 AND at < $3`, holdoutRunID, from, to)
}

// addLostEdits adds to edits the lost changes that bias the current run of e.
func (s *Store) addLostEdits(ctx context.Context, e experiment.Experiment, edits []experiment.TargetVersion) ([]experiment.TargetVersion, error) {
	if e.Run == nil || e.Run.ID == holdoutRunID {
		return edits, nil
	}
	lost, err := s.readLostEdits(ctx, `run_id = $1`, e.Run.ID)
	return append(edits, lost...), err
}

func (s *Store) readLostEdits(ctx context.Context, condition string, args ...any) (edits []experiment.TargetVersion, err error) {
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		rows, _ := c.Query(ctx, `SELECT kind, key, field, version, at, author FROM lost_edit WHERE `+condition+` ORDER BY 1, 2, 3`, args...) // CollectRows returns the error.
		edits, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (v experiment.TargetVersion, err error) {
			v.Changes = []experiment.Change{{Effect: experiment.EffectBias, Why: lostEditReason}}
			err = row.Scan(&v.Kind, &v.Key, &v.Changes[0].Field, &v.Version, &v.At, &v.Author)
			v.At = v.At.UTC()
			return v, err
		})
		return err
	})
	return edits, err
}
