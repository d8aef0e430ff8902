package pgstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// errDryRun takes back a change that was only tried.
var errDryRun = errors.New("dry run")

// unlessDry returns err, but nil for a change that was taken back on purpose.
func unlessDry(err error) error {
	if errors.Is(err, errDryRun) {
		return nil
	}
	return err
}

// Past tells how experiments came to be as they are.
type Past struct{ s *Store }

// NewPast returns that of the experiments in s.
func NewPast(s *Store) Past { return Past{s} }

// versionRow mirrors versionsSQL.
type versionRow struct {
	experimentRow

	Author       string `db:"author"`
	Reason       string `db:"reason"`
	AcceptedBias bool   `db:"accepted_bias"`
}

// The run of a version is the last one that had begun.
const versionsSQL = `
SELECT e.id, e.key, l.key AS layer, v.state, v.version, v.definition, NULL::jsonb AS fuller, e.created_at, v.at AS updated_at,
	r.id AS run_id, r.no AS run_no, r.salt AS run_salt, r.started_at AS run_started,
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
	SELECT id, no, salt, started_at
	FROM run
	WHERE experiment_id = e.id AND started_at <= v.at
	ORDER BY no DESC
	LIMIT 1
) r ON true
WHERE e.key = $1
ORDER BY v.version`

// Versions returns all versions of an experiment, the first one first, or
// experiment.ErrNotFound.
func (p Past) Versions(ctx context.Context, key string) ([]experiment.Version, error) {
	var rows []versionRow
	err := p.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		found, err := c.Query(ctx, versionsSQL, key)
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
		versions, err = versionsOf(rows)
	}
	if err == nil {
		err = p.compare(ctx, versions)
	}
	if err != nil {
		return nil, fmt.Errorf("versions of experiment %q: %w", key, err)
	}
	return versions, nil
}

// versionsOf decodes rows. Where a version is in an earlier form than the one before, a node
// wrote it that did not know all fields.
func versionsOf(rows []versionRow) ([]experiment.Version, error) {
	var fuller []byte
	newest := 0
	versions := make([]experiment.Version, len(rows))
	for i, r := range rows {
		var record definitionRecord
		if err := json.Unmarshal(r.Definition, &record); err != nil {
			return nil, fmt.Errorf("decode version %d: %w", r.Version, err)
		}
		if record.Form >= newest {
			fuller, newest = r.Definition, record.Form
		} else {
			r.Fuller = fuller
		}
		e, err := r.domain()
		if err != nil {
			return nil, err
		}
		versions[i] = experiment.Version{Experiment: e, Author: r.Author, Reason: r.Reason, AcceptedBias: r.AcceptedBias}
	}
	return versions, nil
}

// compare fills in what each version changed. Units are counted only where it matters
// whether there were any.
func (p Past) compare(ctx context.Context, versions []experiment.Version) error {
	biased := false
	for i := 1; i < len(versions); i++ {
		old, v := &versions[i-1].Experiment, &versions[i]
		v.Changes = experiment.Changes(old, &v.Experiment, old.Enrolled(nil, v.Version))
		biased = biased || len(experiment.Biased(v.Changes)) > 0
	}
	if !biased {
		return nil
	}
	drawn, err := p.drawn(ctx, versions[0].ID)
	if err != nil {
		return err
	}
	for i := 1; i < len(versions); i++ {
		old, v := &versions[i-1].Experiment, &versions[i]
		v.Changes = experiment.Changes(old, &v.Experiment, old.Enrolled(drawn, v.Version))
	}
	return nil
}

// Enrolled returns how many units the current run of e has, experiment.AnyUnits if they are
// too many to be counted.
func (p Past) Enrolled(ctx context.Context, e experiment.Experiment) (int64, error) {
	if e.Run == nil {
		return 0, nil
	}
	drawn, err := p.drawn(ctx, e.ID)
	if err != nil {
		return 0, fmt.Errorf("units of experiment %q: %w", e.Key, err)
	}
	return e.Enrolled(drawn, e.Version+1), nil
}

// Nobody waits longer to hear how many units there are.
const limitCountSQL = `SET LOCAL statement_timeout = '5s'`

const drawnSQL = `
SELECT run_id AS run, version, count(*) AS units
FROM assignment
WHERE run_id = ANY (ARRAY(SELECT id FROM run WHERE experiment_id = $1))
GROUP BY run_id, version`

// drawn counts the units of an experiment. It returns nil if that takes too long.
func (p Past) drawn(ctx context.Context, experimentID int32) ([]experiment.Drawn, error) {
	var drawn []experiment.Drawn
	err := p.s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) error {
		return pgx.BeginTxFunc(ctx, c, pgx.TxOptions{AccessMode: pgx.ReadOnly}, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, limitCountSQL); err != nil {
				return err
			}
			rows, err := tx.Query(ctx, drawnSQL, experimentID)
			if err != nil {
				return err
			}
			drawn, err = pgx.AppendRows([]experiment.Drawn{}, rows, pgx.RowToStructByName[experiment.Drawn])
			return err
		})
	})
	if hasCode(err, pgerrcode.QueryCanceled) {
		return nil, nil
	}
	return drawn, err
}

// checkBias returns an *experiment.BiasError if d would bias the result of an experiment and
// nobody has accepted that. It comes before the change, as to count units takes longer than
// everybody else should wait for the definitions. The context that it returns is for the
// change: it says that a bias was accepted only if there is one.
func checkBias(ctx context.Context, s *Store, d experiment.Definition, version int64) (context.Context, error) {
	note := experiment.NoteOf(ctx)
	accept := note.AcceptBias
	note.AcceptBias = false
	plain := experiment.WithNote(ctx, note)
	e, err := s.Experiment(ctx, d.Key)
	if err != nil {
		return ctx, err
	}
	next, err := e.Revise(d, s.stamp())
	if err != nil || version != 0 && version != e.Version {
		return plain, nil //nolint:nilerr // the change itself says what is wrong
	}
	if experiment.CheckBias(experiment.Changes(&e, &next, e.Enrolled(nil, next.Version)), 0) == nil {
		return plain, nil
	}
	units, err := NewPast(s).Enrolled(ctx, e)
	if err != nil {
		return ctx, err
	}
	err = experiment.CheckBias(experiment.Changes(&e, &next, units), units)
	switch {
	case err == nil:
		return plain, nil
	case accept:
		return ctx, nil // somebody knows it, and wants it
	}
	return ctx, err
}
