package content

import (
	"fmt"

	"github.com/xpd-platform/xpd/internal/words"
)

// SuspectedDuplicates says that files or tables have stored events which xpd also seems to have from another source. The counts describe a sample of
// the exposed units.
//
//openapi:inline
type SuspectedDuplicates struct {
	Event        string `json:"event"`
	Events       int64  `json:"events,omitempty"`       // The imported events that resemble another event of their user.
	OtherBuyer   int64  `json:"other_buyer,omitempty"`  // The orders from the API that a table or a file has under another buyer.
	Undiscounted int64  `json:"undiscounted,omitempty"` // The orders from the API that a table or a file has without their discounts.
	Overruled    int64  `json:"overruled,omitempty"`    // The orders of a table whose amounts a later purchase event has replaced.
	Refunded     int64  `json:"refunded,omitempty"`     // The orders that have refunds from two sources, or a total that already includes the refunds.
	Units        int64  `json:"units"`                  // The size of the sample.
}

func (d SuspectedDuplicates) warnings() (out []string) {
	sample := "In a sample of " + words.CountNoun(d.Units, "unit")
	if d.Events > 0 {
		out = append(out, fmt.Sprintf("%s, xpd seems to have %s of the type %q from two sources, such as a file and the API, or one file in two time zones. Metrics count such "+
			"an event twice. Give an order the same ID in all sources. Load a file again, which voids the copies that xpd can identify, and void any other copies.", sample, words.CountNoun(d.Events, "event"), d.Event))
	}
	if d.OtherBuyer > 0 {
		out = append(out, fmt.Sprintf("%s, a table or a file names another buyer than the application for %s. Such an order counts for both buyers. "+
			"Merge the IDs if they belong to one user, or else void the wrong purchase.", sample, words.CountNoun(d.OtherBuyer, "order")))
	}
	if d.Undiscounted > 0 {
		out = append(out, fmt.Sprintf("%s, a table or a file has %s without the discounts that the application has sent, so the sales can be too high. "+
			"Add the discounts to the trigger, the feed or the import, and send the orders again.", sample, words.CountNoun(d.Undiscounted, "order")))
	}
	if d.Overruled > 0 {
		out = append(out, fmt.Sprintf("%s, a later purchase event has replaced the table's amounts of %s. "+
			"Send the same amounts from both sources, or report orders only from the table, and void the wrong events.", sample, words.CountNoun(d.Overruled, "order")))
	}
	if d.Refunded > 0 {
		out = append(out, fmt.Sprintf("%s, a refund may be subtracted twice for %s, because two sources or loads have reported refunds, or a total already "+
			"includes the refund. Load totals from before refunds, load refunds from one source, and void any remaining copy.", sample, words.CountNoun(d.Refunded, "order")))
	}
	return out
}
