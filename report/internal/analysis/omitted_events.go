package analysis

import (
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// describeEvents sets the fields of out that say which events its results omit.
func describeEvents(out *content.Metric, m experiment.Metric, rows []SumsRow) {
	out.LeftOut, out.CurrenciesDiffer = excludedEvents(m.Kind.Traits(), rows), hasUnevenCurrencies(m, rows)
	out.UnevenValues, out.LacksSessions = hasUnevenValues(m, rows), lacksSessions(m, rows)
}

// hasUnevenValues reports whether the share of the events without a value depends on the treatment. A unit's events are correlated, so
// the test assumes that they are all alike, and counts units.
func hasUnevenValues(m experiment.Metric, rows []SumsRow) bool {
	var shares []CellShare
	for _, r := range rows {
		if m.Kind.Traits().NeedsValue && r.Counted > 0 {
			shares = append(shares, CellShare{r.Treatment, r.Converted, int64(float64(r.Converted) * float64(r.WithoutValue) / float64(r.Counted))})
		}
	}
	return AreSharesUneven(shares)
}

// lacksSessions reports whether many units of a ratio per session have a numerator but no session. A session marks the start of a visit,
// and so does not count if the exposure comes later in that visit.
func lacksSessions(m experiment.Metric, rows []SumsRow) bool {
	const minUnits, oneIn = 20, 10
	var alone, converted int64
	for _, r := range rows {
		alone, converted = alone+r.Alone, converted+r.Converted
	}
	return m.Per == experiment.EventSession && alone >= minUnits && oneIn*alone >= converted
}
