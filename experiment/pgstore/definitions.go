package pgstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/impact"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/impactstore"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
)

// experimentsSQL reads the experiment with the key $1, or all experiments if $1 is empty. A run ends at the first stopped
// version after its start, because continuing requires a new run. If a definition is stored in a record format ("form")
// older than $2, the column fuller holds the experiment's latest definition in the newest stored format. The older record
// inherits its missing fields from that definition.
const experimentsSQL = `
SELECT e.id, e.key, l.key AS layer, e.state, e.version, v.definition, e.created_at, e.updated_at,
	CASE WHEN coalesce((v.definition ->> 'form')::int, 1) < $2 THEN (
		SELECT f.definition
		FROM experiment_version f
		WHERE f.experiment_id = e.id AND f.definition ? 'form'
		ORDER BY (f.definition ->> 'form')::int DESC, f.version DESC
		LIMIT 1
	) END AS fuller,
	r.id AS run_id, r.no AS run_no, r.salt AS run_salt, r.started_at AS run_started, ` + runMethodSQL + `,
	(
		SELECT min(s.at)
		FROM experiment_version s
		WHERE s.experiment_id = e.id AND s.state = 'stopped' AND s.at >= r.started_at
	) AS run_stopped
FROM experiment e
JOIN layer l ON l.id = e.layer_id
JOIN experiment_version v ON v.experiment_id = e.id AND v.version = e.version
LEFT JOIN run r ON r.id = e.run_id
WHERE $1 = '' OR e.key = $1
ORDER BY e.key`

// readExperiments returns the experiment with the given key, or all experiments if key is empty.
func readExperiments(ctx context.Context, q tables.Querier, key string) ([]experiment.Experiment, error) {
	rows, err := q.Query(ctx, experimentsSQL, key, recordForm)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(r pgx.CollectableRow) (experiment.Experiment, error) {
		row, err := pgx.RowToStructByName[experimentRow](r)
		if err != nil {
			return experiment.Experiment{}, err
		}
		return row.toExperiment()
	})
}

func readExperiment(ctx context.Context, q tables.Querier, key string) (experiment.Experiment, error) {
	found, err := readExperiments(ctx, q, key)
	switch {
	case err != nil:
		return experiment.Experiment{}, err
	case len(found) != 1: // An empty key matches all experiments, but names none.
		return experiment.Experiment{}, experiment.ErrNotFound
	case found[0].Key != key:
		return experiment.Experiment{}, experiment.ErrNotFound
	}
	return found[0], nil
}

// Experiments returns all experiments, sorted by key.
func (s *Store) Experiments(ctx context.Context) ([]experiment.Experiment, error) {
	var experiments []experiment.Experiment
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		experiments, err = readExperiments(ctx, c, "")
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list experiments: %w", err)
	}
	return experiments, nil
}

// Experiment returns the experiment with the given key, or experiment.ErrNotFound.
func (s *Store) Experiment(ctx context.Context, key string) (experiment.Experiment, error) {
	var found experiment.Experiment
	err := s.db.Read(ctx, func(ctx context.Context, c *pgx.Conn) (err error) {
		found, err = readExperiment(ctx, c, key)
		return err
	})
	if err != nil {
		return experiment.Experiment{}, fmt.Errorf("experiment %q: %w", key, err)
	}
	return found, nil
}

// CreateExperiment stores the first version of an experiment, a draft. If d names no layer, the experiment gets a layer of its own.
// It returns an *experiment.InvalidError, also for a layer that does not exist, an
// *experiment.SlotsError, or experiment.ErrExists if the key is taken.
func (s *Store) CreateExperiment(ctx context.Context, d experiment.Definition) (experiment.Experiment, error) {
	if err := checkRules(ctx, s, d); err != nil {
		return experiment.Experiment{}, fmt.Errorf("create experiment %q: %w", d.Key, err)
	}
	return s.changeExperiment(ctx, "create", impactstore.Request{Key: d.Key, Definition: &d}, func(ctx context.Context, tx pgx.Tx) (experiment.Experiment, error) {
		filled, err := resolveSharedMetrics(ctx, tx, d, nil)
		if err == nil && d.Layer == "" {
			filled, err = placeInOwnLayer(ctx, tx, filled, s.timestamp())
		}
		if err != nil {
			return experiment.Experiment{}, err
		}
		e, err := experiment.New(filled, s.timestamp())
		if err != nil {
			return e, err
		}
		if _, err := readExperiment(ctx, tx, d.Key); !errors.Is(err, experiment.ErrNotFound) {
			return e, errorOr(err, experiment.ErrExists)
		}
		layer, err := readLayer(ctx, tx, e.Layer)
		if errors.Is(err, experiment.ErrNotFound) {
			return e, &experiment.InvalidError{Field: "layer", Reason: fmt.Sprintf("the layer %q does not exist: create the layer first, or omit layer", e.Layer)}
		}
		if err != nil {
			return e, err
		}
		e.ID, err = insertExperiment(ctx, tx, e, layer.ID)
		return e, err
	})
}

// ReviseExperiment replaces the definition of the experiment d.Key. version must be the current version, or 0 to skip
// that check. It returns the errors of experiment.Experiment.Revise, an *experiment.SlotsError, an
// *experiment.BiasError, experiment.ErrNotFound or experiment.ErrConflict.
func (s *Store) ReviseExperiment(ctx context.Context, d experiment.Definition, version int64) (experiment.Experiment, error) {
	if err := checkRules(ctx, s, d); err != nil {
		return experiment.Experiment{}, fmt.Errorf("update experiment %q: %w", d.Key, err)
	}
	ctx, err := checkBias(ctx, s, d, version)
	if err != nil {
		return experiment.Experiment{}, fmt.Errorf("update experiment %q: %w", d.Key, err)
	}
	request := impactstore.Request{Key: d.Key, Definition: &d, AcceptBias: experiment.NoteOf(ctx).AcceptBias}
	return s.changeExperiment(ctx, "update", request, func(ctx context.Context, tx pgx.Tx) (experiment.Experiment, error) {
		e, err := readExperimentAtVersion(ctx, tx, d.Key, version)
		if err != nil {
			return e, err
		}
		filled, err := resolveSharedMetrics(ctx, tx, d, &e)
		if err != nil {
			return e, err
		}
		return e.Revise(filled, s.timestamp())
	})
}

// MoveExperiment changes the state of an experiment. version must be the current version, or 0 to skip that check. The
// first start begins run 1. It returns an *experiment.TransitionError, experiment.ErrNotFound or
// experiment.ErrConflict.
func (s *Store) MoveExperiment(ctx context.Context, key string, to experiment.State, version int64) (experiment.Experiment, error) {
	return s.StepExperiment(ctx, key, experiment.Step{To: to}, version)
}

// StepExperiment is MoveExperiment for any life cycle action (experiment.Step), such as shipping or the kill switch. It also
// returns the errors of experiment.Experiment.Take, which applies the action, and an *experiment.SlotsError if a new run needs
// slots that another experiment now owns.
func (s *Store) StepExperiment(ctx context.Context, key string, step experiment.Step, version int64) (experiment.Experiment, error) {
	salt, recentUnits := newSalt(), s.countRecentUnits(ctx, key, step)
	request := impactstore.Request{Key: key, Step: (*impactstore.Step)(&step)}
	return s.changeExperiment(ctx, "change the state of", request, func(ctx context.Context, tx pgx.Tx) (experiment.Experiment, error) {
		e, err := readExperimentAtVersion(ctx, tx, key, version)
		if err != nil {
			return e, err
		}
		next, err := e.Take(step, s.timestamp())
		if err != nil {
			return e, err
		}
		if next.Outcome.TestedAudience && next.Outcome != e.Outcome {
			return next, requireAudienceSupport(ctx, tx)
		}
		if next.Run == nil || next.Run.ID != 0 { // Only a run that this step begins has no ID yet.
			return next, nil
		}
		shared, err := readSharedMetrics(ctx, tx)
		if err != nil {
			return e, err
		}
		next.Definition, next.Run.Salt = next.WithNewest(shared), salt
		if next.Run.Method, err = chooseRunMethod(ctx, tx, next, recentUnits); err != nil {
			return e, err
		}
		next.Run.ID, err = insertRun(ctx, tx, next)
		return next, err
	})
}

// changeExperiment calls next to compute the next version of an experiment, then checks and stores that version in the
// same transaction. action names the operation in error messages, such as "create". r describes the change.
func (s *Store) changeExperiment(
	ctx context.Context, action string, r impactstore.Request,
	next func(ctx context.Context, tx pgx.Tx) (experiment.Experiment, error),
) (experiment.Experiment, error) {
	changeID, note, key := uuid.New(), experiment.NoteOf(ctx), r.Key
	var step experiment.Step
	if r.Kind = impact.KindExperiment; r.Step != nil {
		step = experiment.Step(*r.Step)
	}
	var changed experiment.Experiment
	err := s.changeOrRequest(ctx, r, func(ctx context.Context, tx pgx.Tx, gate *tables.Gate) (done bool, err error) {
		if done, err := isChangeCommitted(ctx, tx, changeID); err != nil || done {
			if err == nil {
				changed, err = readExperiment(ctx, tx, key)
			}
			return done, err
		}
		e, err := next(ctx, tx)
		if err != nil {
			return false, err
		}
		e.Version = tables.NextVersion(ctx, e.Version-1) // The rules of package experiment only add 1.
		if gate.Approved, err = s.checkRights(ctx, tx, e); err != nil {
			return false, err
		}
		if err := checkOtherExperiments(ctx, tx, e); err != nil {
			return false, err
		}
		if err := syncFlags(ctx, tx, &e, step, note); err != nil {
			return false, err
		}
		changed = e
		return false, writeVersion(ctx, tx, e, changeID, note)
	})
	if err != nil {
		return experiment.Experiment{}, fmt.Errorf("%s experiment %q: %w", action, key, err)
	}
	return changed, nil
}

// checkOtherExperiments returns an error if the slots or the prerequisites of e conflict with the stored experiments, or if
// a node cannot read the values of e.
func checkOtherExperiments(ctx context.Context, tx pgx.Tx, e experiment.Experiment) error {
	others, err := readExperiments(ctx, tx, "")
	if err != nil {
		return err
	}
	if err := e.CheckSlots(others); err != nil {
		return err
	}
	if err := requireExperimentSupport(ctx, tx, e, others); err != nil {
		return err
	}
	return checkRequires(ctx, tx, e, others)
}

// readExperimentAtVersion returns an experiment. It returns experiment.ErrConflict unless version is the current version or 0.
func readExperimentAtVersion(ctx context.Context, tx pgx.Tx, key string, version int64) (experiment.Experiment, error) {
	e, err := readExperiment(ctx, tx, key)
	if err == nil && version != 0 && e.Version != version {
		err = experiment.ErrConflict
	}
	return e, err
}

const changeCommittedSQL = `SELECT EXISTS (SELECT FROM experiment_version WHERE change_id = $1)`

// isChangeCommitted reports whether an earlier attempt has already stored the change with the given ID.
func isChangeCommitted(ctx context.Context, tx pgx.Tx, changeID uuid.UUID) (done bool, err error) {
	err = tx.QueryRow(ctx, changeCommittedSQL, [16]byte(changeID)).Scan(&done)
	return done, err
}

const insertExperimentSQL = `
INSERT INTO experiment (key, layer_id, state, version, created_at, updated_at)
VALUES (@key, @layer_id, @state, @version, @created_at, @updated_at)
RETURNING id`

func insertExperiment(ctx context.Context, tx pgx.Tx, e experiment.Experiment, layerID int32) (id int32, err error) {
	err = tx.QueryRow(ctx, insertExperimentSQL, pgx.NamedArgs{
		"key": e.Key, "layer_id": layerID, "state": e.State, "version": e.Version,
		"created_at": e.CreatedAt, "updated_at": e.UpdatedAt,
	}).Scan(&id)
	return id, translateError(err)
}

const insertRunSQL = `
INSERT INTO run (experiment_id, no, salt, started_at, is_adjusted, history_since, tuned_units)
VALUES (@experiment_id, @no, @salt, @started_at, @is_adjusted, @history_since, @tuned_units)
RETURNING id`

func insertRun(ctx context.Context, tx pgx.Tx, e experiment.Experiment) (id int32, err error) {
	method := e.Run.Method
	err = tx.QueryRow(ctx, insertRunSQL, pgx.NamedArgs{
		"experiment_id": e.ID, "no": e.Run.No, "salt": e.Run.Salt, "started_at": e.Run.StartedAt,
		"is_adjusted": method.IsAdjusted, "history_since": zeronull.Timestamptz(method.HistorySince), "tuned_units": method.TunedUnits,
	}).Scan(&id)
	return id, err
}

const updateExperimentSQL = `
UPDATE experiment
SET state = @state, version = @version, run_id = @run_id, updated_at = @at
WHERE id = @id`

const insertVersionSQL = `
INSERT INTO experiment_version (experiment_id, version, definition, state, change_id, at)
VALUES (@id, @version, @definition, @state, @change_id, @at)`

// deleteTreatmentsSQL clears the treatments of a draft before they are inserted again. A draft can still drop and renumber its
// treatments, because no assignment refers to them.
const deleteTreatmentsSQL = `
DELETE FROM treatment
WHERE experiment_id = $1`

const insertTreatmentSQL = `
INSERT INTO treatment (experiment_id, no, key, control)
VALUES (@id, @no, @key, @control)
ON CONFLICT (experiment_id, no) DO NOTHING`

const insertNoteSQL = `INSERT INTO change_note (change_id, author, reason) VALUES ($1, $2, $3)`

// writeVersion stores e as the current version. Earlier versions are kept. changeID lets a retry recognize that the
// version is already stored, and note gives the author and the reason of the change.
func writeVersion(ctx context.Context, tx pgx.Tx, e experiment.Experiment, changeID uuid.UUID, note experiment.Note) error {
	record := newRecord(e)
	record.AcceptedBias = note.AcceptBias
	if record.usesTargeting() {
		if err := requireTargetingSupport(ctx, tx); err != nil {
			return err
		}
	}
	if err := requireSignificanceSupport(ctx, tx, e); err != nil {
		return err
	}
	if err := requireAnalysisSupport(ctx, tx, e); err != nil {
		return err
	}
	definition, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("encode definition: %w", err)
	}
	var runID *int32
	var b pgx.Batch
	if e.Run != nil {
		runID = &e.Run.ID
	} else {
		b.Queue(deleteTreatmentsSQL, e.ID)
	}
	b.Queue(updateExperimentSQL, pgx.NamedArgs{
		"id": e.ID, "state": e.State, "version": e.Version, "run_id": runID, "at": e.UpdatedAt,
	})
	b.Queue(insertVersionSQL, pgx.NamedArgs{
		"id": e.ID, "version": e.Version, "definition": definition, "state": e.State,
		"change_id": [16]byte(changeID), "at": e.UpdatedAt,
	})
	if note.Author != "" || note.Reason != "" {
		b.Queue(insertNoteSQL, [16]byte(changeID), note.Author, note.Reason)
	}
	for _, t := range e.Treatments {
		b.Queue(insertTreatmentSQL, pgx.NamedArgs{"id": e.ID, "no": t.No, "key": t.Key, "control": t.Control})
	}
	return tx.SendBatch(ctx, &b).Close()
}

// errorOr returns err, or fallback if err is nil.
func errorOr(err, fallback error) error {
	if err != nil {
		return err
	}
	return fallback
}
