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
// volume uses absolute values, so that purchases and refunds cannot cancel each other out. Each aggregate costs time and memory
// for every unit, so a tally that cannot occur for m is a constant.
func talliesSQL(s Scope, m experiment.Metric) string {
	kind, hasOrders, weight := m.Kind.Traits(), m.Event == experiment.EventPurchase, `events`
	if kind.Additive && addsSQL(kind, m.Event) != addsOneSQL {
		weight = `magnitude`
	}
	tally := func(canOccur bool, amount, condition string) string {
		if !canOccur {
			return `NULL::integer`
		}
		return s.unitSumSQL(amount, condition)
	}
	return `
		` + tally(true, `events`, `fate = 'before'`) + ` AS before_exposure,
		` + tally(s.until != nil, `events`, `fate = 'after'`) + ` AS after_stop,
		` + tally(kind.NeedsValue, `nullif(events - valued, 0)`, `fate = 'counts'`) + ` AS without_value,
		` + tally(hasOrders, `events`, `fate = 'corrected'`) + ` AS corrected,
		` + tally(hasOrders, `events`, `fate = 'counts' AND cancelled`) + ` AS cancelled,
		` + tally(hasOrders, `events`, `fate = 'stray'`) + ` AS without_order,
		` + tally(kind.NeedsValue || kind.Money, `events`, `fate = 'out of range'`) + ` AS out_of_range,
		` + tally(true, weight, `fate = 'counts'`) + ` AS volume,
		` + tally(true, weight, `fate = 'counts' AND unsigned`) + ` AS unsigned`
}

// unsignedSQL returns a condition that is true if the event e came from a browser client without a signed user token.
func unsignedSQL() string {
	return fmt.Sprintf(`(e.sender IS NOT DISTINCT FROM %d)`, experiment.SenderUnsignedPage)
}
