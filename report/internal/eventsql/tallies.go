package eventsql

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// Tallies are the columns of UnitsSQL that tell about a metric's events without being its value.
// Every later layer adds them up as they are, into the fields of analysis.SumsRow.
func Tallies() []string {
	return []string{"before_exposure", "after_stop", "without_value", "corrected", "cancelled", "without_order", "out_of_range", "volume", "unsigned"}
}

// EachTally lists an expression for each, with its name in the place of @.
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

// talliesSQL works them out from the judged events of a unit. Volume has no sign, so that
// purchases and refunds from unsigned pages cannot hide each other.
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

// unsignedSQL is whether the event e came from a page that anybody can speak for.
func unsignedSQL() string {
	return fmt.Sprintf(`(e.sender IS NOT DISTINCT FROM %d)`, experiment.SenderUnsignedPage)
}
