package analysis

import (
	"cmp"
	"context"
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/stats"
)

// Source provides the aggregates of a set of units: a run, one of its segments or days, or a holdout. The aggregates
// come from raw events (eventsql.Scope, or ClickHouse in package warehouse) or from a Recording.
// All implementations return the same values.
type Source interface {
	unitSource
	breakdownSource
	metricSource
	causeSource
}

type unitSource interface {
	// Strata returns the periods of constant treatment weights by which the sums are grouped. The Treatment of a SumsRow is
	// therefore the number of a cell: one treatment within one stratum (see CellsPerStratum).
	Strata() Strata
	// Counts counts the units by treatment and version.
	Counts(ctx context.Context) ([]Count, error)
	// Mature counts the exposed units of each treatment and version whose metric window, of the given length, has ended.
	Mature(ctx context.Context, window time.Duration) ([]Count, error)
}

type breakdownSource interface {
	// Segments returns a segment for each value of a property.
	Segments(ctx context.Context, property string) ([]Segment, error)
	// OfSegment returns a Source restricted to one segment.
	OfSegment(property string, s Segment) Source
	// OnDay returns the Source for metrics that OnDays has restricted to the given day.
	OnDay(day int) Source
}

type metricSource interface {
	// IsMissing reports whether the source has no data for m, because the events were archived and the run's final
	// result lacks m.
	IsMissing(m experiment.Metric) bool
	// Caps returns the winsorization caps of m, given the number of exposed units. Only the Source of a whole run has caps.
	Caps(ctx context.Context, m experiment.Metric, exposed int64) (Caps, error)
	// Sums adds up a metric by treatment and currency.
	Sums(ctx context.Context, m experiment.Metric, caps Caps) ([]SumsRow, error)
	// Quantiles returns m's quantile in each cell that has values. currency is empty unless m measures money.
	Quantiles(ctx context.Context, m experiment.Metric, currency string) (map[int16]CellQuantile, error)
}

// causeSource explains why a metric is empty.
type causeSource interface {
	// NeverReceived returns an explanation if one of m's event types was never received, and otherwise "".
	NeverReceived(ctx context.Context, m experiment.Metric) (string, error)
	// ExplainFilter returns an explanation if the units have events for m, but m's filter excludes all of them. Otherwise it returns "".
	ExplainFilter(ctx context.Context, m experiment.Metric) (string, error)
}

// MaxSum is the limit at which sums of money are clamped so that they fit an int64.
const MaxSum = 9_000_000_000_000_000_000

// SumsRow holds the aggregates of one metric for one treatment and currency. For a funnel, Currency is the number of
// the last step that the units reached. The sums are exact decimal strings and may exceed the range of float64. An
// empty string means 0.
type SumsRow struct {
	Treatment int16
	Currency  *string
	Counted   int64  // number of counted events
	Converted int64  // number of units with a matching event
	Capped    int64  // number of units whose value was capped
	Sum       string // sum of the units' values
	Squares   string // sum of the squares of the units' values

	// The following fields aggregate the secondary value: the denominator of a ratio, or the CUPED covariate.
	Others       int64  // number of units with a secondary value
	Alone        int64  // number of units with only a primary value
	Other        string // sum of the secondary values
	OtherSquares string // sum of the squared secondary values
	Products     string // sum of the products of both values
	Paired       string // sum of the primary values of units with a secondary value; empty if an earlier release did not store it

	// The following fields count the events that were excluded or superseded, by reason.
	BeforeExposure int64
	AfterStop      int64
	WithoutValue   int64
	Corrected      int64 // purchase events that another event of the same order supersedes
	Cancelled      int64 // orders that were cancelled or refunded in full
	WithoutOrder   int64 // refunds whose order is unknown
	OutOfRange     int64

	// Volume is the sum of the absolute counted values. Unsigned is the part of Volume that came from browser clients
	// without a signed user token.
	Volume, Unsigned float64

	History HistorySums `json:",omitzero"` // empty unless the run adjusts the metric automatically
}

// CurrencyCode returns the row's currency, or "" if the row is not monetary.
func (r SumsRow) CurrencyCode() string {
	if r.Currency == nil {
		return ""
	}
	return *r.Currency
}

// Found reports whether any event matched the metric, whether or not it was counted.
func (r SumsRow) Found() bool {
	return r.Counted+r.BeforeExposure+r.AfterStop+r.Corrected+r.WithoutOrder+r.OutOfRange > 0
}

// parseSums converts the row to the sufficient statistics of the given number of units. The secondary values come from
// the row secondary. For a ratio, the joint statistics include only the units whose numerator or denominator is not 0. It
// returns false if a sum overflows float64.
func (r SumsRow) parseSums(units int64, secondary SumsRow, isRatio bool) (sums, bool) {
	var exact [6]*big.Rat
	for i, text := range []string{r.Sum, r.Squares, secondary.Other, secondary.OtherSquares, r.Products, r.Paired} {
		var ok bool
		if exact[i], ok = new(big.Rat).SetString(cmp.Or(text, "0")); !ok {
			return sums{}, false // NaN, which no event can contain
		}
	}
	s := stats.Exactly(units, exact[0], exact[1])
	pairs := units
	if isRatio {
		pairs = secondary.Others + r.Alone
	}
	joint := stats.ExactJoint(pairs, exact[0], exact[2], exact[1], exact[4], exact[3])
	out := sums{converted: r.Converted, capped: r.Capped, summary: s, joint: joint, volume: r.Volume, secondary: stats.Exactly(units, exact[2], exact[3])}
	if r.Paired != "" {
		out.known = stats.Known{N: r.Others, X: exact[5]}
	}
	return out, !math.IsInf(s.Sum, 0) && !math.IsInf(s.SumSquares, 0)
}

// Caps maps currencies to winsorization caps, as exact decimal strings. A unit with a higher value counts as the cap.
// The key "" applies to all currencies without their own entry.
type Caps map[string]string

// forCurrency returns the cap for a currency, or nil if there is no cap.
func (c Caps) forCurrency(currency string) *float64 {
	text, ok := c[currency]
	if !ok {
		text, ok = c[""]
	}
	exact, valid := new(big.Rat).SetString(text)
	if !ok || !valid {
		return nil
	}
	value, _ := exact.Float64()
	return &value
}

// FixedCaps returns the cap that m specifies as a fixed number, or nil.
func FixedCaps(m experiment.Metric) Caps {
	if m.Cap == nil {
		return nil
	}
	return Caps{"": strconv.FormatFloat(*m.Cap, 'f', -1, 64)}
}
