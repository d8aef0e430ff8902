package eventsql

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/stats/figure"
)

// checkedUnits is the sample size of the checks for pre-exposure bias and for interactions between experiments.
const checkedUnits = 100_000

// sample restricts s to about size of the run's exposed units. Unit keys are hashes, so the lowest keys are a random
// sample.
func (s Scope) sample(exposed int64, size uint64) Scope {
	if exposed > 0 && uint64(exposed) > size {
		s.maxKey = new([16]byte)
		binary.BigEndian.PutUint64(s.maxKey[:], math.MaxUint64/uint64(exposed)*size)
	}
	return s
}

// Check runs analysis.Check on a sample of the run's exposed units. If events have been archived, a pre-exposure alarm
// that was stored before the archiving still applies.
func (s Scope) Check(ctx context.Context, e experiment.Experiment, exposed int64) (*content.Checks, error) {
	s = s.sample(exposed, checkedUnits)
	checks, err := analysis.Check(ctx, s, e)
	if err != nil {
		return nil, fmt.Errorf("cannot check for pre-exposure bias and interactions: %w", err)
	}
	if checks == nil || checks.Before.Alarm || s.asOf != nil {
		return checks, nil
	}
	var p *float64
	if err := s.Tx.QueryRow(ctx, storedAlarmSQL, s.Run).Scan(&p); err != nil {
		return nil, fmt.Errorf("read the stored pre-exposure bias alarm: %w", err)
	}
	if p != nil {
		checks.Before = content.Check{P: figure.Of(*p), Alarm: true}
	}
	return checks, nil
}

// storedAlarmSQL returns the p-value of a run's stored pre-exposure bias alarm, from the table unlike_run. The result is null
// if there is no such alarm, or if no events are archived.
const storedAlarmSQL = `SELECT min(p) FROM unlike_run WHERE run_id = $1 AND EXISTS (SELECT FROM moved_month WHERE events > 0)`

// StoreAlarm stores the pre-exposure bias alarm of a run, if there is one. It is called before the events that show the
// bias are archived.
func (s Scope) StoreAlarm(ctx context.Context, e experiment.Experiment) error {
	var exposed int64
	if err := s.Tx.QueryRow(ctx, `SELECT count(*) FROM exposure WHERE run_id = $1`, s.Run).Scan(&exposed); err != nil {
		return err
	}
	weights, err := s.Weights(ctx, e.ID)
	if err != nil {
		return err
	}
	checks, err := s.Stratified(analysis.StrataOf(e, weights)).Check(ctx, e, exposed)
	if err != nil || checks == nil {
		return err
	}
	_, err = s.Tx.Exec(ctx, `INSERT INTO unlike_run SELECT $1, $2 WHERE $3 ON CONFLICT DO NOTHING`, s.Run, checks.Before.P.Value, checks.Before.Alarm)
	return err
}

// Before implements analysis.CheckSource. It returns a Source whose metrics count the events before each unit's exposure.
func (s Scope) Before() analysis.Source {
	s.preExposure = true
	return s
}

// concurrentRunsSQL lists the runs of other layers that were running or paused between the start of the run $1 and the time $2.
const concurrentRunsSQL = `
SELECT DISTINCT r.id, e.key, e.id AS experiment, r.started_at
FROM run own
JOIN experiment mine ON mine.id = own.experiment_id
JOIN experiment e ON e.layer_id <> mine.layer_id
CROSS JOIN LATERAL (SELECT state, at, lead(at) OVER (ORDER BY version) AS until FROM experiment_version WHERE experiment_id = e.id) v
CROSS JOIN LATERAL (SELECT id, started_at FROM run WHERE experiment_id = e.id AND started_at <= v.at ORDER BY no DESC LIMIT 1) r
WHERE own.id = $1 AND v.state IN ('running', 'paused') AND v.at <= $2 AND coalesce(v.until, 'infinity') > own.started_at`

// concurrentRuns describes the runs that overlap with a run in time.
type concurrentRuns struct {
	ids  []int32
	keys map[int32]string // experiment keys by run ID

	// A stratum is a period between two changes of the treatment weights. These parallel slices have an entry for each
	// stratum except a run's first: the run's ID, and the version with which the stratum begins.
	stratumRuns     []int32
	stratumVersions []int64
}

func listConcurrentRuns(ctx context.Context, s Scope) (concurrentRuns, error) {
	type run struct {
		ID, Experiment int32
		Key            string
		StartedAt      time.Time
	}
	out := concurrentRuns{keys: map[int32]string{}}
	runs, err := Collect[run](ctx, &Query{s.Tx, []any{s.Run, s.Horizon}}, "list the concurrent runs of other experiments", concurrentRunsSQL)
	for _, r := range runs {
		weights, err := s.Weights(ctx, r.Experiment)
		if err != nil {
			return out, err
		}
		out.ids, out.keys[r.ID] = append(out.ids, r.ID), r.Key
		for _, version := range analysis.StrataOf(experiment.Experiment{Version: math.MaxInt64, Run: &experiment.Run{StartedAt: r.StartedAt}}, weights) {
			out.stratumRuns, out.stratumVersions = append(out.stratumRuns, r.ID), append(out.stratumVersions, version)
		}
	}
	return out, err
}

// Overlaps implements analysis.CheckSource. It aggregates m by the treatments that the units have in concurrent runs.
func (s Scope) Overlaps(ctx context.Context, m experiment.Metric) ([]analysis.Overlap, error) {
	runs, err := listConcurrentRuns(ctx, s)
	if err != nil || len(runs.ids) == 0 {
		return nil, err
	}
	counts, err := countOverlapUnits(ctx, s, m, runs)
	if err != nil || len(counts) == 0 {
		return nil, err
	}
	q := s.Query()
	type overlapSums struct {
		analysis.SumsRow
		Other
	}
	sql := SumsSQL(joinConcurrentRunsSQL(q, s, UnitsSQL(q, s, m), runs), CapSQL(q, analysis.FixedCaps(m)), m, otherColumns)
	rows, err := Collect[overlapSums](ctx, q, "aggregate the metric by the treatments of concurrent runs", sql)
	var out []analysis.Overlap
	indexByCell := map[Other]int{}
	for _, c := range counts {
		if _, ok := indexByCell[c.Other]; !ok {
			indexByCell[c.Other] = len(out)
			out = append(out, analysis.Overlap{Experiment: runs.keys[c.OtherRun], Run: c.OtherRun, Stratum: int(c.OtherCell) / analysis.CellsPerStratum})
		}
		out[indexByCell[c.Other]].Counts = append(out[indexByCell[c.Other]].Counts, c.Count)
	}
	for _, r := range rows {
		if i, ok := indexByCell[r.Other]; ok {
			out[i].Rows = append(out[i].Rows, r.SumsRow)
		}
	}
	return out, err
}

// Other identifies a cell of another run. A cell is one treatment within one period of constant treatment weights.
type Other struct {
	OtherRun  int32
	OtherCell int16
}

const otherColumns = "other_run, other_cell, "

// joinConcurrentRunsSQL repeats each row of units once for each concurrent run in which the unit is enrolled, and adds
// that run and the unit's cell in it. A merged identity has the earliest treatment of any of its IDs.
func joinConcurrentRunsSQL(q *Query, s Scope, units string, runs concurrentRuns) string {
	cell, assignment, runIDs := `o.treatment`, tablesAsOf(s.asOf).assignment, q.Arg(runs.ids, "integer[]")
	if runs.stratumVersions != nil {
		cell = `(o.treatment + ` + strconv.Itoa(analysis.CellsPerStratum) + ` * (
		SELECT count(*) FROM unnest(` + q.Arg(runs.stratumRuns, "integer[]") + `, ` + q.Arg(runs.stratumVersions, "bigint[]") + `) stratum (run_id, begins)
		WHERE stratum.run_id = o.run_id AND begins <= o.version))::smallint`
	}
	join := `JOIN ` + assignment + ` o ON o.unit_key = unit.unit_key AND o.run_id = ANY (` + runIDs + `)`
	if s.Aliased {
		join = `CROSS JOIN LATERAL (
		SELECT DISTINCT ON (run_id) run_id, treatment, version FROM ` + assignment + ` o
		WHERE o.unit_key = ANY (ARRAY(SELECT m.unit_key FROM alias m WHERE m.person = unit.unit_key) || unit.unit_key) AND run_id = ANY (` + runIDs + `)
		ORDER BY run_id, assigned_at, treatment
	) o`
	}
	return `
	SELECT unit.*, o.run_id AS other_run, ` + cell + ` AS other_cell
	FROM (` + units + `) unit
	` + join
}

type overlapCount struct {
	analysis.Count
	Other
}

// countOverlapUnits counts the units that m includes, grouped by their cells in the concurrent runs.
func countOverlapUnits(ctx context.Context, s Scope, m experiment.Metric, runs concurrentRuns) ([]overlapCount, error) {
	q, pop := s.Query(), s.population()
	var from string
	if analysis.WaitsForWindow(m) {
		_, from = matureSQL(q, s, analysis.Hours(m.Window.ToHours))
	} else {
		from = `FROM ` + pop.assigned + ` AND x.exposed_at IS NOT NULL` + countedUnitsSQL(q, s, pop)
	}
	return Collect[overlapCount](ctx, q, "count units by the treatments of concurrent runs", `
SELECT `+otherColumns+`treatment, version, count(*) AS exposed
FROM (`+joinConcurrentRunsSQL(q, s, `SELECT a.unit_key, a.treatment, a.version `+from, runs)+`) shared
GROUP BY 1, 2, 3, 4
ORDER BY 1, 2`)
}

// Overridden counts the units that are excluded because they were shown the value of another experiment.
func (s Scope) Overridden(ctx context.Context) (n int64, err error) {
	q := s.Query()
	sql := `
SELECT count(DISTINCT coalesce(m.person, c.unit_key))
FROM assignment_conflict c
LEFT JOIN alias m USING (unit_key)
WHERE c.run_id = $1 AND c.overridden AND coalesce(m.person, c.unit_key) NOT IN (` + s.population().excluded + `)`
	if err := s.Tx.QueryRow(ctx, sql, q.Args...).Scan(&n); err != nil {
		return 0, fmt.Errorf("count the units whose parameter values another experiment overrode: %w", err)
	}
	return n, nil
}
