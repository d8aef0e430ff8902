package content

import (
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// OutlierQuery selects events whose amount or value exceeds a limit in magnitude. The zero value selects the events
// that reports exclude as out of range.
type OutlierQuery struct {
	Amount   int64   // limit in minor units of Currency; 0 means experiment.MaxAmount
	Currency string  // "" means any currency
	Value    float64 // limit for values of events of type Event; 0 means experiment.MaxValue
	Event    string  // "" means any event type
}

// ParseOutlierQuery parses the URL query of an outlier request. Errors are of type *experiment.InvalidError.
func ParseOutlierQuery(q url.Values) (out OutlierQuery, err error) {
	out.Currency, out.Event = q.Get("currency"), q.Get(eventParam)
	if out.Currency != "" && !experiment.IsCurrency(out.Currency) {
		return out, &experiment.InvalidError{Field: "currency", Reason: "must be an ISO 4217 currency code, such as EUR"}
	}
	if q.Has("amount") {
		if out.Amount, err = strconv.ParseInt(q.Get("amount"), 10, 64); err != nil || out.Amount <= 0 || out.Currency == "" {
			return out, &experiment.InvalidError{Field: "amount", Reason: "must be an integer above 0, in minor units such as cents, and requires a currency"}
		}
	}
	if q.Has("value") {
		if out.Value, err = strconv.ParseFloat(q.Get("value"), 64); err != nil || !(out.Value > 0 && out.Value <= experiment.MaxValue) || out.Event == "" {
			return out, &experiment.InvalidError{Field: "value", Reason: "must be above 0 and no larger than the largest allowed event value, and requires an event type"}
		}
	}
	return out, nil
}

// Query encodes o as a URL query. It is the inverse of ParseOutlierQuery.
func (o OutlierQuery) Query() url.Values {
	q := url.Values{"currency": {o.Currency}, eventParam: {o.Event}}
	if o.Amount != 0 {
		q.Set("amount", strconv.FormatInt(o.Amount, 10))
	}
	if o.Value != 0 {
		q.Set("value", strconv.FormatFloat(o.Value, 'g', -1, 64))
	}
	return q
}

// Outliers lists the events that exceed a limit, earliest first.
type Outliers struct {
	Events []Outlier `json:"events"`
	More   bool      `json:"more"` // More events match than one response holds.
}

// Outlier is an event whose amount or value exceeds a limit.
type Outlier struct {
	ID         string    `json:"id"`
	Type       string    `json:"type"`
	OccurredAt time.Time `json:"occurred_at"`
	Value      *float64  `json:"value,omitempty"`
	ItemsTotal *int64    `json:"items_total,omitempty"`
	Discounts  *int64    `json:"discounts,omitempty"`
	Currency   string    `json:"currency,omitempty"`
	OrderID    string    `json:"order_id" jsonschema:"optional"`
	Sender     string    `json:"sender" jsonschema:"optional"` // The kind of client that sent the event.
}
