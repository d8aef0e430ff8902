package pgstore

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/pgtx"
)

// versionRow mirrors versionsSQL.
type versionRow struct {
	experimentRow

	Author       string `db:"author"`
	Reason       string `db:"reason"`
	AcceptedBias bool   `db:"accepted_bias"`
}

// versionsSQL reads all versions of the experiments with the keys $1. The columns are those of experimentsSQL, plus the author, the
// reason and accepted_bias. The run of a version is the latest run that had started when the version was written.
const versionsSQL = `
SELECT e.id, e.key, l.key AS layer, v.state, v.version, v.definition, NULL::jsonb AS fuller, e.created_at, v.at AS updated_at,
	r.id AS run_id, r.no AS run_no, r.salt AS run_salt, r.started_at AS run_started, ` + runMethodSQL + `,
	(
		SELECT min(s.at)
		FROM experiment_version s
		WHERE s.experiment_id = e.id AND s.state = 'stopped' AND s.at >= r.started_at AND s.version <= v.version
	) AS run_stopped,
	coalesce(n.author, '') AS author, coalesce(n.reason, '') AS reason,
	coalesce((v.definition ->> 'accepted_bias')::boolean, false) AS accepted_bias
FROM experiment e
JOIN layer l ON l.id = e.layer_id
JOIN experiment_version v ON v.experiment_id = e.id
LEFT JOIN change_note n ON n.change_id = v.change_id
LEFT JOIN LATERAL (
	SELECT id, no, salt, started_at, is_adjusted, history_since, tuned_units
	FROM run
	WHERE experiment_id = e.id AND started_at <= v.at
	ORDER BY no DESC
	LIMIT 1
) r ON true
WHERE e.key = ANY ($1)
ORDER BY v.version`

// Versions returns all versions of an experiment, oldest first, or experiment.ErrNotFound.
func (s *Store) Versions(ctx context.Context, key string) ([]experiment.Version, error) {
	var rows []versionRow
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found, err := c.Query(ctx, versionsSQL, []string{key})
		if err != nil {
			return err
		}
		rows, err = pgx.CollectRows(found, pgx.RowToStructByName[versionRow])
		return err
	})
	if err == nil && len(rows) == 0 {
		err = experiment.ErrNotFound
	}
	var versions []experiment.Version
	if err == nil {
		versions, err = decodeVersions(rows)
	}
	if err == nil {
		err = s.fillChanges(ctx, versions)
	}
	if err == nil {
		err = s.addFlagKillSwitches(ctx, versions)
	}
	if err != nil {
		return nil, fmt.Errorf("read the versions of experiment %q: %w", key, err)
	}
	return versions, nil
}

// readHistories returns all versions of the given experiments, oldest first, by experiment ID. It does not set their Changes.
func readHistories(ctx context.Context, q tables.Querier, experiments []experiment.Experiment) (map[int32][]experiment.Version, error) {
	keys := make([]string, len(experiments))
	for i, e := range experiments {
		keys[i] = e.Key
	}
	found, err := q.Query(ctx, versionsSQL, keys)
	if err != nil {
		return nil, err
	}
	rows, err := pgx.CollectRows(found, pgx.RowToStructByName[versionRow])
	if err != nil {
		return nil, err
	}
	rowsByID := map[int32][]versionRow{}
	for _, r := range rows {
		rowsByID[r.ID] = append(rowsByID[r.ID], r)
	}
	histories := map[int32][]experiment.Version{}
	for id, rows := range rowsByID {
		if histories[id], err = decodeVersions(rows); err != nil {
			return nil, err
		}
	}
	return histories, nil
}

// decodeVersions decodes rows. A version in an older record format than its predecessors was written by a node that did
// not know all fields, and inherits the missing fields.
func decodeVersions(rows []versionRow) ([]experiment.Version, error) {
	var donor []byte
	newest := 0
	versions := make([]experiment.Version, len(rows))
	for i, r := range rows {
		var record definitionRecord
		if err := json.Unmarshal(r.Definition, &record); err != nil {
			return nil, fmt.Errorf("decode version %d: %w", r.Version, err)
		}
		if record.Form >= newest {
			donor, newest = r.Definition, record.Form
		} else {
			r.Donor = donor
		}
		e, err := r.toExperiment()
		if err != nil {
			return nil, err
		}
		versions[i] = experiment.Version{Experiment: e, Author: r.Author, Reason: r.Reason, AcceptedBias: r.AcceptedBias}
	}
	return versions, nil
}

// fillChanges sets the Changes of each version, which are the differences from the previous version. It counts the enrolled
// units only if a change could bias the results.
func (s *Store) fillChanges(ctx context.Context, versions []experiment.Version) error {
	biased := false
	for i := 1; i < len(versions); i++ {
		old, v := &versions[i-1].Experiment, &versions[i]
		v.Changes = experiment.Changes(old, &v.Experiment, old.Enrolled(nil, v.Version))
		biased = biased || len(experiment.Biased(v.Changes)) > 0
	}
	if !biased {
		return nil
	}
	counts, err := s.countAssignments(ctx, versions[0].ID)
	if err != nil {
		return err
	}
	for i := 1; i < len(versions); i++ {
		old, v := &versions[i-1].Experiment, &versions[i]
		v.Changes = experiment.Changes(old, &v.Experiment, old.Enrolled(counts, v.Version))
	}
	return nil
}

// Enrolled returns the number of units in the current run of e, or experiment.AnyUnits if counting takes too long.
func (s *Store) Enrolled(ctx context.Context, e experiment.Experiment) (int64, error) {
	if e.Run == nil {
		return 0, nil
	}
	counts, err := s.countAssignments(ctx, e.ID)
	if err != nil {
		return 0, fmt.Errorf("count the units of experiment %q: %w", e.Key, err)
	}
	return e.Enrolled(counts, e.Version+1), nil
}

// limitCountSQL sets a statement timeout, which limits how long a caller waits for a count of units.
const limitCountSQL = `SET LOCAL statement_timeout = '5s'`

const countAssignmentsSQL = `
SELECT run_id AS run, version, count(*) AS units
FROM assignment
WHERE run_id = ANY (ARRAY(SELECT id FROM run WHERE experiment_id = $1))
GROUP BY run_id, version`

// countAssignments counts the units that each version of an experiment has enrolled in each run, with one experiment.Drawn per
// run and version. It returns nil if counting takes too long.
func (s *Store) countAssignments(ctx context.Context, experimentID int32) ([]experiment.Drawn, error) {
	var counts []experiment.Drawn
	err := pgtx.Read(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, limitCountSQL); err != nil {
			return err
		}
		rows, err := tx.Query(ctx, countAssignmentsSQL, experimentID)
		if err != nil {
			return err
		}
		counts, err = pgx.AppendRows([]experiment.Drawn{}, rows, pgx.RowToStructByName[experiment.Drawn])
		return err
	})
	if tables.HasCode(err, pgerrcode.QueryCanceled) {
		return nil, nil
	}
	return counts, err
}

// checkBias returns an *experiment.BiasError if d would bias the experiment's result and the caller has not accepted
// that. It runs before the change, because counting units is too slow to do under the definitions lock. Use the
// returned context for the change: its experiment.Note, the metadata of the change, has AcceptBias set only if there is a bias.
func checkBias(ctx context.Context, s *Store, d experiment.Definition, version int64) (context.Context, error) {
	note := experiment.NoteOf(ctx)
	accept := note.AcceptBias
	note.AcceptBias = false
	withoutBias := experiment.WithNote(ctx, note)
	e, err := s.Experiment(ctx, d.Key)
	if err != nil {
		return ctx, err
	}
	next, err := e.Revise(d, s.timestamp())
	if err != nil || version != 0 && version != e.Version {
		return withoutBias, nil //nolint:nilerr // the change itself reports the error
	}
	if experiment.CheckBias(experiment.Changes(&e, &next, e.Enrolled(nil, next.Version)), 0) == nil {
		return withoutBias, nil
	}
	units, err := s.Enrolled(ctx, e)
	if err != nil {
		return ctx, err
	}
	err = experiment.CheckBias(experiment.Changes(&e, &next, units), units)
	switch {
	case err == nil:
		return withoutBias, nil
	case accept:
		return ctx, nil // The caller accepts the bias.
	}
	return ctx, err
}
