package content

import "github.com/xpd-platform/xpd/stats/figure"

// Shown returns what of a comparison counts by a method, and is to be shown: the effect as a
// difference and as a lift, and the p-value that goes with their intervals.
func (c Comparison) Shown(by Method) (difference, lift figure.Effect, p figure.Number) {
	difference, lift, p = c.Difference, c.Lift, c.P
	if a := c.Adjusted; a != nil {
		difference, lift, p = a.Difference, a.Lift, a.P
	}
	switch w := c.Watched; {
	case c.Withheld == NotYet:
		return figure.Effect{}, figure.Effect{}, figure.Number{}
	case c.Withheld != "":
		difference.Interval, lift.Interval, p = figure.Interval{}, figure.Interval{}, figure.Number{}
	case c.Intervals != nil:
		difference.Interval, lift.Interval, p = c.Intervals.Difference, c.Intervals.Lift, c.Decisive
	case w != nil && !by.FixedHorizon: // of an earlier release
		difference.Interval, lift.Interval, p = w.Difference, w.Lift, w.P
	}
	return difference, lift, p
}

// Decided reports whether the comparison has a p-value that tells something.
func (c Comparison) Decided() bool { return c.Decisive.Defined && c.Withheld == "" }

// Shown returns the value by which a treatment is compared.
func (r Result) Shown() figure.Number {
	if r.Weighted != nil {
		return *r.Weighted
	}
	return r.Value
}

// InHistory returns what is shown of a result that was judged.
func (r Result) InHistory() HistoryResult { return r.told(Method{}) }

func (r Result) told(by Method) HistoryResult {
	out := HistoryResult{Treatment: r.Treatment, Units: r.Units, Value: r.Shown()}
	if c := r.Comparison; c != nil {
		difference, lift, p := c.Shown(by)
		out.Difference, out.Lift, out.P = &difference, &lift, p
	}
	return out
}

// Comparisons returns those of all treatments but the control.
func (m Metric) Comparisons() []*Comparison {
	var out []*Comparison
	for _, r := range m.Results {
		if r.Comparison != nil {
			out = append(out, r.Comparison)
		}
	}
	return out
}

// Currencies returns m as it is in each currency, its own first. What is told of all together
// stays with that one.
func (m Metric) Currencies() []Metric {
	out := []Metric{m}
	for _, in := range m.Others {
		out = append(out, m.with(in))
	}
	return out
}

// In returns m in a currency, without results if it has none in that.
func (m Metric) In(currency string) Metric {
	for _, in := range m.Currencies() {
		if in.Currency == currency {
			return in
		}
	}
	return m.with(InCurrency{Currency: currency})
}

func (m Metric) with(in InCurrency) Metric {
	m.Currency, m.Cap, m.Results, m.Unsigned = in.Currency, in.Cap, in.Results, in.Unsigned
	m.Answer, m.Others, m.Factors, m.LeftOut = "", nil, nil, LeftOutEvents{}
	return m
}
