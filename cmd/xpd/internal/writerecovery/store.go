package writerecovery

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype/zeronull"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/dblock"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/internal/lostwrites/late"
	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// parallelMerges is the number of merges that are stored concurrently, and so can share a commit.
const parallelMerges = 50

const unitColumnsSQL = `l.data #>> '{unit,type}', l.data #>> '{unit,id}'`

// lostMerge is a merge that must be stored.
type lostMerge struct {
	from, to experiment.Unit
	at       time.Time
}

// storeMerges stores the merges, and then completes the erasures that have missed a merged ID.
func (b batch) storeMerges(ctx context.Context) error {
	merges, err := readPending(ctx, b, unitColumnsSQL+`, l.data #>> '{to,type}', l.data #>> '{to,id}', l.at`, func(row pgx.CollectableRow) (m lostMerge, err error) {
		err = row.Scan(&m.from.Type, &m.from.ID, &m.to.Type, &m.to.ID, &m.at)
		return m, err
	})
	var g errgroup.Group
	g.SetLimit(parallelMerges)
	for _, m := range merges {
		g.Go(func() error {
			err := b.writer.AliasAt(ctx, m.from, m.to, m.at)
			if errors.Is(err, experiment.ErrOtherPerson) || errors.Is(err, experiment.ErrTooManyIDs) {
				return nil // checkMergeSQL finds the conflict.
			}
			return err
		})
	}
	if err := errors.Join(err, g.Wait()); err != nil {
		return err
	}
	missed, err := readPending(ctx, b, unerasedIDSQL, pgx.RowTo[*struct{ Type, ID string }])
	for _, u := range missed {
		if u != nil && err == nil {
			_, err = b.writer.ForgetUnit(ctx, experiment.Unit{Type: u.Type, ID: u.ID})
		}
	}
	return err
}

// lostAssignment is an assignment that must be stored.
type lostAssignment struct {
	unit     experiment.Unit
	at       time.Time
	given    experiment.Given
	isImport bool // An import has stored the row, and can store it again.
}

// An import does not mark the assignments that it has only made earlier, but only an import can date an assignment before its run.
const assignmentColumnsSQL = unitColumnsSQL + `, l.at, x.key, r.no, l.data ->> 'treatment', v.version, l.data -> 'attributes',
	((l.data ->> 'is_imported')::bool OR l.at < r.started_at AND a.unit_key IS NOT NULL) AND x.run_id = r.id AND x.state <> 'archived'`

func scanAssignment(row pgx.CollectableRow) (a lostAssignment, err error) {
	g := &a.given
	err = row.Scan(&a.unit.Type, &a.unit.ID, &a.at, &g.Experiment, &g.Run, &g.Treatment, &g.Version, &g.Attributes, &a.isImport)
	return a, err
}

// excludeLeftOutUnitsSQL excludes from a run's reports the units whose assignments are left out with a lost definition. Such a unit may get
// another treatment at any later time. Excluding only the units with a second treatment would cause a sample ratio mismatch. Imported
// units are not excluded, because the user can repeat the import.
const excludeLeftOutUnitsSQL = `
INSERT INTO assignment_conflict (run_id, unit_key)
SELECT r.id, l.unit_key FROM lost_write l` + joinStoredRunSQL + `
WHERE ` + inBatchSQL + ` AND l.outcome = '` + wire.Definition + `' AND r.id IS NOT NULL AND l.unit_key IS NOT NULL AND NOT (l.data ->> 'is_imported')::bool
ORDER BY 1, 2 ON CONFLICT DO NOTHING`

func (b batch) storeAssignments(ctx context.Context) error {
	if err := b.writeBetweenErasures(ctx, excludeLeftOutUnitsSQL); err != nil {
		return err
	}
	rows, err := readPending(ctx, b, assignmentColumnsSQL, scanAssignment)
	if err != nil {
		return err
	}
	var decisions []experiment.Decided
	imports := map[string][]experiment.ImportedAssignment{}
	for _, a := range rows {
		if key := a.given.Experiment; a.isImport {
			imports[key] = append(imports[key], experiment.ImportedAssignment{Unit: a.unit, Treatment: a.given.Treatment, At: a.at})
		} else {
			decisions = append(decisions, experiment.Decided{Unit: a.unit, At: a.at, Treatments: []experiment.Given{a.given}})
		}
	}
	for key, rows := range imports {
		if _, err := b.writer.ImportAssignments(ctx, experiment.AssignmentImport{Experiment: key, UnitType: rows[0].Unit.Type, Rows: rows}); err != nil {
			return err
		}
	}
	return b.writer.WriteAssignments(ctx, decisions)
}

// storeConflicts excludes the units from reports that the lost history had excluded, such as testers.
func (b batch) storeConflicts(ctx context.Context) error {
	return b.writeBetweenErasures(ctx, `
INSERT INTO assignment_conflict (run_id, unit_key, overridden, imported_at)
SELECT r.id, l.unit_key, (l.data ->> 'overridden')::bool, (l.data ->> 'imported_at')::timestamptz
FROM lost_write l`+joinStoredRunSQL+` WHERE `+isPendingSQL+` AND l.unit_key IS NOT NULL ORDER BY 1, 2 ON CONFLICT DO NOTHING`)
}

// writeBetweenErasures runs a statement that copies unit keys from the batch's rows, so that no concurrent erasure misses the copies.
func (b batch) writeBetweenErasures(ctx context.Context, sql string) error {
	return b.write(ctx, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SELECT pg_advisory_xact_lock_shared(`+dblock.Erasures+`)`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, sql, b.args()...)
		return err
	})
}

func (b batch) storeExposures(ctx context.Context) error {
	const columns = `CASE WHEN ` + isMergedSQL + ` THEN l.unit_key ELSE ` + holderSQL + ` END, coalesce(a.unit_key, ` + holderSQL + `), r.id, l.at`
	exposures, err := readPending(ctx, b, columns, func(row pgx.CollectableRow) (x late.Exposure, err error) {
		err = row.Scan((*[16]byte)(&x.ReportedKey), (*[16]byte)(&x.AssignmentKey), &x.RunID, &x.At)
		return x, err
	})
	if err != nil || len(exposures) == 0 {
		return err
	}
	return b.writer.WriteExposures(ctx, exposures)
}

// voidEventsSQL voids the stored events that the lost history had voided.
const voidEventsSQL = `
WITH voided AS MATERIALIZED (SELECT (data ->> 'id')::uuid AS id, data ->> 'type' AS type FROM lost_write l WHERE ` + isPendingSQL + ` AND data ->> 'type' LIKE '(%')
UPDATE event e SET type = v.type FROM voided v WHERE e.id = ANY (ARRAY(SELECT id FROM voided)) AND e.id = v.id AND v.type = '(' || e.type || ')'
RETURNING e.id`

// isSameEventSQL joins the stored event s to the row e of the subquery lost. The comparison of the units must not be able to use an index,
// because the planner would then read all events of a unit for each of its lost events.
const isSameEventSQL = `s.id = ANY (ARRAY(SELECT id FROM lost)) AND s.id = e.id AND s.unit_key IS NOT DISTINCT FROM e.lost_key`

// addPropertiesSQL gives the stored events the properties that a lost import has added. As in an import, a stored value never changes.
const addPropertiesSQL = `
WITH lost AS MATERIALIZED (
	SELECT l.unit_key AS lost_key, e.* FROM lost_write l, jsonb_populate_record(NULL::event, l.data) e WHERE ` + isPendingSQL + ` AND e.properties IS NOT NULL
)
UPDATE event s SET properties = e.properties || coalesce(s.properties, '{}')
FROM lost e
WHERE ` + isSameEventSQL + ` AND ` + hasAddedPropertiesSQL

// restoreArrivalsSQL gives the events that were sent again the time of their first arrival. A repeated purchase would otherwise count as
// sent after its corrections. An event without a time of its own has got the time of the second arrival, which is replaced too.
func restoreArrivalsSQL() string {
	return `
WITH lost AS MATERIALIZED (
	SELECT l.unit_key AS lost_key, e.* FROM lost_write l, jsonb_populate_record(NULL::event, l.data) e WHERE ` + isPendingSQL + `
)
UPDATE event s SET received_at = e.received_at, occurred_at = CASE WHEN s.occurred_at > e.received_at THEN e.occurred_at ELSE s.occurred_at END
FROM lost e
WHERE ` + isSameEventSQL + ` AND ` + wasSentAgainSQL + `
	AND (s.type, ` + eventfields.ListSQL(eventfields.Plain(), "s.") + `) IS NOT DISTINCT FROM (e.type, ` + eventfields.ListSQL(eventfields.Plain(), "e.") + `)`
}

// changeStoredEvents repeats the lost changes of the events that the cluster has.
func (b batch) changeStoredEvents(ctx context.Context, tx pgx.Tx) error {
	for _, sql := range []string{restoreArrivalsSQL(), addPropertiesSQL} {
		if _, err := tx.Exec(ctx, sql, b.args()...); err != nil {
			return err
		}
	}
	rows, _ := tx.Query(ctx, voidEventsSQL, b.args()...) // CollectRows returns the error.
	voided, err := pgx.CollectRows(rows, pgx.RowTo[[16]byte])
	for _, id := range voided {
		if err == nil {
			err = inputs.RecordVoidedEvent(ctx, tx, id, experiment.ClockSkew)
		}
	}
	return err
}

func (b batch) storeEvents(ctx context.Context) error {
	if err := b.write(ctx, b.changeStoredEvents); err != nil {
		return err
	}
	columns := unitColumnsSQL + `, e.id, e.type, e.occurred_at, e.received_at, coalesce(e.sender, 0), e.created_at, ` + ordertable.IndexedSQL + `, ` +
		eventfields.ListSQL(eventfields.Plain(), "e.")
	events, err := readPending(ctx, b, columns, scanEvent)
	if err != nil || len(events) == 0 {
		return err
	}
	return b.writer.WriteEvents(ctx, events)
}

func scanEvent(row pgx.CollectableRow) (e late.Event, err error) {
	targets := []any{&e.Unit.Type, &e.Unit.ID, (*[16]byte)(&e.ID), &e.Type, &e.OccurredAt, &e.ReceivedAt, &e.Sender, (*zeronull.Timestamptz)(&e.CreatedAt), &e.IsImported}
	err = row.Scan(eventfields.AppendPlainTargets(targets, &e.Event)...)
	return e, err
}
