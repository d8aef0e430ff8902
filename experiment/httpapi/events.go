package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/sent"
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
	ID         string       `json:"id"`
	Unit       unitJSON     `json:"unit"`
	Type       string       `json:"type"`
	OccurredAt *string      `json:"occurred_at"` // absent: now
	Value      *float64     `json:"value"`
	ItemsTotal *sent.Amount `json:"items_total"`
	Discounts  *sent.Amount `json:"discounts"`
	Currency   string       `json:"currency"`
	OrderID    sent.ID      `json:"order_id"`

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
	Warnings  warnings          `json:"warnings,omitempty"`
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
		var in eventJSON
		e, left, err := in.parse(r.Context(), raw, now, behind)
		if err == nil && strict && len(left) > 0 {
			err = left[0]
		}
		if err != nil {
			resp.Results[i] = rejection(i, in.ID, err)
			if strict {
				return invalid(resp.Results[i].Field, "%s", resp.Results[i].Reason)
			}
			continue
		}
		resp.Warnings.add(append(s.unitWarnings(e.Unit), left.Warnings()...)...)
		if len(left) > 0 {
			resp.Results[i] = rejection(i, in.ID, left[0]) // of which field and reason stay
		}
		valid = append(valid, e)
		places = append(places, i)
	}
	if strict && len(resp.Warnings) > 0 {
		return invalid("events", "%s", resp.Warnings[0])
	}
	if err := s.store(r.Context(), valid, places, resp.Results); err != nil {
		return err
	}
	resp.count()
	return problem.WriteJSON(w, http.StatusOK, resp)
}

// store records events, and puts the result of each into its place.
func (s *server) store(ctx context.Context, events []experiment.Event, places []int, into []eventResultJSON) error {
	if len(events) == 0 {
		return nil
	}
	results, err := s.Recorder.Record(ctx, events)
	if err != nil {
		return err
	}
	if len(results) != len(events) {
		return fmt.Errorf("record %d events: %d results", len(events), len(results))
	}
	for i, res := range results {
		into[places[i]].ID, into[places[i]].Result = res.ID.String(), res.Outcome
	}
	return nil
}

// clockBehind returns what to add to the times of a caller that says when it sent them.
func clockBehind(sentAt *string, now time.Time) (time.Duration, error) {
	if sentAt == nil {
		return 0, nil
	}
	at, err := experiment.ParseTime("sent_at", *sentAt)
	return now.Sub(at), err
}

// parse fills in as far as it can, so that an event that cannot be accepted is named by its id.
func (in *eventJSON) parse(ctx context.Context, raw json.RawMessage, now time.Time, behind time.Duration) (experiment.Event, sent.LeftOut, error) {
	if err := problem.Unmarshal(raw, in); err != nil {
		return experiment.Event{}, nil, err
	}
	e, err := in.domain(now)
	if err != nil {
		return e, nil, err
	}
	if in.OccurredAt != nil {
		e.OccurredAt = e.OccurredAt.Add(behind)
	}
	var left, noOrder sent.LeftOut
	e.Properties, left = sent.Properties(in.Properties)
	e.Order, noOrder = experiment.AdmitOrder(e.Order)
	left = append(left, noOrder...)
	e.Sender = senderOf(ctx)
	return e, left, cmp.Or(checkSigned(ctx, e.Unit), e.Validate(now))
}

// domain returns the event without its properties.
func (in *eventJSON) domain(now time.Time) (experiment.Event, error) {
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
	return experiment.Event{
		ID: id, Unit: unit, Type: in.Type, OccurredAt: at, Value: in.Value,
		ItemsTotal: (*int64)(in.ItemsTotal), Discounts: (*int64)(in.Discounts), Currency: in.Currency, Order: string(in.OrderID),
	}, nil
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
