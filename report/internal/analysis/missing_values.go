package analysis

import (
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// minValuelessEvents is the number of events from which a treatment without any value shows a fault in its tracking, and not chance.
const minValuelessEvents = 10

// countValueless returns the number of counted events if m needs values and none of these events has one. Otherwise it returns 0.
func countValueless(m experiment.Metric, rows []SumsRow) int64 {
	var counted, withoutValue int64
	for _, r := range rows {
		counted, withoutValue = counted+r.Counted, withoutValue+r.WithoutValue
	}
	if !m.Kind.Traits().NeedsValue || withoutValue < counted {
		return 0
	}
	return counted
}

// describeMissingValues returns a problem if m needs values, and the events of all treatments or of one treatment have none.
func describeMissingValues(m experiment.Metric, rows []SumsRow, arms []Arm) string {
	events := fmt.Sprintf("no counted event %q", m.Event)
	if countValueless(m, rows) == 0 {
		i := slices.IndexFunc(arms, func(a Arm) bool {
			own := slices.DeleteFunc(slices.Clone(rows), func(r SumsRow) bool { return r.Treatment%CellsPerStratum != a.No })
			return countValueless(m, own) >= minValuelessEvents
		})
		if i < 0 {
			return ""
		}
		events += " of the treatment " + arms[i].Key
	}
	if m.Property != "" {
		return fmt.Sprintf("%s has a number in the property %s; send a number such as 19.90, without a unit or a thousands separator", events, m.Property)
	}
	advice := "send a number in that field, name a numeric property in the metric, or use the kind count"
	if m.Event == experiment.EventPurchase {
		advice = "the total of an order is not its value, so use the kind sales, with per: purchase for the average order, or the kind order_quantile"
	}
	return fmt.Sprintf("a metric of the kind %s reads the field value, but %s has a value; %s", m.Kind, events, advice)
}

// clearValues removes the values and differences that are 0 only because there was nothing to add.
func clearValues(results []content.Result) {
	for i, r := range results {
		results[i].Value, results[i].Variance = figure.Number{}, figure.Number{}
		if r.Comparison != nil {
			r.Comparison.Difference = figure.Effect{}
		}
	}
}
