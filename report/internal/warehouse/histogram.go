package warehouse

import (
	"cmp"
	"math"
	"math/big"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
)

// histogram is the distribution of the per-unit totals of one metric.
type histogram struct {
	rows  []histogramRow
	scale int64 // the factor by which the values were multiplied to make them integers
	err   error // the cached error of the query; if it is set, rows is nil

	moments []momentsRow // empty unless the metric is adjusted
}

// histogramRow aggregates the units that have identical totals. n has the row's integer columns: the segment, the treatment,
// the per-unit totals, the number of units and the event counts. The col constants are its indexes.
type histogramRow struct {
	currency string
	n        [numColumns]int64

	covariates []int64 // see covariateSumsSQL
}

// caps computes each currency's winsorization cap at a quantile, like eventsql.Scope.Caps.
func (h *histogram) caps(quantile float64, exposed int64) analysis.Caps {
	var positive []*histogramRow
	for i := range h.rows {
		if r := &h.rows[i]; r.n[colValue] > 0 {
			positive = append(positive, r)
		}
	}
	slices.SortFunc(positive, func(x, y *histogramRow) int { return cmp.Compare(y.n[colValue], x.n[colValue]) })
	// The quantile interpolates between two adjacent units. weights is keyed by their positions, counted from the largest value.
	rank := float64(exposed-1) * quantile
	last := exposed - int64(math.Floor(rank))
	share, _ := new(big.Rat).SetString(strconv.FormatFloat(rank-math.Floor(rank), 'f', -1, 64))
	weights := map[int64]*big.Rat{last: new(big.Rat).Sub(big.NewRat(1, 1), share), last - 1: share}
	ceilings, unitsAbove := map[string]*big.Rat{}, map[string]int64{} // by currency
	for _, r := range positive {
		for at, weight := range weights {
			if unitsAbove[r.currency] < at && at <= unitsAbove[r.currency]+r.n[colUnits] && weight.Sign() > 0 {
				part := new(big.Rat).Mul(weight, big.NewRat(r.n[colValue], h.scale))
				ceilings[r.currency] = part.Add(part, cmp.Or(ceilings[r.currency], new(big.Rat)))
			}
		}
		unitsAbove[r.currency] += r.n[colUnits]
	}
	out := analysis.Caps{}
	for currency, ceiling := range ceilings {
		out[currency] = eventsql.FormatDecimal(ceiling)
	}
	return out
}

// moments accumulates, over units, the sums of a value x, of x², of x·pair, and of x where pair is not 0. pair is the
// unit's secondary value: the denominator of a ratio, or the CUPED covariate.
type moments struct{ sum, squares, products, paired, scratch, factor big.Int }

// add adds the given number of units, each with the value x and the secondary value pair.
func (m *moments) add(x, pair, units int64) {
	m.scratch.Mul(m.scratch.SetInt64(x), m.factor.SetInt64(units))
	m.sum.Add(&m.sum, &m.scratch)
	m.squares.Add(&m.squares, m.factor.Mul(m.factor.SetInt64(x), &m.scratch))
	if pair != 0 {
		m.paired.Add(&m.paired, &m.scratch)
		m.products.Add(&m.products, m.factor.Mul(m.factor.SetInt64(pair), &m.scratch))
	}
}

// accumulator builds one analysis.SumsRow.
type accumulator struct {
	row     analysis.SumsRow
	ceiling *big.Rat // the cap; nil means no cap

	uncapped, secondary moments // moments of the units below the cap, and of the secondary value
	capped              moments // moments of the capped units, in multiples of the cap
	volume, unsigned    big.Int // see Volume and Unsigned in analysis.SumsRow

	moments, withValue, withOther eventsql.SumList // see analysis.HistorySums
}

// sums aggregates the histogram by cell (a treatment within a stratum) and currency, like eventsql.SumsSQL. includes selects the
// parts (segment numbers).
func (h *histogram) sums(includes func(part int64) bool, m experiment.Metric, caps analysis.Caps) []analysis.SumsRow {
	type key struct {
		cell     int64
		currency string
	}
	totals := map[key]*accumulator{}
	var order []*accumulator
	find := func(k key) *accumulator {
		if totals[k] == nil {
			t := &accumulator{row: analysis.SumsRow{Treatment: int16(k.cell)}} //nolint:gosec // the column is an Int16
			if k.currency != "" {
				t.row.Currency = &k.currency
			}
			if text := cmp.Or(caps[k.currency], caps[""]); text != "" {
				t.ceiling, _ = new(big.Rat).SetString(text)
			}
			totals[k], order = t, append(order, t)
		}
		return totals[k]
	}
	for i := range h.rows {
		if r := &h.rows[i]; includes(r.n[colPart]) {
			find(key{r.n[colCell], r.currency}).add(r, h.scale, m)
		}
	}
	for _, r := range h.moments {
		for i := 0; i < len(r.sums) && includes(r.part); i++ {
			find(key{r.cell, ""}).moments.Add(i, new(big.Rat).SetInt(r.sums[i]), big.NewRat(1, 1))
		}
	}
	out := make([]analysis.SumsRow, len(order))
	for i, t := range order {
		out[i] = t.finish(m, h.scale)
	}
	return out
}

// add adds one histogram row. In a ratio, a unit's cap is multiplied by the unit's denominator.
func (t *accumulator) add(r *histogramRow, scale int64, m experiment.Metric) {
	n := &r.n
	value, pair, units, times := n[colValue], n[colPair], n[colUnits], int64(1)
	outcome := big.NewRat(value, scale)
	if m.Kind.Traits().Share {
		outcome.SetInt64(1)
	}
	if m.Per != "" {
		times = max(pair, 1)
	}
	if t.ceiling != nil && outcome.Cmp(new(big.Rat).Mul(t.ceiling, big.NewRat(times, 1))) > 0 {
		outcome.Mul(t.ceiling, big.NewRat(times, 1))
		t.capped.add(times, pair, units)
		t.row.Capped += units
	} else {
		t.uncapped.add(value, pair, units)
	}
	for i, sum := range r.covariates {
		if t.withValue.Add(i, big.NewRat(sum, 1), outcome); m.Per != "" {
			t.withOther.Add(i, big.NewRat(sum, 1), big.NewRat(n[colOther], 1))
		}
	}
	if n[colOther] != 0 {
		t.secondary.add(n[colOther], 0, units)
		t.row.Others += units
	}
	if value != 0 && pair == 0 {
		t.row.Alone += units
	}
	t.row.Converted += n[colConverted]
	t.row.Counted += n[colCounted]
	t.row.BeforeExposure += n[colBefore]
	t.row.AfterStop += n[colAfter]
	t.row.WithoutValue += n[colWithoutValue]
	t.row.Corrected += n[colCorrected]
	t.row.Cancelled += n[colCancelled]
	t.row.WithoutOrder += n[colWithoutOrder]
	t.row.OutOfRange += n[colOutOfRange]
	t.volume.Add(&t.volume, big.NewInt(n[colVolume]))
	t.unsigned.Add(&t.unsigned, big.NewInt(n[colUnsigned]))
}

// finish converts the integer sums back to the metric's scale and returns the completed row.
func (t *accumulator) finish(m experiment.Metric, scale int64) analysis.SumsRow {
	unscale, ceiling := big.NewRat(1, scale), cmp.Or(t.ceiling, new(big.Rat))
	unscaleOther := unscale // a CUPED covariate has the metric's scale, but a ratio's denominator is a plain count
	if m.Per != "" {
		unscaleOther = big.NewRat(1, 1)
	}
	multiply := func(n *big.Int, factors ...*big.Rat) *big.Rat {
		r := new(big.Rat).SetInt(n)
		for _, f := range factors {
			r.Mul(r, f)
		}
		return r
	}
	formatSum := func(uncapped, capped *big.Rat) string { return eventsql.FormatDecimal(uncapped.Add(uncapped, capped)) }
	row := t.row
	row.History = analysis.HistorySums{Moments: t.moments.Format(), WithValue: t.withValue.Format(), WithOther: t.withOther.Format()}
	row.Sum = formatSum(multiply(&t.uncapped.sum, unscale), multiply(&t.capped.sum, ceiling))
	row.Squares = formatSum(multiply(&t.uncapped.squares, unscale, unscale), multiply(&t.capped.squares, ceiling, ceiling))
	row.Volume, _ = multiply(&t.volume, unscale).Float64()
	row.Unsigned, _ = multiply(&t.unsigned, unscale).Float64()
	if !analysis.HasSecondaryValue(m) {
		row.Alone = 0
		return row
	}
	row.Other = eventsql.FormatDecimal(multiply(&t.secondary.sum, unscaleOther))
	row.OtherSquares = eventsql.FormatDecimal(multiply(&t.secondary.squares, unscaleOther, unscaleOther))
	row.Products = formatSum(multiply(&t.uncapped.products, unscale, unscaleOther), multiply(&t.capped.products, ceiling, unscaleOther))
	row.Paired = formatSum(multiply(&t.uncapped.paired, unscale), multiply(&t.capped.paired, ceiling))
	return row
}
