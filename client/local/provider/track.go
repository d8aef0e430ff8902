package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
	"github.com/xpd-platform/xpd/internal/words"
)

// Track queues an event for the user in the evaluation context. The unit type is that of the oldest layer. The details
// id, items_total, discounts, currency (or currencyCode) and order_id set the corresponding fields of client.Event, and all
// other details become properties. A purchase without items_total takes its amount from the details' value, in major
// units, such as 19.99. An id that is not a UUID identifies the event among the user's events of the same type.
// OpenFeature's Track returns no error, so errors are logged, and counted by Dropped.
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
	p.reportDropped(ctx, t.event, p.recordEvent(t.event, t.at, t.evalCtx, t.details))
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
	e := client.Event{Unit: client.Unit{Type: u.Type, ID: u.ID}, Type: event, OccurredAt: at, CreatedAt: at, Properties: map[string]experiment.Value{}}
	if err := applyDetails(&e, details); err != nil {
		return err
	}
	if event == experiment.EventPurchase && e.ItemsTotal == nil {
		if err := setAmountFromValue(&e); err != nil {
			return err
		}
	}
	if _, err := experiment.ParseEventID(e.ID); err != nil && e.ID != "" {
		// The derived UUID must never change, or a repeated event would count twice.
		e.ID = uuid.NewSHA1(uuid.NameSpaceOID, []byte(strings.Join([]string{"xpd.event", u.Type, u.ID, event, e.ID}, "\x00"))).String()
	}
	return l.Record(e)
}

// applyDetails copies the tracking details to the fields and properties of e.
func applyDetails(e *client.Event, details openfeature.TrackingEventDetails) error {
	if value := details.Value(); value != 0 { // the SDK cannot distinguish 0 from no value
		e.Value = &value
	}
	fields := map[string]any{"id": &e.ID, "items_total": &e.ItemsTotal, "discounts": &e.Discounts, "currency": &e.Currency, "order_id": &e.OrderID}
	if e.Type == experiment.EventPurchase && details.Attribute("currency") == nil {
		fields["currencyCode"] = &e.Currency // the name in OpenFeature's own examples
	}
	for name, text := range encodeAttributes(details.Attributes()) {
		if (name == "id" || name == "order_id") && strings.Trim(string(text), "0123456789") == "" {
			text = []byte(strconv.Quote(string(text)))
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
	return nil
}

// setAmountFromValue sets the total of a purchase from its value, which is in major units of the currency.
func setAmountFromValue(e *client.Event) error {
	if e.Value == nil || e.Currency == "" {
		return errors.New(`a purchase needs an amount and a currency, as in NewTrackingEventDetails(19.99).Add("currency", "EUR")`)
	}
	minor := math.Round(*e.Value * math.Pow10(words.CurrencyDigits(e.Currency)))
	if math.IsNaN(minor) || math.Abs(minor) >= 1<<53 {
		return fmt.Errorf("the value %v is not a valid amount for a purchase", *e.Value)
	}
	e.ItemsTotal = new(int64(minor))
	return nil
}
