package content

import (
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
)

// MissingMonths names the months in which archiving or retention has removed events that a result needs.
//
//openapi:inline
type MissingMonths struct {
	Months     []string `json:"months,omitempty"`      // Months in UTC, such as 2026-05.
	OnlyErased bool     `json:"only_erased,omitempty"` // The months were restored, except for the events of erased users.
}

// MissingEvents describes the removed events that a report would have counted.
//
//openapi:name ReportMissingEvents
type MissingEvents struct {
	MissingMonths

	Metrics      []string     `json:"metrics,omitempty"`       // The keys of the metrics that need the months. These metrics have no verdict.
	OnlyBaseline bool         `json:"only_baseline,omitempty"` // Only the CUPED baselines of the metrics need the months.
	SplitOrders  *SplitOrders `json:"split_orders,omitempty"`
}

// SplitOrders counts the orders whose first total was removed, and whose correction or cancellation therefore looks like a new order.
//
//openapi:inline
type SplitOrders struct {
	Orders int64    `json:"orders"`
	Months []string `json:"months"` // The months of the removed totals.
}

// listMonths names each of a few months, and the range of many months.
func listMonths(names []string) string {
	if len(names) <= 12 {
		return strings.Join(names, ", ")
	}
	return names[0] + " to " + names[len(names)-1] + " (" + words.CountNoun(len(names), "month") + ")"
}

// Describe returns a clause that names the months and the cause.
func (m MissingMonths) Describe() string {
	if m.OnlyErased {
		return "some events of " + listMonths(m.Months) + " could not be restored, because their users were erased"
	}
	return "the events of " + listMonths(m.Months) + " were archived or deleted"
}

// Explain returns the clause of Describe, followed by the remedy if there is one. The text has no final period.
func (m MissingMonths) Explain() string {
	if m.OnlyErased {
		return m.Describe()
	}
	return m.Describe() + ". Restore all files of these months with xpd import archived, or import the events again with their original IDs and values"
}

// Describe returns a clause that explains how the orders affect a result.
func (s SplitOrders) Describe() string {
	return "corrections or cancellations of " + words.CountNoun(s.Orders, "earlier order") + " may count as new orders, because " +
		MissingMonths{Months: s.Months}.Describe()
}

// Affects reports whether the metric with the given key lacks events. m may be nil.
func (m *MissingEvents) Affects(key string) bool { return m != nil && slices.Contains(m.Metrics, key) }

// lacksEvents reports whether a metric of r lacks events. m may be nil.
func (r Report) lacksEvents(m *Metric) bool {
	return m != nil && m.DefinedAs != nil && r.Missing.Affects(m.DefinedAs.Key)
}

// missingEventsCaveat returns the sentence to append to the answer if metrics lack events, or "". Such a metric may hide harm.
func (r Report) missingEventsCaveat() string {
	var names []string
	for _, m := range r.Metrics {
		if r.lacksEvents(&m) {
			names = append(names, m.Metric)
		}
	}
	if names == nil {
		return ""
	}
	return " However, there is no verdict on " + strings.Join(names, ", ") + ", which may be worse: " + r.Missing.Describe() + "."
}

// Warnings returns the warnings about the missing events. m may be nil.
func (m *MissingEvents) Warnings() (out []string) {
	switch {
	case m == nil:
		return nil
	case m.OnlyBaseline:
		out = append(out, "There is no verdict on "+strings.Join(m.Metrics, ", ")+", because the CUPED baseline is incomplete: "+m.Explain()+
			". To get a verdict without these events, reduce baseline_days.")
	case len(m.Metrics) > 0:
		out = append(out, "The results are incomplete and have no verdict: "+m.Explain()+".")
	}
	if m.SplitOrders != nil {
		out = append(out, "The "+m.SplitOrders.Describe()+".")
	}
	return out
}
