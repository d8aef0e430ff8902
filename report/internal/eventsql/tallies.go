package eventsql

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// Tallies returns the names of the diagnostic columns of UnitsSQL, such as the counts of excluded events. Later layers
// sum these columns unchanged into the fields of analysis.SumsRow.
func Tallies() []string {
	return []string{"before_exposure", "after_stop", "without_value", "corrected", "cancelled", "without_order", "out_of_range", "volume", "unsigned"}
}

// EachTally returns a comma-separated list that repeats expression for each tally column, with @ replaced by the
// column's name.
func EachTally(expression string) string {
	var list strings.Builder
	for i, name := range Tallies() {
		if i%3 != 0 {
			list.WriteString(", ")
		} else if i > 0 {
			list.WriteString(",\n\t")
		}
		list.WriteString(strings.ReplaceAll(expression, "@", name))
	}
	return list.String()
}

// talliesSQL computes the tally columns from a unit's classified events, whose status is in the column fate. The column
// volume uses absolute values, so that purchases and refunds cannot cancel each other out.
func talliesSQL(kind experiment.MetricTraits) string {
	weight := `1`
	if kind.Additive {
		weight = `abs(value)`
	}
	return `
		count(*) FILTER (WHERE fate = 'before') AS before_exposure,
		count(*) FILTER (WHERE fate = 'after') AS after_stop,
		count(*) FILTER (WHERE fate = 'counts' AND value IS NULL) AS without_value,
		count(*) FILTER (WHERE fate = 'corrected') AS corrected,
		count(*) FILTER (WHERE fate = 'counts' AND cancelled) AS cancelled,
		count(*) FILTER (WHERE fate = 'stray') AS without_order,
		count(*) FILTER (WHERE fate = 'out of range') AS out_of_range,
		coalesce(sum(` + weight + `) FILTER (WHERE fate = 'counts'), 0) AS volume,
		coalesce(sum(` + weight + `) FILTER (WHERE fate = 'counts' AND unsigned), 0) AS unsigned`
}

// unsignedSQL returns a condition that is true if the event e came from a browser client without a signed user token.
func unsignedSQL() string {
	return fmt.Sprintf(`(e.sender IS NOT DISTINCT FROM %d)`, experiment.SenderUnsignedPage)
}
