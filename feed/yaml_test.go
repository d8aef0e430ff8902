package feed_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed"
)

func TestParse_start(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"2026-12-01":                "2026-12-01T00:00:00Z",
		"2026-12-01 10:30":          "2026-12-01T10:30:00Z",
		"2026-12-01T10:30":          "2026-12-01T10:30:00Z",
		"2026-12-01 10:30:15":       "2026-12-01T10:30:15Z",
		"2026-12-01T10:30:15":       "2026-12-01T10:30:15Z",
		"2026-12-01T10:30:15+01:00": "2026-12-01T09:30:15Z",
		"2026-12-01 10:30:15+01:00": "2026-12-01T09:30:15Z",
		"2026-13-01":                "",
		"01/12/2026":                "",
	} {
		for _, quote := range []string{"", `"`, "'"} {
			f, err := feed.Parse(strings.Replace(orders, "/srv/orders", "\n  address: https://host/?{{since}}\n  start: "+quote+text+quote, 1))
			if got := f.From.Start.UTC().Format(time.RFC3339); (err != nil) != (want == "") || err == nil && got != want {
				t.Errorf("%s: got %s, %v; want %q", quote+text+quote, got, err, want)
			}
		}
	}
}

func TestParse_quotedNumbersAndBooleans(t *testing.T) {
	t.Parallel()
	f, err := feed.Parse(orders + "retries: '5'\nread: {exact_ids: \"true\", sheet: '007'}\n")
	if err != nil || *f.Retries != 5 || !f.Read.ExactIDs || f.Read.Sheet != "007" {
		t.Errorf("got %+v, %v", f.Read, err)
	}
	for _, text := range []string{"''", "'null'", "'five'"} {
		if _, err := feed.Parse(orders + "retries: " + text); err == nil || !strings.Contains(err.Error(), "must be a whole number") {
			t.Errorf("retries: %s: got %v, want an error", text, err)
		}
	}
}

func TestParse_readsLeadingZerosAsDecimal(t *testing.T) {
	t.Parallel()
	const text = "name: a\nschedule: manual\nto: {events: {unit: u, type: view, occurred_at: t}}\nfrom: {address: 'postgresql://u@db/d', query: SELECT 1, cursor: id, start_id: "
	for value, want := range map[string]int64{"01234": 1234, "'010'": 10, "1_000": 1000} {
		if f, err := feed.Parse(text + value + "}"); err != nil || *f.From.StartID != want {
			t.Errorf("start_id: %s gives %+v and the error %v, want %d", value, f.From, err, want)
		}
	}
}
