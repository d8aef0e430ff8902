package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Unit is what is randomised: a user, a device, a session.
type Unit struct {
	Type string `json:"type"`
	ID   string `json:"id"`
}

// Event is something that a unit did. ID is a UUID that the caller makes, so that
// an event counts once however often it is sent. Money is in minor units.
type Event struct {
	ID         string    `json:"id"`
	Unit       Unit      `json:"unit,omitzero"` // in a History only if the person has several ids
	Type       string    `json:"type"`
	OccurredAt time.Time `json:"occurred_at,omitzero"` // zero: when it is received
	Value      *float64  `json:"value,omitempty"`
	ItemsTotal *int64    `json:"items_total,omitempty"`
	Discounts  *int64    `json:"discounts,omitempty"`
	Currency   string    `json:"currency,omitempty"`
	OrderID    string    `json:"order_id,omitempty"` // of a purchase, so that others can correct or refund it

	// Properties say more about it, such as device: at most 32 strings, numbers and bools.
	Properties map[string]experiment.Value `json:"properties,omitempty"`
}

// EventRejected is the Result of an event that was not stored.
const EventRejected experiment.EventOutcome = "rejected"

// EventResult is the outcome for one event. Reason and Field say what is wrong
// with a rejected one; of another, which property was left out.
type EventResult struct {
	ID     string                  `json:"id"`
	Result experiment.EventOutcome `json:"result"`
	Reason string                  `json:"reason"`
	Field  string                  `json:"field"`
}

// Record stores up to 1,000 events and returns a result for each, in their order.
// What it accepts is durable. With Options.Strict it also returns a *RejectedError if it
// did not accept all.
func (c *Client) Record(ctx context.Context, events []Event) ([]EventResult, error) {
	in := struct {
		Events []Event `json:"events"`
	}{events}
	var out struct {
		Results []EventResult `json:"results"`
	}
	if err := c.do(ctx, call{method: http.MethodPost, path: "/v1/events", in: in, races: true}, &out); err != nil {
		return nil, err
	}
	return out.Results, c.strictError(out.Results, nil)
}

// History is what a unit got and did, newest first.
type History struct {
	Unit        Unit         `json:"unit"`
	Assignments []Assignment `json:"assignments"`
	Events      []Event      `json:"events"`
	MoreEvents  bool         `json:"more_events"` // there are older ones
	Excluded    string       `json:"excluded"`    // why no report counts the unit; empty: they do
	IDs         []Unit       `json:"ids"`         // all of the person's, if there are several

	// PageEvents has signed_page or unsigned_page for the ID of each event that a page sent.
	PageEvents map[string]string `json:"page_events"`
	// Received has for the ID of each purchase that names an order when it arrived.
	Received map[string]time.Time `json:"received"`
	// Attributes are those that feeds have brought.
	Attributes map[string]any `json:"attributes,omitempty"`
}

// Assignment is one treatment that a unit got.
type Assignment struct {
	Experiment string     `json:"experiment"`
	Treatment  string     `json:"treatment"`
	Run        int        `json:"run"`
	Version    int64      `json:"version"`
	AssignedAt time.Time  `json:"assigned_at"`
	ExposedAt  *time.Time `json:"exposed_at"` // nil until confirmed
	Unit       Unit       `json:"unit"`       // the id that got it, if the person has several
}

// UnitHistory returns what the unit got and did.
func (c *Client) UnitHistory(ctx context.Context, u Unit) (History, error) {
	path := "/v1/units/" + url.PathEscape(u.Type) + "/" + url.PathEscape(u.ID)
	return fetch[History](ctx, c, call{method: http.MethodGet, path: path})
}

// Ping asks for the cheapest answer there is: no other call takes less
// time.
func (c *Client) Ping(ctx context.Context) error {
	return c.do(ctx, call{method: http.MethodGet, path: "/healthz"}, nil)
}
