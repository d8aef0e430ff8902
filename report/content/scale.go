package content

import (
	"math"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Scale words the figures of a metric, with their unit and precision. Every text, page and chart
// takes them from here.
type Scale struct {
	Kind     experiment.MetricKind
	Currency string
	Relative bool // changes are told as lifts, not as differences
}

// Value is such as 16.9 %, 12.35 EUR or 52.46.
func (s Scale) Value(n figure.Number) string {
	switch {
	case !n.Defined:
		return undefined
	case s.Kind.Traits().Share:
		return words.Percent(n.Value)
	}
	return strings.TrimSpace(s.bare(n.Value) + " " + s.Currency)
}

// Change is a lift or a difference with its sign, such as +28.8 %, -20 points or -6.62 EUR.
func (s Scale) Change(v float64) string {
	if s.Relative {
		return signed(words.Percent(v))
	}
	return strings.TrimSpace(signed(s.bare(v)) + " " + s.unit())
}

// Effect returns the one that changes are told by.
func (s Scale) Effect(difference, lift figure.Effect) figure.Effect {
	if !s.Relative {
		return difference
	}
	if !readable(lift) {
		lift.Interval = figure.Interval{}
	}
	return lift
}

// unit is that of a difference.
func (s Scale) unit() string {
	if s.Kind.Traits().Share {
		return "points"
	}
	return s.Currency
}

// bare is a value or a difference without its unit.
func (s Scale) bare(v float64) string {
	switch {
	case s.Currency != "":
		return amount(v, s.Currency)
	case s.Kind.Traits().Share:
		return words.Compact(100*v, 3)
	}
	return words.Compact(v, 4)
}

// size is an effect with its interval, if it has one.
func (s Scale) size(difference, lift figure.Effect) string {
	e := s.Effect(difference, lift)
	switch {
	case !e.Estimate.Defined:
		return undefined
	case !e.Interval.Defined:
		return s.Change(e.Estimate.Value)
	}
	return s.Change(e.Estimate.Value) + " [" + s.Change(e.Interval.Low) + ", " + s.Change(e.Interval.High) + "]"
}

// readable reports whether a lift has an interval that people can take in. Against a control of
// next to nothing it has thousands of percent.
func readable(lift figure.Effect) bool {
	const most = 10
	return lift.Estimate.Defined && lift.Interval.Defined && max(lift.Interval.High, -lift.Interval.Low) <= most
}

// relative reports whether results are told by their lifts: if each with an interval has one.
func relative(results []HistoryResult) bool {
	some := false
	for _, r := range results {
		if r.Difference != nil && r.Difference.Interval.Defined {
			if some = readable(*r.Lift); !some {
				return false
			}
		}
	}
	return some
}

// Scale returns that of the results of m, which were judged by a method.
func (m Metric) Scale(by Method) Scale {
	results := make([]HistoryResult, len(m.Results))
	for i, r := range m.Results {
		results[i] = r.told(by)
	}
	return Scale{Kind: m.Kind, Currency: m.Currency, Relative: relative(results)}
}

// Scale returns that of all days: the one of the last.
func (m MetricHistory) Scale() Scale {
	return Scale{Kind: m.Kind, Currency: m.Currency, Relative: len(m.Days) > 0 && relative(m.Days[len(m.Days)-1].Results)}
}

// amount prints one in minor units in those of its currency, such as 19.99, in at most nine
// columns. Of a few cents it keeps the digits that matter, as means differ by less than one.
func amount(minor float64, currency string) string {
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

func signed(text string) string {
	if number, _, _ := strings.Cut(text, " "); strings.HasPrefix(text, "-") || strings.Trim(number, "0.") == "" {
		return text
	}
	return "+" + text
}

// Likelihood is how likely something is, in whole percent and never certain.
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
