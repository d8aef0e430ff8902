package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/problem"
)

const maxEvents = 1000

type eventsRequest struct {
	Events []json.RawMessage `json:"events"`
	SentAt *string           `json:"sent_at"`
}

// eventJSON is one event of a request. It is decoded on its own, so that one
// broken event does not spoil a batch.
type eventJSON struct {
	ID         string   `json:"id"`
	Unit       unitJSON `json:"unit"`
	Type       string   `json:"type"`
	OccurredAt *string  `json:"occurred_at"` // absent: now
	Value      *float64 `json:"value"`
	ItemsTotal *int64   `json:"items_total"`
	Discounts  *int64   `json:"discounts"`
	Currency   string   `json:"currency"`
	OrderID    string   `json:"order_id"`

	Properties map[string]json.RawMessage `json:"properties"`
}

// pastEventJSON is an event in the history of a unit.
type pastEventJSON struct {
	ID         string    `json:"id"`
	Type       string    `json:"type"`
	OccurredAt time.Time `json:"occurred_at"`
	Value      *float64  `json:"value,omitempty"`
	ItemsTotal *int64    `json:"items_total,omitempty"`
	Discounts  *int64    `json:"discounts,omitempty"`
	Currency   string    `json:"currency,omitempty"`
	OrderID    string    `json:"order_id,omitempty"`
	Unit       *unitJSON `json:"unit,omitempty"`

	Properties map[string]experiment.Value `json:"properties,omitempty"`
}

func newPastEvent(e experiment.Event) pastEventJSON {
	return pastEventJSON{
		ID: e.ID.String(), Type: e.Type, OccurredAt: e.OccurredAt.UTC(), Value: e.Value,
		ItemsTotal: e.ItemsTotal, Discounts: e.Discounts, Currency: e.Currency, OrderID: e.Order, Properties: e.Properties,
	}
}

// eventsResponse has the totals first, where people see that something is wrong.
type eventsResponse struct {
	Accepted  int               `json:"accepted"`
	Duplicate int               `json:"duplicate"`
	Rejected  int               `json:"rejected"`
	Warnings  []string          `json:"warnings,omitempty"`
	Results   []eventResultJSON `json:"results"`
}

func (resp *eventsResponse) count() {
	for _, res := range resp.Results {
		switch res.Result {
		case experiment.EventAccepted:
			resp.Accepted++
		case experiment.EventDuplicate:
			resp.Duplicate++
		default:
			resp.Rejected++
		}
	}
}

type eventResultJSON struct {
	ID     string                  `json:"id,omitempty"`
	Result experiment.EventOutcome `json:"result"`
	Reason string                  `json:"reason,omitempty"`
	Field  string                  `json:"field,omitempty"`
}

// eventRejected is the outcome of an event that never reached the store.
const eventRejected experiment.EventOutcome = "rejected"

// record stores the valid events of a batch and says what is wrong with the rest.
func (s *server) record(w http.ResponseWriter, r *http.Request) error {
	var req eventsRequest
	if err := problem.Decode(w, r, maxBatchBody, &req); err != nil {
		return err
	}
	if n := len(req.Events); n == 0 || n > maxEvents {
		return invalid("events", "must be 1 to %d", maxEvents)
	}
	strict, err := flag(r, "strict")
	if err != nil {
		return err
	}
	now := s.Now()
	behind, err := clockBehind(req.SentAt, now)
	if err != nil {
		return err
	}
	if !s.Guard.AllowEvents(w, r, weightOf(req.Events)) {
		return nil
	}
	resp := eventsResponse{Results: make([]eventResultJSON, len(req.Events))}
	valid := make([]experiment.Event, 0, len(req.Events))
	places := make([]int, 0, len(req.Events)) // of the valid ones in the request
	for i, raw := range req.Events {
		e, id, err := parseEvent(r.Context(), raw, now, behind)
		if err != nil {
			resp.Results[i] = rejection(i, id, err)
			if strict {
				return invalid(resp.Results[i].Field, "%s", resp.Results[i].Reason)
			}
			continue
		}
		valid = append(valid, e)
		places = append(places, i)
	}
	resp.Warnings = s.eventWarnings(valid)
	if strict && len(resp.Warnings) > 0 {
		return invalid("events", "%s", resp.Warnings[0])
	}
	if len(valid) > 0 {
		results, err := s.Recorder.Record(r.Context(), valid)
		if err != nil {
			return err
		}
		if len(results) != len(valid) {
			return fmt.Errorf("record %d events: %d results", len(valid), len(results))
		}
		for i, res := range results {
			resp.Results[places[i]] = eventResultJSON{ID: res.ID.String(), Result: res.Outcome}
		}
	}
	resp.count()
	return problem.WriteJSON(w, http.StatusOK, resp)
}

// clockBehind returns what to add to the times of a caller that says when it sent them.
func clockBehind(sentAt *string, now time.Time) (time.Duration, error) {
	if sentAt == nil {
		return 0, nil
	}
	sent, err := experiment.ParseTime("sent_at", *sentAt)
	return now.Sub(sent), err
}

// eventWarnings returns each warning about the events' units once.
func (s *server) eventWarnings(events []experiment.Event) []string {
	var out []string
	for _, e := range events {
		for _, odd := range s.unitWarnings(e.Unit) {
			if !slices.Contains(out, odd) {
				out = append(out, odd)
			}
		}
	}
	return out
}

// parseEvent also returns the id as it was sent, if there is one, to name an
// event that cannot be accepted.
func parseEvent(ctx context.Context, raw json.RawMessage, now time.Time, behind time.Duration) (e experiment.Event, id string, err error) {
	var in eventJSON
	if err := problem.Unmarshal(raw, &in); err != nil {
		return e, in.ID, err
	}
	e, err = in.domain(now)
	if err != nil {
		return e, in.ID, err
	}
	if in.OccurredAt != nil {
		e.OccurredAt = e.OccurredAt.Add(behind)
	}
	e.Sender = senderOf(ctx)
	return e, in.ID, cmp.Or(checkSigned(ctx, e.Unit), e.Validate(now))
}

func (in eventJSON) domain(now time.Time) (experiment.Event, error) {
	if in.ID == "" {
		return experiment.Event{}, invalid("id", "is required")
	}
	id, err := experiment.ParseEventID(in.ID)
	if err != nil {
		return experiment.Event{}, err
	}
	unit, err := in.Unit.domain()
	if err != nil {
		return experiment.Event{}, err
	}
	at := now
	if in.OccurredAt != nil {
		if at, err = experiment.ParseTime("occurred_at", *in.OccurredAt); err != nil {
			return experiment.Event{}, err
		}
	}
	properties, err := propertiesOf(in.Properties)
	return experiment.Event{
		ID: id, Unit: unit, Type: in.Type, OccurredAt: at, Value: in.Value,
		ItemsTotal: in.ItemsTotal, Discounts: in.Discounts, Currency: in.Currency, Order: in.OrderID, Properties: properties,
	}, err
}

func rejection(i int, id string, err error) eventResultJSON {
	out := eventResultJSON{ID: id, Result: eventRejected, Reason: err.Error(), Field: fmt.Sprintf("events[%d]", i)}
	field := ""
	if e, ok := errors.AsType[*experiment.InvalidError](err); ok {
		out.Reason, field = e.Reason, e.Field
	} else if p, ok := errors.AsType[*problem.Problem](err); ok {
		out.Reason, field = p.Detail, p.Field
	}
	if field != "" {
		out.Field += "." + field
	}
	return out
}
