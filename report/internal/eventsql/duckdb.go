package eventsql

import (
	"context"

	"github.com/xpd-platform/xpd/internal/engine"
	"github.com/xpd-platform/xpd/report/internal/columnar"
)

// This file has the few statements that only DuckDB runs.

// firstAssignmentsSQL returns a FROM item with each merged identity's earliest assignment in the runs that a condition on o selects.
func firstAssignmentsSQL(q *Query, s Scope, condition string) string {
	return q.shared(`
		SELECT DISTINCT ON (a.unit_key, run_id) a.unit_key, run_id, o.treatment, version
		FROM ` + s.tables(q).assignment + ` o JOIN ` + exposedIDsSQL(q, s) + ` a ON a.id = o.unit_key
		WHERE ` + condition + `
		ORDER BY a.unit_key, run_id, assigned_at, o.treatment, version`)
}

// uploadGroups copies the result of domainGroupsSQL to the table domain_unit. Bucketing needs the units' IDs, which only PostgreSQL has.
func (s Scope) uploadGroups(ctx context.Context, groups string) error {
	if err := s.duck.Exec(ctx, `CREATE TEMP TABLE domain_unit (key UUID, treatment BIGINT)`); err != nil {
		return err
	}
	if _, err := s.Tx.Exec(ctx, `DECLARE domain_unit NO SCROLL CURSOR FOR `+groups); err != nil {
		return err
	}
	for {
		rows, err := columnar.ReadRows(ctx, s.Tx, []engine.Type{engine.UUID, engine.Integer}, `FETCH 20000 FROM domain_unit`)
		if err != nil || rows.Count == 0 {
			return err
		}
		if err := s.duck.Insert(ctx, "domain_unit", rows); err != nil {
			return err
		}
	}
}

func (s Scope) listAllTypes(ctx context.Context) (types []string, err error) {
	rows, err := collectOnce[struct{ Type string }](ctx, s, s.query(), "list the event types", `SELECT DISTINCT type FROM event WHERE type NOT LIKE '(%'`)
	for _, r := range rows {
		types = append(types, r.Type)
	}
	return types, err
}
