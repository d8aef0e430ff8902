package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/internal/clientinput"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/problem"
)

const maxEvents = 1000 // per request

// eventsInput is the request body that the API documents as wire.EventsRequest.
type eventsInput struct {
	Events []json.RawMessage `json:"events"`
	SentAt *string           `json:"sent_at"`
}

// eventInput is an event as a client sends it, documented as wire.Event. Each event is decoded separately, so that an
// invalid event does not fail its batch.
type eventInput struct {
	ID         string              `json:"id"`
	Unit       unitInput           `json:"unit"`
	Type       string              `json:"type"`
	OccurredAt *string             `json:"occurred_at"` // the default is created_at, or else now
	Value      *float64            `json:"value"`
	ItemsTotal *clientinput.Amount `json:"items_total"`
	Discounts  *clientinput.Amount `json:"discounts"`
	Currency   string              `json:"currency"`
	OrderID    clientinput.ID      `json:"order_id"`

	Properties map[string]json.RawMessage `json:"properties"`
	CreatedAt  *string                    `json:"created_at"`
}

func encodeEvent(e experiment.Event) wire.Event {
	e.OccurredAt, e.CreatedAt = e.OccurredAt.UTC(), e.CreatedAt.UTC()
	return eventfields.Encode(e)
}

// countResults fills in the totals of resp from the results of its events.
func countResults(resp *wire.EventsResponse) {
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

// recordEvents stores the valid events of a batch and reports why each other event was rejected.
func (s *server) recordEvents(w http.ResponseWriter, r *http.Request) error {
	var req eventsInput
	if err := problem.Decode(w, r, maxBatchBody, &req); err != nil {
		return err
	}
	if n := len(req.Events); n == 0 || n > maxEvents {
		return invalid("events", "must have 1 to %d entries, but has %d", maxEvents, n)
	}
	strict, err := boolParam(r, "strict")
	if err != nil {
		return err
	}
	now := s.Now()
	offset, err := clockOffset(r, req.SentAt, now)
	if err != nil {
		return err
	}
	if !s.Guard.AllowEvents(w, r, rateLimitWeight(req.Events)) {
		return nil
	}
	resp := wire.EventsResponse{Results: make([]wire.EventResult, len(req.Events))}
	valid := make([]experiment.Event, 0, len(req.Events))
	indexes := make([]int, 0, len(req.Events)) // the request index of each valid event
	for i, raw := range req.Events {
		var in eventInput
		e, dropped, err := in.parse(r.Context(), raw, now, offset)
		if err == nil && strict && len(dropped) > 0 {
			err = dropped[0]
		}
		if err != nil {
			resp.Results[i] = rejectedEvent(i, in.ID, err)
			if strict {
				return invalid(resp.Results[i].Field, "%s", resp.Results[i].Reason)
			}
			continue
		}
		(*warnings)(&resp.Warnings).add(append(s.unitWarnings(e.Unit), dropped.Warnings()...)...)
		if len(dropped) > 0 {
			resp.Results[i] = rejectedEvent(i, in.ID, dropped[0]) // Keep the field and the reason. storeEvents overwrites the result.
		}
		valid = append(valid, e)
		indexes = append(indexes, i)
	}
	if strict && len(resp.Warnings) > 0 {
		return invalid("events", "%s", resp.Warnings[0])
	}
	separateEqualStamps(valid)
	if err := s.storeEvents(r.Context(), valid, indexes, resp.Results); err != nil {
		return err
	}
	countResults(&resp)
	return problem.WriteJSON(w, http.StatusOK, resp)
}

// storeEvents records events and writes the result of events[i] to into[indexes[i]].
func (s *server) storeEvents(ctx context.Context, events []experiment.Event, indexes []int, into []wire.EventResult) error {
	if len(events) == 0 {
		return nil
	}
	results, err := s.Recorder.Record(ctx, events)
	if err != nil {
		return err
	}
	if len(results) != len(events) {
		return fmt.Errorf("record %d events: the store returned %d results", len(events), len(results))
	}
	for i, res := range results {
		into[indexes[i]].ID, into[indexes[i]].Result = res.ID.String(), res.Outcome
	}
	return nil
}

// parse decodes and validates an event, and also returns the invalid parts that it dropped. The offset corrects the
// client's clock. The receiver is filled in as far as possible, so that a rejected event can be reported by its ID.
func (in *eventInput) parse(ctx context.Context, raw json.RawMessage, now time.Time, offset time.Duration) (experiment.Event, clientinput.DroppedFields, error) {
	if err := problem.Unmarshal(raw, in); err != nil {
		return experiment.Event{}, nil, err
	}
	e, err := in.toEvent(now)
	if err != nil {
		return e, nil, err
	}
	if in.OccurredAt != nil {
		e.OccurredAt = e.OccurredAt.Add(offset)
	}
	var dropped, noOrder clientinput.DroppedFields
	e.Properties, dropped = clientinput.Properties(in.Properties)
	e.Order, noOrder = experiment.AdmitOrder(e.Order)
	dropped = append(dropped, noOrder...)
	// A browser's stamp is ignored. With an early stamp, the browser's total would decide when the order was placed.
	if e.Sender = senderOf(ctx); e.Sender == experiment.SenderServer && in.CreatedAt != nil {
		stamp, err := experiment.ParseTime("created_at", *in.CreatedAt)
		if err != nil {
			return e, nil, err
		}
		e.CreatedAt = correctStamp(stamp, offset, now)
		if in.OccurredAt == nil {
			e.OccurredAt = e.CreatedAt
		}
	}
	return e, dropped, cmp.Or(checkSigned(ctx, e.Unit), e.Validate(now))
}

// toEvent returns the event without its properties.
func (in *eventInput) toEvent(now time.Time) (experiment.Event, error) {
	if in.ID == "" {
		return experiment.Event{}, invalid("id", "is required")
	}
	id, err := experiment.ParseEventID(in.ID)
	if err != nil {
		return experiment.Event{}, err
	}
	unit, err := in.Unit.toUnit()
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
		ItemsTotal: (*int64)(in.ItemsTotal), Discounts: (*int64)(in.Discounts), Currency: strings.ToUpper(in.Currency), Order: string(in.OrderID),
	}, nil
}

// rejectedEvent returns the result for the event at index i of the request, which err made invalid. id is the ID as sent.
func rejectedEvent(i int, id string, err error) wire.EventResult {
	out := wire.EventResult{ID: id, Result: wire.EventRejected, Reason: err.Error(), Field: fmt.Sprintf("events[%d]", i)}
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
