package content

import (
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
