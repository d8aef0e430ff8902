package convert_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
)

// readOnlyPart returns the part of a small plan.
func readOnlyPart(t *testing.T, plan *convert.Plan, err error) (part *convert.Part) {
	t.Helper()
	if err == nil {
		err = plan.Parts(t.Context(), 100, 0, func(_ int, p *convert.Part, _ bool) error { part = p; return nil })
	}
	if err != nil {
		t.Fatal(err)
	}
	return part
}

func encodeValues(t *testing.T, part *convert.Part) string {
	t.Helper()
	var values any
	switch {
	case len(part.Events) == 1:
		values = part.Events[0].Properties
	case len(part.Attributes) == 1:
		values = part.Attributes[0].Values
	default:
		t.Fatalf("the part does not have one row: %+v", part)
	}
	text, err := json.Marshal(values)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestPropertiesKeepTheirTypes(t *testing.T) {
	t.Parallel()
	const (
		events = "to: {events: {unit: u, type: visit, occurred_at: at, properties: [a, b, c, d]}}\n"
		orders = "to: {events: {unit: u, occurred_at: at, order: u, items_total: c, amounts: major, currency: EUR, sum_lines: true, properties: [a, b, d]}}\n"
		typed  = `{"u":"ann","at":"2026-01-01T10:00:00Z","a":"2.10","b":"10115","c":2.10,"d":true,"Unit Price":1.50}`
		csv    = "u,at,a,b,c,d\nann,2026-01-01T10:00:00Z,2.10,10115,2.1,TRUE\n"
	)
	for _, tt := range []struct{ name, feed, file, want string }{
		{"JSON", events, typed, `{"a":"2.10","b":"10115","c":2.1,"d":true}`},
		{"CSV", events, csv, `{"a":"2.10","b":10115,"c":2.1,"d":true}`},
		{"XML", "read: {rows: r}\n" + events, `<x><r u="ann" at="2026-01-01T10:00:00Z" a="2.10" b="10115" c="2.1" d="true"/></x>`, `{"a":"2.10","b":10115,"c":2.1,"d":true}`},
		{"summed orders", orders, typed, `{"a":"2.10","b":"10115","d":true}`},
		{"a nested list", "read: {rows: l}\ncolumns: {b: _parent.b, c: _parent.c}\n" + events, `{"b":"7","c":1.50,"l":[{"u":"ann","at":"2026-01-01T10:00:00Z","a":"1","d":1}]}`, `{"a":"1","b":"7","c":1.5,"d":1}`},
		{"formulas", "columns: {a: number(a), b: b + '', c: 1.125, d: d == 'TRUE'}\n" + events, csv, `{"a":2.1,"b":"10115","c":1.125,"d":true}`},
		{"renamed typed columns", "columns: {x: 'row[\"Unit Price\"]', a: x}\n" + events, typed, `{"a":1.5,"b":"10115","c":2.1,"d":true}`},
		{"a renamed CSV column", "columns: {a: b}\n" + events, csv, `{"a":10115,"b":10115,"c":2.1,"d":true}`},
		{"attributes have their declared types", "to: {attributes: {unit: u, values: {a: text, b: text, c: number, d: bool}}}", csv, `{"a":"2.10","b":"10115","c":2.1,"d":true}`},
	} {
		plan, err := surveyFile(t, tt.feed, "a.txt", tt.file)
		if got := encodeValues(t, readOnlyPart(t, plan, err)); got != tt.want {
			t.Errorf("%s: the values are %s, want %s", tt.name, got, tt.want)
		}
	}
}

// A rejected line is stored without types.
func TestRetriedPropertiesKeepTheirValues(t *testing.T) {
	t.Parallel()
	const definition = "columns: {c: kg}\nto: {events: {unit: u, type: visit, occurred_at: at, properties: [a, b, c]}}\n"
	plan, err := surveyFile(t, definition, "a.json", `{"u":"17.0","at":"2026-01-01T10:00:00Z","a":"2.10","b":2.10,"kg":1.125}`)
	rejected := readOnlyPart(t, plan, err).Rejects[0]
	f, err := feed.Parse("name: a\nfrom: /a\nschedule: manual\n" + definition)
	if err != nil {
		t.Fatal(err)
	}
	c, err := convert.Compile(f)
	if err != nil {
		t.Fatal(err)
	}
	rejected.Cells[0] = strings.TrimSuffix(rejected.Cells[0], ".0")
	plan, err = c.Survey(t.Context(), convert.Lines([]convert.Line{{Shape: rejected.Shape, Cells: rejected.Cells}}), time.Now())
	if got, want := encodeValues(t, readOnlyPart(t, plan, err)), `{"a":"2.10","b":2.1,"c":1.125}`; got != want {
		t.Errorf("the properties are %s, want %s", got, want)
	}
}
