package feed_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/feed"
)

const orders = `name: orders
from: /srv/orders
to:
  events:
    unit: buyer
    occurred_at: at
    items_total: total
    amounts: major
    currency: EUR
schedule: every 5m
`

func TestParse_namesLineAndCause(t *testing.T) {
	t.Parallel()
	if _, err := feed.Parse(orders); err != nil {
		t.Fatal(err)
	}
	for _, tt := range [][3]string{
		{"name: orders", "name: My Orders", "line 1: name: a feed name must be"},
		{"    unit:", "    user:", "line 5: to.events.user: unknown field; the valid fields here are: unit, unit_type, occurred_at"},
		{"    unit:", "\tunit:", "line 5: the line is indented with a tab"},
		{"    unit:", "    @unit:", "line 5: found character that cannot start any token; indent with spaces"},
		{"    amounts: major\n", "", "line 4: to.events.amounts: is missing: write major if"},
		{"EUR", "currency", "line 9: to.events.currency: must be a currency code such as EUR; to read the currency from a column, use currency_column"},
		{"every 5m", "often", `line 10: schedule: must be an interval such as "every 5m"`},
		{"every 5m", "03:00 Berlin", `"Berlin" is not a time zone`},
		{"every 5m", "0 0 30 2 *", "schedule: must be"},
		{"schedule: every 5m\n", "", "schedule: is missing"},
		{"every 5m", "every 5m\nmax_rejects: 0.05", "line 11: max_rejects: must be a percentage from 0% to 100% with the percent sign"},
		{"every 5m", "every 5m\nname: twice", "line 11: name: is given twice"},
		{"every 5m", "every 5m\nafter: BEGIN; SELECT 1; COMMIT;", "after: already runs in one transaction"},
		{"every 5m", "every 5m\n---\nname: other", "a file can define only one feed"},
		{"/srv/orders", "orders/*.csv", "line 2: from: must be an absolute path"},
		{"/srv/orders", "sftp://shop:hush@host/out", "from: must not contain credentials, which belong in each host's credentials file: store a password as feed.orders.password"},
		{"/srv/orders", "https://host/?api_key=hush", "must not contain credentials"},
		{"/srv/orders", "\n  address: https://host/\n  headers:\n    Authorization: Bearer hush", "line 5: from.headers.Authorization: must not contain credentials"},
		{"/srv/orders", "\n  address: https://host/\n  headers:\n    X-Key: {{key.token}}", "must be text; put text that starts with { or [ in 'quotes'"},
		{"/srv/orders", "https://host/?from={{since}}", "from.start: must be set if, and only if, the request has {{since}}"},
		{"/srv/orders", "https://host/?day={{today}}", "unknown placeholder {{today}}"},
		{"to:\n", "to:\n  table: {name: t, columns: {a: text}}\n", "to: must have exactly one"},
	} {
		_, err := feed.Parse(strings.Replace(orders, tt[0], tt[1], 1))
		if err == nil || !strings.Contains(err.Error(), tt[2]) || strings.Contains(err.Error(), "hush") {
			t.Errorf("with %q: %v; want %s", tt[1], err, tt[2])
		}
	}
}

func TestSchedule(t *testing.T) {
	t.Parallel()
	for _, tt := range [][3]string{
		{"every minute", "2026-03-28T10:00:30Z", "2026-03-28T10:01:00Z"},
		{"every 2 hours", "2026-03-28T10:00:00Z", "2026-03-28T12:00:00Z"},
		{"1d", "2026-03-28T10:00:00Z", "2026-03-29T00:00:00Z"},
		{"03:00", "2026-03-28T03:00:00Z", "2026-03-29T03:00:00Z"},
		{"02:30 Europe/Berlin", "2026-03-28T10:00:00Z", "2026-03-29T01:30:00Z"}, // Daylight saving time skips 02:30 on the next day.
		{"02:30 Europe/Berlin", "2026-10-25T01:30:00Z", "2026-10-26T01:30:00Z"}, // 02:30 occurs twice on this day.
		{"0 6 * * 1-5 America/New_York", "2026-03-28T10:00:00Z", "2026-03-30T10:00:00Z"},
		{"manual", "2026-03-28T10:00:00Z", "0001-01-01T00:00:00Z"},
	} {
		f, err := feed.Parse(strings.Replace(orders, "every 5m", tt[0], 1))
		after, _ := time.Parse(time.RFC3339, tt[1])
		if got := f.Schedule.Next(after).Format(time.RFC3339); err != nil || got != tt[2] {
			t.Errorf("%s after %s: %s, %v; want %s", tt[0], tt[1], got, err, tt[2])
		}
	}
}

func TestRejects_roundTripAsText(t *testing.T) {
	t.Parallel()
	var file bytes.Buffer
	err := feed.WriteRejects(&file, []client.FeedReject{
		{ID: 1, Reason: "=why", Names: []string{"a", "b"}, Cells: []string{"=1+1", "-2"}},
		{ID: 2, Raw: `"open`, Names: []string{"a", "b"}},
		{ID: 3, Names: []string{"c", "a"}, Cells: []string{"x\ny", "z"}},
	})
	if err != nil || strings.Contains(file.String(), ",=") {
		t.Fatalf("%v:\n%s", err, &file)
	}
	names := []string{"a", "b", "c"}
	want := []client.FeedReject{{ID: 1, Names: names, Cells: []string{"=1+1", "-2", ""}}, {ID: 3, Names: names, Cells: []string{"z", "", "x\ny"}}}
	got, err := feed.ReadRejects(strings.NewReader("\ufeff" + strings.ReplaceAll(file.String(), ",", ";")))
	if diff := cmp.Diff(want, got); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}

func TestCheckMended(t *testing.T) {
	t.Parallel()
	one := func(cell string) []client.FeedReject {
		return []client.FeedReject{{ID: 1, Names: []string{"k"}, Cells: []string{cell}}}
	}
	for pair, isDamaged := range map[[2]string]bool{{"007", "7"}: true, {"123456789012345", "1,23457E+14"}: true, {"007", "008"}: false, {"0", ""}: false} {
		if err := feed.CheckMended(one(pair[0]), one(pair[1])); (err != nil) != isDamaged {
			t.Errorf("%s: %v", pair, err)
		}
	}
}
