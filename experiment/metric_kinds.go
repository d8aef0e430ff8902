package experiment

// MetricKind says how a metric is computed from a unit's matching events: those with the metric's event type and properties.
type MetricKind string

// Kinds of metric.
const (
	MetricConversion MetricKind = "conversion" // whether the unit has a matching event
	MetricMean       MetricKind = "mean"       // the sum of the values of the matching events
	MetricSales      MetricKind = "sales"      // the sum of items total − discounts of the matching events
	MetricCount      MetricKind = "count"      // the number of matching events; for purchases, the number of orders
	MetricDiscounts  MetricKind = "discounts"  // the sum of the discounts of the matching events
	MetricRetention  MetricKind = "retention"  // whether the unit has a matching event in a later window
	MetricFunnel     MetricKind = "funnel"     // whether the unit completed all steps in order
	MetricQuantile   MetricKind = "quantile"   // a quantile of the values of the matching events, pooled over all units

	MetricOrderQuantile MetricKind = "order_quantile" // a quantile of the totals of the matching orders, pooled over all units
	MetricDistinct      MetricKind = "distinct"       // the number of distinct values of a property in the matching events
	MetricActiveDays    MetricKind = "active_days"    // the number of days in UTC with a matching event
)

// Distinction says what a metric counts only once for each unit.
type Distinction int

// The things that a metric can count once. The zero value means that all events count.
const (
	DistinctProperty Distinction = iota + 1 // each value of the metric's property
	DistinctDay                             // each day in UTC
)

// MetricTraits holds everything that is specific to a kind of metric. Definitions, reports and the console use the
// traits and never switch on the kind itself.
type MetricTraits struct {
	Kind MetricKind

	// Exactly one of these three fields is set. It determines the value of a treatment and how treatments are compared.
	Share    bool // the proportion of units with a matching event; shown in percent
	Additive bool // the mean of the per-unit sums; supports cap, per and baseline_days
	Quantile bool // a quantile of all event values; has no sums, so it supports no window, history or interim analyses

	Steps       bool // other events must come first, and the window begins with the first of them
	LaterWindow bool // needs a window that begins after the exposure
	Money       bool // purchases only, in minor units; each currency is summed separately
	NeedsValue  bool // an event without a value adds nothing and is reported as excluded
	Counts      bool // each event adds 0 or 1, so the value is never negative

	Distinct Distinction // If set, Adds may use the column is_new, which is true for a unit's first event with its value or day.

	// Adds is the PostgreSQL expression, of the type numeric, for the amount that a matching event adds to its unit's value, or for the
	// event's value in a quantile. It may use the column value and, if Money is set, the purchase columns.
	Adds string
	// AddsOrder replaces Adds for purchases, if set. The column stands is true for the purchase that determines its
	// order's total.
	AddsOrder string

	Choice  string // the label of the kind in a form
	Caption string // the caption in the console, with the placeholders {units}, {event}, {events}, {per}, {where}, {Value} and {values}
	Heading string // the heading of the value column in a text report
	What    string // the measured quantity in a text report; the currency may follow
	From    string // the text between What and the event type
}

// MetricKinds returns the traits of all kinds, in the order in which forms offer them.
func MetricKinds() []MetricTraits {
	return []MetricTraits{{
		Kind: MetricConversion, Share: true, Adds: "0::numeric",
		Choice: "conversion rate", Caption: "Share of {units} with a {event}{where}",
		Heading: "rate", What: "share of units", From: " with an event ",
	}, {
		Kind: MetricCount, Additive: true, Counts: true, Adds: "1::numeric", AddsOrder: "(stands AND NOT cancelled)::int::numeric",
		Choice: "event count", Caption: "Number of {events}{where} per {per}",
		Heading: "mean", What: "number per unit", From: " of events ",
	}, {
		Kind: MetricSales, Additive: true, Money: true, Adds: "items_total::numeric - coalesce(discounts, 0)",
		Choice: "sales", Caption: "Sales per {per}{where}",
		Heading: "mean", What: "sales per unit", From: ", from events ",
	}, {
		Kind: MetricDiscounts, Additive: true, Money: true, Adds: "coalesce(discounts, 0)::numeric",
		Choice: "discounts", Caption: "Discounts per {per}{where}",
		Heading: "mean", What: "discounts per unit", From: ", from events ",
	}, {
		Kind: MetricMean, Additive: true, NeedsValue: true, Adds: "value::text::numeric",
		Choice: "sum of event values or of a property", Caption: "{Value} of {events}{where} per {per}",
		Heading: "mean", What: "mean per unit of the values", From: " of events ",
	}, {
		Kind: MetricRetention, Share: true, LaterWindow: true, Adds: "0::numeric",
		Choice: "retention", Caption: "Share of {units} that returned, with a {event}{where}",
		Heading: "rate", What: "share of units that returned", From: " with an event ",
	}, {
		Kind: MetricFunnel, Share: true, Steps: true, Adds: "0::numeric",
		Choice: "funnel completion", Caption: "Share of {units} that completed all steps up to {event}{where}",
		Heading: "rate", What: "share of units that completed all steps", From: " up to ",
	}, {
		Kind: MetricQuantile, Quantile: true, NeedsValue: true, Adds: "value::text::numeric",
		Choice: "quantile of event values", Caption: "Quantile of the {values} of {events}{where}",
		Heading: "value", What: "quantile of the values", From: " of events ",
	}, {
		Kind: MetricOrderQuantile, Quantile: true, Money: true, Adds: "items_total::numeric - coalesce(discounts, 0)",
		Choice: "quantile of order totals", Caption: "Quantile of the totals of orders{where}",
		Heading: "value", What: "quantile of the order totals", From: ", from events ",
	}, {
		Kind: MetricDistinct, Additive: true, Counts: true, Distinct: DistinctProperty, Adds: "is_new::int::numeric",
		Choice: "distinct values of a property", Caption: "Distinct {values} of {events}{where} per {per}",
		Heading: "mean", What: "number per unit of the distinct values", From: " of events ",
	}, {
		Kind: MetricActiveDays, Additive: true, Counts: true, Distinct: DistinctDay, Adds: "is_new::int::numeric",
		Choice: "active days", Caption: "Days with a {event}{where} per {per}",
		Heading: "mean", What: "number per unit of the days in UTC", From: " with an event ",
	}}
}

// Traits returns the traits of k. For an unknown kind, which a later version may have defined, only the labels are set.
func (k MetricKind) Traits() MetricTraits {
	for _, t := range MetricKinds() {
		if t.Kind == k {
			return t
		}
	}
	return MetricTraits{Kind: k, Caption: string(k) + " of {event}{where}", Heading: "value", What: string(k), From: ", from events "}
}

// Known reports whether this version of xpd can compute the kind.
func (t MetricTraits) Known() bool { return t.Share || t.Additive || t.Quantile }
