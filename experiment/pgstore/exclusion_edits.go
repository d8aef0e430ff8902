package pgstore

import (
	"context"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
)

// exclusionEditsSQL reads the versions of flags, segments and domains whose impact biases the experiment $1, after the time $2.
const exclusionEditsSQL = `
SELECT kind, key, version, definition, at, author, reason
FROM target_version
WHERE (kind, key, version) IN (SELECT kind, key, version FROM flag_impact WHERE biases <> '{}' AND $1 = ANY (biases) AND at > $2)`

// addExclusionEdits adds to edits the versions that changed which enrolled units the rules above e exclude, during the current run.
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
				Changes: []experiment.Change{{Field: "exclusions", Effect: experiment.EffectBias, Why: impact.BiasReason}},
			})
		}
	}
	return edits, nil
}
