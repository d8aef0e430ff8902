package pgstore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

// exclusionsField names an edit that has excluded or readmitted enrolled units.
const exclusionsField = "exclusions"

// exclusionEditsSQL reads the versions of flags, segments and domains whose impact biases the experiment $1, after the time $2.
const exclusionEditsSQL = `
SELECT kind, key, version, definition, at, author, reason
FROM target_version
WHERE (kind, key, version) IN (SELECT kind, key, version FROM flag_impact WHERE biases <> '{}' AND $1 = ANY (biases) AND at > $2)`

// addExclusionEdits adds to edits the versions that changed which enrolled units the rules above e exclude, during the current run.
// It also adds the scheduled steps that had this effect.
func (s *Store) addExclusionEdits(ctx context.Context, e experiment.Experiment, edits []experiment.TargetVersion) ([]experiment.TargetVersion, error) {
	if e.Run == nil {
		return edits, nil
	}
	var rows []targetRow
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found, err := c.Query(ctx, exclusionEditsSQL, e.Key, e.Run.StartedAt)
		if err == nil {
			rows, err = pgx.CollectRows(found, pgx.RowToStructByName[targetRow])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		_, list, err := r.decode()
		if err != nil {
			return nil, err
		}
		isListed := slices.ContainsFunc(edits, func(v experiment.TargetVersion) bool {
			return v.Kind == r.Kind && v.Key == r.Key && v.Version == r.Version
		})
		if !isListed && list.Enrolled.touches(e.Key) && (e.Run.StoppedAt.IsZero() || r.At.Before(e.Run.StoppedAt)) {
			edits = append(edits, experiment.TargetVersion{
				Kind: r.Kind, Key: r.Key, Version: r.Version, At: r.At.UTC(), Author: r.Author, Reason: r.Reason,
				Changes: []experiment.Change{{Field: exclusionsField, Effect: experiment.EffectBias, Why: impact.BiasReason}},
			})
		}
	}
	steps, err := s.listExclusionSteps(ctx, e)
	return append(edits, steps...), err
}

// flagVersionsSQL reads the versions of the flags $2 that give the experiment $1 a position, each with the time at which it ended.
const flagVersionsSQL = `
SELECT version, definition, at, until, author, reason
FROM (
	SELECT *, lead(at) OVER (PARTITION BY key ORDER BY version) AS until FROM target_version WHERE kind = 'flag' AND key = ANY ($2::text[])
) v
WHERE definition -> 'rules' @> jsonb_build_array(jsonb_build_object('experiment', $1::text))`

// listExclusionSteps returns the scheduled steps of the rules above e that have passed during the current run. Each step has the form
// of an edit by the author of the flag's version.
func (s *Store) listExclusionSteps(ctx context.Context, e experiment.Experiment) (edits []experiment.TargetVersion, err error) {
	if e.Run == nil {
		return nil, nil
	}
	end := cmp.Or(e.Run.StoppedAt, s.timestamp())
	err = s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		rows, _ := c.Query(ctx, flagVersionsSQL, e.Key, e.ListFlagNames()) // CollectRows returns the error.
		byVersion, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (steps []experiment.TargetVersion, err error) {
			v := experiment.TargetVersion{Kind: experiment.TargetFlag}
			var f experiment.FlagDefinition
			var until *time.Time
			err = row.Scan(&v.Version, &f, &v.At, &until, &v.Author, &v.Reason)
			for _, step := range f.ListExclusionSteps(e.Key, slices.MaxFunc([]time.Time{v.At, e.Run.StartedAt}, time.Time.Compare)) {
				if !step.At.After(end) && (until == nil || step.At.Before(*until)) {
					v.Key, v.At = f.Key, step.At
					v.Changes = []experiment.Change{{Field: exclusionsField, Effect: experiment.EffectBias, Why: "as scheduled, " + step.Describe() + "; " + impact.BiasReason}}
					steps = append(steps, v)
				}
			}
			return steps, err
		})
		edits = slices.Concat(byVersion...)
		return err
	})
	return edits, err
}
