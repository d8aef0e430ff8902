package content_test

import (
	"net/url"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/report/content"
)

func TestParseSettings_readsTimesInTheTimeZone(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ text, zone, want string }{
		{"2026-12-01T10:30:00", "", "2026-12-01T10:30:00Z"},
		{"2026-12-01T10:30:00", "Europe/Berlin", "2026-12-01T09:30:00Z"},
		{"2026-12-01 10:30:00.5", "Europe/Berlin", "2026-12-01T09:30:00.5Z"},
		{"2026-07-01T10:30", "America/New_York", "2026-07-01T14:30:00Z"},
		{"2026-12-01T10:30+05:45", "Europe/Berlin", "2026-12-01T04:45:00Z"},
		{"2026-03-29T02:30:00", "Europe/Berlin", "2026-03-29T01:00:00Z"}, // The clocks skip this time.
		{"2026-10-25T02:30:00", "Europe/Berlin", "2026-10-25T00:30:00Z"}, // This time occurs twice.
		{"2026-10-25T03:00:00", "Europe/Berlin", "2026-10-25T02:00:00Z"},
		{"2040-12-31T23:00:00", "Europe/Berlin", "2040-12-31T22:00:00Z"},
	} {
		s, err := content.ParseSettings(url.Values{"from": {tt.text}, "as_of": {tt.text}, "tz": {tt.zone}})
		if err != nil || s.DateRange.From.Format(time.RFC3339Nano) != tt.want || !s.AsOf.Equal(s.DateRange.From) {
			t.Errorf("%s in %q gives from %v and as_of %v (%v), want %s", tt.text, tt.zone, s.DateRange.From, s.AsOf, err, tt.want)
		}
	}
}
