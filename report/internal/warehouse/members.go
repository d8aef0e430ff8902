package warehouse

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/report/internal/analysis"
)

const idSQL = `UUIDStringToNum(assumeNotNull(unit_key))`

// uploadReportedIDs copies r.ReportedIDs to the table xpd_reported.
func (r *session) uploadReportedIDs(ctx context.Context) error {
	const rowsPerStatement = 50_000
	statements := []string{`CREATE TEMPORARY TABLE xpd_reported (holder String, reported String) ENGINE = Memory`}
	for chunk := range slices.Chunk(r.ReportedIDs, rowsPerStatement) {
		rows := make([]string, len(chunk))
		for i, id := range chunk {
			rows[i] = id.Holder + "\t" + id.Reported + "\n"
		}
		statements = append(statements, "INSERT INTO xpd_reported FORMAT TabSeparated\n"+strings.Join(rows, ""))
	}
	return r.exec(ctx, statements...)
}

// idsSQL selects the state of each unit ID, from the latest row version in each table. In the result, had is the assigned treatment,
// seen is the exposure time (farFuture if the ID was not exposed), and signed_as is the merged identity to which the ID belongs.
// signed_in is true if the ID belongs to a merged identity, and reported_as is the ID that the exposure named, if that is another ID.
// Within the query, live is true for a row version that is neither deleted nor imported after the report's as-of time.
func (r *session) idsSQL() string {
	// no identifies the table in the column src. ofRun is true for tables whose rows belong to one run.
	selectTable := func(no int, table, at, treatment, version, person string, ofRun bool) string {
		exists, runFilter := `deleted = 0`, ``
		if ofRun {
			exists, runFilter = exists+` AND ifNull(imported_at_us, 0) <= `+microsSQL(r.bounds.AsOf), ` AND run_id = `+itoa(int64(r.Events.Run))
		}
		return fmt.Sprintf(`
	SELECT %s AS id, %d AS src, position, %s AS live, toInt64(ifNull(%s, 0)) AS t, toInt16(ifNull(%s, 0)) AS arm, toInt64(ifNull(%s, 0)) AS ver, ifNull(%s, '') AS whose
	%s`, idSQL, no, exists, at, treatment, version, person, r.fromVersionsSQL(table)+runFilter)
	}
	return `
SELECT id, argMaxIf(live, position, src = 1) AS assigned, argMaxIf(t, position, src = 1) AS assigned_at,
	argMaxIf(arm, position, src = 1) AS had, argMaxIf(ver, position, src = 1) AS had_version,
	if(assigned AND argMaxIf(live, position, src = 2), greatest(argMaxIf(t, position, src = 2), assigned_at), toInt64(` + itoa(farFuture) + `)) AS seen,
	argMaxIf(live, position, src = 3) AS conflict, argMaxIf(live, position, src = 4) AS exclusion,
	argMaxIf(live, position, src = 5) AS signed_in, argMaxIf(whose, position, src = 5) AS signed_as, argMaxIf(whose, position, src = 6) AS reported_as
FROM (` + selectTable(1, "assignments", "assigned_at_us", "treatment_no", "version", "''", true) + `
	UNION ALL` + selectTable(2, "exposures", "exposed_at_us", "0", "0", "''", true) + `
	UNION ALL` + selectTable(3, "conflicts", "0", "0", "0", "''", true) + `
	UNION ALL` + selectTable(4, "exclusions", "0", "0", "0", "''", false) + `
	UNION ALL` + selectTable(5, "sign_ins", "0", "0", "0", "person", false) + `
	UNION ALL
	SELECT UUIDStringToNum(holder) AS id, 6 AS src, toInt64(0) AS position, 1 AS live, toInt64(0) AS t, toInt16(0) AS arm, toInt64(0) AS ver, reported AS whose
	FROM xpd_reported
)
GROUP BY id
HAVING assigned OR signed_in`
}

// membersSQL selects each ID with the state of its merged identity (the column person). The column own is 1 for exactly one ID per
// identity, so that identities can be counted. The column mixed marks a unit that was seen in two treatments. An identity has the
// earliest assignment and the earliest exposure of any of its IDs. The column is_first marks the
// ID that the identity's first exposure named.
func (r *session) membersSQL() string {
	return `
SELECT id, id AS person, toUInt8(1) AS own, had AS treatment, had_version AS version, seen AS exposed, conflict AS mixed, exclusion AS excluded, toUInt8(1) AS is_first
FROM xpd_ids
WHERE NOT signed_in AND assigned_at <= ` + microsSQL(r.bounds.AsOf) + `
UNION ALL
SELECT id, UUIDStringToNum(signed_as) AS person, no = 1 AS own, treatment, version, exposed, mixed, excluded, has(first_ids, UUIDNumToString(id)) AS is_first
FROM (
	SELECT signed_as, ids, treatment, version, mixed, excluded,
		arrayReduce('min', seens) AS exposed,
		arrayFilter((n, at) -> at <= exposed, names, seens) AS first_ids
	FROM (
		SELECT signed_as, groupArray(id) AS ids, groupArray(seen) AS seens, max(conflict) AS mixed, max(exclusion) AS excluded,
			groupArray(if(reported_as = '', UUIDNumToString(id), reported_as)) AS names,
			argMinIf(had, (assigned_at, had, had_version), assigned) AS treatment, argMinIf(had_version, (assigned_at, had, had_version), assigned) AS version
		FROM xpd_ids
		WHERE signed_in
		GROUP BY signed_as
		HAVING max(assigned AND assigned_at <= ` + microsSQL(r.bounds.AsOf) + `)
	)
)
ARRAY JOIN ids AS id, arrayEnumerate(ids) AS no`
}

// isCountedSQL returns a condition that is true for the members that the report does not exclude.
func (r *session) isCountedSQL() string {
	if r.bounds.Conflicting {
		return `(excluded = 0)`
	}
	return `(excluded = 0 AND mixed = 0)`
}

// createMemberTables sets r.counts, and creates xpd_exposed with the IDs that the report analyzes. In xpd_exposed, exposed is the
// exposure time, cell encodes the stratum and the treatment (see analysis.CellsPerStratum), and part is 0 until findSegments
// sets it to the unit's segment number.
func (r *session) createMemberTables(ctx context.Context) error {
	cell := `treatment`
	if strata := r.Events.Strata(); len(strata) > 0 {
		cell = fmt.Sprintf(`arrayCount(v -> v <= version, [%s]) * %d + treatment`, joinInts(strata), analysis.CellsPerStratum)
	}
	r.exposed = "xpd_exposed"
	err := r.exec(ctx, createTempTableSQL("xpd_ids", r.idsSQL()), createTempTableSQL("xpd_members", r.membersSQL()),
		`DROP TEMPORARY TABLE xpd_ids`, `DROP TEMPORARY TABLE xpd_reported`, createTempTableSQL(r.exposed, `
SELECT id, person, own, is_first, treatment, version, exposed, toInt16(`+cell+`) AS cell, toUInt8(0) AS part
FROM xpd_members
WHERE `+r.isCountedSQL()+` AND exposed <= `+microsSQL(r.bounds.ExposedUntil)))
	if err != nil {
		return err
	}
	if r.counts, err = r.countMembers(ctx); err != nil {
		return err
	}
	return r.exec(ctx, `DROP TEMPORARY TABLE xpd_members`)
}

// Counts implements analysis.Source.
func (s source) Counts(ctx context.Context) ([]analysis.Count, error) {
	if s.parts != nil {
		return s.r.queryCounts(ctx, `SELECT treatment, version, count(), count(), 0, 0, 0 `+s.fromUnitsSQL())
	}
	return slices.Clone(s.r.counts), nil
}

// countMembers counts the units in xpd_members, including those that the report excludes.
func (r *session) countMembers(ctx context.Context) ([]analysis.Count, error) {
	isCounted, until := r.isCountedSQL(), microsSQL(r.bounds.ExposedUntil)
	late := `0`
	if r.bounds.CountsLateUnits {
		late = `countIf(` + isCounted + ` AND exposed > ` + until + ` AND exposed < ` + itoa(farFuture) + `)`
	}
	return r.queryCounts(ctx, `
SELECT treatment, version, countIf(`+isCounted+`), countIf(`+isCounted+` AND exposed <= `+until+`), `+late+`, countIf(NOT `+isCounted+` AND excluded = 0), countIf(excluded = 1)
FROM xpd_members WHERE own`)
}

// Mature implements analysis.Source. It counts the exposed units whose metric window has ended.
func (s source) Mature(ctx context.Context, window time.Duration) ([]analysis.Count, error) {
	before := s.r.Events.WindowCutoff(window).UnixMicro()
	return s.r.queryCounts(ctx, `SELECT treatment, version, 0, count(), 0, 0, 0 `+s.fromUnitsSQL()+` AND exposed < `+itoa(before))
}

// fromUnitsSQL returns FROM and WHERE clauses with one row for each analyzed unit in the segments of s.
func (s source) fromUnitsSQL() string {
	sql := `FROM ` + s.r.exposed + ` WHERE own`
	if s.parts != nil {
		sql += ` AND part IN (` + joinInts(s.parts) + `)`
	}
	return sql
}

// queryCounts groups sql by treatment and version, and runs it. sql must select the fields of analysis.Count, in their order.
func (r *session) queryCounts(ctx context.Context, sql string) (out []analysis.Count, err error) {
	rows, err := r.queryInts(ctx, sql+` GROUP BY treatment, version`)
	for _, n := range rows {
		out = append(out, analysis.Count{
			Treatment: int16(n[0]), Version: n[1], Assigned: n[2], Exposed: n[3], Late: n[4], Conflicting: n[5], Excluded: n[6], //nolint:gosec // the column is an Int16
		})
	}
	return out, err
}
