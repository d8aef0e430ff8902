package content

import "github.com/xpd-platform/xpd/stats/figure"

// Shown returns the results to display for a comparison under the given method: the effect as a difference and as a
// lift, and the p-value that matches their confidence intervals. Numbers are undefined if
// c.Withheld is set, which means that there is too little data or that the test is evaluated later.
func (c Comparison) Shown(method Method) (difference, lift figure.Effect, p figure.Number) {
	difference, lift, p = c.Difference, c.Lift, c.P
	if a := c.Adjusted; a != nil {
		difference, lift, p = a.Difference, a.Lift, a.P
	}
	switch w := c.Watched; {
	case c.Withheld == NotYet:
		return figure.Effect{}, figure.Effect{}, figure.Number{}
	case c.Withheld != "", c.Untestable != "":
		difference.Interval, lift.Interval, p = figure.Interval{}, figure.Interval{}, figure.Number{}
	case c.Intervals != nil:
		difference.Interval, lift.Interval, p = c.Intervals.Difference, c.Intervals.Lift, c.Decisive
	case w != nil && !method.FixedHorizon: // a report from an earlier release
		difference.Interval, lift.Interval, p = w.Difference, w.Lift, w.P
	}
	return difference, lift, p
}

// NominalP returns the fixed-horizon p-value on which the verdict is based, before any correction for repeated or multiple tests.
func (c Comparison) NominalP() figure.Number {
	switch {
	case c.RobustP.Defined:
		return c.RobustP
	case c.Adjusted != nil:
		return c.Adjusted.P
	}
	return c.P
}

// Decided reports whether the comparison has a usable p-value for its verdict (Decisive). The p-value need not be significant.
func (c Comparison) Decided() bool { return c.Decisive.Defined && c.Withheld == "" }

// Shown returns the value to display and compare: the average over the periods of constant treatment weights if the
// weights have changed, and otherwise the plain value.
func (r Result) Shown() figure.Number {
	if r.Weighted != nil {
		return *r.Weighted
	}
	return r.Value
}

// InHistory converts a result whose comparison has been evaluated to the form that the daily history displays.
func (r Result) InHistory() HistoryResult { return r.displayResult(Method{}) }

func (r Result) displayResult(method Method) HistoryResult {
	out := HistoryResult{Treatment: r.Treatment, Units: r.Units, Value: r.Shown()}
	if c := r.Comparison; c != nil {
		difference, lift, p := c.Shown(method)
		out.Difference, out.Lift, out.P = &difference, &lift, p
	}
	return out
}

// Comparisons returns the comparison of each treatment with the control.
func (m Metric) Comparisons() []*Comparison {
	var out []*Comparison
	for _, r := range m.Results {
		if r.Comparison != nil {
			out = append(out, r.Comparison)
		}
	}
	return out
}

// Currencies returns a view of m for each currency, starting with the main currency. Only the first view has the fields
// that are not per currency, such as the summary (Answer) and the counts of excluded events (LeftOut).
func (m Metric) Currencies() []Metric {
	out := []Metric{m}
	for _, in := range m.Others {
		out = append(out, m.withCurrency(in))
	}
	return out
}

// In returns the view of m for a currency. The view has no results if m has none in that currency.
func (m Metric) In(currency string) Metric {
	for _, in := range m.Currencies() {
		if in.Currency == currency {
			return in
		}
	}
	return m.withCurrency(InCurrency{Currency: currency})
}

func (m Metric) withCurrency(in InCurrency) Metric {
	m.Currency, m.Cap, m.Results, m.Unsigned = in.Currency, in.Cap, in.Results, in.Unsigned
	m.Answer, m.Others, m.Factors, m.FactorsUntestable, m.HeadToHead, m.LeftOut = "", nil, nil, "", nil, LeftOutEvents{}
	return m
}
