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

// Track queues an event of the person as a unit of the oldest layer's type. Of the details, id,
// items_total, discounts, currency and order_id are those fields of a client.Event, and the others
// its properties. OpenFeature returns no error here, so one is logged.
func (p *Provider) Track(ctx context.Context, event string, who openfeature.EvaluationContext, details openfeature.TrackingEventDetails) {
	t := tracked{event, time.Now(), who, details.Copy(details.Value())}
	p.early.mu.Lock()
	waits := p.Client() == nil && len(p.early.all) < maxEarly
	if waits {
		p.early.all = append(p.early.all, t)
	}
	p.early.mu.Unlock()
	if !waits {
		p.record(ctx, t)
	}
}

const maxEarly = 10_000

// early has the events from before there are definitions, which tell the type of their unit.
type early struct {
	mu  sync.Mutex
	all []tracked
}

type tracked struct {
	event   string
	at      time.Time
	who     openfeature.EvaluationContext
	details openfeature.TrackingEventDetails
}

// catchUp records the early events, or else says that they are lost.
func (p *Provider) catchUp(ctx context.Context) {
	p.early.mu.Lock()
	all := p.early.all
	p.early.all = nil
	p.early.mu.Unlock()
	for _, t := range all {
		p.record(ctx, t)
	}
}

func (p *Provider) record(ctx context.Context, t tracked) {
	if err := p.track(t.event, t.at, t.who, t.details); err != nil {
		p.o.Logger.ErrorContext(ctx, "xpd: an event is lost", "type", t.event, "error", err)
	}
}

func (p *Provider) track(event string, at time.Time, who openfeature.EvaluationContext, details openfeature.TrackingEventDetails) error {
	l := p.Client()
	if l == nil {
		return errNotReady
	}
	entries := who.Attributes()
	if id := who.TargetingKey(); id != "" {
		entries[flags.TargetingKey] = id
	}
	person, err := flags.ReadPerson(asSent(entries))
	if err != nil {
		return err
	}
	u, err := person.Unit(l.Definitions().DomainUnits())
	if err != nil {
		return err
	}
	e := client.Event{Unit: client.Unit{Type: u.Type, ID: u.ID}, Type: event, OccurredAt: at, Properties: map[string]experiment.Value{}}
	if value := details.Value(); value != 0 { // which is all that the SDK has for none
		e.Value = &value
	}
	fields := map[string]any{"id": &e.ID, "items_total": &e.ItemsTotal, "discounts": &e.Discounts, "currency": &e.Currency, "order_id": &e.OrderID}
	for name, text := range asSent(details.Attributes()) {
		if name == "order_id" && strings.Trim(string(text), "0123456789") == "" {
			e.OrderID = string(text)
			continue
		}
		if field, ok := fields[name]; ok {
			if err := json.Unmarshal(text, field); err != nil {
				return fmt.Errorf("%s: money is a whole number of cents, ids and the currency are texts: %w", name, err)
			}
			continue
		}
		var v experiment.Value
		_ = v.UnmarshalJSON(text) // the recorder leaves out an empty one, and says so
		e.Properties[name] = v
	}
	if event == experiment.EventPurchase && e.ItemsTotal == nil {
		return errors.New(`the value of the details is no money: Add("items_total", 1999), in cents`)
	}
	return l.Record(e)
}
