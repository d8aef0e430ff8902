package pgstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dblock"
)

// LoadAssignments stores a part of a large import, as ImportAssignments does a batch, but
// without holding the definitions alone. That is possible as long as no other experiment
// of the layer enrols units, so that nobody can enrol one of these in the meantime: the
// transaction shares the definitions, which keeps it so. Nodes that enrol the same units in
// the same run meet the rows of the part as they meet each other's.
//
// What nodes have cached about the units counts until they are told, every ten seconds and
// after the last part. Until then they may answer that a unit is not in the experiment.
func (s *Store) LoadAssignments(
	ctx context.Context, part experiment.ImportPart, in experiment.AssignmentImport,
) (experiment.ImportResult, error) {
	result, err := s.loadAssignments(ctx, part, in)
	if err != nil {
		return experiment.ImportResult{}, fmt.Errorf("load assignments: %w", err)
	}
	return result, nil
}

func (s *Store) loadAssignments(
	ctx context.Context, part experiment.ImportPart, in experiment.AssignmentImport,
) (experiment.ImportResult, error) {
	select {
	case s.loads <- struct{}{}:
		defer func() { <-s.loads }()
	default:
		return experiment.ImportResult{}, experiment.ErrOverloaded
	}
	rows := sortByUnit(in)
	load := func() *assignmentLoad {
		return &assignmentLoad{assignmentImport{AssignmentImport: in, rows: rows, now: s.now()}, s, part}
	}
	units, err := s.storeUnits(ctx, part, func(ctx context.Context, c *pgx.Conn) (unitColumns, error) { return load().units(ctx, c) })
	if err != nil {
		return experiment.ImportResult{}, err
	}
	if err := s.importing.take(ctx); err != nil {
		return experiment.ImportResult{}, err
	}
	defer s.importing.end()
	result, err := s.storeOnce(ctx, part, units, func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error) {
		l := load()
		err := l.run(ctx, tx)
		if err == nil && l.inserted > 0 && l.target.State.Live() {
			s.cachesStale.Store(true)
		}
		return l.result(), err
	})
	if errors.Is(err, errOthersEnrol) {
		if result, err = s.importInTurns(ctx, in); err == nil {
			_, err = s.storeOnce(ctx, part, units, func(context.Context, pgx.Tx) (experiment.ImportResult, error) { return result, nil })
		}
		return result, err
	}
	if err != nil {
		return experiment.ImportResult{}, err
	}
	if part.Last || s.now().Sub(s.invalidatedAt) >= invalidateEvery {
		err = s.invalidateCaches(ctx)
	}
	return result, err
}

const (
	maxLoads = 4 // parts that are in memory, one of which is being stored
	// invalidateEvery is how often caches are worth less because of an import, and new units wait
	// until all nodes have read the definitions again.
	invalidateEvery = 10 * time.Second
)

// invalidateCaches makes all nodes drop the units they have cached, if they may be stale. It
// is the caller's turn to import.
func (s *Store) invalidateCaches(ctx context.Context) error {
	if !s.cachesStale.Swap(false) {
		return nil
	}
	s.invalidatedAt = s.now()
	err := s.change(ctx, func(context.Context, pgx.Tx) (done bool, err error) { return false, nil })
	if err != nil {
		s.cachesStale.Store(true)
	}
	return err
}

// invalidateAfterLoads invalidates caches after an import whose last part never came.
func (s *Store) invalidateAfterLoads(ctx context.Context) error {
	if !s.cachesStale.Load() {
		return nil
	}
	select {
	case s.importing <- struct{}{}:
		defer s.importing.end()
		if s.now().Sub(s.invalidatedAt) < invalidateEvery {
			return nil
		}
		return s.invalidateCaches(ctx)
	default:
		return nil // the next part does it
	}
}

// importInTurns imports a part in batches that hold the definitions for a moment each.
func (s *Store) importInTurns(ctx context.Context, in experiment.AssignmentImport) (experiment.ImportResult, error) {
	const batch = 5000
	var all experiment.ImportResult
	for from := 0; from < len(in.Rows) || from == 0; from += batch {
		if err := s.imported.wait(ctx); err != nil {
			return all, err
		}
		part := in
		part.Rows = in.Rows[from:min(from+batch, len(in.Rows))]
		r, err := s.importAssignments(ctx, part)
		if err != nil {
			return all, err
		}
		all.Inserted, all.Present = all.Inserted+r.Inserted, all.Present+r.Present
		for _, x := range r.Rejected {
			all.Rejected = append(all.Rejected, experiment.Rejection{Row: from + x.Row, Reason: x.Reason})
		}
	}
	return all, nil
}

const (
	// One part at a time on all nodes: two would not see each other's claims. The holder
	// of this lock waits for the one on definitions, never the other way round.
	lockImportsSQL = `SELECT pg_advisory_xact_lock(` + dblock.Imports + `)`
	shareSQL       = `SELECT pg_advisory_xact_lock_shared(` + dblock.Definitions + `)`

	// A part shares the definitions for long, and behind somebody who waits to hold them alone
	// nobody else gets to share them: new units of all nodes would wait for the end of the part.
	// So whoever wants them alone waits for this lock first, which a part has as well.
	lockLoadSQL = `SELECT pg_advisory_xact_lock(` + dblock.Changes + `)`

	readPartSQL = `
SELECT (SELECT result FROM import_part WHERE import = $1 AND no = $2),
	$2 = 1 OR EXISTS (SELECT FROM import_part WHERE import = $1 AND no = $2 - 1),
	pg_postmaster_start_time()`
	writePartSQL = `INSERT INTO import_part (import, no, at, result) VALUES ($1, $2, $3, $4)`
	// The client may still wait for the answer to the part before, but to none earlier.
	forgetPartsSQL = `DELETE FROM import_part WHERE import = $1 AND no < $2 - 1 OR at < $3`
)

// partKept is how long the answer to the last part of an import is kept.
const partKept = 24 * time.Hour

// partAnswer is how an answer is stored.
type partAnswer struct {
	Inserted int               `json:"inserted"`
	Present  int               `json:"present"`
	Rejected []rejectionRecord `json:"rejected,omitempty"`
}

type rejectionRecord struct {
	Row    int    `json:"row"`
	Reason string `json:"reason"`
}

// storeOnce stores a part by store, or returns what an earlier try that did so has answered.
// A part that has overtaken the one before it has to come back.
func (s *Store) storeOnce(
	ctx context.Context, part experiment.ImportPart, units partUnits,
	store func(ctx context.Context, tx pgx.Tx) (experiment.ImportResult, error),
) (result experiment.ImportResult, err error) {
	err = s.db.Do(ctx, func(ctx context.Context, c *pgx.Conn) error {
		ctx = paced(ctx, s.db)
		return pgx.BeginFunc(ctx, c, func(tx pgx.Tx) (err error) {
			found, err := readPart(ctx, tx, part)
			switch {
			case err != nil:
				return err
			case found.answer != nil:
				result = *found.answer
				_, err := tx.Exec(ctx, proveSQL)
				return err
			case !found.next:
				return experiment.ErrOverloaded
			}
			if err := units.ensure(ctx, tx, found.started); err != nil {
				return err
			}
			if result, err = store(ctx, tx); err != nil {
				return err
			}
			return keepAnswer(ctx, tx, part, result, s.now())
		})
	})
	return result, err
}

// foundPart is what a server knows of a part.
type foundPart struct {
	answer  *experiment.ImportResult // if it is stored
	next    bool                     // the one before is stored
	started time.Time                // the server
}

// readPart waits until no other part is being stored.
func readPart(ctx context.Context, tx pgx.Tx, part experiment.ImportPart) (foundPart, error) {
	var found foundPart
	if _, err := tx.Exec(ctx, byKeySQL); err != nil {
		return found, fmt.Errorf("set up the planner: %w", err)
	}
	if _, err := tx.Exec(ctx, lockImportsSQL); err != nil {
		return found, fmt.Errorf("wait for other imports: %w", err)
	}
	var text []byte
	if err := tx.QueryRow(ctx, readPartSQL, part.Import, part.No).Scan(&text, &found.next, &found.started); err != nil {
		return found, fmt.Errorf("look for an earlier answer: %w", err)
	}
	if text == nil {
		return found, nil
	}
	var a partAnswer
	if err := json.Unmarshal(text, &a); err != nil {
		return found, fmt.Errorf("decode an earlier answer: %w", err)
	}
	found.answer = &experiment.ImportResult{Inserted: a.Inserted, Present: a.Present}
	for _, r := range a.Rejected {
		found.answer.Rejected = append(found.answer.Rejected, experiment.Rejection(r))
	}
	return found, nil
}

func keepAnswer(ctx context.Context, tx pgx.Tx, part experiment.ImportPart, result experiment.ImportResult, now time.Time) error {
	answer := partAnswer{Inserted: result.Inserted, Present: result.Present}
	for _, r := range result.Rejected {
		answer.Rejected = append(answer.Rejected, rejectionRecord(r))
	}
	text, err := json.Marshal(answer)
	if err != nil {
		return fmt.Errorf("encode the answer: %w", err)
	}
	if _, err := tx.Exec(ctx, writePartSQL, part.Import, part.No, now, text); err != nil {
		return fmt.Errorf("keep the answer: %w", err)
	}
	_, err = tx.Exec(ctx, forgetPartsSQL, part.Import, part.No, now.Add(-partKept))
	return err
}

// loadRow is a row of a part, with the key under which it is stored.
type loadRow struct {
	key experiment.UnitKey
	row int32
}

// sortByUnit returns the rows in the order in which every transaction writes them.
func sortByUnit(in experiment.AssignmentImport) []loadRow {
	rows := make([]loadRow, len(in.Rows))
	for i, r := range in.Rows {
		rows[i] = loadRow{r.Unit.Key(), int32(i)}
	}
	sortRows(rows)
	return rows
}

// assignmentLoad is an assignmentImport that shares the definitions, and copies new rows
// straight into the tables.
type assignmentLoad struct {
	assignmentImport

	store *Store
	part  experiment.ImportPart
}

// units returns those of rows with a known treatment. One that the part rejects for another
// reason is stored before.
func (l *assignmentLoad) units(ctx context.Context, c *pgx.Conn) (unitColumns, error) {
	err := l.readTarget(ctx, c)
	return l.unitsOfRows(), err
}

// errOthersEnrol says that a part has to hold the definitions alone.
var errOthersEnrol = errors.New("other assignments of the units have to stay as they are")

const othersSQL = `
SELECT count(*), coalesce(bool_or(o.state = 'running' AND jsonb_array_length(v.definition -> 'slots') > 0), false)
FROM experiment o
JOIN experiment_version v ON v.experiment_id = o.id AND v.version = o.version
WHERE o.layer_id = $1 AND o.id <> $2 AND o.state IN ('running', 'paused')`

func (l *assignmentLoad) run(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, lockLoadSQL); err != nil {
		return fmt.Errorf("wait for changes of definitions: %w", err)
	}
	if _, err := tx.Exec(ctx, shareSQL); err != nil {
		return fmt.Errorf("share the definitions: %w", err)
	}
	if err := l.readTarget(ctx, tx); err != nil {
		return err
	}
	var others int
	var enrol bool
	if l.target.State.Live() {
		if err := tx.QueryRow(ctx, othersSQL, l.target.LayerID, l.target.ID).Scan(&others, &enrol); err != nil {
			return fmt.Errorf("look for other experiments of the layer: %w", err)
		}
	}
	if !enrol { // people with several ids may have a treatment by another one
		if err := tx.QueryRow(ctx, `SELECT EXISTS (SELECT FROM alias WHERE unit_key = ANY ($1::uuid[]))`, l.keys()).Scan(&enrol); err != nil {
			return fmt.Errorf("look for people with several ids: %w", err)
		}
	}
	if !enrol { // processes may enrol them by themselves
		if err := tx.QueryRow(ctx, isFilteredSQL, l.target.LayerID).Scan(&enrol); err != nil {
			return fmt.Errorf("look for leases: %w", err)
		}
	}
	if enrol {
		return errOthersEnrol
	}
	if others == 0 { // nobody has a claim on one of the units
		if err := l.copyNew(ctx, tx); err != nil || len(l.rows) == 0 {
			return err
		}
	}
	if err := l.stage(ctx, tx); err != nil {
		return err
	}
	return l.insert(ctx, tx, others > 0)
}

func (l *assignmentLoad) keys() [][16]byte {
	keys := make([][16]byte, len(l.rows))
	for i, r := range l.rows {
		keys[i] = r.key
	}
	return keys
}

// copyNew stores the rows of units that the run does not have yet, and leaves the others.
func (l *assignmentLoad) copyNew(ctx context.Context, tx pgx.Tx) error {
	var rest []loadRow
	look := func() (map[[16]byte]bool, error) {
		return found(ctx, tx, `SELECT unit_key FROM assignment WHERE unit_key = ANY ($1::uuid[]) AND run_id = $2`, l.keys(), *l.target.RunID)
	}
	write := func(stored map[[16]byte]bool) func(conn *pgx.Conn) error {
		var assignments, exposures *copyText
		assignments, exposures, rest = l.divide(stored)
		return func(conn *pgx.Conn) error {
			err := assignments.copyTo(ctx, conn, "assignment (unit_key, run_id, treatment, version, assigned_at, imported_at)")
			if err != nil || !l.Exposed {
				return err
			}
			return exposures.copyTo(ctx, conn, "exposure (unit_key, run_id, exposed_at, imported_at)")
		}
	}
	fresh, err := l.store.newAssignments.copyNew(ctx, tx, l.part, look, write)
	if fresh {
		l.inserted, l.rows = int64(len(l.rows)-len(rest)), rest
	}
	return err
}

// divide returns the assignments and exposures of units that are not stored, and the other rows.
func (l *assignmentLoad) divide(stored map[[16]byte]bool) (assignments, exposures *copyText, rest []loadRow) {
	assignments, exposures = newCopyText(len(l.rows)*74), newCopyText(len(l.rows)*58)
	for i, r := range l.rows {
		if stored[r.key] || i > 0 && l.rows[i-1].key == r.key {
			rest = append(rest, r)
			continue
		}
		a := &l.Rows[r.row]
		assignments.begin(6)
		assignments.bytes(r.key[:])
		assignments.int32(*l.target.RunID)
		assignments.int16(l.numbers[a.Treatment])
		assignments.int64(l.target.Version)
		assignments.time(l.timeOf(a))
		assignments.time(l.now)
		exposures.begin(4)
		exposures.bytes(r.key[:])
		exposures.int32(*l.target.RunID)
		exposures.time(l.timeOf(a))
		exposures.time(l.now)
	}
	return assignments, exposures, rest
}
