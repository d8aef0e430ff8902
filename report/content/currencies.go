package content

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

// shownCurrencies limits the number of currencies in text reports and in the console, because a single visitor can buy
// in every existing currency. JSON and CSV have all currencies.
const shownCurrencies = 10

func moreCurrencies(n int) string {
	if n == 1 {
		return "1 more currency"
	}
	return fmt.Sprintf("%d more currencies", n)
}

// currencyCaveat returns the sentence to append to an answer that is based on m, or "".
func (m Metric) currencyCaveat() string {
	if !m.CurrenciesDiffer {
		return ""
	}
	return " This result covers only " + m.Currency + ", and the treatments differ in the currencies that their buyers pay in."
}

// currencyWarnings returns one warning for all metrics whose buyers have moved between currencies, or no warning.
func (r Report) currencyWarnings() []string {
	var keys []string
	for _, m := range r.Metrics {
		if m.CurrenciesDiffer {
			keys = append(keys, m.Metric)
		}
	}
	if keys == nil {
		return nil
	}
	return []string{"The treatments differ in the currencies that their buyers pay in. xpd analyzes each currency separately, so a gain or a loss on " +
		strings.Join(keys, ", ") + " may only be sales that have moved to another currency. To compare the sums, send each order's value in one currency as a " +
		"property, and use a metric of the kind mean."}
}

// ShownCurrencies returns the results in additional currencies (m.Others) to display, and a note about the omitted currencies.
func (m Metric) ShownCurrencies() (shown []InCurrency, note string) {
	if len(m.Others) < shownCurrencies {
		return m.Others, ""
	}
	hidden, buyers := m.Others[shownCurrencies-1:], int64(0)
	for _, currency := range hidden {
		for _, r := range currency.Results {
			buyers += r.Converted
		}
	}
	return m.Others[:shownCurrencies-1], fmt.Sprintf("%s has %s in %s. Only the JSON report lists all currencies.",
		m.Metric, words.CountNoun(buyers, "buyer"), moreCurrencies(len(hidden)))
}

// ShownMetrics returns the entries of Metrics to display, limited in the number of currencies, and a note about the
// omitted currencies.
func (h History) ShownMetrics() (shown []MetricHistory, note string) {
	seen, hidden := map[string]int{}, map[string]bool{}
	for _, m := range h.Metrics {
		if seen[m.Metric]++; seen[m.Metric] > shownCurrencies {
			hidden[m.Currency] = true
		} else {
			shown = append(shown, m)
		}
	}
	if len(hidden) > 0 {
		note = "The CSV and JSON formats include " + moreCurrencies(len(hidden)) + "."
	}
	return shown, note
}

// Shown returns s limited to the currencies to display, with a note about the omitted currencies in Problems.
func (s Series) Shown() Series {
	if len(s.Points) == 0 || len(s.Points[0].Money) <= shownCurrencies {
		return s
	}
	hidden, orders := len(s.Points[0].Money)-shownCurrencies, int64(0)
	s.Points = slices.Clone(s.Points)
	for i, p := range s.Points {
		for _, m := range p.Money[shownCurrencies:] {
			orders += m.Orders
		}
		s.Points[i].Money = p.Money[:shownCurrencies]
	}
	s.Problems = append(slices.Clip(s.Problems), fmt.Sprintf("only the CSV and JSON formats include %s in %s", words.CountNoun(orders, "order"), moreCurrencies(hidden)))
	return s
}
