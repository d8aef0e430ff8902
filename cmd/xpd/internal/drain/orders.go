package drain

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
)

// A row from xpd.track_order is an event with these optional additions.
const (
	previousUnitField = "previous_unit_id"
	// previousProperty has the fields of the old version that are not null, so it is empty for a new row.
	previousProperty = "(previous)"
)

type jsonObject = map[string]json.RawMessage

// parseOrder validates a row from xpd.track_order.
func parseOrder(ctx context.Context, data []byte, now time.Time) (v experiment.OrderVersion, warnings []string, err error) {
	var fields, properties, previous jsonObject
	var previousID string
	if json.Unmarshal(data, &fields) == nil && fields != nil { // ParseEvent reports the errors of the row's form.
		_ = json.Unmarshal(fields[previousUnitField], &previousID)
		delete(fields, previousUnitField)
		if json.Unmarshal(fields["properties"], &properties) == nil && json.Unmarshal(properties[previousProperty], &previous) == nil {
			delete(properties, previousProperty)
			fields["properties"] = encodeObject(properties)
		}
		data = encodeObject(fields)
	}
	switch v.Event, warnings, err = httpapi.ParseEvent(ctx, data, now); {
	case err != nil:
		return v, nil, err
	case v.Order == "":
		return v, nil, errors.New("order_id: is required, but is empty or a placeholder")
	case *v.ItemsTotal < 0:
		return v, nil, errors.New("items_total: must not be negative in an order: record a refund with xpd.track")
	case v.CreatedAt.IsZero():
		return v, nil, errors.New("created_at: is required")
	}
	if unit, err := experiment.ParseUnit(v.Unit.Type, previousID); err == nil { // An invalid ID has no orders.
		v.PreviousUnit = unit
	}
	if v.IsInsert = previous != nil && previous["order_id"] == nil; previous != nil && !v.IsInsert {
		v.Previous = parsePreviousVersion(ctx, fields, previous, now)
	}
	if v.Properties == nil && previous["properties"] != nil { // The change has removed all properties.
		v.Properties = map[string]experiment.Value{}
	}
	return v, warnings, nil
}

// parsePreviousVersion returns the old version of a row. A version without a valid total has no fields.
func parsePreviousVersion(ctx context.Context, current, previous jsonObject, now time.Time) *experiment.Event {
	fields := jsonObject{"id": current["id"], "type": current["type"], "unit": current["unit"]}
	maps.Copy(fields, previous)
	if e, _, err := httpapi.ParseEvent(ctx, encodeObject(fields), now); err == nil {
		return &e
	}
	return &experiment.Event{}
}

func encodeObject(fields jsonObject) json.RawMessage {
	text, _ := json.Marshal(fields) // The values come from valid JSON.
	return text
}
