package eventfields

import (
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Encode returns the JSON form of an event.
func Encode(e experiment.Event) wire.Event {
	encoded := wire.Event{
		ID: e.ID.String(), Unit: wire.Unit(e.Unit), Type: e.Type, OccurredAt: e.OccurredAt, CreatedAt: e.CreatedAt,
	}
	for _, f := range plain {
		copyValue(f.inJSON(&encoded), f.In(&e))
	}
	return encoded
}

// Decode returns the event that has a JSON form. It parses the ID and the unit, but does not validate the event.
func Decode(encoded wire.Event) (experiment.Event, error) {
	id, err := experiment.ParseEventID(encoded.ID)
	if err != nil {
		return experiment.Event{}, err
	}
	unit, err := experiment.AdmitUnit(encoded.Unit.Type, encoded.Unit.ID)
	if err != nil {
		return experiment.Event{}, err
	}
	e := experiment.Event{ID: id, Unit: unit, Type: encoded.Type, OccurredAt: encoded.OccurredAt, CreatedAt: encoded.CreatedAt}
	for _, f := range plain {
		copyValue(f.In(&e), f.inJSON(&encoded))
	}
	return e, nil
}

// copyValue takes two pointers to the Go type of a plain field.
func copyValue(to, from any) {
	switch to := to.(type) {
	case **int64:
		assign(to, from)
	case **float64:
		assign(to, from)
	case *string:
		assign(to, from)
	case *map[string]experiment.Value:
		assign(to, from)
	}
}

func assign[T any](to *T, from any) { *to = *from.(*T) }
