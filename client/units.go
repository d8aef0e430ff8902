package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/xpd-platform/xpd/experiment/wire"
)

// Unit is the entity that experiments randomize, such as a user, a device or a session.
type Unit = wire.Unit

// Event is an action of a unit, such as a click or a purchase.
type Event = wire.Event

// EventRejected is the Result of an event that was not stored.
const EventRejected = wire.EventRejected

// EventResult is the result for one event.
type EventResult = wire.EventResult

// Record durably stores up to 1,000 events and returns a result for each, in the same order. With Options.Strict, it
// also returns a *RejectedError if any event was rejected.
//
// Record sets no creation stamps, because the events arrive before it returns. If the events come from your own queue, set
// Event.CreatedAt to the time at which they entered that queue.
func (c *Client) Record(ctx context.Context, events []Event) ([]EventResult, error) {
	texts := make([]json.RawMessage, len(events))
	for i, e := range events {
		var err error
		if texts[i], err = json.Marshal(e); err != nil {
			return nil, fmt.Errorf("client: encode event %s: %w", e.ID, err)
		}
	}
	results, err := sendWithStampFallback(texts, func(batch []json.RawMessage) ([]EventResult, error) {
		out, err := fetch[wire.EventsResponse](ctx, c, call{method: http.MethodPost, path: "/v1/events", in: encodedEvents{batch}, hedgeable: true})
		return out.Results, err
	})
	if err != nil {
		return nil, err
	}
	return results, c.strictError(results, nil)
}

// History holds the assignments and events of a unit.
type History = wire.History

// Assignment is a treatment that was assigned to a unit.
type Assignment = wire.Assignment

// UnitHistory returns the unit's assignments and events.
func (c *Client) UnitHistory(ctx context.Context, u Unit) (History, error) {
	path := "/v1/units/" + url.PathEscape(u.Type) + "/" + url.PathEscape(u.ID)
	return fetch[History](ctx, c, call{method: http.MethodGet, path: path})
}

// Ping checks that a node responds. It is the cheapest call, so its latency is a lower bound for all other calls.
func (c *Client) Ping(ctx context.Context) error {
	return c.do(ctx, call{method: http.MethodGet, path: "/healthz"}, nil)
}
