// Package shopmodel is a reference model of the manual's rules for reports, for tests only. Its input is what happened in a
// shop, not what xpd stored. It uses plain loops and imports nothing from xpd, so that it cannot share a fault with the product.
//
// Story.Units applies the rules for identities, orders and the report's scope, Metric.Evaluate applies the rules for metrics,
// and Metric.Adjust applies the automatic variance reduction. cmd/xpd/internal/modelcheck compares the results with xpd's reports.
package shopmodel

import (
	"fmt"
	"strings"
	"time"
)

// Purchase is the type of the events that have amounts.
const Purchase = "purchase"

// Story is what happened in a shop. Users are named by their IDs, and one user can have several IDs.
type Story struct {
	Exposures []Exposure
	SignIns   []SignIn
	Erasures  []Erasure
	Events    []Event
	Orders    []Order

	OtherExposures []Exposure // in a second experiment, for breakdowns
}

// Exposure records that a user saw a treatment.
type Exposure struct {
	At        time.Time
	User      string
	Treatment string

	Stratum    int        // the period of constant weights
	Attributes Properties // the targeting attributes that the experiment keeps
}

// SignIn merges an anonymous ID with an account.
type SignIn struct {
	At                 time.Time
	Anonymous, Account string
}

// Erasure erases a user, with all merged IDs. The model assumes that the user is not exposed again.
type Erasure struct {
	At   time.Time
	User string
}

// Properties has strings, numbers and booleans.
type Properties map[string]any

// Amounts are in minor units. Both are negative in a refund.
type Amounts struct {
	Total, Discounts int64
	Currency         string
}

// Event is an action that never changes. A purchase is an order without a history or, with a negative total, a refund without an order.
type Event struct {
	At         time.Time
	User, Type string
	Value      *float64
	Properties Properties
	IsUnsigned bool // A browser without a signed user token sent the event.
	Amounts

	ordered  Amounts // of the order's version, before refunds
	refunded Amounts // the refunds that Amounts includes, if the event stands for an order

	corrected      Properties // of the order's version
	refundedValues []float64  // of the order's refunds that have a value
}

// Order is the history of one row in the shop's table of orders.
type Order struct {
	ID       string
	Versions []Version // oldest first
	Refunds  []Refund
}

// Status is the state of an order's row. Only a paid order counts.
type Status string

// The states of an order.
const (
	Paid      Status = "paid"
	Unpriced  Status = "unpriced" // The total is null.
	Zero      Status = "zero"     // The total is 0.
	Cancelled Status = "cancelled"
	Deleted   Status = "deleted"
)

// Version is the state of an order after an insert, an update or a deletion.
type Version struct {
	At         time.Time // when the shop wrote the version
	ChangedAt  time.Time // the time of change, from which the version applies
	PlacedAt   time.Time
	Status     Status
	Buyer      string
	Value      *float64 // Without a value, the version keeps the order's earlier value.
	Properties Properties
	Amounts

	// Corrected has the values that later purchase events have given to properties. Where and breakdowns ignore these values.
	Corrected Properties

	// These times are set if the version applies from the placing, although it describes the order at the time DatedAt.
	DatedAt, ArrivedAt time.Time
}

// Refund returns a part of an order's amounts.
type Refund struct {
	At    time.Time
	Value *float64
	Amounts
}

// String lists the story's facts, one per line.
func (s Story) String() string {
	var b strings.Builder
	line := func(at time.Time, format string, args ...any) {
		fmt.Fprintf(&b, "%s  %s\n", formatTime(at), fmt.Sprintf(format, args...))
	}
	for _, e := range s.Exposures {
		line(e.At, "%s sees %s", e.User, e.Treatment)
	}
	for _, in := range s.SignIns {
		line(in.At, "%s signs in as %s", in.Anonymous, in.Account)
	}
	for _, e := range s.Erasures {
		line(e.At, "%s is erased", e.User)
	}
	for _, e := range s.Events {
		line(e.At, "%s: %s", e.User, e.describe())
	}
	for _, o := range s.Orders {
		for _, v := range o.Versions {
			line(v.At, "order %s of %s: %s %v %s, placed %s, applies from %s",
				o.ID, v.Buyer, v.Status, v.Amounts, v.Properties, formatTime(v.PlacedAt), formatTime(v.ChangedAt))
		}
		for _, r := range o.Refunds {
			line(r.At, "order %s: refund %v", o.ID, r.Amounts)
		}
	}
	return b.String()
}

func (e Event) describe() string {
	text := e.Type + " " + e.Properties.String()
	if e.Type == Purchase {
		text += fmt.Sprint(" ", e.Amounts)
	}
	if e.Value != nil {
		text += fmt.Sprint(" value ", *e.Value)
	}
	if e.IsUnsigned {
		text += " unsigned"
	}
	return text
}

// String shows the types of the values.
func (p Properties) String() string {
	return strings.TrimPrefix(fmt.Sprintf("%#v", map[string]any(p)), "map[string]interface {}")
}

func formatTime(at time.Time) string { return at.Format("Jan 02 15:04:05.000") }
