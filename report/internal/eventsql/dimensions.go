package eventsql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/ordertable"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// dimension gives each unit the value by which a breakdown groups the unit.
type dimension struct {
	name     string
	sources  []valueSource // The first source that has a value for the unit applies.
	fallback string        // the value of a unit for which no source has one
}

// valueSource has the queries for one origin of values. Each query selects the columns unit_key and value, with at most one row for a unit.
type valueSource struct {
	values func(q *Query, s Scope) string
	// isLate selects whether the value became known only after the exposure, or with an event of one of the types outcomes.
	isLate func(q *Query, s Scope, outcomes []string) string
}

// joinSQL returns the joins that follow a FROM item with the column unit_key, and an expression for the value. no distinguishes the dimensions
// of one statement.
func (d dimension) joinSQL(no int, query func(valueSource) string) (value, joins string) {
	var values []string
	for i, source := range d.sources {
		name := fmt.Sprintf("source%d_%d", no, i)
		values, joins = append(values, name+`.value`), joins+`
	LEFT JOIN (`+query(source)+`
	) `+name+` USING (unit_key)`
	}
	return `coalesce(` + strings.Join(values, ", ") + `)`, joins
}

// Keeping returns a copy of s whose breakdowns use the attributes that e keeps with its assignments.
func (s Scope) Keeping(e experiment.Experiment) Scope {
	s.keptAttributes = e.KeepAttributes
	return s
}

// findDimensions returns the dimensions in content.Settings.By.
func (s Scope) findDimensions(ctx context.Context, by string) (dimensions []dimension, err error) {
	for _, name := range content.SplitDimensions(by) {
		d := dimension{name: name}
		if key, isExperiment := strings.CutPrefix(name, content.ExperimentPrefix); isExperiment {
			d.sources, err = s.findOtherTreatments(ctx, key)
		} else if name == content.ReturningDimension {
			d.sources, d.fallback = []valueSource{returningSource()}, "new"
		} else {
			d.sources, err = s.findPropertySources(ctx, name)
		}
		if err != nil {
			return nil, err
		}
		dimensions = append(dimensions, d)
	}
	return dimensions, nil
}

// rejectUnknown returns an *experiment.InvalidError if no unit has a value of another experiment or of one of two dimensions. Package analysis
// rejects a single unknown property, for every database.
func (s Scope) rejectUnknown(ctx context.Context, by string) error {
	if !strings.ContainsAny(by, ",:") {
		return nil
	}
	dimensions, err := s.findDimensions(ctx, by)
	for _, d := range dimensions {
		q := s.query()
		found, err := collectOne[struct{ Known, Units int64 }](ctx, q, "look for values of the dimension", `
SELECT count(*) FILTER (WHERE value <> '') AS known, count(*) AS units FROM (`+segmentsSQL(q, s, []dimension{d})+`) unit`)
		switch {
		case err != nil:
			return err
		case found.Known > 0:
		case strings.HasPrefix(d.name, content.ExperimentPrefix):
			return analysis.Invalid("by", "no exposed unit has a treatment in the %s: choose an experiment with the same unit type that ran at the same time",
				strings.Replace(d.name, ":", " ", 1))
		default:
			return analysis.Invalid("by", analysis.UnknownProperty+" %q", d.name)
		}
	}
	return err
}

// findPropertySources returns the sources for a name: the attribute that was kept with the assignment, the events' property, and then the
// attribute from feeds (scheduled imports), including attributes that arrived after the run. An attribute from before the exposure wins against a later event.
func (s Scope) findPropertySources(ctx context.Context, name string) (sources []valueSource, err error) {
	if slices.Contains(s.keptAttributes, name) {
		sources = append(sources, keptAttributeSource(name))
	}
	ofEvents := func(s Scope) Scope { return s }
	ofAttributes := func(s Scope) Scope {
		s.events, s.until = attributesAsEventsSQL, nil
		return s
	}
	if isFed, err := IsAttribute(ctx, s.View, name); !isFed {
		return append(sources, propertySource(name, ofEvents, "")), err
	}
	for _, when := range []string{` AND known_at <= exposed`, ""} {
		sources = append(sources, propertySource(name, ofEvents, when), propertySource(name, ofAttributes, when))
	}
	return sources, nil
}

// attributesAsEventsSQL presents the stored attributes as if they were event properties, so that it can replace the event table.
// A row has all of a unit's attributes, and applies until replaced_at.
const attributesAsEventsSQL = `(SELECT unit_key, since AS occurred_at, since AS received_at, attributes AS properties,
	NULL::smallint AS sender, NULL::text AS order_id, '' AS type,
	lead(since) OVER (PARTITION BY unit_key ORDER BY since) AS replaced_at FROM unit_attribute)`

// propertySource uses a unit's last value of a property before the exposure, which no treatment can have changed, or else the first value
// after the exposure. An outcome is treated as after the exposure, even if its timestamp is shortly before. adapt chooses the events,
// and when is an AND condition on their times, or "".
func propertySource(name string, adapt func(Scope) Scope, when string) valueSource {
	return valueSource{
		values: func(q *Query, s Scope) string { // DISTINCT ON is slow in DuckDB, so the events are first reduced to one row for each value.
			seen := q.shared(`
			SELECT unit_key, value, known_at > exposed AS is_after,
				min(` + q.differenceSQL(`greatest(known_at, exposed)`, `least(known_at, exposed)`) + `) AS distance
			FROM (` + propertyValuesSQL(q, adapt(s), name) + `) e
			WHERE value <> ''` + when + `
			GROUP BY 1, 2, 3`)
			return `
		SELECT DISTINCT ON (unit_key) unit_key, value FROM ` + seen + ` seen
		ORDER BY unit_key, is_after, distance, value`
		},
		isLate: func(q *Query, s Scope, outcomes []string) string {
			isOutcome := inSQL(q, `type`, outcomes, "text") + ` AND known_at >= exposed - ` + q.Arg(s.tolerance, "interval")
			return `
		SELECT unit_key, bool_and(known_at > exposed OR ` + isOutcome + `) AS value
		FROM (` + propertyValuesSQL(q, adapt(s), name) + `) seen
		WHERE value <> ''` + when + `
		GROUP BY unit_key`
		},
	}
}

// earlySource returns a source whose values are always known before the exposure.
func earlySource(values func(q *Query, s Scope) string) valueSource {
	return valueSource{values, func(q *Query, s Scope, _ []string) string {
		return `SELECT unit_key, false AS value FROM (` + values(q, s) + `) known`
	}}
}

// keptAttributeSource uses the attribute of a unit's earliest assignment that has the attribute and precedes the exposure.
func keptAttributeSource(name string) valueSource {
	return earlySource(func(q *Query, s Scope) string {
		distinct, order := "", ""
		if s.Aliased {
			distinct, order = `DISTINCT ON (a.unit_key) `, ` ORDER BY a.unit_key, e.assigned_at, value`
		}
		return `
		SELECT ` + distinct + `a.unit_key, ` + q.propertySQL(name) + ` AS value
		FROM (SELECT unit_key, assigned_at, attributes AS properties FROM assignment WHERE run_id = $1) e JOIN ` + exposedIDsSQL(q, s) + ` a ON a.id = e.unit_key
		WHERE e.assigned_at <= a.exposed AND ` + q.hasValueSQL(name) + ` AND ` + q.propertySQL(name) + ` <> ''` + order
	})
}

// returningSource uses only the ID of the first exposure, and orders only from the time at which they became the unit's orders, because the
// treatment can cause a sign-in that brings an earlier history. For the same reason, an order that moves away after the exposure still counts.
// Events in analysis.HistoryGap may belong to the visit of the exposure.
func returningSource() valueSource {
	return earlySource(func(q *Query, s Scope) string {
		return `
		SELECT DISTINCT unit_key, 'returning' AS value FROM (` + exposedEventsSQL(q, s, eventFilter{isBaseline: true}, "") + `
			AND (e.type NOT LIKE '(%' OR e.type = '` + ordertable.MovedType + `' AND e.valid_until > a.exposed)
			AND ` + effectiveTimeSQL + ` < a.exposed + ` + q.Arg(-analysis.HistoryGap, "interval") + `) earlier`
	})
}

// otherRunsSQL selects the runs of the experiment $1 that were current between the start of the run $3 and the time $2, or else its first run,
// with the keys of the treatments.
const otherRunsSQL = `
SELECT r.id, r.no, ARRAY(SELECT key FROM treatment WHERE experiment_id = e.id ORDER BY no) AS treatments
FROM run own, experiment e JOIN run r ON r.experiment_id = e.id
WHERE own.id = $3 AND e.key = $1 AND e.id <> own.experiment_id AND (r.started_at <= $2 OR r.no = 1)
	AND NOT EXISTS (SELECT FROM run later WHERE later.experiment_id = e.id AND later.no > r.no AND later.started_at <= own.started_at)
ORDER BY r.no`

type otherRun struct {
	ID, No     int32
	Treatments []string // Treatments are numbered from 0, without gaps.
}

// treatmentNameSQL names the treatment of the assignment o. Each run has its own randomization, so the name includes the run if there are several.
func treatmentNameSQL(q *Query, runs []otherRun) string {
	var branches []string
	for _, run := range runs {
		for no, name := range run.Treatments {
			if len(runs) > 1 {
				name += fmt.Sprintf(" (run %d)", run.No)
			}
			branches = append(branches, fmt.Sprintf(`WHEN o.run_id = %d AND o.treatment = %d THEN %s`, run.ID, no, q.Arg(name, "text")))
		}
	}
	return `CASE ` + strings.Join(branches, " ") + ` END`
}

// findOtherTreatments returns the source for the units' earliest treatments in another experiment.
func (s Scope) findOtherTreatments(ctx context.Context, key string) ([]valueSource, error) {
	runs, err := collect[otherRun](ctx, s.postgresQuery(key, s.Horizon, s.Run), fmt.Sprintf("find the runs of the experiment %q", key), otherRunsSQL)
	if err != nil {
		return nil, err
	} else if len(runs) == 0 {
		return nil, analysis.Invalid("by", "there is no other experiment %q that has run: write %sKEY with the key of such an experiment", key, content.ExperimentPrefix)
	}
	var ids []int32
	for _, run := range runs {
		ids = append(ids, run.ID)
	}
	selectFirst := func(q *Query, s Scope, value string) string {
		return `
		SELECT DISTINCT ON (a.unit_key) a.unit_key, ` + value + ` AS value
		FROM ` + s.tables(q).assignment + ` o JOIN ` + exposedIDsSQL(q, s) + ` a ON a.id = o.unit_key
		WHERE ` + inSQL(q, `o.run_id`, ids, "integer") + ` AND NOT (` + isAfterCutoffSQL(q, s, `o.assigned_at`) + `)
		ORDER BY a.unit_key, o.run_id, o.assigned_at, o.treatment`
	}
	return []valueSource{{
		values: func(q *Query, s Scope) string { return selectFirst(q, s, treatmentNameSQL(q, runs)) },
		isLate: func(q *Query, s Scope, _ []string) string {
			return selectFirst(q, s, `o.assigned_at > a.exposed + `+q.Arg(content.DefaultTolerance, "interval"))
		},
	}}, nil
}
