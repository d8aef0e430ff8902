package provider

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/open-feature/go-sdk/openfeature"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/flags"
)

// Track queues an event of the person as a unit of the oldest layer's type. Of the details, id,
// items_total, discounts, currency and order_id are those fields of a client.Event, and the others
// its properties. OpenFeature returns no error here, so one is logged.
func (p *Provider) Track(ctx context.Context, event string, who openfeature.EvaluationContext, details openfeature.TrackingEventDetails) {
	if err := p.track(event, who, details); err != nil {
		p.o.Logger.ErrorContext(ctx, "xpd: an event is lost", "type", event, "error", err)
	}
}

func (p *Provider) track(event string, who openfeature.EvaluationContext, details openfeature.TrackingEventDetails) error {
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
	e := client.Event{Unit: client.Unit{Type: u.Type, ID: u.ID}, Type: event, Properties: map[string]experiment.Value{}}
	if value := details.Value(); value != 0 { // which is all that the SDK has for none
		e.Value = &value
	}
	fields := map[string]any{"id": &e.ID, "items_total": &e.ItemsTotal, "discounts": &e.Discounts, "currency": &e.Currency, "order_id": &e.OrderID}
	for name, text := range asSent(details.Attributes()) {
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
	return l.Record(e)
}
