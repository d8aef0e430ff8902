package analysis

import (
	"cmp"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// The main currency of a metric decides its verdict. The code in this file chooses that currency.

// currencies lists the currencies of the counted events, ordered by descending number of units, so that a few foreign
// purchases do not determine the main currency. If no event has a currency, the result is one empty string.
func currencies(m experiment.Metric, rows []SumsRow) []string {
	units := map[string]int64{}
	for _, r := range rows {
		if r.Counted > 0 && !m.Kind.Traits().Steps {
			units[r.CurrencyCode()] += r.Converted
		}
	}
	if len(units) == 0 {
		return []string{""}
	}
	names := slices.Collect(maps.Keys(units))
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(units[b], units[a]), cmp.Compare(a, b)) })
	return names
}

// hasUnevenCurrencies reports whether the share of the buyers who pay in the main currency depends on the treatment.
func hasUnevenCurrencies(m experiment.Metric, rows []SumsRow) bool {
	all := currencies(m, rows)
	var shares []CellShare
	for _, r := range rows {
		switch i := slices.Index(all, r.CurrencyCode()); {
		case i == 0:
			shares = append(shares, CellShare{r.Treatment, r.Converted, 0})
		case i > 0:
			shares = append(shares, CellShare{r.Treatment, r.Converted, r.Converted})
		}
	}
	return AreSharesUneven(shares)
}

// setMainCurrency makes a currency the main currency of m, if m has results in that currency.
func setMainCurrency(m *content.Metric, currency string) {
	i := slices.IndexFunc(m.Others, func(in content.InCurrency) bool { return in.Currency == currency })
	if i < 0 {
		return
	}
	main, earlier := m.Others[i], content.InCurrency{Currency: m.Currency, Cap: m.Cap, Results: m.Results, Unsigned: m.Unsigned}
	m.Others = slices.Concat([]content.InCurrency{earlier}, m.Others[:i], m.Others[i+1:])
	m.Currency, m.Cap, m.Results, m.Unsigned = main.Currency, main.Cap, main.Results, main.Unsigned
}

// keepCurrenciesOfVerdicts gives each goal the main currency that it had at the previous analysis, if the goal has had a verdict. The
// verdict would otherwise disappear when another currency gets more buyers. previous may be nil.
func (d *Design) keepCurrenciesOfVerdicts(goals, previous []content.Metric) {
	for i, m := range previous {
		if slices.ContainsFunc(m.Comparisons(), func(c *content.Comparison) bool { return d.firstVerdict(m, c) != nil }) {
			setMainCurrency(&goals[i], m.Currency)
		}
	}
}

// alignCurrencies gives the metrics of a segment or a day the main currencies of the overall metrics, so that the groups are comparable.
// A group keeps its own main currency if that has more than twice as many buyers, as in a breakdown by country.
func alignCurrencies(metrics, overall []content.Metric) {
	countBuyers := func(m content.Metric) (buyers int64) {
		for _, r := range m.Results {
			buyers += r.Converted
		}
		return buyers
	}
	for _, whole := range overall {
		i := slices.IndexFunc(metrics, func(m content.Metric) bool { return m.Metric == whole.Metric })
		if i >= 0 && countBuyers(metrics[i]) <= 2*countBuyers(metrics[i].In(whole.Currency)) {
			setMainCurrency(&metrics[i], whole.Currency)
		}
	}
}
