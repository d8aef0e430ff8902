package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/recommend/wire"
)

// Types of the events that recommendation models use. Each event names one item, in the property ItemProperty.
const (
	EventViewed      = wire.EventViewed      // the unit viewed the item
	EventBasket      = wire.EventBasket      // the unit added the item to the basket
	EventBought      = wire.EventBought      // the unit bought the item
	EventReturned    = wire.EventReturned    // the unit returned the item
	EventRecommended = wire.EventRecommended // the item was shown as a recommendation; no model learns from this event
	ItemProperty     = wire.ItemProperty     // the name of the property that holds the item's ID
)

// ItemEvent returns an event about one item, with a new ID and the current time. An example of eventType is
// EventBought.
func ItemEvent(u Unit, eventType, item string) Event {
	return Event{
		ID: newID(), Unit: u, Type: eventType, OccurredAt: time.Now(),
		Properties: map[string]experiment.Value{ItemProperty: experiment.StringValue(item)},
	}
}

// RecommendQuery is a request for the items to show to a unit.
type RecommendQuery struct {
	Unit    Unit
	Model   string   // defaults to most_popular
	Limit   int      // 1 to 100; defaults to 10
	Items   []string // items of a product page or basket, used instead of the unit's events
	Exclude []string // additional items to exclude
}

// Recommendations lists the items that a model recommends to a unit.
type Recommendations struct {
	Unit    Unit          `json:"unit"`
	Model   string        `json:"model"`
	Version int           `json:"version"` // The version of the model. It is 0, with no items, before the first training.
	Items   []Recommended `json:"items"`   // The items, best first.
	// The unit's events could not be read in time. The result ignores some or all of them, and can include bought items.
	Stale bool `json:"stale,omitempty"`
}

// Recommend returns the items to show to a unit. It stores nothing. Once the unit has seen the items, record the events
// that [Recommendations.Shown] returns.
func (m Models) Recommend(ctx context.Context, q RecommendQuery) (Recommendations, error) {
	query := url.Values{"item": q.Items, "exclude": q.Exclude, "model": {q.Model}}
	if q.Limit != 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	path := "/v1/units/" + url.PathEscape(q.Unit.Type) + "/" + url.PathEscape(q.Unit.ID) + "/recommendations?" + query.Encode()
	return fetch[Recommendations](ctx, m.Client, call{method: http.MethodGet, path: path})
}

// Shown returns a new EventRecommended event for each item. First remove from Items any item that the unit did not see.
func (r Recommendations) Shown() []Event {
	events := make([]Event, len(r.Items))
	for i, item := range r.Items {
		events[i] = ItemEvent(r.Unit, EventRecommended, item.Item)
		events[i].Properties["model"] = experiment.StringValue(r.Model)
		events[i].Properties["version"] = experiment.IntValue(int64(r.Version))
		events[i].Properties["position"] = experiment.IntValue(int64(i + 1))
	}
	return events
}
