package eventsql

import (
	"cmp"
	"time"
)

// population holds the SQL fragments that select the units of a report.
type population struct {
	assigned    string // FROM and WHERE clauses for assignments (a), with their exposures (x) if any
	exposed     string // the same for exposed units only, joined with their events (e)
	excluded    string // query for the manually excluded units
	conflicting string // query for the units that were seen in two treatments
}

func (s Scope) population() population {
	if s.domain != "" {
		return populationOfDomain(s.domain)
	}
	t := tablesAsOf(s.asOf)
	t.event = cmp.Or(s.events, "event")
	return populationOf(s.Aliased, t)
}

// tables holds the SQL expressions for the tables that imports write to.
type tables struct{ assignment, exposure, conflict, event string }

// tablesAsOf returns the assignment, exposure and conflict tables without the rows that were imported after at. The event
// table is never filtered here. If at is nil, tablesAsOf returns the plain tables.
func tablesAsOf(at *time.Time) tables {
	withoutLaterImports := func(table string) string {
		if at == nil {
			return table
		}
		return `(SELECT * FROM ` + table + ` WHERE imported_at IS NULL OR imported_at <= ` + timeSQL(*at) + `)`
	}
	return tables{withoutLaterImports("assignment"), withoutLaterImports("exposure"), withoutLaterImports("assignment_conflict"), "event"}
}

// populationOf returns the population of a run. If aliases exist, each merged identity counts as one unit, with the
// earliest assignment of any of its IDs and the events of all of them.
func populationOf(aliased bool, t tables) population {
	if !aliased {
		return population{
			assigned: t.assignment + ` a LEFT JOIN ` + t.exposure + ` x ON x.unit_key = a.unit_key AND x.run_id = a.run_id WHERE a.run_id = $1`,
			exposed: t.assignment + ` a
		JOIN ` + t.exposure + ` x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
		JOIN ` + t.event + ` e ON e.unit_key = a.unit_key
		WHERE a.run_id = $1`,
			excluded:    `SELECT unit_key FROM exclusion`,
			conflicting: `SELECT unit_key FROM ` + t.conflict + ` c WHERE run_id = $1`,
		}
	}
	return population{
		assigned: `(` + unmergedUnitsSQL(t) + ` UNION ALL ` + mergedUnitsSQL(t) + `) a CROSS JOIN LATERAL (SELECT a.exposed_at) x WHERE true`,
		exposed: `(
			SELECT s.*, s.unit_key AS id FROM (` + unmergedUnitsSQL(t) + `) s WHERE s.exposed_at IS NOT NULL
			UNION ALL
			SELECT p.*, m.unit_key FROM (` + mergedUnitsSQL(t) + `) p JOIN alias m ON m.person = p.unit_key WHERE p.exposed_at IS NOT NULL
		) a
		CROSS JOIN LATERAL (SELECT a.exposed_at) x
		JOIN ` + t.event + ` e ON e.unit_key = a.id
		WHERE true`,
		excluded: `SELECT unit_key FROM exclusion UNION ALL SELECT m.person FROM exclusion o JOIN alias m ON m.unit_key = o.unit_key`,
		conflicting: `
			SELECT unit_key FROM ` + t.conflict + ` c WHERE run_id = $1
			UNION ALL
			SELECT m.person FROM ` + t.conflict + ` c JOIN alias m ON m.unit_key = c.unit_key WHERE c.run_id = $1`,
	}
}

// unmergedUnitsSQL selects the assignment and exposure of each unit of the run whose ID was never merged with another ID.
func unmergedUnitsSQL(t tables) string {
	return `
				SELECT a.unit_key, a.treatment, a.version, a.assigned_at, x.exposed_at
				FROM ` + t.assignment + ` a
				LEFT JOIN ` + t.exposure + ` x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
				WHERE a.run_id = $1 AND NOT EXISTS (SELECT FROM alias m WHERE m.unit_key = a.unit_key)`
}

// mergedUnitsSQL selects one row for each merged identity. An exposure counts only if that ID had the identity's
// treatment. In the SQL, "person" is the identity's canonical ID, and "had" is the treatment of one of its IDs.
func mergedUnitsSQL(t tables) string {
	return `
				SELECT person AS unit_key, treatment, version, min(assigned_at) AS assigned_at,
					min(exposed_at) FILTER (WHERE had = treatment) AS exposed_at
				FROM (
					SELECT m.person, a.treatment AS had, a.assigned_at,
						first_value(a.treatment) OVER age AS treatment, first_value(a.version) OVER age AS version,
						CASE WHEN x.exposed_at IS NOT NULL THEN greatest(x.exposed_at, a.assigned_at) END AS exposed_at
					FROM alias m
					JOIN ` + t.assignment + ` a ON a.unit_key = m.unit_key
					LEFT JOIN ` + t.exposure + ` x ON x.unit_key = a.unit_key AND x.run_id = a.run_id
					WHERE a.run_id = $1
					WINDOW age AS (PARTITION BY m.person ORDER BY a.assigned_at, a.treatment, a.version)
				) row
				GROUP BY person, treatment, version`
}
