package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
)

// Track queues an event for the user in the evaluation context. The unit type is that of the oldest layer. The details
// id, items_total, discounts, currency and order_id set the corresponding fields of client.Event, and all other details
// become properties. OpenFeature's Track returns no error, so errors are logged.
func (p *Provider) Track(ctx context.Context, event string, evalCtx openfeature.EvaluationContext, details openfeature.TrackingEventDetails) {
	t := trackedEvent{event, time.Now(), evalCtx, details.Copy(details.Value())}
	p.buffered.mu.Lock()
	buffered := p.Client() == nil && len(p.buffered.events) < maxBufferedEvents
	if buffered {
		p.buffered.events = append(p.buffered.events, t)
	}
	p.buffered.mu.Unlock()
	if !buffered {
		p.recordOrLog(ctx, t)
	}
}

const maxBufferedEvents = 10_000

// eventBuffer buffers the events that are tracked before the definitions arrive, because the definitions determine an
// event's unit type.
type eventBuffer struct {
	mu     sync.Mutex
	events []trackedEvent
}

type trackedEvent struct {
	event   string
	at      time.Time
	evalCtx openfeature.EvaluationContext
	details openfeature.TrackingEventDetails
}

// flushBufferedEvents records the buffered events. If the Provider is not ready, it logs them as lost.
func (p *Provider) flushBufferedEvents(ctx context.Context) {
	p.buffered.mu.Lock()
	events := p.buffered.events
	p.buffered.events = nil
	p.buffered.mu.Unlock()
	for _, t := range events {
		p.recordOrLog(ctx, t)
	}
}

func (p *Provider) recordOrLog(ctx context.Context, t trackedEvent) {
	if err := p.recordEvent(t.event, t.at, t.evalCtx, t.details); err != nil {
		p.o.Logger.ErrorContext(ctx, "xpd: an event was lost", "type", t.event, "error", err)
	}
}

func (p *Provider) recordEvent(event string, at time.Time, evalCtx openfeature.EvaluationContext, details openfeature.TrackingEventDetails) error {
	l := p.Client()
	if l == nil {
		return errNotReady
	}
	entries := evalCtx.Attributes()
	if id := evalCtx.TargetingKey(); id != "" {
		entries[flags.TargetingKey] = id
	}
	// ReadPerson parses the evaluation context into the user's IDs and attributes.
	user, err := flags.ReadPerson(encodeAttributes(entries))
	if err != nil {
		return err
	}
	u, err := user.Unit(l.Definitions().DomainUnits())
	if err != nil {
		return err
	}
	e := client.Event{Unit: client.Unit{Type: u.Type, ID: u.ID}, Type: event, OccurredAt: at, Properties: map[string]experiment.Value{}}
	if value := details.Value(); value != 0 { // the SDK cannot distinguish 0 from no value
		e.Value = &value
	}
	fields := map[string]any{"id": &e.ID, "items_total": &e.ItemsTotal, "discounts": &e.Discounts, "currency": &e.Currency, "order_id": &e.OrderID}
	for name, text := range encodeAttributes(details.Attributes()) {
		if name == "order_id" && strings.Trim(string(text), "0123456789") == "" {
			e.OrderID = string(text)
			continue
		}
		if field, ok := fields[name]; ok {
			if err := json.Unmarshal(text, field); err != nil {
				return fmt.Errorf("invalid tracking detail %s: amounts must be integers in cents, and IDs and the currency must be strings: %w", name, err)
			}
			continue
		}
		var v experiment.Value
		_ = v.UnmarshalJSON(text) // the recorder drops an empty value and logs a warning
		e.Properties[name] = v
	}
	if event == experiment.EventPurchase && e.ItemsTotal == nil {
		return errors.New(`a purchase needs the detail items_total in cents, as in Add("items_total", 1999): the value of the details is not used as an amount`)
	}
	return l.Record(e)
}
