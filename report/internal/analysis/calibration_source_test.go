package analysis

import (
	"cmp"
	"context"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/internal/robust"
)

// sampleSource is a Source and an InterimSource for units in memory. One unit is exposed per second, and has its events at once.
type sampleSource struct {
	Source // The Source is nil, because the calibration requests no days.

	units  []sampledUnit
	strata Strata
	method experiment.RunMethod
	sorted *[]sampledEvent // the events of the whole experiment by value, once a quantile has needed them
	all    []sampledUnit   // the units of the whole experiment
}

type sampledEvent struct {
	value int64
	unit  int
}

func newSampleSource(units []sampledUnit) sampleSource {
	s := sampleSource{units: units, all: units, sorted: new([]sampledEvent)}
	if units[len(units)-1].cell >= CellsPerStratum {
		s.strata = Strata{1}
	}
	return s
}

// timeOfUnit returns when the nth unit is exposed.
func timeOfUnit(n int64) time.Time { return time.Unix(n, 0) }

func (s sampleSource) Strata() Strata                 { return s.strata }
func (sampleSource) IsMissing(experiment.Metric) bool { return false }

func (sampleSource) NeverReceived(context.Context, experiment.Metric) (string, error) { return "", nil }

func (sampleSource) ExplainFilter(context.Context, experiment.Metric) (string, error) { return "", nil }

func (sampleSource) ReceivedSince(context.Context, time.Time, time.Time, time.Time) (bool, error) {
	return false, nil
}

func (s sampleSource) Through(exposedUntil, _ time.Time) Source {
	s.units = s.all[:exposedUntil.Unix()]
	return s
}

func (s sampleSource) Segments(context.Context, string) ([]Segment, error) {
	segments := []Segment{{Values: []string{"0"}}, {Values: []string{"1"}}, {Values: []string{"2"}}}
	for _, u := range s.units {
		segments[u.segment].Count++
	}
	return slices.DeleteFunc(segments, func(s Segment) bool { return s.Count == 0 }), nil
}

func (s sampleSource) OfSegment(_ string, segment Segment) Source {
	number, _ := strconv.Atoi(segment.Values[0])
	units := slices.DeleteFunc(slices.Clone(s.units), func(u sampledUnit) bool { return int(u.segment) != number })
	return sampleSource{units: units, all: units, sorted: new([]sampledEvent), strata: s.strata, method: s.method}
}

func (sampleSource) Milestones(_ context.Context, sizes []int64) (out []Milestone, _ error) {
	for _, size := range sizes {
		out = append(out, Milestone{At: timeOfUnit(size), LastExposure: timeOfUnit(size), Units: size})
	}
	return out, nil
}

func (s sampleSource) Counts(context.Context) (out []Count, _ error) {
	var units [2 * CellsPerStratum]int64
	for _, u := range s.units {
		units[u.cell]++
	}
	for c, n := range units {
		if n > 0 {
			out = append(out, Count{Treatment: int16(c % CellsPerStratum), Version: int64(c / CellsPerStratum), Assigned: n, Exposed: n})
		}
	}
	return out, nil
}

func (s sampleSource) Mature(ctx context.Context, _ time.Duration) ([]Count, error) {
	return s.Counts(ctx)
}

// totalsOf returns a function that gives a unit's value for m, and its denominator or covariate.
func totalsOf(m experiment.Metric) func(sampledUnit) (value, other int64) {
	isCount := m.Kind == experiment.MetricCount || m.Kind.Traits().Share
	choices := map[experiment.Distinction]int64{experiment.DistinctProperty: 60, experiment.DistinctDay: 14}[m.Kind.Traits().Distinct]
	add := func(values []int64) (sum int64) {
		if choices > 0 { // An event's value selects its product or its day.
			var seen uint64
			for _, v := range values {
				seen |= 1 << (v % choices)
			}
			return int64(bits.OnesCount64(seen))
		}
		if isCount {
			return int64(len(values))
		}
		for _, v := range values {
			sum += v
		}
		return sum
	}
	return func(u sampledUnit) (value, other int64) {
		switch {
		case m.Per == m.Event:
			other = int64(len(u.values))
		case m.Per != "":
			other = u.visits
		case m.BaselineDays != 0:
			other = add(u.valuesBefore)
		}
		return add(u.values), other
	}
}

// Caps rounds a quantile cap to a whole number, which keeps the sums exact.
func (s sampleSource) Caps(_ context.Context, m experiment.Metric, _ int64) (Caps, error) {
	if m.CapQuantile == 0 {
		return FixedCaps(m), nil
	}
	totals, values := totalsOf(m), make([]int64, len(s.units))
	for i, u := range s.units {
		values[i], _ = totals(u)
	}
	slices.Sort(values)
	if limit := math.Round(interpolateQuantile(values, m.CapQuantile)); limit > 0 {
		return Caps{"": strconv.FormatFloat(limit, 'f', 0, 64)}, nil
	}
	return Caps{}, nil
}

func interpolateQuantile(sorted []int64, q float64) float64 {
	rank, share := math.Modf(q * float64(len(sorted)-1))
	low, high := sorted[int(rank)], sorted[min(int(rank)+1, len(sorted)-1)]
	return float64(low) + share*float64(high-low)
}

func (s sampleSource) Sums(_ context.Context, m experiment.Metric, caps Caps) (rows []SumsRow, _ error) {
	var cells [2 * CellsPerStratum]struct{ events, converted, others, alone, volume, x, xx, y, yy, xy, paired int64 }
	totals, limit := totalsOf(m), caps.forCurrency("")
	histories, usesHistory, isShare := map[int16]*historyTotals{}, UsesHistory(s.method, m), m.Kind.Traits().Share
	for _, u := range s.units {
		c := &cells[u.cell]
		x, y := totals(u)
		c.volume += x
		if limit != nil && m.Per != "" {
			x = min(x, int64(*limit)*max(y, 1))
		} else if limit != nil {
			x = min(x, int64(*limit))
		}
		c.events, c.converted = c.events+int64(len(u.values)), c.converted+int64(min(len(u.values), 1))
		c.x, c.xx, c.y, c.yy, c.xy = c.x+x, c.xx+x*x, c.y+y, c.yy+y*y, c.xy+x*y
		if y != 0 {
			c.others, c.paired = c.others+1, c.paired+x
		} else if x != 0 {
			c.alone++
		}
		if usesHistory && u.visitsBefore > 0 {
			if histories[u.cell] == nil {
				histories[u.cell] = &historyTotals{count: CountCovariates(m)}
			}
			if isShare {
				x = min(x, 1)
			}
			histories[u.cell].add(u.computeCovariates(), float64(x), float64(y))
		}
	}
	text := func(n int64) string { return strconv.FormatInt(n, 10) }
	for i, c := range cells {
		history := histories[int16(i)]
		if c.events+c.others == 0 && history == nil {
			continue
		}
		row := SumsRow{
			Treatment: int16(i), Counted: c.events, Converted: c.converted, Volume: float64(c.volume), Sum: text(c.x), Squares: text(c.xx),
			Others: c.others, Alone: c.alone, Other: text(c.y), OtherSquares: text(c.yy), Products: text(c.xy), Paired: text(c.paired),
		}
		if history != nil {
			row.History = history.format()
		}
		if m.Steps != nil { // The moments belong to the row without a currency.
			rows = append(rows, SumsRow{Treatment: row.Treatment, History: HistorySums{Moments: row.History.Moments}})
			row.Currency, row.History.Moments = new(strconv.Itoa(len(StepsOf(m)))), nil
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// sortedValues returns the event values of a cell in ascending order.
func (s sampleSource) sortedValues(cell int16) (values []int64) {
	if *s.sorted == nil {
		for i, u := range s.all {
			for _, v := range u.values {
				*s.sorted = append(*s.sorted, sampledEvent{v, i})
			}
		}
		slices.SortFunc(*s.sorted, func(a, b sampledEvent) int { return cmp.Compare(a.value, b.value) })
	}
	for _, e := range *s.sorted {
		if e.unit < len(s.units) && s.units[e.unit].cell == cell {
			values = append(values, e.value)
		}
	}
	return values
}

func (s sampleSource) Quantiles(_ context.Context, m experiment.Metric, _ string) (map[int16]CellQuantile, error) {
	quantiles := map[int16]CellQuantile{}
	for _, u := range s.units {
		if _, ok := quantiles[u.cell]; !ok {
			quantiles[u.cell] = s.computeQuantile(m, u.cell)
		}
	}
	return quantiles, nil
}

func (s sampleSource) computeQuantile(m experiment.Metric, cell int16) CellQuantile {
	values := s.sortedValues(cell)
	if len(values) == 0 {
		return CellQuantile{}
	}
	at := interpolateQuantile(values, m.Quantile)
	d := robust.NewDistribution(m.Quantile, at, s.countAround(cell, at))
	ranges := d.RankRanges()
	for below, upto := int64(0), int64(1); upto <= d.Events; upto++ {
		if upto < d.Events && values[upto] == values[below] {
			continue
		}
		if slices.ContainsFunc(ranges, func(r robust.RankRange) bool { return upto >= r.From && below < r.To && upto-upto%r.Step > below }) {
			d.Values = append(d.Values, robust.RankedValue{Value: float64(values[below]), Below: below, Upto: upto})
		}
		below = upto
	}
	return NewCellQuantile(d)
}

func (s sampleSource) countAround(cell int16, threshold float64) (c robust.EventCounts) {
	for _, u := range s.units {
		if u.cell != cell || len(u.values) == 0 {
			continue
		}
		var below, above int64
		for _, v := range u.values {
			if float64(v) < threshold {
				below++
			} else if float64(v) > threshold {
				above++
			}
		}
		events := int64(len(u.values))
		c.Units, c.Events, c.EventsSquared = c.Units+1, c.Events+events, c.EventsSquared+events*events
		c.Below, c.BelowSquared, c.BelowProducts = c.Below+below, c.BelowSquared+below*below, c.BelowProducts+below*events
		c.Above, c.AboveSquared, c.AboveProducts = c.Above+above, c.AboveSquared+above*above, c.AboveProducts+above*events
	}
	return c
}
