package content

import (
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// OutlierQuery asks for events with too large a number, of either sign. Its zero value finds
// those that reports leave out.
type OutlierQuery struct {
	Amount   int64   // in minor units of Currency; 0: experiment.MaxAmount
	Currency string  // "": any
	Value    float64 // of events of the type Event; 0: experiment.MaxValue
	Event    string  // "": any
}

// ParseOutlierQuery reads the query of a request. It returns an *experiment.InvalidError.
func ParseOutlierQuery(q url.Values) (out OutlierQuery, err error) {
	out.Currency, out.Event = q.Get("currency"), q.Get(eventParam)
	if out.Currency != "" && !experiment.IsCurrency(out.Currency) {
		return out, &experiment.InvalidError{Field: "currency", Reason: "must be a currency of ISO 4217, such as EUR"}
	}
	if q.Has("amount") {
		if out.Amount, err = strconv.ParseInt(q.Get("amount"), 10, 64); err != nil || out.Amount <= 0 || out.Currency == "" {
			return out, &experiment.InvalidError{Field: "amount", Reason: "must be above 0, in minor units, and needs a currency"}
		}
	}
	if q.Has("value") {
		if out.Value, err = strconv.ParseFloat(q.Get("value"), 64); err != nil || !(out.Value > 0 && out.Value <= experiment.MaxValue) || out.Event == "" {
			return out, &experiment.InvalidError{Field: "value", Reason: "must be above 0 and within the limit of values, and needs a type of event"}
		}
	}
	return out, nil
}

// Query is what ParseOutlierQuery reads as o.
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

// Outliers answer an OutlierQuery, the earliest first.
type Outliers struct {
	Events []Outlier `json:"events"`
	More   bool      `json:"more"` // than one answer has
}

// Outlier is an event with too large a number.
type Outlier struct {
	ID         string    `json:"id"`
	Type       string    `json:"type"`
	OccurredAt time.Time `json:"occurred_at"`
	Value      *float64  `json:"value,omitempty"`
	ItemsTotal *int64    `json:"items_total,omitempty"`
	Discounts  *int64    `json:"discounts,omitempty"`
	Currency   string    `json:"currency,omitempty"`
	OrderID    string    `json:"order_id"`
	Sender     string    `json:"sender"` // an experiment.Sender
}
