package eventsql

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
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
	s = s.sample(exposed, checkedUnits).Unadjusted()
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
const storedAlarmSQL = `SELECT min(p) FROM unlike_run WHERE run_id = $1 AND EXISTS (SELECT FROM incomplete_month)`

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
	ids    []int32
	keys   map[int32]string          // experiment keys by run ID
	strata map[int32]analysis.Strata // by run ID
}

func listConcurrentRuns(ctx context.Context, s Scope) (concurrentRuns, error) {
	type run struct {
		ID, Experiment int32
		Key            string
		StartedAt      time.Time
	}
	out := concurrentRuns{keys: map[int32]string{}, strata: map[int32]analysis.Strata{}}
	runs, err := collect[run](ctx, s.postgresQuery(s.Run, s.Horizon), "list the concurrent runs of other experiments", concurrentRunsSQL)
	for _, r := range runs {
		weights, err := s.Weights(ctx, r.Experiment)
		if err != nil {
			return out, err
		}
		out.ids, out.keys[r.ID] = append(out.ids, r.ID), r.Key
		out.strata[r.ID] = analysis.StrataOf(experiment.Experiment{Version: math.MaxInt64, Run: &experiment.Run{StartedAt: r.StartedAt}}, weights)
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
	if s, err = s.withFixedPoint(ctx, m); err != nil {
		return nil, err
	}
	q, caps := s.query(), analysis.FixedCaps(m)
	rows, err := s.readSums(ctx, q, sumsSQL(q, s, joinConcurrentRunsSQL(q, s, unitsSQL(q, s, m), runs), m, caps, otherColumns))
	if err != nil {
		return nil, err
	}
	var out []analysis.Overlap
	for i, c := range counts {
		if i == 0 || c.OtherRunCell != counts[i-1].OtherRunCell {
			t := s.newTotals(m, caps)
			if err := t.add(rows, func(r *partialSums) bool { return r.OtherRunCell == c.OtherRunCell }); err != nil {
				return nil, err
			}
			out = append(out, analysis.Overlap{Experiment: runs.keys[c.OtherRun], Run: c.OtherRun, Stratum: int(c.OtherCell) / analysis.CellsPerStratum, Rows: t.rows()})
		}
		out[len(out)-1].Counts = append(out[len(out)-1].Counts, c.Count)
	}
	return out, nil
}

// OtherRunCell identifies a cell of another run. A cell is one treatment within one period of constant treatment weights.
type OtherRunCell struct {
	OtherRun  int32
	OtherCell int16
}

const otherColumns = "other_run, other_cell, "

// joinConcurrentRunsSQL repeats each row of units once for each concurrent run in which the unit is enrolled, and adds
// that run and the unit's cell in it. A merged identity has the earliest treatment of any of its IDs.
func joinConcurrentRunsSQL(q *Query, s Scope, units string, runs concurrentRuns) string {
	cell, assignment, isConcurrent := `o.treatment`, s.tables(q).assignment, inSQL(q, `o.run_id`, runs.ids, "integer")
	for _, run := range runs.ids {
		if strata := runs.strata[run]; len(strata) > 0 {
			cell = `CASE o.run_id WHEN ` + q.Arg(run, "integer") + ` THEN ` + cellSQL(q, strata, "o") + ` ELSE ` + cell + ` END`
		}
	}
	join := `JOIN ` + assignment + ` o ON o.unit_key = unit.unit_key AND ` + isConcurrent
	switch {
	case s.Aliased && q.duck != nil:
		join = `JOIN ` + firstAssignmentsSQL(q, s, isConcurrent) + ` o USING (unit_key)`
	case s.Aliased: // The same join with index lookups.
		join = `CROSS JOIN LATERAL (
		SELECT DISTINCT ON (run_id) run_id, treatment, version FROM ` + assignment + ` o
		WHERE o.unit_key = ANY (ARRAY(SELECT m.unit_key FROM alias m WHERE m.person = unit.unit_key) || unit.unit_key) AND ` + isConcurrent + `
		ORDER BY run_id, assigned_at, treatment, version
	) o`
	}
	return `
	SELECT unit.*, o.run_id AS other_run, ` + cell + ` AS other_cell
	FROM (` + units + `) unit
	` + join
}

type overlapCount struct {
	analysis.Count
	OtherRunCell
}

// countOverlapUnits counts the units that m includes, grouped by their cells in the concurrent runs.
func countOverlapUnits(ctx context.Context, s Scope, m experiment.Metric, runs concurrentRuns) ([]overlapCount, error) {
	q := s.query()
	from := fromExposedSQL(q, s)
	if m.Window != nil {
		from += isMatureSQL(q, s, analysis.Hours(m.Window.ToHours))
	}
	return collect[overlapCount](ctx, q, "count units by the treatments of concurrent runs", `
SELECT `+otherColumns+`treatment, version, count(*) AS exposed
FROM (`+joinConcurrentRunsSQL(q, s, `SELECT a.unit_key, a.treatment, a.version `+from, runs)+`) shared
GROUP BY 1, 2, 3, 4
ORDER BY 1, 2`)
}

// Overridden counts the units that are excluded because they were shown the value of another experiment.
func (s Scope) Overridden(ctx context.Context) (n int64, err error) {
	sql := `
SELECT count(DISTINCT coalesce(m.person, c.unit_key))
FROM assignment_conflict c
LEFT JOIN alias m USING (unit_key)
WHERE c.run_id = $1 AND c.overridden AND coalesce(m.person, c.unit_key) NOT IN (` + excludedSQL(s) + `)`
	if err := s.Tx.QueryRow(ctx, sql, s.Run).Scan(&n); err != nil {
		return 0, fmt.Errorf("count the units whose parameter values another experiment overrode: %w", err)
	}
	return n, nil
}
