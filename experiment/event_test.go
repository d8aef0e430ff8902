package experiment_test

import (
	"maps"
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

func TestEvent_Validate(t *testing.T) {
	t.Parallel()
	purchase := func() experiment.Event {
		return experiment.Event{
			ID: experiment.EventID{1}, Unit: unit(1), Type: "purchase", OccurredAt: epoch,
			ItemsTotal: new(int64(500)), Discounts: new(int64(500)), Currency: "EUR",
		}
	}
	view := func() experiment.Event {
		return experiment.Event{ID: experiment.EventID{1}, Unit: unit(1), Type: "page_view", OccurredAt: epoch}
	}
	tests := []struct {
		field  string // empty if the event is valid
		base   func() experiment.Event
		change func(*experiment.Event)
	}{
		{"", view, func(*experiment.Event) {}},
		{"", view, func(e *experiment.Event) { e.Value = new(-1.5) }},
		{"", view, func(e *experiment.Event) { e.OccurredAt = epoch.Add(5 * time.Minute) }},
		{"occurred_at", view, func(e *experiment.Event) { e.OccurredAt = epoch.Add(5*time.Minute + 1) }},
		{"occurred_at", view, func(e *experiment.Event) { e.OccurredAt = time.Time{} }},
		{"occurred_at", view, func(e *experiment.Event) { e.OccurredAt = time.Date(1, 2, 3, 0, 0, 0, 0, time.UTC) }},
		{"id", view, func(e *experiment.Event) { e.ID = experiment.EventID{} }},
		{"type", view, func(e *experiment.Event) { e.Type = "Page View" }},
		{"value", view, func(e *experiment.Event) { e.Value = new(math.NaN()) }},
		{"items_total", view, func(e *experiment.Event) { e.ItemsTotal = new(int64(1)) }},
		{"discounts", view, func(e *experiment.Event) { e.Discounts = new(int64(1)) }},
		{"currency", view, func(e *experiment.Event) { e.Currency = "EUR" }},
		{"", purchase, func(*experiment.Event) {}},
		{"", purchase, func(e *experiment.Event) { e.Discounts = nil }},
		{"items_total", purchase, func(e *experiment.Event) { e.ItemsTotal = nil }},
		{"", purchase, func(e *experiment.Event) { e.ItemsTotal, e.Discounts = new(int64(-1)), nil }},
		{"", purchase, func(e *experiment.Event) { e.ItemsTotal, e.Discounts = new(int64(-9)), new(int64(-1)) }},
		{"discounts", purchase, func(e *experiment.Event) { e.ItemsTotal = new(int64(-1)) }},
		{"discounts", purchase, func(e *experiment.Event) { e.Discounts = new(int64(-1)) }},
		{"", purchase, func(e *experiment.Event) { e.Discounts = new(int64(501)) }},
		{"", purchase, func(e *experiment.Event) { e.Order = "A 17" }},
		{"order_id", purchase, func(e *experiment.Event) { e.Order = "A\n17" }},
		{"order_id", view, func(e *experiment.Event) { e.Order = "A 17" }},
		{"", purchase, func(e *experiment.Event) { e.Currency = "HRK" }}, // Croatia's currency until 2022
		{"currency", purchase, func(e *experiment.Event) { e.Currency = "XYZ" }},
		{"currency", purchase, func(e *experiment.Event) { e.Currency = "R U" }},
		{"currency", purchase, func(e *experiment.Event) { e.Currency = "" }},
		{"currency", purchase, func(e *experiment.Event) { e.Currency = "eur" }},
	}
	for i, tt := range tests {
		e := tt.base()
		tt.change(&e)
		t.Logf("case %d: %s", i, tt.field)
		checkField(t, e.Validate(epoch), tt.field)
	}
}

func TestEvent_Validate_properties(t *testing.T) {
	t.Parallel()
	text := func(s string) map[string]experiment.Value {
		return map[string]experiment.Value{"device": experiment.StringValue(s)}
	}
	many := map[string]experiment.Value{}
	for i := range experiment.MaxProperties {
		many["p"+strconv.Itoa(i)] = experiment.IntValue(int64(i))
	}
	tooMany := maps.Clone(many)
	tooMany["more"] = experiment.BoolValue(true)
	for name, tt := range map[string]struct {
		properties map[string]experiment.Value
		field      string // empty if the properties are valid
	}{
		"none":                    {map[string]experiment.Value{}, ""},
		"one of each type":        {map[string]experiment.Value{"Device.os-2": experiment.StringValue("iOS"), "items": experiment.IntValue(3), "off": experiment.FloatValue(0.5), "gift": experiment.BoolValue(true)}, ""},
		"the maximum number":      {many, ""},
		"too many":                {tooMany, "properties"},
		"the longest text":        {text(strings.Repeat("ä", 128)), ""},
		"a text that is too long": {text(strings.Repeat("ä", 128) + "a"), "properties.device"},
		"two lines":               {text("a\nb"), "properties.device"},
		"broken UTF-8":            {text("\xff"), "properties.device"},
		"an infinite number":      {map[string]experiment.Value{"a": experiment.IntValue(1), "b": experiment.FloatValue(math.Inf(1))}, "properties.b"},
		"an empty value":          {map[string]experiment.Value{"gift": {}}, "properties.gift"},
		"a name with a space":     {map[string]experiment.Value{"gift card": experiment.IntValue(1)}, "properties.gift card"},
		"no name":                 {map[string]experiment.Value{"": experiment.IntValue(1)}, "properties."},
	} {
		e := experiment.Event{ID: experiment.EventID{1}, Unit: unit(1), Type: "page_view", OccurredAt: epoch, Properties: tt.properties}
		t.Log(name)
		checkField(t, e.Validate(epoch), tt.field)
	}
}

func FuzzParseEventID(f *testing.F) {
	f.Add("6ba7b810-9dad-11d1-80b4-00c04fd430c8")
	f.Add("00000000-0000-0000-0000-000000000000")
	f.Add("6ba7b8109dad11d180b400c04fd430c8")
	f.Fuzz(func(t *testing.T, s string) {
		id, err := experiment.ParseEventID(s)
		if err != nil {
			checkField(t, err, "id")
			return
		}
		if again, err := experiment.ParseEventID(id.String()); err != nil || again != id {
			t.Errorf("%q is %v, whose text is read as %v, %v", s, id, again, err)
		}
	})
}

func TestParseEventID(t *testing.T) {
	t.Parallel()
	const text = "6ba7b810-9dad-11d1-80b4-00c04fd430c8"
	if id, err := experiment.ParseEventID(text); err != nil || id.String() != text {
		t.Errorf("ParseEventID(%s) = %v, %v", text, id, err)
	}
	for _, bad := range []string{"", "6ba7b8109dad11d180b400c04fd430c8", "00000000-0000-0000-0000-000000000000", "6ba7b810-9dad-11d1-80b4-00c04fd430cg"} {
		if _, err := experiment.ParseEventID(bad); err == nil {
			t.Errorf("ParseEventID(%q) is accepted", bad)
		}
	}
}
