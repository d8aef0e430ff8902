package content

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

// LateHistory describes orders from before the exposure that xpd knows only as they were later, when a treatment may have changed them.
//
//openapi:inline
type LateHistory struct {
	Orders     int64    `json:"orders"`
	Unadjusted []string `json:"unadjusted,omitempty"` // The keys of the metrics that have no automatic adjustment because of the orders.
	Baselines  []string `json:"baselines,omitempty"`  // The keys of the metrics whose baseline_days include the orders, and may be biased.
}

// warnings returns nothing if h is nil. isUnbalanced says that the pre-experiment balance check has failed.
func (h *LateHistory) warnings(isUnbalanced bool) (out []string) {
	if h == nil {
		return nil
	}
	cause := "xpd knows " + words.CountNoun(h.Orders, "order") + " from before the exposure only in a later state, which a treatment may have caused"
	if len(h.Baselines) > 0 {
		out = append(out, "The CUPED adjustment of "+strings.Join(h.Baselines, ", ")+" may be biased: "+cause+
			". Rely on the unadjusted difference, or import the earlier versions of these orders.")
	}
	if len(h.Unadjusted) > 0 {
		out = append(out, "Variance reduction is off for "+strings.Join(h.Unadjusted, ", ")+": "+cause+
			". These orders do not affect the unadjusted results, but can distort a breakdown into new and returning units. "+
			"To get the adjustment, import the earlier versions of these orders, or load the orders before a run starts.")
	}
	if isUnbalanced {
		out = append(out, "The balance check may have failed only because a treatment has changed older orders. To find out, import the earlier versions of all orders.")
	}
	return out
}

// caveat returns the sentence to append to the answer, or "". h may be nil.
func (h *LateHistory) caveat() string {
	if h == nil || len(h.Baselines) == 0 {
		return ""
	}
	return " However, the adjusted result of " + strings.Join(h.Baselines, ", ") + " may be biased, because the baseline has orders that a treatment may have changed."
}

// The values of Report.OrderProblems.
const (
	LineItems         = "line_items"         // an order has different totals with one timestamp, which were sent together
	ExcessDiscounts   = "excess_discounts"   // an order's discounts exceed its total
	RepeatedRefunds   = "repeated_refunds"   // the API has received equal refunds of an order with one timestamp
	RepeatedPurchases = "repeated_purchases" // the API has received equal purchases without an order ID with one timestamp
	NetTotals         = "net_totals"         // the API has received a total that equals another total less the order's refunds
	StrayTotals       = "stray_totals"       // an order's ID has another total under another user's ID
	ZeroTotals        = "zero_totals"        // an order's only total is 0, although most orders have a positive total
	LateStates        = "late_states"        // an order's first version describes the order as it was after the end of the report
)

// orderWarnings describes StrayRefunds and OrderProblems.
func (r Report) orderWarnings() (out []string) {
	if r.StrayRefunds > 0 {
		out = append(out, "The refunds or cancellations of "+words.CountNoun(r.StrayRefunds, "order")+" are not subtracted, because they name another user than "+
			"the order, such as a guest. Merge the two IDs if they belong to one user, or else void these events and send them with the order's buyer.")
	}
	texts := map[string]string{
		LineItems: "Some orders have several purchase events with one timestamp and different totals, of which only the last counts. " +
			"If these events are line items, the sales are too low. Send one event with the order's total.",
		ExcessDiscounts: "Some orders have discounts above their total, and so count with negative sales. Send the total before discounts, " +
			"and only the part of a voucher that the order has used.",
		RepeatedRefunds: "Some orders have equal refunds with one timestamp, which are all subtracted. If a refund was sent again under another " +
			"event ID, void the copy, and keep the ID in retries.",
		RepeatedPurchases: "Some users have equal purchases with one timestamp and without an order ID, which all count. If a purchase was sent twice, " +
			"void the copy. Give purchases an order ID, so that each order counts once.",
		NetTotals: "Some orders have a total that equals their earlier total less their refunds. The refunds are still subtracted, and so may count twice. " +
			"Send either the refund or the lower total, and void the other event.",
		ZeroTotals: "Some orders have only a total of 0, and so count as free orders. If these events are cancellations, xpd lacks their orders: " +
			"check the order IDs, or void the events. Send a free order with its total before discounts, and with equal discounts.",
		LateStates: "Some orders count as they were after the end of this report, because xpd first received them in that state. Later corrections and " +
			"cancellations can therefore be included. To exclude them, import the orders' earlier versions with --changed-at-column.",
		StrayTotals: "Some order IDs have another total under a second user's ID, and that total does not correct the order. If the total is a correction, " +
			"merge the two IDs, or void the event and send it with the order's buyer. If the orders are separate, give their IDs different prefixes.",
	}
	for _, problem := range r.OrderProblems {
		out = append(out, cmp.Or(texts[problem], "Some orders have the problem "+problem+"."))
	}
	return out
}

// IgnoredCorrection says that corrections of orders have changed a property, although a metric's where reads the first value.
//
//openapi:inline
type IgnoredCorrection struct {
	Metric   string `json:"metric"`
	Property string `json:"property"`
	Orders   int64  `json:"orders"`
}

func (c IgnoredCorrection) warning() string {
	return fmt.Sprintf("The property %s was corrected in %s, but the property filter (where) of %s reads the value at the placing. "+
		"To read the corrected value, write the condition as a rule in filter.", c.Property, words.CountNoun(c.Orders, "order"), c.Metric)
}
