package content

import (
	"math"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// figure prints a value of the metric, or a difference of two: money as people write it, all else
// with that many significant digits.
func (m Metric) figure(n figure.Number, digits int) string {
	if m.Currency == "" || !n.Defined {
		return number(n, digits)
	}
	return amount(n.Value, m.Currency)
}

// between is interval for differences of the metric.
func (m Metric) between(i figure.Interval) string {
	if m.Currency == "" || !i.Defined {
		return interval(i, 1, "")
	}
	return "[" + amount(i.Low, m.Currency) + ", " + amount(i.High, m.Currency) + "]"
}

// amount prints one in minor units in those of its currency, such as 19.99, in at most nine
// columns. Of a few cents it keeps the digits that matter, as means differ by less than one.
func amount(minor float64, currency string) string {
	const width = 9
	v := minor / math.Pow10(words.CurrencyDigits(currency))
	if a := math.Abs(minor); a < 10 && a > 0 {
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
