package loader_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/client/csvimport"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/testkit"
)

func TestEvents_loadedAgainUnderAMergedID(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	byContent := b.newImportLoader(func(e *csvimport.Events) { e.OrderColumn = "" })
	byID := b.newImportLoader(func(e *csvimport.Events) { e.OrderColumn, e.IDColumn = "", "o" })
	byOrder := b.newImportLoader(func(e *csvimport.Events) { e.IDColumn = "o" })
	for i, c := range []struct {
		name                  string
		load                  orderLoader
		first, second, remark string
		isOtherUser           bool
		events                int
	}{
		{name: "the same row", load: byContent, first: "10:01:02Z,5", second: "10:01:02Z,5", remark: "skipped 1 event that xpd already has", events: 1},
		{name: "the same refund", load: byContent, first: "10:01:02Z,-5", second: "10:01:02Z,-5", remark: "skipped 1 event that xpd already has", events: 1},
		{name: "the refund of an order", load: byOrder, first: "00:00:00Z,-5", second: "00:00:00Z,-5", remark: "skipped 1 event that xpd already has", events: 1},
		{name: "another amount", load: byContent, first: "10:01:02Z,5", second: "10:01:02Z,6", events: 2},
		{name: "another time", load: byContent, first: "10:01:02Z,5", second: "10:01:03Z,5", events: 2},
		{name: "another user", load: byContent, first: "10:01:02Z,5", second: "10:01:02Z,5", isOtherUser: true, events: 2},
		{name: "a date in India", load: byContent, first: "00:00:00+05:30,5", second: "00:00:00+05:30,5", remark: "count twice", events: 2},
		{name: "an event ID", load: byID, first: "10:01:02Z,5", second: "10:01:02Z,5", remark: "count twice", events: 2},
	} {
		visitor, account := experiment.Unit{Type: "user", ID: fmt.Sprint(i, "-visitor")}, experiment.Unit{Type: "user", ID: fmt.Sprint(i, "-account")}
		c.load("1," + visitor.ID + ",2026-01-02T" + c.first)
		testkit.NoError(t, b.node.Store.Alias(t.Context(), visitor, account))
		if c.isOtherUser {
			account.ID += "2"
		}
		line := "1," + account.ID + ",2026-01-02T" + c.second
		if got := c.load(line); !strings.Contains(got, c.remark) || c.remark == "" && strings.Contains(got, "another ID") {
			t.Errorf("%s: the remarks are %q, want %q", c.name, got, c.remark)
		}
		if got := c.load(line); strings.Contains(got, "count twice") {
			t.Errorf("%s: repeating the load stores nothing, but the remarks are %q", c.name, got)
		}
		b.expectQuery(fmt.Sprintf(`SELECT count(*)::text FROM event e JOIN unit u ON u.key = e.unit_key WHERE e.type = 'purchase' AND u.id LIKE '%d-%%'`, i), fmt.Sprint(c.events))
	}
}

// newDeliveries returns the ways in which a row can reach xpd, by name.
func (b *fixture) newDeliveries() map[string]orderLoader {
	sendEvent := func(hasOrder bool) orderLoader {
		return func(lines ...string) string {
			cells := strings.Split(lines[0], ",")
			at, err := time.Parse(time.RFC3339, cells[2])
			testkit.NoError(b.t, err)
			e := experiment.Event{
				ID: experiment.EventID(uuid.New()), Unit: experiment.Unit{Type: "user", ID: cells[1]}, Type: "purchase", OccurredAt: at, ItemsTotal: new(int64(500)), Currency: "EUR",
			}
			if strings.HasPrefix(cells[3], "-") {
				*e.ItemsTotal = -500
			}
			if hasOrder {
				e.Order, e.Value = cells[0], new(1.5)
			}
			_, err = b.node.Store.Record(b.t.Context(), []experiment.Event{e})
			testkit.NoError(b.t, err)
			return ""
		}
	}
	return map[string]orderLoader{
		"api":       sendEvent(false),
		"api+order": sendEvent(true),
		"plain":     b.newImportLoader(func(e *csvimport.Events) { e.OrderColumn = "" }),
		"order":     b.newImportLoader(),
		"id":        b.newImportLoader(func(e *csvimport.Events) { e.OrderColumn, e.IDColumn = "", "o" }),
		"id+order":  b.newImportLoader(func(e *csvimport.Events) { e.IDColumn = "o" }),
		"item":      b.newImportLoader(func(e *csvimport.Events) { e.OrderColumn, e.ItemColumn = "", "o" }),
		"versions":  b.newImportLoader(func(e *csvimport.Events) { e.ChangedAtColumn = "at" }),
	}
}

// Whichever columns two loads of a row use, the row counts once, or the second load warns. A precise time is enough to recognize a row
// that has no event ID.
func TestEvents_loadedAgainWithOtherColumns(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	deliveries := b.newDeliveries()
	for first, loadFirst := range deliveries {
		for second, loadSecond := range deliveries {
			for _, row := range []string{"10:01:02Z,5", "00:00:00Z,5", "10:01:02Z,-5"} {
				if strings.HasPrefix(second, "api") {
					continue
				}
				id := strings.NewReplacer(",", "_", ":", "").Replace(first + "_" + second + "_" + row)
				line := id + "," + id + ",2026-01-02T" + row
				loadFirst(line)
				remarks := loadSecond(line)
				loadSecond(line)
				counted := b.query(`SELECT count(DISTINCT CASE WHEN items_total >= 0 AND order_id IS NOT NULL THEN order_id ELSE e.id::text END)::text
					FROM event e JOIN unit u ON u.key = e.unit_key WHERE e.type = 'purchase' AND u.id = '` + id + `'`)
				mayBeSeparate := first != "plain" && (second == "id" || strings.HasPrefix(row, "00:") || strings.HasSuffix(row, "-5") && second != "order")
				if hasWarning := strings.Contains(remarks, "count twice"); counted != map[bool]string{false: "1", true: "2"}[hasWarning] || hasWarning && !mayBeSeparate {
					t.Errorf("%s, then %s, at %s: the row counts %s times, and the remarks are %q", first, second, row, counted, remarks)
				}
			}
		}
	}
}

func TestEvents_withEqualValuesAndOtherIDsStaySeparate(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	deliveries := b.newDeliveries()
	for i, c := range []struct{ delivery, first, second string }{
		{"id", "1", "2"}, {"id", uuid.NewString(), uuid.NewString()}, {"item", "1", "2"}, {"order", "1", "2"}, {"id+order", "3", "4"}, {"versions", "5", "6"},
	} {
		rest := fmt.Sprintf(",user%d,2026-01-02T10:01:02Z,5", i)
		deliveries[c.delivery](c.first + rest)
		if remarks := deliveries[c.delivery](c.second + rest); strings.Contains(remarks, "already has") {
			t.Errorf("%s: the remarks are %q", c.delivery, remarks)
		}
		b.expectQuery(fmt.Sprintf(`SELECT count(*)::text FROM event e JOIN unit u ON u.key = e.unit_key WHERE u.id = 'user%d'`, i), "2")
	}
}

func TestEvents_repeatedInSeveralLoads(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	deliveries := b.newDeliveries()
	deliveries["void"] = func(lines ...string) string {
		id, err := experiment.ParseEventID(b.query(`SELECT e.id::text FROM event e JOIN unit u ON u.key = e.unit_key WHERE e.type = 'purchase' AND u.id = '` + strings.Split(lines[0], ",")[1] + `'`))
		testkit.NoError(t, err)
		testkit.NoError(t, b.node.Store.VoidEvent(t.Context(), id))
		return ""
	}
	for i, c := range []struct{ steps, total string }{ // Each step has a delivery, a row's ID, the seconds of its time and its amount.
		{"plain,1,02,5 id,1,02,5 id,2,02,5 id,3,02,5 id,1,02,5 plain,1,02,5", "1500"},
		{"api,1,02,5 plain,1,02,5 void,1,02,5 plain,1,02,5", "0"},
		{"api,1,02.4,5 plain,1,02,5", "500"},
		{"api+order,1,02.4,-5 order,1,02,-5", "-500"},
		{"api,1,02.4,5 plain,1,02.5,5", "1000"},
		{"plain,1,02.4,5 plain,1,02,5", "1000"},
		{"api+order,1,02,-5 order,1,02,-5 order,1,02,-5", "-500"},
	} {
		for step := range strings.FieldsSeq(c.steps) {
			cells := strings.Split(step, ",")
			remarks := deliveries[cells[0]](fmt.Sprintf("%d-%s,user%[1]d,2026-01-02T10:01:%[3]sZ,%[4]s", i, cells[1], cells[2], cells[3]))
			if strings.Contains(remarks, "both refunds") {
				t.Errorf("%s: the remarks are %q", c.steps, remarks)
			}
		}
		if got := b.query(fmt.Sprintf(`SELECT coalesce(sum(items_total), 0)::text FROM event e JOIN unit u ON u.key = e.unit_key
			WHERE e.type = 'purchase' AND u.id = 'user%d'`, i)); got != c.total {
			t.Errorf("%s: the total is %s, want %s", c.steps, got, c.total)
		}
	}
}

// A stopped run reads the purchase event, and not the total that a later file repeats.
func TestEvents_addPropertiesToAnOrderFromTheAPI(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.newDeliveries()["api+order"]("7,ann,2026-01-02T10:01:02.4Z,5")
	b.newImportLoader(func(e *csvimport.Events) { e.PropertyColumns = []string{"u"} })("7,ann,2026-01-02T10:01:02Z,5")
	b.expectQuery(`SELECT coalesce(properties ->> 'u', '') FROM event WHERE value IS NOT NULL`, "ann")
}

func TestEvents_ownRefundsWithEqualValuesStaySeparate(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.startRunner()
	b.applyFeed(strings.Replace(purchases, "order: o", "order: o, own_refunds: true", 1))
	load := b.newFeedLoader()
	for _, number := range []string{"C1", "C2", "C1"} {
		load(number + ",ann,2026-01-02T10:01:02Z,-3")
	}
	b.expectQuery(`SELECT sum(items_total)::text FROM event WHERE type = 'purchase'`, "-600")
}

func TestEvents_withoutATimeGetANoteIfTheyAreSkipped(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	load := b.newImportLoader(func(e *csvimport.Events) { e.OrderColumn, e.OccurredAtColumn = "", "" })
	const note = "without a time"
	if got := load("1,ann,,5"); strings.Contains(got, note) {
		t.Errorf("the first load has the remarks %q", got)
	}
	if got := load("1,ann,,5", "2,ben,,5"); !strings.Contains(got, "skipped 1 event "+note) {
		t.Errorf("the second load has the remarks %q", got)
	}
	withTime := b.newImportLoader(func(e *csvimport.Events) { e.OrderColumn = "" })
	if got := withTime("1,cem,2026-01-02T10:01:02Z,5") + withTime("1,cem,2026-01-02T10:01:02Z,5"); strings.Contains(got, note) {
		t.Errorf("loads with a time have the remarks %q", got)
	}
}

func TestEvents_withAPlaceholderAreNotOneOrder(t *testing.T) {
	t.Parallel()
	if got := newFixture(t).newImportLoader()("None,ann,2026-01-02T10:01:02Z,5", "None,ann,2026-01-02T11:01:02Z,6"); strings.Contains(got, "not added up") {
		t.Errorf("the remarks are %q", got)
	}
}
