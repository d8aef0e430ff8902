package modelcheck

import (
	"github.com/xpd-platform/xpd/internal/shopmodel"
)

// These metrics go through every path. An experiment has at most 32 metrics. xpd and the model each parse the text.
const (
	basicMetricsJSON = `[` + basicMetrics + `]`
	allMetricsJSON   = `[` + basicMetrics + `,` + propertyMetrics + `]`
)

const basicMetrics = `
{"key": "buyers", "kind": "conversion", "event": "purchase"},
{"key": "orders", "kind": "count", "event": "purchase"},
{"key": "sales", "kind": "sales", "event": "purchase"},
{"key": "discounts", "kind": "discounts", "event": "purchase"},
{"key": "order_value", "kind": "sales", "event": "purchase", "per": "purchase", "cap": 9000},
{"key": "mobile_sales_per_session", "kind": "sales", "event": "purchase", "per": "session", "where": {"device": "mobile"}},
{"key": "capped_sales_per_view", "kind": "sales", "event": "purchase", "per": "view", "cap_quantile": 0.875},
{"key": "mobile_views_per_order", "kind": "count", "event": "view", "per": "purchase", "where": {"device": "mobile"}},
{"key": "plan_orders", "kind": "count", "event": "purchase", "where": {"plan": "1.50"}},
{"key": "early_sales", "kind": "sales", "event": "purchase", "window": {"to_hours": 72}, "cap": 12000},
{"key": "adjusted_sales", "kind": "sales", "event": "purchase", "baseline_days": 30},
{"key": "margins", "kind": "mean", "event": "purchase", "cap_quantile": 0.875},
{"key": "ratings", "kind": "mean", "event": "rating", "baseline_days": 7, "skip_unsigned": true},
{"key": "average_rating", "kind": "mean", "event": "rating", "per": "rating"},
{"key": "member_rating", "kind": "mean", "event": "rating", "per": "rating", "where": {"member": true}, "cap_quantile": 0.75},
{"key": "version_views", "kind": "count", "event": "view", "where": {"version": "2.10"}},
{"key": "zip_visitors", "kind": "conversion", "event": "session", "where": {"zip": "10115"}},
{"key": "zip_views_per_session", "kind": "count", "event": "view", "per": "session", "where": {"zip": 10115, "device": "mobile"},
	"window": {"to_hours": 120}, "skip_unsigned": true},
{"key": "returning", "kind": "retention", "event": "session", "window": {"from_hours": 24, "to_hours": 96}},
{"key": "checkout", "kind": "funnel", "steps": ["session"], "event": "purchase", "where": {"device": "mobile"}},
{"key": "quick_rating", "kind": "funnel", "steps": ["view", "rating"], "event": "view", "window": {"to_hours": 36}},
{"key": "top_rating", "kind": "quantile", "event": "rating", "quantile": 0.875, "where": {"version": 2.1}, "skip_unsigned": true}`

// propertyMetrics mostly apply rules, properties and distinct values to orders, because each path sends orders differently.
const propertyMetrics = `
{"key": "large_sales", "kind": "sales", "event": "purchase", "filter": "items_total > 5000 && currency == 'EUR' || discounts == 0"},
{"key": "pricey_share", "kind": "count", "event": "purchase", "filter": "price > 19.9", "per": "purchase", "per_filter": "'plan' in attributes"},
{"key": "views_per_order", "kind": "count", "event": "view", "per": "purchase", "filter": "'price' in attributes && device != 'desktop'"},
{"key": "order_prices", "kind": "mean", "event": "purchase", "property": "price"},
{"key": "median_order_price", "kind": "quantile", "event": "purchase", "property": "price", "quantile": 0.5, "where": {"device": "mobile"}},
{"key": "plans", "kind": "distinct", "event": "purchase", "property": "plan"},
{"key": "order_days", "kind": "active_days", "event": "purchase", "filter": "!('plan' in attributes) || price < 50"},
{"key": "large_order", "kind": "order_quantile", "event": "purchase", "quantile": 0.75},
{"key": "median_margin", "kind": "quantile", "event": "purchase", "quantile": 0.5, "filter": "value > 4 || value == 2"},
{"key": "rated_order", "kind": "funnel", "steps": ["purchase"], "step_filters": ["price <= 50"], "event": "rating",
	"filter": "!member || !('version' in attributes)"}`

// regularMetricsJSON has further combinations, for the shop with regular customers.
const regularMetricsJSON = `[
{"key": "buyers", "kind": "conversion", "event": "purchase"},
{"key": "capped_sales", "kind": "sales", "event": "purchase", "cap_quantile": 0.875},
{"key": "mobile_discounts", "kind": "discounts", "event": "purchase", "where": {"device": "mobile"}},
{"key": "order_value", "kind": "sales", "event": "purchase", "per": "purchase"},
{"key": "sales_per_session", "kind": "sales", "event": "purchase", "per": "session", "filter": "price >= 50 || !(device == 'mobile')", "cap": 15000},
{"key": "sales_per_plan_order", "kind": "sales", "event": "purchase", "per": "purchase", "per_filter": "'plan' in attributes"},
{"key": "views_per_order", "kind": "count", "event": "view", "per": "purchase", "filter": "!('plan' in attributes) || price < 50", "skip_unsigned": true},
{"key": "pricey_view_share", "kind": "count", "event": "view", "where": {"device": "mobile"}, "filter": "price > 19.9", "per": "view", "per_filter": "true"},
{"key": "average_rating", "kind": "mean", "event": "rating", "per": "rating", "skip_unsigned": true},
{"key": "rating_per_member", "kind": "mean", "event": "rating", "per": "rating", "per_filter": "member"},
{"key": "good_ratings", "kind": "count", "event": "rating", "filter": "value > 4 || value == 2"},
{"key": "good_views_per_rating", "kind": "count", "event": "view", "per": "rating", "filter": "member || value == 2"},
{"key": "view_prices", "kind": "mean", "event": "view", "property": "price", "window": {"to_hours": 120}},
{"key": "member_prices", "kind": "mean", "event": "view", "property": "price", "filter": "member || zip in [1067, '10115']"},
{"key": "average_order_price", "kind": "mean", "event": "purchase", "property": "price", "per": "purchase"},
{"key": "viewed_prices", "kind": "distinct", "event": "view", "property": "price", "skip_unsigned": true, "cap": 4},
{"key": "zips_per_session", "kind": "distinct", "event": "session", "property": "zip", "per": "session"},
{"key": "versions_per_view", "kind": "distinct", "event": "view", "property": "version", "per": "view"},
{"key": "days_per_order", "kind": "active_days", "event": "purchase", "per": "purchase"},
{"key": "plans", "kind": "distinct", "event": "purchase", "property": "plan", "baseline_days": 30},
{"key": "view_days", "kind": "active_days", "event": "view", "filter": "member || zip in [1067, '10115']", "baseline_days": 14},
{"key": "later_days", "kind": "active_days", "event": "session", "window": {"from_hours": 24, "to_hours": 168}},
{"key": "returning", "kind": "retention", "event": "session", "filter": "!member", "window": {"from_hours": 24, "to_hours": 168}},
{"key": "checkout", "kind": "funnel", "steps": ["session", "view"], "step_filters": ["", "price <= 50"], "event": "purchase"},
{"key": "median_price", "kind": "quantile", "event": "view", "property": "price", "quantile": 0.5, "filter": "!member || !zip"},
{"key": "median_order", "kind": "order_quantile", "event": "purchase", "quantile": 0.5, "filter": "price <= 50"}
]`

// fewMetricsJSON has a rate, a sum and a ratio, for the reports that test something other than the metrics.
const fewMetricsJSON = `[
{"key": "buyers", "kind": "conversion", "event": "purchase"},
{"key": "sales", "kind": "sales", "event": "purchase"},
{"key": "views_per_session", "kind": "count", "event": "view", "per": "session"}
]`

var (
	isMember = shopmodel.Boolean("member")
	hasPlan  = shopmodel.Has("plan")
)

func priceIs(test func(float64) bool) shopmodel.Rule { return shopmodel.Number("price", test) }

// rules gives the model the meaning of each filter.
var rules = map[string]shopmodel.Rule{
	`true`:                 shopmodel.And(),
	`member`:               isMember,
	`!member`:              shopmodel.Not(isMember),
	`'plan' in attributes`: hasPlan,
	`price > 19.9`:         priceIs(func(p float64) bool { return p > 19.9 }),
	`price <= 50`:          priceIs(func(p float64) bool { return p <= 50 }),

	`!member || !('version' in attributes)`:        shopmodel.Or(shopmodel.Not(isMember), shopmodel.Not(shopmodel.Has("version"))),
	`member || zip in [1067, '10115']`:             shopmodel.Or(isMember, shopmodel.Is("zip", 1067, "10115")),
	`!('plan' in attributes) || price < 50`:        shopmodel.Or(shopmodel.Not(hasPlan), priceIs(func(p float64) bool { return p < 50 })),
	`'price' in attributes && device != 'desktop'`: shopmodel.And(shopmodel.Has("price"), shopmodel.Not(shopmodel.Is("device", "desktop"))),

	`!member || !zip`:         shopmodel.Or(shopmodel.Not(isMember), shopmodel.Not(shopmodel.Boolean("zip"))),
	`member || value == 2`:    shopmodel.Or(isMember, shopmodel.Is("value", 2)),
	`value > 4 || value == 2`: shopmodel.Or(shopmodel.Number("value", func(v float64) bool { return v > 4 }), shopmodel.Is("value", 2)),
	`items_total > 5000 && currency == 'EUR' || discounts == 0`: shopmodel.Or(
		shopmodel.And(shopmodel.Number("items_total", func(v float64) bool { return v > 5000 }), shopmodel.Is("currency", "EUR")), shopmodel.Is("discounts", 0)),

	`price >= 50 || !(device == 'mobile')`: shopmodel.Or(priceIs(func(p float64) bool { return p >= 50 }), shopmodel.Not(shopmodel.Is("device", "mobile"))),
}
