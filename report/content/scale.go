package content

import (
	"math"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Scale formats the values of a metric with their unit and precision, for all texts, pages and charts.
//
//openapi:inline
type Scale struct {
	Kind     experiment.MetricKind `json:"kind"`               // The kind of the metric.
	Currency string                `json:"currency,omitempty"` // Values are in the minor units of this currency.
	Relative bool                  `json:"relative"`           // Changes are shown as lifts, not as differences.
}

// Value formats a metric's value, such as 16.9 %, 12.35 EUR or 52.46.
func (s Scale) Value(n figure.Number) string {
	switch {
	case !n.Defined:
		return undefined
	case s.Kind.Traits().Share:
		return words.Percent(n.Value)
	}
	return strings.TrimSpace(s.formatNumber(n.Value) + " " + s.Currency)
}

// Change formats a lift or a difference with its sign, such as +28.8 %, -20 points or -6.62 EUR.
func (s Scale) Change(v float64) string {
	const roundingError = 1e-13 // weighting equal rates leaves a difference of about 1e-16
	if math.Abs(v) < roundingError {
		v = 0
	}
	if s.Relative {
		return withSign(words.Percent(v))
	}
	return strings.TrimSpace(withSign(s.formatNumber(v)) + " " + s.differenceUnit())
}

// Effect returns the effect to display: the lift if s is relative, and otherwise the difference. An unreadably wide
// interval of the lift is dropped.
func (s Scale) Effect(difference, lift figure.Effect) figure.Effect {
	if !s.Relative {
		return difference
	}
	if !isReadableLift(lift) {
		lift.Interval = figure.Interval{}
	}
	return lift
}

// differenceUnit returns the unit of measurement of a difference.
func (s Scale) differenceUnit() string {
	if s.Kind.Traits().Share {
		return "points"
	}
	return s.Currency
}

// formatNumber formats a value or a difference without its unit of measurement.
func (s Scale) formatNumber(v float64) string {
	switch {
	case s.Currency != "":
		return formatAmount(v, s.Currency)
	case s.Kind.Traits().Share:
		return words.Compact(100*v, 3)
	}
	return words.Compact(v, 4)
}

// formatEffect formats an effect, with its interval if the interval is defined.
func (s Scale) formatEffect(difference, lift figure.Effect) string {
	e := s.Effect(difference, lift)
	switch {
	case !e.Estimate.Defined:
		return undefined
	case !e.Interval.Defined:
		return s.Change(e.Estimate.Value)
	}
	return s.Change(e.Estimate.Value) + " [" + s.Change(e.Interval.Low) + ", " + s.Change(e.Interval.High) + "]"
}

// isReadableLift reports whether a lift has an interval within ±1,000 %. A control value near zero produces intervals
// of thousands of percent, which are useless to readers.
func isReadableLift(lift figure.Effect) bool {
	const maxLift = 10
	return lift.Estimate.Defined && lift.Interval.Defined && max(lift.Interval.High, -lift.Interval.Low) <= maxLift
}

// shouldShowLifts reports whether results should be displayed as lifts rather than differences. That requires at least
// one result with an interval, and a readable lift for every such result.
func shouldShowLifts(results []HistoryResult) bool {
	hasReadableLift := false
	for _, r := range results {
		if r.Difference != nil && r.Difference.Interval.Defined {
			if hasReadableLift = isReadableLift(*r.Lift); !hasReadableLift {
				return false
			}
		}
	}
	return hasReadableLift
}

// Scale returns the scale for the results of m, which were tested with the given method.
func (m Metric) Scale(method Method) Scale {
	results := make([]HistoryResult, len(m.Results))
	for i, r := range m.Results {
		results[i] = r.displayResult(method)
	}
	return Scale{Kind: m.Kind, Currency: m.Currency, Relative: shouldShowLifts(results)}
}

// Scale returns the scale for all days, which the last day's results determine.
func (m MetricHistory) Scale() Scale {
	return Scale{Kind: m.Kind, Currency: m.Currency, Relative: len(m.Days) > 0 && shouldShowLifts(m.Days[len(m.Days)-1].Results)}
}

// formatAmount formats an amount, given in minor units, in major units (such as 19.99) and in at most nine columns.
// Amounts of a few cents keep three significant digits, because such means differ by less than a cent.
func formatAmount(minor float64, currency string) string {
	const width = 9
	v := minor / math.Pow10(words.CurrencyDigits(currency))
	if a := math.Abs(minor); a < 10 && a > 0 && a != math.Trunc(a) {
		return words.Compact(v, 3)
	}
	if math.Abs(v) < 1e7 {
		text := words.Amount(int64(math.Round(minor)), currency)
		if len(text) <= width {
			return text
		}
		if text = words.Count(int64(math.Round(v))); len(text) <= width {
			return text
		}
	}
	return words.Compact(v, 3)
}

// withSign puts a plus sign before a formatted number, unless the number is negative or zero.
func withSign(text string) string {
	if number, _, _ := strings.Cut(text, " "); strings.HasPrefix(text, "-") || strings.Trim(number, "0.") == "" {
		return text
	}
	return "+" + text
}

// Likelihood formats a probability, such as the chance to beat control, in whole percent. It never returns 0 % or 100 %.
func Likelihood(n figure.Number) string {
	switch {
	case !n.Defined:
		return undefined
	case n.Value > 0.99:
		return ">99 %"
	case n.Value < 0.01:
		return "<1 %"
	}
	return words.Percent(math.Round(100*n.Value) / 100)
}
