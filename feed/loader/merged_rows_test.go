package loader_test

import (
	"fmt"
	"strings"
	"testing"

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
		b.expectQuery(fmt.Sprintf(`SELECT count(*)::text FROM event e JOIN unit u ON u.key = e.unit_key WHERE u.id LIKE '%d-%%'`, i), fmt.Sprint(c.events))
	}
}
