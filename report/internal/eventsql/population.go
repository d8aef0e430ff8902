package eventsql

import (
	"context"
	"strconv"
)

// tables holds the SQL expressions for the tables that imports write to.
type tables struct{ assignment, exposure, conflict string }

// tables returns the tables without the rows that were imported after the scope's as-of time.
func (s Scope) tables(q *Query) tables {
	withoutLaterImports := func(table string) string {
		if s.asOf == nil {
			return table
		}
		return `(SELECT * FROM ` + table + ` WHERE imported_at IS NULL OR imported_at <= ` + q.timeSQL(*s.asOf) + `)`
	}
	return tables{withoutLaterImports("assignment"), withoutLaterImports("exposure"), withoutLaterImports("assignment_conflict")}
}

// assignedSQL returns a FROM item with the assignment of each unit, and its exposure if there is one. Each merged identity counts
// as one unit, with the earliest assignment of any of its IDs.
func assignedSQL(q *Query, s Scope) string {
	switch t := s.tables(q); {
	case s.domain != nil:
		return q.shared(s.domain.assignedSQL(q))
	case s.Aliased:
		return `(SELECT * FROM ` + q.shared(unmergedUnitsSQL(t)) + ` s UNION ALL SELECT * FROM ` + q.shared(mergedUnitsSQL(t)) + ` p)`
	default:
		return q.shared(assignmentsSQL(t))
	}
}

// assignedIDsSQL is like assignedSQL, but repeats each unit for each of its IDs, which are in the column id.
func assignedIDsSQL(q *Query, s Scope) string {
	switch t := s.tables(q); {
	case !s.Aliased:
		return `(SELECT *, unit_key AS id FROM ` + assignedSQL(q, s) + ` s)`
	case s.domain != nil:
		return `(SELECT p.*, coalesce(m.unit_key, p.unit_key) AS id FROM ` + assignedSQL(q, s) + ` p LEFT JOIN alias m ON m.person = p.unit_key)`
	default:
		return `(
			SELECT *, unit_key AS id FROM ` + q.shared(unmergedUnitsSQL(t)) + ` s
			UNION ALL
			SELECT p.*, m.unit_key FROM ` + q.shared(mergedUnitsSQL(t)) + ` p JOIN alias m ON m.person = p.unit_key
		)`
	}
}

// exposedSQL is the time of a unit's exposure, clamped so that it is never before the assignment.
const exposedSQL = `greatest(a.exposed_at, a.assigned_at)`

// exposedIDsSQL returns a FROM item with the IDs of the units that the scope counts. The column treatment has the cell, which also
// identifies the stratum and the segment.
func exposedIDsSQL(q *Query, s Scope) string {
	segment, join := s.breakdown.joinSQL(q, `JOIN`)
	return q.shared(`
			SELECT a.id, a.unit_key, (` + cellSQL(q, s.strata, "a") + ` + ` + strconv.Itoa(cellsPerSegment) + ` * ` + segment + `)::integer AS treatment,
				` + exposedSQL + ` AS exposed
			FROM ` + assignedIDsSQL(q, s) + ` a` + join + `
			WHERE ` + isCountedSQL(q, s))
}

// firstExposedIDsSQL restricts the result of exposedIDsSQL to the IDs that the units' first exposures named.
func firstExposedIDsSQL(q *Query, s Scope, ids string) string {
	t := s.tables(q)
	return q.shared(`
			SELECT DISTINCT coalesce(x.reported_key, listed.id) AS id, listed.unit_key, listed.treatment, listed.exposed
			FROM ` + ids + ` listed
			JOIN ` + t.assignment + ` a ON a.unit_key = listed.id AND a.run_id = $1
			JOIN ` + t.exposure + ` x ON x.unit_key = a.unit_key AND x.run_id = $1
			WHERE greatest(x.exposed_at, a.assigned_at) <= listed.exposed`)
}

// ReportedID is an exposure that named another ID of a merged identity than the ID that holds the exposure.
type ReportedID struct{ Holder, Reported string }

// ListReportedIDs returns the unit keys of the run's exposures that named another ID.
func (s Scope) ListReportedIDs(ctx context.Context) ([]ReportedID, error) {
	if !s.Aliased {
		return nil, nil
	}
	return collect[ReportedID](ctx, s.query(), "list the IDs that exposures named", `
SELECT unit_key::text AS holder, reported_key::text AS reported FROM exposure WHERE run_id = $1 AND reported_key IS NOT NULL`)
}

// fromExposedSQL returns the FROM and WHERE clauses for the units (a) that the scope counts.
func fromExposedSQL(q *Query, s Scope) string {
	return `FROM ` + assignedSQL(q, s) + ` a WHERE ` + isCountedSQL(q, s)
}

// isCountedSQL returns the condition that the unit a was exposed, is within the scope, and is not excluded.
func isCountedSQL(q *Query, s Scope) string {
	sql := `a.exposed_at IS NOT NULL` + unitSubsetSQL(q, s) + inDateRangeSQL(q, s) + ` AND a.unit_key NOT IN (` + excludedSQL(s) + `)`
	if !s.conflicting {
		sql += ` AND a.unit_key NOT IN (` + conflictingSQL(q, s) + `)`
	}
	if s.exposedUntil != nil {
		sql += ` AND ` + exposedSQL + ` <= ` + q.Arg(*s.exposedUntil, "timestamptz")
	}
	return sql
}

// unitSubsetSQL returns an AND condition that restricts a query to the scope's subset of units, or "".
func unitSubsetSQL(q *Query, s Scope) string {
	switch {
	case s.Only != nil:
		return ` AND ` + inSQL(q, `a.unit_key`, s.Only, "uuid")
	case s.maxKey != nil:
		return ` AND a.unit_key < ` + q.Arg(*s.maxKey, "uuid")
	}
	return ""
}

// inDateRangeSQL returns an AND condition that the unit a was first exposed in the scope's date range, or "".
func inDateRangeSQL(q *Query, s Scope) (sql string) {
	if from := s.dateRange.From; !from.IsZero() {
		sql += ` AND ` + exposedSQL + ` >= ` + q.Arg(from, "timestamptz")
	}
	if to := s.dateRange.To; !to.IsZero() {
		sql += ` AND ` + exposedSQL + ` < ` + q.Arg(to, "timestamptz")
	}
	if sql != "" {
		sql += ` AND a.exposed_at IS NOT NULL`
	}
	return sql
}

// excludedSQL selects the manually excluded units.
func excludedSQL(s Scope) string { return withMergedUnitsSQL(s, `SELECT unit_key FROM exclusion`) }

// conflictingSQL selects the units that were seen in two treatments.
func conflictingSQL(q *Query, s Scope) string {
	return withMergedUnitsSQL(s, `SELECT unit_key FROM `+s.tables(q).conflict+` c WHERE run_id = $1`)
}

// withMergedUnitsSQL extends a query for IDs by the merged identities to which the IDs belong.
func withMergedUnitsSQL(s Scope, ids string) string {
	if !s.Aliased {
		return ids
	}
	return ids + ` UNION ALL SELECT m.person FROM (` + ids + `) listed JOIN alias m USING (unit_key)`
}

// assignmentsSQL selects the assignment and the exposure of each ID in the run.
func assignmentsSQL(t tables) string {
	return `
				SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
				FROM ` + t.assignment + ` a
				LEFT JOIN ` + t.exposure + ` x ON x.unit_key = a.unit_key AND x.run_id = $1
				WHERE a.run_id = $1`
}

// unmergedUnitsSQL restricts assignmentsSQL to the IDs that were never merged with another ID.
func unmergedUnitsSQL(t tables) string {
	return assignmentsSQL(t) + ` AND NOT EXISTS (SELECT 1 FROM alias m WHERE m.unit_key = a.unit_key)`
}

// mergedUnitsSQL selects one row for each merged identity. The identity has the first exposure of any of its IDs, even of an ID
// with another treatment, because the treatments must not determine which units count. In the SQL, "person" is the identity's canonical ID.
func mergedUnitsSQL(t tables) string {
	return `
				SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at, min(exposed_at) AS exposed_at
				FROM (
					SELECT m.person, a.assigned_at,
						first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
						CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
					FROM alias m
					JOIN ` + t.assignment + ` a ON a.unit_key = m.unit_key
					LEFT JOIN ` + t.exposure + ` x ON x.unit_key = a.unit_key AND x.run_id = $1
					WHERE a.run_id = $1
					WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
				) merged
				GROUP BY person, treatment, version`
}
