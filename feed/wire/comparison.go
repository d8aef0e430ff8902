package wire

import "time"

// MaxFeedDifferences is the largest number of orders that a comparison lists.
const MaxFeedDifferences = 10_000

// FeedComparisonRequest is a request to compare the orders of a feed's query with the stored orders.
type FeedComparisonRequest struct {
	Limit int `json:"limit,omitempty"` // The number of different orders to list, at most 10,000. The default is 100.
}

// FeedComparison is the result of comparing the orders of a feed's query with the orders that reports use.
type FeedComparison struct {
	Error string `json:"error,omitempty"` // Why the comparison has failed. The other fields are then empty.

	Orders    int64 `json:"orders"`    // The number of orders that the query has returned.
	Equal     int64 `json:"equal"`     // The number of those orders that are equal in xpd.
	Different int64 `json:"different"` // The number of orders that differ, including those that only xpd has.
	// The number of orders for each kind of difference: missing, extra, duplicate, cancellation, total, currency, buyer and time. An order can have several kinds.
	Kinds map[string]int64 `json:"kinds,omitempty"`
	// The number of orders that cannot be compared, for each reason: archived, erased, voided, before_start, shared_id and changing.
	Skipped map[string]int64 `json:"skipped,omitempty"`

	Differences []FeedDifference `json:"differences,omitempty"` // The most recently placed orders that differ.
	Notes       []string         `json:"notes,omitempty"`       // What the comparison could not check, and why.
}

// FeedDifference is an order that differs between a feed's query and xpd.
type FeedDifference struct {
	OrderID string     `json:"order_id"`
	Kinds   []string   `json:"kinds"`
	Source  *FeedOrder `json:"source,omitempty"` // Absent if the query lacks the order.
	Stored  *FeedOrder `json:"stored,omitempty"` // Absent if xpd lacks the order.
}

// FeedOrder is the current state of an order, before refunds.
type FeedOrder struct {
	UnitID     string    `json:"unit_id,omitempty"` // Absent if the buyer was erased.
	PlacedAt   time.Time `json:"placed_at"`
	ItemsTotal int64     `json:"items_total"` // In minor units. A cancelled order has 0.
	Discounts  int64     `json:"discounts,omitempty"`
	Currency   string    `json:"currency"`
}
