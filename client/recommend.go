package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Types of the events that models go by. Each names one item, in the property ItemProperty.
const (
	EventViewed      = "viewed"
	EventBasket      = "basket"
	EventBought      = "bought"
	EventReturned    = "returned"
	EventRecommended = "recommended" // was shown; no model learns from it

	ItemProperty = "item"
)

// ItemEvent returns a new event of now, such as EventBought, about one item.
func ItemEvent(u Unit, eventType, item string) Event {
	return Event{
		ID: newID(), Unit: u, Type: eventType, OccurredAt: time.Now(),
		Properties: map[string]experiment.Value{ItemProperty: experiment.StringValue(item)},
	}
}

// RecommendQuery asks what to show to a unit.
type RecommendQuery struct {
	Unit    Unit
	Model   string   // empty: most_popular
	Limit   int      // 1 to 100; 0: 10
	Items   []string // of a product's page or a basket: the answer goes by these, not by the unit's events
	Exclude []string // are left out as well
}

// Recommendations are items, the best first.
type Recommendations struct {
	Unit    Unit          `json:"unit"`
	Model   string        `json:"model"`
	Version int           `json:"version"` // 0: none was trained yet, and there are no items
	Items   []Recommended `json:"items"`
	// Stale says that the unit's events could not be read in time: what it did lately is missing,
	// perhaps all, and what it has bought may be among the items.
	Stale bool `json:"stale,omitempty"`
}

// Recommended is one item.
type Recommended struct {
	Item    string   `json:"item"`
	Popular bool     `json:"popular,omitempty"` // it is here for no other reason
	Because []string `json:"because,omitempty"` // the items that it came from, the weightiest first; pages are not told
}

// Recommend stores nothing: record the answer's Shown once the unit sees it.
func Recommend(ctx context.Context, c *Client, q RecommendQuery) (Recommendations, error) {
	query := url.Values{"item": q.Items, "exclude": q.Exclude, "model": {q.Model}}
	if q.Limit != 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	path := "/v1/units/" + url.PathEscape(q.Unit.Type) + "/" + url.PathEscape(q.Unit.ID) + "/recommendations?" + query.Encode()
	return fetch[Recommendations](ctx, c, call{method: http.MethodGet, path: path})
}

// Shown returns a new EventRecommended for each item. Take those out of Items first that were not shown.
func (r Recommendations) Shown() []Event {
	events := make([]Event, len(r.Items))
	for i, one := range r.Items {
		events[i] = ItemEvent(r.Unit, EventRecommended, one.Item)
		events[i].Properties["model"] = experiment.StringValue(r.Model)
		events[i].Properties["version"] = experiment.IntValue(int64(r.Version))
		events[i].Properties["position"] = experiment.IntValue(int64(i + 1))
	}
	return events
}
