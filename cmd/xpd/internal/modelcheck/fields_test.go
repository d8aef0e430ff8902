package modelcheck

import (
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/eventfields"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// newFullEvent returns a purchase with a value in each plain field, and those values by field name, as JSON has them.
func newFullEvent(t *testing.T, user string) (experiment.Event, map[string]any) {
	t.Helper()
	e := experiment.Event{ID: experiment.EventID(uuid.New()), Unit: experiment.Unit{Type: unitType, ID: user}, Type: experiment.EventPurchase, OccurredAt: opening}
	values := map[string]any{}
	for i, f := range eventfields.Plain() {
		switch field := f.In(&e).(type) {
		case **int64:
			*field = new(int64(100 - i))
		case **float64:
			*field = new(0.1 + float64(i))
		case *string:
			*field = f.Name + " of " + user
		case *map[string]experiment.Value:
			*field = map[string]experiment.Value{"device": experiment.StringValue("phone")}
		default:
			t.Fatalf("%s has the Go type %T, which plain fields cannot have", f.Name, field)
		}
	}
	e.Currency = "EUR"
	for _, f := range eventfields.Plain() {
		values[f.Name] = convert[any](t, f.In(&e))
	}
	return e, values
}

func TestEventFields_coverTheTypeEvent(t *testing.T) {
	t.Parallel()
	e, _ := newFullEvent(t, "buyer")
	notPlain := []string{"Sender", "CreatedAt", "ChangedAt", "ClearedProperties"}
	for field, value := range reflect.ValueOf(e).Fields() {
		if value.IsZero() && !slices.Contains(notPlain, field.Name) {
			t.Errorf("internal/eventfields/fields.go does not list experiment.Event.%s", field.Name)
		}
	}
	if decoded, err := eventfields.Decode(eventfields.Encode(e)); err != nil || !reflect.DeepEqual(decoded, e) {
		t.Errorf("the JSON form changes %+v to %+v: %v", e, decoded, err)
	}
}

// If a new field has missed a place, the failure names that place.
func TestEventFields_takeEveryPath(t *testing.T) {
	t.Parallel()
	f, ctx := startFixture(t, chooseEngines(0)...), t.Context()
	f.expectColumns()
	expect := func(place string, got any, want map[string]any) {
		t.Helper()
		fields := convert[map[string]any](t, got)
		for name, value := range want {
			if !reflect.DeepEqual(fields[name], value) {
				t.Fatalf("%s is %v instead of %v: check %s", name, fields[name], value, place)
			}
		}
	}
	readStored := func(e experiment.Event) (row map[string]any) {
		t.Helper()
		testkit.NoError(t, f.db.Pool.QueryRow(ctx, `SELECT to_jsonb(e) FROM event e WHERE unit_key = $1 ORDER BY received_at LIMIT 1`, [16]byte(e.Unit.Key())).Scan(&row))
		return row
	}
	f.clock.set(opening.Add(time.Hour), time.Microsecond)

	sent, values := newFullEvent(t, "buyer")
	expect("the JSON name in experiment/wire/events.go", eventfields.Encode(sent), values)
	if _, err := f.client.Record(ctx, []client.Event{eventfields.Encode(sent)}); err != nil {
		t.Fatalf("%v: check eventInput in experiment/httpapi/events.go", err)
	}
	expect("toEvent in experiment/httpapi/events.go", readStored(sent), values)
	expect("experiment/pgstore/history.go", testkit.Must(f.client.UnitHistory(ctx, client.Unit(sent.Unit)))(t).Events[0], values)

	export, err := http.Get(f.node.URL + "/v1/export/events")
	testkit.NoError(t, err)
	defer export.Body.Close()
	var exported map[string]any
	testkit.NoError(t, json.NewDecoder(export.Body).Decode(&exported))
	expect("exportedEvent in experiment/httpapi/export.go", exported, values)

	imported, importedValues := newFullEvent(t, "importer")
	testkit.Must(f.node.Store.ImportEvents(ctx, []experiment.Event{imported}))(t)
	expect("encodeEvents in experiment/pgstore/internal/imports/events.go", readStored(imported), importedValues)

	first, orderValues := newFullEvent(t, "earlier buyer")
	second := first
	first.CreatedAt, second.CreatedAt, second.Unit.ID = opening, opening.Add(time.Minute), "later buyer"
	testkit.NoError(t, f.node.Store.RecordOrders(ctx, []experiment.OrderVersion{{Event: first}, {Event: second, PreviousUnit: first.Unit}}))
	expect("experiment/pgstore/internal/imports/order_moves.go", readStored(first), orderValues)

	before := readStored(sent)
	f.clock.set(opening.AddDate(0, 3, 0), time.Microsecond)
	f.archiveBefore(opening.AddDate(0, 1, 0).Format("2006-01"))
	var left int
	if err := f.db.Pool.QueryRow(ctx, `SELECT count(*) FROM event`).Scan(&left); err != nil || left > 0 {
		t.Fatalf("the archiving has left %d events: %v", left, err)
	}
	f.restoreArchive()
	expect("report/internal/archive/fields.go", readStored(sent), before)
}

// expectColumns compares the list of fields with the table event and its view.
func (f *fixture) expectColumns() {
	f.t.Helper()
	want := []string{"is_from_sql"} // Only the recovery of lost writes reads this column.
	for _, field := range eventfields.All() {
		want = append(want, field.Name)
	}
	slices.Sort(want)
	for _, relation := range []string{"event", "event_intake"} {
		var got []string
		testkit.NoError(f.t, f.db.Pool.QueryRow(f.t.Context(), `
SELECT array_agg(attname::text ORDER BY attname) FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped`, relation).Scan(&got))
		if !slices.Equal(got, want) {
			f.t.Fatalf("%s has the columns %v, but internal/eventfields/fields.go lists %v: check the list and the migration", relation, got, want)
		}
	}
}
