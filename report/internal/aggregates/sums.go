package aggregates

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/stats"
)

// Sums reads the incremental aggregates of a run, or of one of its segments or days. It implements analysis.Source.
type Sums struct {
	events  eventsql.Scope  // the same units on raw events, for metrics without aggregates
	Through time.Time       // the aggregates include everything committed before this time
	Offset  *pipeline.Place // the export offset that matches the aggregates exactly; nil if there is none

	property string   // the property of the segment; empty means all units
	values   []string // the property's values in the segment
	day      int      // day after exposure, counted from 1; 0 means all days

	EventsArchived bool                // the raw events were archived, and the aggregates are final (see Freeze)
	spec           aggregateSpec       // the metrics and the breakdown for which the aggregates were computed
	defined        []experiment.Metric // the experiment's current metric definitions
}

// Read returns the aggregates of e's run, or nil if they cannot serve these settings and the caller must read raw
// events. It returns an *experiment.InvalidError if those raw events have been archived.
func Read(ctx context.Context, v eventsql.View, e experiment.Experiment, strata analysis.Strata, settings content.Settings) (*Sums, error) {
	k := Sums{defined: analysis.MetricsOf(e)}
	var storedSpec string
	var frozen bool
	err := v.Tx.QueryRow(ctx, `SELECT scope, through, frozen FROM kept_run WHERE run_id = $1`, e.Run.ID).Scan(&storedSpec, &k.Through, &frozen)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, checkEventsPresent(ctx, v, e)
	} else if err != nil {
		return nil, fmt.Errorf("read the state of the run's incremental aggregates: %w", err)
	}
	if k.spec, err = parseSpec(storedSpec); err != nil {
		return nil, err
	}
	k.events = eventsql.NewScope(v, *e.Run, settings, k.Through).Stratified(k.spec.Strata)
	if frozen {
		return k.readFrozen(ctx, e, settings)
	}
	wanted := newSpec(e, k.spec.breakdown)
	wanted.Strata = strata
	if k.spec.Form > 1 && k.spec.Form < currentFormat { // older aggregates stay in use until the Keeper's node is upgraded and rebuilds them
		wanted.Form = k.spec.Form
	}
	wantedSpec, err := wanted.encode()
	if err != nil {
		return nil, err
	}
	lacksBreakdown := settings.By != "" && !slices.Contains(k.spec.By, settings.By) || settings.Days > k.spec.Days
	if storedSpec != wantedSpec || unsupportedSetting(settings) != "" || lacksBreakdown {
		return nil, checkEventsPresent(ctx, v, e)
	}
	if v.Offset != nil {
		k.Offset, err = readOffset(ctx, v.Tx, k.Through)
	}
	return &k, err
}

// Metrics returns the metrics that the aggregates cover. For a frozen run, these are the metrics at the time of
// freezing.
func (k *Sums) Metrics() []experiment.Metric {
	out := slices.Clone(k.spec.Metrics)
	for _, m := range k.defined {
		if i := slices.IndexFunc(out, func(o experiment.Metric) bool { return reflect.DeepEqual(o, m.Bare()) }); i >= 0 {
			out[i] = m
		}
	}
	return out
}

// Strata implements analysis.Source. Strata are the periods between changes of the treatment weights.
func (k *Sums) Strata() analysis.Strata { return k.spec.Strata }

// Unstratified reports whether the aggregates were computed by an earlier release that did not support strata.
func (k *Sums) Unstratified() bool { return k.spec.Form < 4 }

// Segments implements analysis.Source.
func (k *Sums) Segments(ctx context.Context, property string) ([]analysis.Segment, error) {
	q := k.events.Query()
	return eventsql.Collect[analysis.Segment](ctx, q, "list segments", `
SELECT ARRAY[segment] AS values, sum(exposed)::bigint AS count FROM kept_count
WHERE run_id = $1 AND property = `+q.Arg(property, "text")+` GROUP BY segment HAVING sum(exposed) > 0`)
}

// OfSegment implements analysis.Source.
func (k *Sums) OfSegment(property string, segment analysis.Segment) analysis.Source {
	part := *k
	part.property, part.values = property, segment.Values
	part.events.Among = func(q *eventsql.Query) string {
		return `SELECT unit_key FROM kept_unit WHERE run_id = $1 AND ` + part.segmentSQL(q)
	}
	return &part
}

// OnDay implements analysis.Source.
func (k *Sums) OnDay(day int) analysis.Source {
	part := *k
	part.day = day + 1
	return &part
}

// subsetSQL returns a condition that selects the aggregate rows of k's run and segment.
func (k *Sums) subsetSQL(q *eventsql.Query) string {
	sql := `run_id = $1::integer AND property = ` + q.Arg(k.property, "text")
	if k.property != "" {
		sql += ` AND segment = ANY (` + q.Arg(k.values, "text[]") + `)`
	}
	return sql
}

// segmentSQL returns a condition that selects the units of k's segment.
func (k *Sums) segmentSQL(q *eventsql.Query) string {
	return `segments ->> ` + q.Arg(k.property, "text") + ` = ANY (` + q.Arg(k.values, "text[]") + `)`
}

// Counts implements analysis.Source.
func (k *Sums) Counts(ctx context.Context) ([]analysis.Count, error) {
	q := k.events.Query()
	return eventsql.Collect[analysis.Count](ctx, q, "count units", `
SELECT treatment, version, sum(assigned)::bigint AS assigned, sum(exposed)::bigint AS exposed, sum(late)::bigint AS late,
	sum(conflicting)::bigint AS conflicting, sum(excluded)::bigint AS excluded
FROM kept_count
WHERE `+k.subsetSQL(q)+`
GROUP BY treatment, version`)
}

// Mature implements analysis.Source. It counts the exposed units whose metric window has ended.
func (k *Sums) Mature(ctx context.Context, window time.Duration) ([]analysis.Count, error) {
	if window%time.Hour != 0 {
		return k.events.Mature(ctx, window)
	}
	q := k.events.Query()
	return eventsql.Collect[analysis.Count](ctx, q, "count the units whose metric window has ended", `
SELECT treatment, version, sum(exposed)::bigint AS exposed FROM kept_count
WHERE `+k.subsetSQL(q)+` AND hour < `+q.Arg(k.events.WindowCutoff(window), "timestamptz")+`
GROUP BY treatment, version`)
}

// metricNoSQL returns a placeholder for the number under which m is stored for k's day.
func (k *Sums) metricNoSQL(q *eventsql.Query, m experiment.Metric) string {
	index := slices.IndexFunc(k.spec.Metrics, func(o experiment.Metric) bool { return o.Key == m.Key })
	return q.Arg(index+k.day*len(k.spec.Metrics), "smallint")
}

// Quantile implements analysis.Source. It reads raw events, because quantiles cannot be aggregated incrementally.
func (k *Sums) Quantile(ctx context.Context, m experiment.Metric, treatment int16) (stats.QuantilePoints, int64, error) {
	return k.events.Quantile(ctx, m, treatment)
}

// Caps implements analysis.Source. It returns the winsorization caps of m.
func (k *Sums) Caps(ctx context.Context, m experiment.Metric, exposed int64) (analysis.Caps, error) {
	if !isAggregatable(m) {
		return k.events.Caps(ctx, m, exposed)
	}
	q := k.events.Query()
	return eventsql.ReadCaps(ctx, q, k.totalsSQL(q, m), m, exposed)
}

// totalsSQL selects the stored per-unit totals, which correspond to the rows of eventsql.UnitsSQL.
func (k *Sums) totalsSQL(q *eventsql.Query, m experiment.Metric) string {
	sql := `SELECT * FROM kept_total WHERE run_id = $1::integer AND metric = ` + k.metricNoSQL(q, m)
	if k.property != "" {
		sql += ` AND ` + k.segmentSQL(q)
	}
	if analysis.WaitsForWindow(m) {
		sql += ` AND hour < ` + q.Arg(k.events.WindowCutoff(analysis.Hours(m.Window.ToHours)), "timestamptz")
	}
	return sql
}

// Sums implements analysis.Source. Quantile caps are not part of the stored aggregates. They are applied at read time,
// from the totals of the few units that exceed them.
func (k *Sums) Sums(ctx context.Context, m experiment.Metric, caps analysis.Caps) ([]analysis.SumsRow, error) {
	if !isAggregatable(m) {
		return k.events.Sums(ctx, m, caps)
	}
	q := k.events.Query()
	paired := `sum(paired)::text`
	if k.spec.Form < 5 { // earlier format versions did not store this column
		paired = `''`
	}
	var before *time.Time // nil means no cutoff
	if analysis.WaitsForWindow(m) {
		before = new(k.events.WindowCutoff(analysis.Hours(m.Window.ToHours)))
	}
	return eventsql.Collect[analysis.SumsRow](ctx, q, "read the metric's incremental aggregates", `
SELECT treatment, nullif(currency, '') AS currency, sum(counted)::bigint AS counted, sum(converted)::bigint AS converted,
	sum(capped)::bigint AS capped, sum(sum)::text AS sum, sum(squares)::text AS squares,
	sum(others)::bigint AS others, sum(alone)::bigint AS alone, sum(other)::text AS other,
	sum(other_squares)::text AS other_squares, sum(products)::text AS products, `+paired+` AS paired,
	`+eventsql.EachTally(`sum(@) AS @`)+`
FROM (
	SELECT treatment, currency, counted, converted, capped, sum, squares, others, alone, other, other_squares, products, paired,
		`+eventsql.EachTally(`@`)+`
	FROM kept_sum
	WHERE `+k.subsetSQL(q)+` AND metric = `+k.metricNoSQL(q, m)+` AND hour < coalesce(`+q.Arg(before, "timestamptz")+`, 'infinity')`+
		k.capCorrectionSQL(q, m, caps)+`
) part
GROUP BY treatment, currency`)
}

// capCorrectionSQL returns a UNION ALL branch for Sums that subtracts the excess of each unit whose value is above the
// quantile cap. It returns "" if m has no such cap. In the SQL, "cut" is the unit's capped value.
func (k *Sums) capCorrectionSQL(q *eventsql.Query, m experiment.Metric, caps analysis.Caps) string {
	if m.CapQuantile == 0 || len(caps) == 0 {
		return ""
	}
	cappedValue, capped := eventsql.CappedValueSQL(m, "cap")
	return `
	UNION ALL
	SELECT treatment, coalesce(currency, ''), 0, 0, 1, cut - value, cut * cut - value * value, 0, 0, 0, 0, (cut - value) * coalesce(` + eventsql.PairSQL(m) + `, 0),
		CASE WHEN ` + eventsql.PairSQL(m) + ` <> 0 THEN cut - value ELSE 0 END, ` + eventsql.EachTally(`0`) + `
	FROM (SELECT *, ` + eventsql.CapSQL(q, caps) + ` AS cap FROM (` + k.totalsSQL(q, m) + `) unit) unit, LATERAL (SELECT ` + cappedValue + ` AS cut) cut
	WHERE ` + capped
}
