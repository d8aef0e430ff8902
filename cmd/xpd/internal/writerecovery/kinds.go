package writerecovery

import (
	"context"

	"github.com/xpd-platform/xpd/internal/lostwrites/wire"
	"github.com/xpd-platform/xpd/internal/ordertable"
)

// kind has the rules for one kind of lost row. Its SQL expressions describe the row l of lost_write.
type kind struct {
	name       string
	extractSQL string

	// joinSQL adds the tables that the two following expressions read.
	joinSQL string
	// beforeSQL gives the row's outcome, or the value pending if the row must be stored.
	beforeSQL string
	// afterSQL gives the outcome of a row that was passed to store.
	afterSQL string

	store func(batch, context.Context) error
}

const pending = "pending"

// listKinds returns the kinds in the sequence in which their rows are stored.
func listKinds() []kind {
	return []kind{
		{"change", extractChangesSQL, "", classifyChangeSQL, `NULL`, batch.recordEffectsOfChanges},
		{"merge", extractMergesSQL, "", classifyMergeSQL, checkMergeSQL, batch.storeMerges},
		{"assignment", extractAssignmentsSQL, joinStoredAssignmentSQL, classifyAssignmentSQL, checkAssignmentSQL, batch.storeAssignments},
		{"conflict", extractConflictsSQL, joinStoredRunSQL, classifyConflictSQL, checkConflictSQL, batch.storeConflicts},
		{"exposure", extractExposuresSQL, joinStoredAssignmentSQL, classifyExposureSQL, checkExposureSQL, batch.storeExposures},
		{"event", extractEventsSQL, joinStoredEventSQL, classifyEventSQL, checkEventSQL, batch.storeEvents},
	}
}

const (
	isErasedSQL = `(l.unit_key IS NULL OR l.at < (SELECT latest FROM erasure_state) AND l.at < greatest(erased_at(l.unit_key), erased_at(l.other_key)))`

	whenErasedSQL = ` WHEN ` + isErasedSQL + ` THEN '` + wire.Erased + `'`
	thenPresent   = ` THEN '` + wire.Present + `'`
	thenRecovered = ` THEN '` + wire.Recovered + `'`
	elsePending   = ` ELSE '` + pending + `' END`
)

const classifyChangeSQL = `CASE
	WHEN (l.data ->> 'object' IN ('exclusion', 'tester')) IS NOT FALSE AND ` + isErasedSQL + ` THEN '` + wire.Erased + `'
	WHEN EXISTS (
		SELECT FROM (` + changesSQL + `) c
		WHERE c.object = l.data ->> 'object' AND c.key = l.data ->> 'key' AND c.at = l.at
			AND (c.unit_key = l.unit_key OR c.state = 'deleted' OR c.version = (l.data ->> 'version')::int8)
	)` + thenPresent + ` ELSE '` + wire.Definition + `' END`

// mayBeReusedSQL is true if a merge's account may be a number from a sequence of an application's database on this cluster. The
// sign-up can then be lost too, and the number can belong to another user by now. A wrong merge cannot be undone.
const mayBeReusedSQL = `((l.data ->> 'is_new_account')::bool AND l.data #>> '{to,id}' ~ '^[0-9]+$' AND EXISTS (
	SELECT FROM pg_database WHERE NOT datistemplate AND datname NOT IN ('postgres', current_database()))) IS TRUE`

// unerasedIDSQL gives the anonymous ID that the erasure of an account has missed because their merge was lost, or null. An ID that has since
// become a part of another user's identity is not erased. As with any late merge, the erasure of an anonymous ID does not extend to the account.
const unerasedIDSQL = `CASE
	WHEN l.at < erased_at(l.other_key) AND l.at >= erased_at(l.unit_key) AND NOT EXISTS (SELECT FROM alias WHERE unit_key = l.unit_key AND person <> unit_key)
		THEN l.data -> 'unit'
END`

const (
	isMergedSQL      = `(SELECT person FROM alias WHERE unit_key = l.unit_key) = (SELECT person FROM alias WHERE unit_key = l.other_key)`
	classifyMergeSQL = `CASE WHEN ` + unerasedIDSQL + ` IS NOT NULL THEN '` + pending + `'` + whenErasedSQL + ` WHEN ` + isMergedSQL + thenPresent + `
	WHEN ` + mayBeReusedSQL + ` THEN '` + wire.NewAccount + `'` + elsePending
	checkMergeSQL = `CASE` + whenErasedSQL + ` WHEN ` + isMergedSQL + thenRecovered + ` ELSE '` + wire.Conflicting + `' END`
)

const (
	// joinStoredRunSQL finds the experiment x and the run r, unless they are lost.
	joinStoredRunSQL = `
LEFT JOIN experiment x ON x.key = l.data ->> 'experiment'
LEFT JOIN run r ON r.experiment_id = x.id AND r.no = (l.data ->> 'run')::int4 AND r.started_at = (l.data ->> 'run_started_at')::timestamptz`

	// holderSQL is the ID that had the assignment. An exposure can name another ID, whose merge with the holder may have been left out.
	holderSQL = `coalesce(l.other_key, l.unit_key)`

	// identityAssignmentsSQL selects the assignments o of the holder and of the IDs that are merged with the holder.
	identityAssignmentsSQL = `
FROM (SELECT ` + holderSQL + ` UNION SELECT m.unit_key FROM alias m WHERE m.person = (SELECT person FROM alias WHERE unit_key = ` + holderSQL + `)) id (unit_key)
CROSS JOIN LATERAL (SELECT * FROM assignment WHERE unit_key = id.unit_key OFFSET 0) o`

	// joinStoredAssignmentSQL also finds the row's version v or an equivalent version, and the stored assignment a with the row's
	// treatment, preferably of the holder itself.
	joinStoredAssignmentSQL = joinStoredRunSQL + `
LEFT JOIN LATERAL (
	SELECT version FROM experiment_version v WHERE experiment_id = x.id AND at >= r.started_at AND ` + versionHashSQL + ` = l.data ->> 'version_hash'
	ORDER BY abs(version - (l.data ->> 'version')::int8) LIMIT 1
) v ON true
LEFT JOIN treatment t ON t.experiment_id = x.id AND t.key = l.data ->> 'treatment'
LEFT JOIN LATERAL (
	SELECT o.unit_key, o.assigned_at` + identityAssignmentsSQL + `
	WHERE o.run_id = r.id AND (o.treatment = t.no OR l.data ->> 'treatment' IS NULL) ORDER BY o.unit_key <> ` + holderSQL + `, o.assigned_at LIMIT 1
) a ON true`

	whenRunLostSQL        = ` WHEN r.id IS NULL THEN '` + wire.Definition + `'`
	whenDefinitionLostSQL = whenRunLostSQL + ` WHEN v.version IS NULL AND l.data ->> 'version' IS NOT NULL OR ` + followsLostTargetingSQL + ` THEN '` + wire.Definition + `'`

	// explainUnassignedSQL gives the reason why the unit lacks the row's treatment.
	explainUnassignedSQL = `CASE WHEN EXISTS (
		SELECT` + identityAssignmentsSQL + `
		WHERE o.run_id = r.id OR o.run_id IN (SELECT run_id FROM experiment WHERE layer_id = x.layer_id AND state IN ('running', 'paused'))
	) THEN '` + wire.Conflicting + `' ELSE '` + wire.Rejected + `' END`

	classifyAssignmentSQL = `CASE` + whenErasedSQL + whenDefinitionLostSQL + ` WHEN a.assigned_at <= l.at` + thenPresent + elsePending
	checkAssignmentSQL    = `CASE` + whenErasedSQL + ` WHEN a.assigned_at <= l.at` + thenRecovered + `
	WHEN a.unit_key IS NOT NULL THEN '` + wire.Rejected + `' ELSE ` + explainUnassignedSQL + ` END`

	isConflictingSQL    = `EXISTS (SELECT FROM assignment_conflict WHERE run_id = r.id AND unit_key = l.unit_key)`
	classifyConflictSQL = `CASE` + whenErasedSQL + whenRunLostSQL + ` WHEN ` + isConflictingSQL + thenPresent + elsePending
	checkConflictSQL    = `CASE WHEN ` + isConflictingSQL + thenRecovered + ` ELSE '` + wire.Erased + `' END`

	exposedAtSQL        = `(SELECT exposed_at FROM exposure WHERE unit_key = a.unit_key AND run_id = r.id)`
	classifyExposureSQL = `CASE` + whenErasedSQL + whenDefinitionLostSQL + `
	WHEN a.unit_key IS NULL AND l.data ->> 'treatment' IS NOT NULL THEN ` + explainUnassignedSQL + `
	WHEN ` + exposedAtSQL + ` <= l.at` + thenPresent + elsePending
	checkExposureSQL = `CASE` + whenErasedSQL + `
	WHEN ` + exposedAtSQL + ` IS NOT NULL OR EXISTS (SELECT FROM early_exposure WHERE unit_key = ` + holderSQL + ` AND run_id = r.id)` + thenRecovered + `
	ELSE '` + wire.Rejected + `' END`
)

const (
	// joinStoredEventSQL decodes the lost event e, and finds the stored event s with the same ID.
	joinStoredEventSQL = `
CROSS JOIN LATERAL jsonb_populate_record(NULL::event, l.data) e
LEFT JOIN LATERAL (SELECT id, unit_key, type, sender, created_at, received_at, properties FROM event WHERE id = e.id LIMIT 1) s ON true`

	isVersionSQL = `(num_nonnulls(e.valid_from, e.valid_until) > 0 OR e.type = '` + ordertable.MovedType + `')`

	// revisesStoredOrderSQL is true for a file's total of an order that the cluster has from a file or a table. The last load decides such
	// a total, and a load on the new primary that has changed nothing leaves no trace. The subquery has its own table e.
	revisesStoredOrderSQL = `s.id IS NULL AND ` + isDerivedTotalSQL + ` AND EXISTS (
		SELECT FROM event e WHERE e.order_id = l.data ->> 'order_id' AND ` + isDerivedTotalSQL + ` OFFSET 0)`
	isDerivedTotalSQL = `e.order_id IS NOT NULL AND ` + ordertable.IndexedSQL + ` AND e.type = 'purchase' AND e.items_total >= 0`

	// wasSentAgainSQL is true if the stored event has no creation stamp, and so is dated by a later arrival than the lost event.
	wasSentAgainSQL = `s.sender = e.sender AND s.created_at IS NULL AND s.received_at > e.received_at`

	// hasAddedPropertiesSQL is true if an import has given the lost event a property that the stored event lacks.
	hasAddedPropertiesSQL = `s.type = e.type AND s.received_at = e.received_at AND e.properties || coalesce(s.properties, '{}') <> coalesce(s.properties, '{}')`

	// A stored event changes only if the lost event was voided, was sent again, has more properties, or takes precedence by the rules of the events API.
	classifyEventSQL = `CASE
	WHEN e.type = '(' || s.type || ')' OR s.unit_key = l.unit_key AND ` + hasAddedPropertiesSQL + ` THEN '` + pending + `'
	WHEN s.id IS NOT NULL AND (
		(s.sender > e.sender OR s.sender = e.sender AND s.created_at > e.created_at OR ` + wasSentAgainSQL + `) IS NOT TRUE
		OR e.is_from_sql OR ` + isVersionSQL + ` OR ` + isErasedSQL + `
	)` + thenPresent + whenErasedSQL + `
	WHEN e.is_from_sql OR ` + refundsLostOrderSQL + ` AND NOT ` + hasOrderReturnedSQL + ` THEN '` + wire.FromSQL + `'
	WHEN ` + isVersionSQL + ` OR ` + revisesStoredOrderSQL + ` THEN '` + wire.Order + `'
	WHEN to_char(e.occurred_at AT TIME ZONE 'UTC', 'YYYY-MM') IN (SELECT month FROM incomplete_month) THEN '` + wire.Removed + `'` + elsePending

	checkEventSQL = `CASE WHEN s.id IS NOT NULL` + thenRecovered + ` ELSE '` + wire.Erased + `' END`
)
