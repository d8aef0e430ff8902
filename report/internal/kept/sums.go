package kept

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

// Sums are sums that are kept up in steps: of a run, or of a part of it. They are an analysis.Source.
type Sums struct {
	events  eventsql.Scope  // the same units, for what no sums are kept of
	Through time.Time       // they have all that was committed before
	Place   *pipeline.Place // of just what they have; nil if that is none

	property string   // empty: all units
	values   []string // of the property
	day      int      // since the exposure, from 1 on; 0: all

	Gone    bool // the events were moved out, and the sums are frozen
	scope   scope
	defined []experiment.Metric // as the experiment has them now
}

// Read returns nil if nothing is kept for these settings, and an *experiment.InvalidError if
// there is nothing else for them.
func Read(ctx context.Context, v eventsql.View, e experiment.Experiment, strata analysis.Strata, by content.Settings) (*Sums, error) {
	k := Sums{defined: analysis.MetricsOf(e)}
	var has string
	var frozen bool
	err := v.Tx.QueryRow(ctx, `SELECT scope, through, frozen FROM kept_run WHERE run_id = $1`, e.Run.ID).Scan(&has, &k.Through, &frozen)
	if errors.Is(err, pgx.ErrNoRows) {
		return nil, movedOut(ctx, v.Tx, e)
	} else if err != nil {
		return nil, fmt.Errorf("look for kept sums: %w", err)
	}
	if k.scope, err = parseScope(has); err != nil {
		return nil, err
	}
	k.events = eventsql.NewScope(v, *e.Run, by, k.Through).Stratified(k.scope.Strata)
	if frozen {
		return k.frozen(ctx, e, by)
	}
	wanted := newScope(e, k.scope.breakdown)
	wanted.Strata = strata
	if k.scope.Form > 1 && k.scope.Form < form { // they serve until the keeper's node is upgraded too, and has worked them out anew
		wanted.Form = k.scope.Form
	}
	want, err := wanted.text()
	if err != nil {
		return nil, err
	}
	if has != want || readsEvents(by) != "" || by.By != "" && !slices.Contains(k.scope.By, by.By) || by.Days > k.scope.Days {
		return nil, movedOut(ctx, v.Tx, e)
	}
	if v.Place != nil {
		k.Place, err = placeOf(ctx, v.Tx, k.Through)
	}
	return &k, err
}

// Metrics returns those that the sums are of: of a frozen run as they were then.
func (k *Sums) Metrics() []experiment.Metric {
	out := slices.Clone(k.scope.Metrics)
	for _, m := range k.defined {
		if i := slices.IndexFunc(out, func(o experiment.Metric) bool { return reflect.DeepEqual(o, m.Bare()) }); i >= 0 {
			out[i] = m
		}
	}
	return out
}

// Strata implements analysis.Source.
func (k *Sums) Strata() analysis.Strata { return k.scope.Strata }

// Look returns the last one of a planned run, as it was when it was reached.
func (k *Sums) Look() *analysis.Look { return k.scope.Look }

// Unstratified reports whether an earlier release worked the sums out, which knew no strata.
func (k *Sums) Unstratified() bool { return k.scope.Form < 4 }

// Segments implements analysis.Source.
func (k *Sums) Segments(ctx context.Context, property string) ([]analysis.Segment, error) {
	q := k.events.Query()
	return eventsql.Collect[analysis.Segment](ctx, q, "list segments", `
SELECT ARRAY[segment] AS values, sum(exposed)::bigint AS count FROM kept_count
WHERE run_id = $1 AND property = `+q.Arg(property, "text")+` GROUP BY segment HAVING sum(exposed) > 0`)
}

// OfSegment implements analysis.Source.
func (k *Sums) OfSegment(property string, of analysis.Segment) analysis.Source {
	part := *k
	part.property, part.values = property, of.Values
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

// partSQL is true for the sums of the part that k is of.
func (k *Sums) partSQL(q *eventsql.Query) string {
	sql := `run_id = $1::integer AND property = ` + q.Arg(k.property, "text")
	if k.property != "" {
		sql += ` AND segment = ANY (` + q.Arg(k.values, "text[]") + `)`
	}
	return sql
}

// segmentSQL is true for the units of that part.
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
WHERE `+k.partSQL(q)+`
GROUP BY treatment, version`)
}

// Mature implements analysis.Source.
func (k *Sums) Mature(ctx context.Context, window time.Duration) ([]analysis.Count, error) {
	if window%time.Hour != 0 {
		return k.events.Mature(ctx, window)
	}
	q := k.events.Query()
	return eventsql.Collect[analysis.Count](ctx, q, "count units whose window has ended", `
SELECT treatment, version, sum(exposed)::bigint AS exposed FROM kept_count
WHERE `+k.partSQL(q)+` AND hour < `+q.Arg(k.events.Closed(window), "timestamptz")+`
GROUP BY treatment, version`)
}

// no returns the number of a metric in the tables.
func (k *Sums) no(q *eventsql.Query, m experiment.Metric) string {
	place := slices.IndexFunc(k.scope.Metrics, func(o experiment.Metric) bool { return o.Key == m.Key })
	return q.Arg(place+k.day*len(k.scope.Metrics), "smallint")
}

// Quantile implements analysis.Source. No sums can be kept of one.
func (k *Sums) Quantile(ctx context.Context, m experiment.Metric, treatment int16) (stats.QuantilePoints, int64, error) {
	return k.events.Quantile(ctx, m, treatment)
}

// Caps implements analysis.Source.
func (k *Sums) Caps(ctx context.Context, m experiment.Metric, exposed int64) (analysis.Caps, error) {
	if !keepable(m) {
		return k.events.Caps(ctx, m, exposed)
	}
	q := k.events.Query()
	return eventsql.ReadCaps(ctx, q, k.totalsSQL(q, m), m, exposed)
}

// totalsSQL reads what eventsql.UnitsSQL came to.
func (k *Sums) totalsSQL(q *eventsql.Query, m experiment.Metric) string {
	sql := `SELECT * FROM kept_total WHERE run_id = $1::integer AND metric = ` + k.no(q, m)
	if k.property != "" {
		sql += ` AND ` + k.segmentSQL(q)
	}
	if analysis.WaitsForWindow(m) {
		sql += ` AND hour < ` + q.Arg(k.events.Closed(analysis.Hours(m.Window.ToHours)), "timestamptz")
	}
	return sql
}

// Sums implements analysis.Source. Caps that are not fixed are no part of what is kept: their
// effect comes from the few units that are above them.
func (k *Sums) Sums(ctx context.Context, m experiment.Metric, caps analysis.Caps) ([]analysis.SumsRow, error) {
	if !keepable(m) {
		return k.events.Sums(ctx, m, caps)
	}
	q := k.events.Query()
	paired := `sum(paired)::text`
	if k.scope.Form < 5 {
		paired = `''`
	}
	var before *time.Time // nil: all
	if analysis.WaitsForWindow(m) {
		before = new(k.events.Closed(analysis.Hours(m.Window.ToHours)))
	}
	return eventsql.Collect[analysis.SumsRow](ctx, q, "sum up", `
SELECT treatment, nullif(currency, '') AS currency, sum(counted)::bigint AS counted, sum(converted)::bigint AS converted,
	sum(capped)::bigint AS capped, sum(sum)::text AS sum, sum(squares)::text AS squares,
	sum(others)::bigint AS others, sum(alone)::bigint AS alone, sum(other)::text AS other,
	sum(other_squares)::text AS other_squares, sum(products)::text AS products, `+paired+` AS paired,
	`+eventsql.EachTally(`sum(@) AS @`)+`
FROM (
	SELECT treatment, currency, counted, converted, capped, sum, squares, others, alone, other, other_squares, products, paired,
		`+eventsql.EachTally(`@`)+`
	FROM kept_sum
	WHERE `+k.partSQL(q)+` AND metric = `+k.no(q, m)+` AND hour < coalesce(`+q.Arg(before, "timestamptz")+`, 'infinity')`+
		k.cutSQL(q, m, caps)+`
) part
GROUP BY treatment, currency`)
}

// cutSQL adds to the rows of Sums what caps take off them.
func (k *Sums) cutSQL(q *eventsql.Query, m experiment.Metric, caps analysis.Caps) string {
	if m.CapQuantile == 0 || len(caps) == 0 {
		return ""
	}
	cut, capped := eventsql.CutSQL(m, "cap")
	return `
	UNION ALL
	SELECT treatment, coalesce(currency, ''), 0, 0, 1, cut - value, cut * cut - value * value, 0, 0, 0, 0, (cut - value) * coalesce(` + eventsql.PairSQL(m) + `, 0),
		CASE WHEN ` + eventsql.PairSQL(m) + ` <> 0 THEN cut - value ELSE 0 END, ` + eventsql.EachTally(`0`) + `
	FROM (SELECT *, ` + eventsql.CapSQL(q, caps) + ` AS cap FROM (` + k.totalsSQL(q, m) + `) unit) unit, LATERAL (SELECT ` + cut + ` AS cut) cut
	WHERE ` + capped
}
