package pgstore

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore/internal/tables"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/words"
)

// enrolledIDs counts the IDs that a list edit adds or removes and that are enrolled, by the key of each running or paused experiment
// that uses the segment. It has no entry with the count 0. A nil map means that the IDs were not counted, so the edit may touch any
// experiment.
type enrolledIDs map[string]int64

// touches reports whether the edit may have added or removed a unit that was enrolled in the experiment.
func (e enrolledIDs) touches(experimentKey string) bool { return e == nil || e[experimentKey] > 0 }

// classify corrects the effect of the list edit among changes, which experiment.SegmentChanges assumes to be a bias.
func (e enrolledIDs) classify(changes []experiment.Change) []experiment.Change {
	i := slices.IndexFunc(changes, func(c experiment.Change) bool { return c.Field == "units" })
	if i < 0 || e == nil {
		return changes
	}
	if len(e) == 0 {
		changes[i].Effect, changes[i].Why = experiment.EffectNewUnits, "no added or removed ID is enrolled in an experiment that uses the segment, so all results stay valid"
		return changes
	}
	var counts []string
	for _, key := range slices.Sorted(maps.Keys(e)) {
		counts = append(counts, words.CountNoun(e[key], "ID")+" in "+key)
	}
	changes[i].Why = fmt.Sprintf("the edit adds or removes enrolled units (%s), so those experiments would mix two audiences and lose their verdicts: start new runs",
		words.ShortList(counts))
	return changes
}

// countEnrolledIDsSQL compares the list $1 with the IDs $2, and counts the differing IDs that are enrolled in each of the runs $3.
// An ID is also enrolled through any other ID of its merged identity. Manually excluded units do not count, as in reports.
const countEnrolledIDsSQL = `
WITH changed AS (
	SELECT unit_key
	FROM unnest($2::uuid[]) AS given (unit_key)
	FULL JOIN (SELECT unit_key FROM segment_unit WHERE list = $1) listed USING (unit_key)
	WHERE given.unit_key IS NULL OR listed.unit_key IS NULL
), merged AS (
	SELECT c.unit_key AS listed, coalesce(other.unit_key, c.unit_key) AS unit_key
	FROM changed c
	LEFT JOIN alias own USING (unit_key)
	LEFT JOIN alias other ON other.person = own.person
)
SELECT e.key, count(DISTINCT m.listed)
FROM merged m
JOIN assignment a ON a.unit_key = m.unit_key AND a.run_id = ANY ($3::int4[])
JOIN experiment e ON e.run_id = a.run_id
WHERE NOT EXISTS (SELECT FROM merged same JOIN exclusion x USING (unit_key) WHERE same.listed = m.listed)
GROUP BY e.key`

// countEnrolledIDs returns how many enrolled units would enter or leave the list of g if units replaced it. It returns nil if counting
// takes too long.
func (s *Store) countEnrolledIDs(ctx context.Context, g experiment.Segment, units []experiment.UnitKey) (counts enrolledIDs, err error) {
	keys := make([][16]byte, len(units))
	for i, u := range units {
		keys[i] = u
	}
	err = pgtx.Read(ctx, s.db, func(ctx context.Context, tx pgx.Tx) error {
		d, err := readDefinitions(ctx, tx)
		d.Compile, counts = s.compiler.rule, enrolledIDs{}
		runs := findRunsUsingSegment(d, g.Key)
		if err != nil || runs == nil {
			return err
		}
		if _, err := tx.Exec(ctx, limitCountSQL); err != nil {
			return err
		}
		rows, _ := tx.Query(ctx, countEnrolledIDsSQL, g.List, keys, runs) //nolint:rowserrcheck // ForEachRow checks the error
		var key string
		var count int64
		_, err = pgx.ForEachRow(rows, []any{&key, &count}, func() error {
			counts[key] = count
			return nil
		})
		return err
	})
	if tables.HasCode(err, pgerrcode.QueryCanceled) && ctx.Err() == nil {
		return nil, nil //nolint:nilnil // nil means that the IDs were not counted
	}
	return counts, err
}

// findRunsUsingSegment returns the IDs of the running and paused runs whose enrollment depends on a segment: through the targeting
// rule, or through a flag's rule that precedes the experiment.
func findRunsUsingSegment(d experiment.Definitions, segment string) (runs []int32) {
	usesSegment := func(rule string) bool {
		return slices.Contains(d.Asked(experiment.Experiment{Definition: experiment.Definition{Eligible: rule}}).Segments, segment)
	}
	for _, e := range d.Experiments {
		excludesBySegment := func(f experiment.FeatureFlag) bool {
			position := slices.IndexFunc(f.Rules, func(r experiment.FlagRule) bool { return r.Experiment == e.Key })
			return slices.ContainsFunc(f.Rules[:max(position, 0)], func(r experiment.FlagRule) bool { return usesSegment(r.When) })
		}
		if e.State.Live() && (usesSegment(e.Eligible) || slices.ContainsFunc(d.Flags, excludesBySegment)) {
			runs = append(runs, e.Run.ID)
		}
	}
	return runs
}
