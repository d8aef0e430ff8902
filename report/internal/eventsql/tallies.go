package eventsql

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// eachTally returns a comma-separated list that repeats expression for each column of unitsSQL that counts excluded or
// superseded events, with @ replaced by the column's name.
func eachTally(expression string) string {
	var list strings.Builder
	for i, name := range []string{"before_exposure", "after_stop", "without_value", "corrected", "cancelled", "without_order", "out_of_range"} {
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
	weight := `events`
	if kind.Additive {
		weight = `magnitude`
	}
	return `
		sum(events) FILTER (WHERE fate = 'before') AS before_exposure,
		sum(events) FILTER (WHERE fate = 'after') AS after_stop,
		sum(events - valued) FILTER (WHERE fate = 'counts') AS without_value,
		sum(events) FILTER (WHERE fate = 'corrected') AS corrected,
		sum(events) FILTER (WHERE fate = 'counts' AND cancelled) AS cancelled,
		sum(events) FILTER (WHERE fate = 'stray') AS without_order,
		sum(events) FILTER (WHERE fate = 'out of range') AS out_of_range,
		coalesce(sum(` + weight + `) FILTER (WHERE fate = 'counts'), 0) AS volume,
		coalesce(sum(` + weight + `) FILTER (WHERE fate = 'counts' AND unsigned), 0) AS unsigned`
}

// unsignedSQL returns a condition that is true if the event e came from a browser client without a signed user token.
func unsignedSQL() string {
	return fmt.Sprintf(`(e.sender IS NOT DISTINCT FROM %d)`, experiment.SenderUnsignedPage)
}
