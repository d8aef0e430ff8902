package eventsql

import (
	"cmp"
	"errors"
	"maps"
	"math/big"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// partialSums is a row of sumsSQL. It covers the units of one cell and currency that are all capped or all not capped.
type partialSums struct {
	analysis.SumsRow
	OtherRunCell

	Cell         int // see cellsPerSegment
	Period, Sign int

	ExactVolume, ExactUnsigned string

	Moments, WithValue, WithOther string // lists with commas; see analysis.HistorySums
}

// totals adds up the rows of sumsSQL by treatment and currency, exactly. It also applies the caps and the fixed-point scale, for
// which DuckDB has no exact type.
type totals struct {
	metric experiment.Metric
	caps   analysis.Caps
	fixed  fixedPoint
	cells  map[totalKey]*total
}

type totalKey struct {
	treatment int16
	currency  string
}

type total struct {
	counts analysis.SumsRow

	sum, squares, other, otherSquares, products, paired, volume, unsigned big.Rat

	moments, withValue, withOther SumList
}

func (s Scope) newTotals(m experiment.Metric, caps analysis.Caps) totals {
	return totals{m, caps, s.fixed, map[totalKey]*total{}}
}

func countsOf(r *analysis.SumsRow) []*int64 {
	return []*int64{
		&r.Counted, &r.Converted, &r.Capped, &r.Others, &r.Alone,
		&r.BeforeExposure, &r.AfterStop, &r.WithoutValue, &r.Corrected, &r.Cancelled, &r.WithoutOrder, &r.OutOfRange,
	}
}

// add adds the rows that include selects. It subtracts a row whose Sign is negative.
func (t totals) add(rows []partialSums, include func(*partialSums) bool) error {
	for i := range rows {
		if include(&rows[i]) {
			if err := t.addRow(rows[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t totals) addRow(r partialSums) (err error) {
	key := totalKey{int16(r.Cell % cellsPerSegment), r.CurrencyCode()}
	if t.cells[key] == nil {
		t.cells[key] = &total{counts: analysis.SumsRow{Treatment: key.treatment, Currency: r.Currency}}
	}
	into, sign, one := t.cells[key], int64(cmp.Or(r.Sign, 1)), big.NewRat(1, 1)
	value, other, volume := t.fixed.unit(), t.fixed.unit(), t.fixed.unit() // what the number 1 stands for in each kind of column
	if r.Capped > 0 {
		if value, err = parseSum(cmp.Or(t.caps[key.currency], t.caps[""])); err != nil {
			return err
		}
	}
	if t.metric.Per != "" {
		other = one
	}
	if !t.metric.Kind.Traits().Additive {
		volume = one
	}
	for i, n := range countsOf(&r.SumsRow) {
		*countsOf(&into.counts)[i] += sign * *n
	}
	for _, column := range []struct {
		into *big.Rat
		text string
		a, b *big.Rat
	}{
		{&into.sum, r.Sum, value, one},
		{&into.squares, r.Squares, value, value},
		{&into.other, r.Other, other, one},
		{&into.otherSquares, r.OtherSquares, other, other},
		{&into.products, r.Products, value, other},
		{&into.paired, r.Paired, value, one},
		{&into.volume, r.ExactVolume, volume, one},
		{&into.unsigned, r.ExactUnsigned, volume, one},
	} {
		n, err := parseSum(column.text)
		if err != nil {
			return err
		}
		column.into.Add(column.into, n.Mul(n, column.a).Mul(n, column.b).Mul(n, big.NewRat(sign, 1)))
	}
	signed := big.NewRat(sign, 1)
	return errors.Join(into.moments.addText(r.Moments, signed), into.withValue.addText(r.WithValue, new(big.Rat).Mul(value, signed)), into.withOther.addText(r.WithOther, signed))
}

// rows returns the current totals, ordered by treatment and currency.
func (t totals) rows() []analysis.SumsRow {
	var out []analysis.SumsRow
	for _, key := range slices.SortedFunc(maps.Keys(t.cells), func(a, b totalKey) int {
		return cmp.Or(cmp.Compare(a.treatment, b.treatment), cmp.Compare(a.currency, b.currency))
	}) {
		c := t.cells[key]
		r := c.counts
		r.Sum, r.Squares = FormatDecimal(&c.sum), FormatDecimal(&c.squares)
		r.Volume, _ = c.volume.Float64()
		r.Unsigned, _ = c.unsigned.Float64()
		if analysis.HasSecondaryValue(t.metric) {
			r.Other, r.OtherSquares = FormatDecimal(&c.other), FormatDecimal(&c.otherSquares)
			r.Products, r.Paired = FormatDecimal(&c.products), FormatDecimal(&c.paired)
		}
		r.History = analysis.HistorySums{Moments: c.moments.Format(), WithValue: c.withValue.Format(), WithOther: c.withOther.Format()}
		out = append(out, r)
	}
	return out
}
