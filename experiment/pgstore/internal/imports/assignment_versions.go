package imports

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// Reports compare units only with units that were assigned under the same weights. An imported row that is dated during the run therefore
// gets an experiment version of its time.

const (
	// withPeriodsSQL defines the periods in which the run $1 had constant weights. The last period has no until and no next_version.
	withPeriodsSQL = `
WITH weights AS (
	SELECT v.version, v.at, jsonb_path_query_array(v.definition, '$.treatments[*].weight') AS weights, v.definition -> 'treatments' AS treatments
	FROM run r JOIN experiment_version v ON v.experiment_id = r.experiment_id AND v.at >= r.started_at
	WHERE r.id = $1
), period AS MATERIALIZED (
	SELECT version, at, lead(at) OVER (ORDER BY version) AS until, lead(version) OVER (ORDER BY version) AS next_version,
		ARRAY(SELECT (t ->> 'no')::smallint FROM jsonb_array_elements(treatments) t WHERE (t ->> 'weight')::bigint > 0) AS open_treatments
	FROM (SELECT *, lag(weights) OVER (ORDER BY version) AS previous FROM weights) w
	WHERE weights IS DISTINCT FROM previous
)`

	// versionAtSQL is the version of the assignment a if it dates from i.at. The assignment keeps a.version, unless i.at is in another period,
	// in which the treatment had traffic.
	versionAtSQL = `coalesce((
	SELECT min(p.version) FROM period p
	WHERE p.at <= i.at AND (i.at < p.until) IS NOT FALSE AND a.treatment = ANY (p.open_treatments)
		AND (a.version < p.version OR a.version >= p.next_version)), a.version)`
)

// hasWeightChanges reports whether the rows of the import can get different versions.
func (im *assignmentImport) hasWeightChanges(ctx context.Context, tx pgx.Tx) (has bool, err error) {
	if err := tx.QueryRow(ctx, withPeriodsSQL+` SELECT count(*) > 1 FROM period`, *im.target.RunID).Scan(&has); err != nil {
		return false, fmt.Errorf("cannot read the weights of the run: %w", err)
	}
	return has, nil
}
