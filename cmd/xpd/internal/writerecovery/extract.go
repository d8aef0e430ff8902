package writerecovery

import (
	"context"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/lostwrites"
)

// This file reads the lost rows from a node's old data. Each query returns the columns unit_key, other_key, at and data of the table
// lost_write. In the queries, lost(t) stands for the condition that a lost transaction has written the row t.

// unitSQL describes the unit u, and is null for an erased user.
const unitSQL = `'unit', (SELECT jsonb_build_object('type', u.type, 'id', u.id) WHERE u.key IS NOT NULL)`

// versionHashSQL identifies how the version v of an experiment treats units. A pause, a change of the schedule or of the limit, and an edit
// that affects only the analysis keep the hash.
const versionHashSQL = `md5((v.definition - '{form,name,description,owner,tags,metrics,aa,fixed_horizon,planned_units,expected_units,follow_up_hours,` +
	`significance_level,skip_variance_reduction,keep_attributes,start,end,max_units,accepted_bias,hold}'::text[])::text)`

// runSQL describes the run r of the experiment x, and the optional assignment a with its version v and its treatment t.
const (
	runSQL        = `'experiment', x.key, 'run', r.no, 'run_started_at', r.started_at`
	assignmentSQL = runSQL + `, 'treatment', t.key, 'version', v.version, 'version_hash', ` + versionHashSQL

	joinRunSQL = `
JOIN run r ON r.id = w.run_id JOIN experiment x ON x.id = r.experiment_id LEFT JOIN unit u ON u.key = w.unit_key`
	joinAssignmentSQL = joinRunSQL + `
LEFT JOIN LATERAL (SELECT treatment, version FROM assignment WHERE unit_key = w.assignment_key AND run_id = w.run_id LIMIT 1) a ON true
LEFT JOIN treatment t ON t.experiment_id = x.id AND t.no = a.treatment
LEFT JOIN experiment_version v ON v.experiment_id = x.id AND v.version = a.version`
)

// changesSQL lists the versions and deletions of all definitions, and the decisions about single units. It has no parameters, so that it
// can also describe the current history.
const changesSQL = `
SELECT w.xmin, NULL::uuid AS unit_key, w.at, 'experiment' AS object, x.key, w.version, n.author, n.reason, w.state, w.definition
FROM experiment_version w JOIN experiment x ON x.id = w.experiment_id LEFT JOIN change_note n USING (change_id)
UNION ALL SELECT xmin, NULL, at, kind, key, version, author, reason, NULL, definition FROM target_version
UNION ALL SELECT xmin, NULL, at, 'metric', key, version, author, reason, NULL, definition FROM shared_metric
UNION ALL SELECT xmin, NULL, at, split_part(object, ' ', 1), split_part(object, ' ', 2), NULL, author, reason, 'deleted', NULL FROM definition_deletion
UNION ALL SELECT xmin, unit_key, at, 'exclusion', '', NULL, NULL, reason, NULL, NULL FROM exclusion
UNION ALL SELECT w.xmin, unit_key, at, 'tester', x.key, NULL, NULL, NULL, treatment, NULL FROM forced w JOIN experiment x ON x.id = w.experiment_id`

const extractChangesSQL = `
SELECT u.key, NULL, w.at, jsonb_strip_nulls(to_jsonb(w) - '{xmin,unit_key,definition}'::text[] || jsonb_build_object(` + unitSQL + `, 'biased_experiments', (
		SELECT jsonb_agg(DISTINCT biased) FROM flag_impact i, unnest(i.biases) biased
		WHERE i.biases <> '{}' AND (i.kind, i.key, i.version) = (w.object, w.key, w.version)
	), 'run_started_at', (
		SELECT max(r.started_at) FROM run r JOIN experiment x ON x.id = r.experiment_id WHERE w.object = 'experiment' AND x.key = w.key AND r.started_at <= w.at
	), 'layer', (SELECT l.key FROM layer l JOIN experiment x ON x.layer_id = l.id WHERE w.object = 'experiment' AND x.key = w.key)))
	|| CASE WHEN w.definition IS NULL THEN '{}' ELSE jsonb_build_object('definition', w.definition) END
FROM (` + changesSQL + `) w LEFT JOIN unit u ON u.key = w.unit_key
WHERE lost(w) AND (w.unit_key IS NULL OR u.key IS NOT NULL) ORDER BY w.at`

// A merge counts as earlier than every erasure that its history does not know. is_new_account means that only lost transactions have named the account.
const extractMergesSQL = `
SELECT u.key, p.key, greatest(erased_at(u.key), erased_at(p.key), 'epoch'),
	jsonb_build_object(` + unitSQL + `, 'to', jsonb_build_object('type', p.type, 'id', p.id), 'is_new_account', lost(p))
FROM alias w LEFT JOIN (unit u CROSS JOIN unit p) ON u.key = w.unit_key AND p.key = w.person
WHERE lost(w) AND w.unit_key <> w.person ORDER BY w.person`

// The earliest assignment of a merged identity applies, so that assignment must be stored first.
const extractAssignmentsSQL = `
SELECT u.key, NULL, w.assigned_at, jsonb_build_object(` + unitSQL + `, ` + assignmentSQL + `,
	'assigned_at', w.assigned_at, 'attributes', w.attributes, 'is_imported', w.imported_at IS NOT NULL)
FROM (SELECT *, unit_key AS assignment_key FROM assignment w WHERE lost(w)) w` + joinAssignmentSQL + `
ORDER BY w.assigned_at`

const extractConflictsSQL = `
SELECT u.key, NULL, erased_at(u.key), jsonb_build_object(` + unitSQL + `, ` + runSQL + `, 'overridden', w.overridden, 'imported_at', w.imported_at)
FROM assignment_conflict w` + joinRunSQL + `
WHERE lost(w)`

// An exposure is saved under the ID that the application has named, whose history the variance reduction reads. If a merged
// ID has the assignment, that ID is the other key. An exposure that waits for its assignment may have only the unit's key. That unit is
// not erased, because an erasure deletes such exposures.
const extractExposuresSQL = `
SELECT CASE WHEN w.is_early THEN w.unit_key ELSE u.key END, nullif(w.assignment_key, w.unit_key), w.at,
	jsonb_build_object(` + unitSQL + `, ` + assignmentSQL + `, 'exposed_at', w.at)
FROM (
	SELECT coalesce(reported_key, unit_key) AS unit_key, unit_key AS assignment_key, run_id, exposed_at AS at, false AS is_early FROM exposure w WHERE lost(w)
	UNION ALL
	SELECT coalesce(reported_key, unit_key), unit_key, run_id, first_at, true FROM early_exposure w
	WHERE lost(w) AND NOT EXISTS (SELECT FROM exposure WHERE unit_key = w.unit_key AND run_id = w.run_id)
) w` + joinAssignmentSQL

// extractEventsSQL gives a refund the times of its order's totals, if only lost SQL transactions have reported the order.
const extractEventsSQL = `
SELECT u.key, NULL, least(w.occurred_at, w.created_at), to_jsonb(w) - 'unit_key' || jsonb_build_object(` + unitSQL + `, 'lost_order_times', (
	SELECT jsonb_agg(DISTINCT o.occurred_at) FROM event o
	WHERE w.items_total < 0 AND o.unit_key = w.unit_key AND o.order_id = w.order_id AND o.items_total >= 0
	HAVING bool_and(lost(o) AND (o.is_from_sql IS TRUE OR o.valid_from IS NOT NULL))))
FROM event w LEFT JOIN unit u ON u.key = w.unit_key
WHERE lost(w)`

// extractRows writes the lost rows in the text format of COPY, in the sequence in which they must be stored. It returns their number.
func extractRows(ctx context.Context, conn *pgx.Conn, h lostwrites.History, out io.Writer) (total int64, err error) {
	if _, err := conn.Exec(ctx, `SET statement_timeout = 0; SET jit = off; SET TimeZone = 'UTC'; SET DateStyle = 'ISO'; SET extra_float_digits = 1`); err != nil {
		return 0, err
	}
	expand := strings.NewReplacer("lost(w)", buildLostCondition("w", h), "lost(o)", buildLostCondition("o", h), "lost(p)", buildLostCondition("p", h))
	for _, k := range listKinds() {
		tag, err := conn.PgConn().CopyTo(ctx, out, "COPY (SELECT '"+k.name+"', * FROM ("+expand.Replace(k.extractSQL)+") q (a, b, c, d)) TO STDOUT")
		if err != nil {
			return 0, fmt.Errorf("read the rows of the kind %s: %w", k.name, err)
		}
		total += tag.RowsAffected()
	}
	return total, nil
}

// buildLostCondition returns the SQL for lost(table). A row has only the low 32 bits of its transaction's ID, which age compares correctly.
func buildLostCondition(table string, h lostwrites.History) string {
	const firstNormalID = 3 // age treats lower IDs as infinitely old.
	ids := make([]string, len(h.Unfinished))
	for i, id := range h.Unfinished {
		ids[i] = strconv.FormatUint(id&math.MaxUint32, 10)
	}
	return fmt.Sprintf("(age(%[1]s.xmin) BETWEEN 0 AND (SELECT age('%[2]d'::xid)) OR %[1]s.xmin = ANY ('{%[3]s}'::xid[]))",
		table, max(h.FirstLost&math.MaxUint32, firstNormalID), strings.Join(ids, ","))
}
