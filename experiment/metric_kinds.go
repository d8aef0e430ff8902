package experiment

// MetricKind is how a metric is computed from the events of a unit.
type MetricKind string

// Kinds of metric.
const (
	MetricConversion MetricKind = "conversion" // whether the unit has such an event
	MetricMean       MetricKind = "mean"       // sum of the values of such events
	MetricSales      MetricKind = "sales"      // sum of items total − discounts of such events
	MetricCount      MetricKind = "count"      // number of such events; of purchases, the orders
	MetricDiscounts  MetricKind = "discounts"  // sum of the discounts of such events
	MetricRetention  MetricKind = "retention"  // whether the unit has such an event in a later window
	MetricFunnel     MetricKind = "funnel"     // whether the unit took all steps in their order
	MetricQuantile   MetricKind = "quantile"   // of the values of such events, of all units together
)

// MetricTraits is all that is particular to a kind of metric. Definitions, reports and the
// console ask it, and never for the kind itself.
type MetricTraits struct {
	Kind MetricKind

	// One of these three says what the value of a treatment is, and so how two are compared.
	Share    bool // of the units that have such an event; shown in percent
	Additive bool // the mean of what the events of a unit add up to; takes cap, per and baseline_days
	Quantile bool // of the values of all events; has no sums, so no window, history or plan

	Steps       bool // other events must come first, and its window begins with the first of them
	LaterWindow bool // needs a window that begins after the exposure
	Money       bool // of purchases only, in minor units; each currency has sums of its own
	NeedsValue  bool // an event without a value adds nothing, and is named as left out

	// Adds is SQL: what an event that counts adds to the value of its unit. It may use the
	// column value and, with Money, those of purchases.
	Adds      string
	AddsOrder string // the same for a purchase, where it differs

	Choice  string // among the kinds in a form
	Caption string // on a page, with {units}, {event}, {events}, {per} and {where} filled in
	Heading string // of the column of values in a text
	What    string // is measured, in a text; the currency may follow
	From    string // stands between What and the type of event
}

// MetricKinds is the table of all kinds, in the order in which people are offered them.
func MetricKinds() []MetricTraits {
	return []MetricTraits{{
		Kind: MetricConversion, Share: true, Adds: "0::numeric",
		Choice: "how many do it", Caption: "Share of {units} with a {event}{where}",
		Heading: "rate", What: "share of units", From: " with an event ",
	}, {
		Kind: MetricCount, Additive: true, Adds: "1::numeric", AddsOrder: "(stands AND NOT cancelled)::int::numeric",
		Choice: "how often they do it", Caption: "Number of {events}{where} per {per}",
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
		Choice: "sum of its values", Caption: "Value of {events}{where} per {per}",
		Heading: "mean", What: "mean per unit of the values", From: " of events ",
	}, {
		Kind: MetricRetention, Share: true, LaterWindow: true, Adds: "0::numeric",
		Choice: "how many come back", Caption: "Share of {units} that came back, with a {event}{where}",
		Heading: "rate", What: "share of units that came back", From: " with an event ",
	}, {
		Kind: MetricFunnel, Share: true, Steps: true, Adds: "0::numeric",
		Choice: "how many take all steps", Caption: "Share of {units} that took all steps up to {event}{where}",
		Heading: "rate", What: "share of units that took all steps", From: " up to ",
	}, {
		Kind: MetricQuantile, Quantile: true, NeedsValue: true, Adds: "value::text::numeric",
		Choice: "a quantile of its values", Caption: "Quantile of the values of {events}{where}",
		Heading: "value", What: "quantile of the values", From: " of events ",
	}}
}

// Traits returns the entry of k. A kind that is not Known, as a later version may define one, has
// words only.
func (k MetricKind) Traits() MetricTraits {
	for _, t := range MetricKinds() {
		if t.Kind == k {
			return t
		}
	}
	return MetricTraits{Kind: k, Caption: string(k) + " of {event}{where}", Heading: "value", What: string(k), From: ", from events "}
}

// Known reports whether this version can work out such a metric.
func (t MetricTraits) Known() bool { return t.Share || t.Additive || t.Quantile }
