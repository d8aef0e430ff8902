package warehouse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// errInexact means that ClickHouse cannot compute a metric exactly, so PostgreSQL must compute it.
var errInexact = errors.New("ClickHouse cannot compute the metric's sums exactly")

const (
	// valueScale converts event values to integers. A value below maxValue that converts without loss has at most 15
	// digits. Those digits are then the shortest text form of the float, which is what PostgreSQL sums.
	valueScale = 1_000_000
	maxValue   = 1_000_000_000

	maxHistogramRows = 1_000_000 // per metric
)

// valueSQL translates the PostgreSQL expression for an event's value to ClickHouse. It returns false for an unknown
// expression, so that a new or changed kind of metric falls back to PostgreSQL, and for funnels and quantiles.
func valueSQL(c eventsql.EventFilter) (string, bool) {
	adds := c.Kind.Adds
	if c.Event == experiment.EventPurchase {
		adds = cmp.Or(c.Kind.AddsOrder, adds)
	}
	sql, ok := map[string]string{
		"0::numeric": `0`,
		"1::numeric": `1`,
		"(stands AND NOT cancelled)::int::numeric":      `stands AND NOT cancelled`,
		"items_total::numeric - coalesce(discounts, 0)": `total - discount`,
		"coalesce(discounts, 0)::numeric":               `discount`,
		"value::text::numeric":                          fmt.Sprintf(`round(if(abs(val) < %d, val, 0) * %d)`, maxValue, valueScale),
	}[adds]
	return sql, ok && !c.Kind.Steps && !c.Kind.Quantile
}

// The status of an event says whether the metric includes the event, or why it does not. The SQL column is named fate.
const (
	statusCounted   = iota + 1 // included in the metric's primary value
	statusSecondary            // included in the secondary value: the denominator of a ratio, or the CUPED covariate
	statusBeforeExposure
	statusAfterStop
	statusOutsideWindow
	statusOutOfRange
	statusWithoutOrder // a refund whose order is unknown
	statusCorrected    // superseded by another event of the same order
)

// classifiedEventsSQL is the equivalent of the function of the same name in package eventsql. Events that the metric includes get
// the status includedStatus, which is statusCounted or statusSecondary. Columns are materialized because ClickHouse 18.16 rejects a
// union in which a column is constant on only one side.
//
// In the result, fate is the status, money is the currency, and adds is the event's value as an integer. acts is true if the event
// can make its unit a converted unit, undone if its order was cancelled, lacks if it has no value, and exact if adds lost no digits.
func (r *session) classifiedEventsSQL(ctx context.Context, c eventsql.EventFilter, includedStatus int) (string, error) {
	adds, ok := valueSQL(c)
	if !ok {
		return "", errInexact
	}
	events, err := r.eventsSQL(ctx, c)
	beforeWindowStatus, windowEnd, currency, exact, condition := statusOutsideWindow, itoa(farFuture), `''`, `1`, `1`
	if c.ReportsEarlyEvents {
		beforeWindowStatus = statusBeforeExposure
	}
	if c.HasEnd {
		windowEnd = `exposed + ` + itoa(c.To.Microseconds())
	}
	if c.Kind.Money {
		currency = `cur`
	}
	if c.Kind.NeedsValue {
		exact = fmt.Sprintf(`isNaN(val) OR adds / %d = val`, valueScale)
	}
	if c.MaturesAfter > 0 {
		condition = `exposed < ` + itoa(r.Events.WindowCutoff(c.MaturesAfter).UnixMicro())
	}
	if c.HasLookback {
		condition += ` AND placed >= exposed + (` + itoa(c.Lookback.Microseconds()) + `)`
	}
	if includedStatus == statusSecondary {
		condition += fmt.Sprint(` AND fate = `, statusSecondary)
	}
	return fmt.Sprintf(`
	SELECT person, cell, part, materialize(%s) AS money, unsigned, materialize(stands AND NOT cancelled) AS acts, materialize(cancelled) AS undone,
		materialize(isNaN(val)) AS lacks, materialize(toInt64(if(void, 0, %s))) AS adds, materialize(void OR %s) AS exact,
		multiIf(late, %d, beyond, %d, stray, %d, placed < exposed + (%d), %d, placed >= %s, %d, corrected, %d, %d) AS fate
	FROM %s WHERE %s`, currency, adds, exact, statusAfterStop, statusOutOfRange, statusWithoutOrder, c.From.Microseconds(),
		beforeWindowStatus, windowEnd, statusOutsideWindow, statusCorrected, includedStatus, events, condition), err
}

// The columns of histogramSQL: first the grouping columns, then the sums. The sums from colConverted to colUnsigned correspond to
// fields of analysis.SumsRow.
const (
	colCurrency = iota
	colPart     // the segment number
	colCell     // the stratum and the treatment; see analysis.CellsPerStratum
	colValue    // the unit's primary value, multiplied by the histogram's scale
	colOther    // the unit's secondary value
	colPair     // the secondary value that goes with colValue; it differs from colOther if one denominator serves several currencies
	colUnits    // the number of units with these values
	colConverted
	colCounted
	colBefore
	colAfter
	colWithoutValue
	colCorrected
	colCancelled
	colWithoutOrder
	colOutOfRange
	colVolume
	colUnsigned
	colInexact // not 0 if a sum may have overflowed or a value lost precision
	numColumns
)

// histogramSQL selects the number of units for each distinct per-unit total. If isAdjusted is true, the query needs the table xpd_history.
func (r *session) histogramSQL(ctx context.Context, m experiment.Metric, isAdjusted bool) (string, error) {
	primary, secondary := eventsql.EventFilters(r.Events, m)
	events, err := r.classifiedEventsSQL(ctx, primary, statusCounted)
	if err != nil {
		return "", err
	}
	hasStatus := func(status int) string { return fmt.Sprint(`fate = `, status) }
	converted, otherSQL, weight := hasStatus(statusCounted)+` AND acts`, `sumIf(adds, `+hasStatus(statusSecondary)+`)`, `1`
	if analysis.IsAverage(m) {
		otherSQL = `countIf(` + converted + ` AND NOT lacks)`
	} else if analysis.HasSecondaryValue(m) {
		secondaryEvents, err := r.classifiedEventsSQL(ctx, secondary, statusSecondary)
		if err != nil {
			return "", err
		}
		events += "\n\tUNION ALL" + secondaryEvents
	}
	if primary.Kind.Additive {
		weight = `abs(adds)`
	}
	var perUnit, sums, arrays, joins []string
	for i, sql := range []string{
		`max(` + converted + `)`, `countIf(` + hasStatus(statusCounted) + `)`,
		`countIf(` + hasStatus(statusBeforeExposure) + `)`, `countIf(` + hasStatus(statusAfterStop) + `)`,
		`countIf(` + hasStatus(statusCounted) + ` AND lacks)`,
		`countIf(` + hasStatus(statusCorrected) + `)`, `countIf(` + hasStatus(statusCounted) + ` AND undone)`,
		`countIf(` + hasStatus(statusWithoutOrder) + `)`, `countIf(` + hasStatus(statusOutOfRange) + `)`,
		`sumIf(` + weight + `, ` + hasStatus(statusCounted) + `)`, `sumIf(` + weight + `, ` + hasStatus(statusCounted) + ` AND unsigned)`,
	} {
		perUnit, sums = append(perUnit, fmt.Sprintf(`%s AS n%d`, sql, i)), append(sums, fmt.Sprintf(`sum(n%d)`, i))
		arrays, joins = append(arrays, fmt.Sprintf(`groupArray(n%d) AS a%[1]d`, i)), append(joins, fmt.Sprintf(`a%d AS n%[1]d`, i))
	}
	// Int64 sums wrap around, so a parallel float sum (size) detects overflow. An inexact value adds 1e19, so that it
	// is detected in the same way.
	units := fmt.Sprintf(`(
	SELECT money, part, cell, person, sumIf(adds, %s) AS amount, toInt64(%s) AS other,
		sumIf(if(exact, abs(toFloat64(adds)), 1e19), fate <= %d) AS size, %s
	FROM (%s)
	GROUP BY money, part, cell, person
)`, hasStatus(statusCounted), otherSQL, statusSecondary, strings.Join(perUnit, ", "), events)
	pair := `other`
	if analysis.IsMoneyPerCount(m) { // a denominator without a currency applies to the amounts in every currency
		pair = `most`
		units = `(
	SELECT part, cell, person, groupArray(money) AS moneys, groupArray(amount) AS amounts, groupArray(other) AS others, groupArray(size) AS sizes,
		` + strings.Join(arrays, ", ") + `, max(other) AS most
	FROM ` + units + ` GROUP BY part, cell, person
) ARRAY JOIN moneys AS money, amounts AS amount, others AS other, sizes AS size, ` + strings.Join(joins, ", ")
	}
	covariates := ""
	if isAdjusted {
		units, covariates = units+joinCovariatesSQL(m), covariateSumsSQL(m)
	}
	return `
SELECT money, part, cell, amount, other, toInt64(` + pair + `) AS pair, count(), ` + strings.Join(sums, ", ") + `, sum(size) > 9e18` + covariates + `
FROM ` + units + `
GROUP BY money, part, cell, amount, other, pair
LIMIT ` + itoa(maxHistogramRows+1), nil
}

// loadHistogram returns the histogram of m, from the cache if possible. It returns errInexact for a metric that
// PostgreSQL must compute.
func (r *session) loadHistogram(ctx context.Context, s eventsql.Scope, m experiment.Metric) (*histogram, error) {
	if m.Per != "" && m.CapQuantile != 0 { // the cap is a quotient, and must be rounded as in PostgreSQL
		return nil, errInexact
	}
	if primary, _ := eventsql.EventFilters(r.Events, m); !hasValueSQL(primary) {
		return nil, errInexact
	}
	covariates, err := r.covariatesSQL(ctx, s, m)
	if err != nil {
		return nil, err
	}
	sql, err := r.histogramSQL(ctx, m, covariates != "")
	if err != nil {
		return nil, err
	}
	h := r.histograms[covariates+sql]
	if h == nil {
		h = &histogram{scale: 1}
		if m.Kind.Traits().NeedsValue {
			h.scale = valueScale
		}
		if h.err = r.fillHistogram(ctx, h, m, sql, covariates); h.err != nil {
			h.rows = nil
		}
		if r.By == "" { // without segments, earlier histograms are not needed again
			clear(r.histograms)
		}
		r.histograms[covariates+sql] = h
	}
	return h, h.err
}

func hasValueSQL(c eventsql.EventFilter) bool {
	_, ok := valueSQL(c)
	return ok
}

// fillHistogram runs the results of histogramSQL and covariatesSQL.
func (r *session) fillHistogram(ctx context.Context, h *histogram, m experiment.Metric, sql, covariates string) (err error) {
	if covariates != "" {
		if err := r.exec(ctx, createTempTableSQL("xpd_history", covariates)); err != nil {
			return err
		}
		defer func() { err = cmp.Or(r.exec(ctx, `DROP TEMPORARY TABLE xpd_history`), err) }()
		if h.moments, err = r.readMoments(ctx, m); err != nil {
			return err
		}
	}
	return r.query(ctx, sql, func(fields []string) error {
		n := clickhouse.Numbers(fields)
		if len(n) < numColumns || n[colInexact] != 0 || len(h.rows) == maxHistogramRows {
			return errInexact
		}
		h.rows = append(h.rows, histogramRow{strings.Clone(fields[colCurrency]), [numColumns]int64(n), slices.Clone(n[numColumns:])})
		return nil
	})
}

// Caps implements analysis.Source.
func (s source) Caps(ctx context.Context, m experiment.Metric, exposed int64) (analysis.Caps, error) {
	if m.CapQuantile == 0 || exposed == 0 {
		return analysis.FixedCaps(m), nil
	}
	h, err := s.r.loadHistogram(ctx, s.scope(), m)
	if err == nil {
		return h.caps(m.CapQuantile, exposed), nil
	}
	pg, err := s.fallback(ctx, m, err)
	if err != nil {
		return nil, err
	}
	return pg.Caps(ctx, m, exposed)
}

// Sums implements analysis.Source.
func (s source) Sums(ctx context.Context, m experiment.Metric, caps analysis.Caps) ([]analysis.SumsRow, error) {
	h, err := s.r.loadHistogram(ctx, s.scope(), m)
	if err == nil {
		return h.sums(s.includesPart, m, caps), nil
	}
	pg, err := s.fallback(ctx, m, err)
	if err != nil {
		return nil, err
	}
	return pg.Sums(ctx, m, caps)
}

// Quantiles implements analysis.Source.
func (s source) Quantiles(ctx context.Context, m experiment.Metric, currency string) (map[int16]analysis.CellQuantile, error) {
	pg, err := s.postgresScope(ctx, m.Key)
	if err != nil {
		return nil, err
	}
	return pg.Quantiles(ctx, m, currency)
}

// fallback returns the PostgreSQL scope if err is errInexact, and otherwise returns err.
func (s source) fallback(ctx context.Context, m experiment.Metric, err error) (eventsql.Scope, error) {
	if !errors.Is(err, errInexact) {
		return eventsql.Scope{}, err
	}
	return s.postgresScope(ctx, m.Key)
}
