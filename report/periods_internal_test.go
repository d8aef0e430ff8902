package report

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

func TestCalendar(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 3, 18, 23, 30, 0, 0, time.UTC) // It is Wednesday in UTC and Thursday in Berlin.
	tests := []struct {
		name  string
		q     content.SeriesQuery
		first string // the date of the first exposure
		want  string // the first day, the end of the last period and the number of periods; or a part of the error
	}{
		{"defaults", content.SeriesQuery{}, "", "2026-02-17 2026-03-19 30"},
		{"today depends on the time zone", content.SeriesQuery{TimeZone: "Europe/Berlin"}, "", "2026-02-18 2026-03-20 30"},
		{"weeks begin on Monday", content.SeriesQuery{By: "week"}, "", "2025-12-22 2026-03-23 13"},
		{"months", content.SeriesQuery{By: "month"}, "", "2025-03-01 2026-04-01 13"},
		{"the end is exclusive", content.SeriesQuery{From: "2026-02-02", To: "2026-02-09", By: "week"}, "", "2026-02-02 2026-02-09 1"},
		{"the range expands to whole periods", content.SeriesQuery{From: "2026-02-08", To: "2026-02-10", By: "week"}, "", "2026-02-02 2026-02-16 2"},
		{"from the first exposure", content.SeriesQuery{}, "2026-03-10", "2026-03-10 2026-03-19 9"},
		{"a very old first exposure", content.SeriesQuery{}, "1970-01-01", "2023-03-16 2026-03-19 1099"},
		{"the maximum number of periods", content.SeriesQuery{From: "2020-01-01", To: "2023-01-05"}, "", "2020-01-01 2023-01-05 1100"},
		{"too many periods", content.SeriesQuery{From: "2020-01-01", To: "2023-01-06"}, "", "by=month"},
		{"an empty range", content.SeriesQuery{From: "2026-02-01", To: "2026-02-01"}, "", "from: 2026-02-01 must be before"},
		{"the future", content.SeriesQuery{From: "2026-04-01"}, "", "series, 2026-03-19: set to="},
		{"an unsupported period", content.SeriesQuery{By: "hour"}, "", "by: must be day, week or month"},
		{"an unknown time zone", content.SeriesQuery{TimeZone: "Berlin"}, "", `tz: unknown time zone "Berlin"`},
		{"the node's local time zone", content.SeriesQuery{TimeZone: "Local"}, "", "such as UTC"},
		{"an invalid date", content.SeriesQuery{To: "2026-02-30"}, "", "to: must be a date"},
	}
	for _, tt := range tests {
		got := ""
		c, err := newCalendar(tt.q)
		if err == nil {
			var first time.Time
			if tt.first != "" {
				first, _ = time.Parse(time.DateOnly, tt.first) // The dates in the table are valid.
			}
			var days []time.Time
			if days, err = c.days(first, now); err == nil {
				got = days[0].Format(time.DateOnly) + " " + days[len(days)-1].Format(time.DateOnly) + " " + strconv.Itoa(len(days)-1)
			}
		}
		if err != nil {
			if _, ok := errors.AsType[*experiment.InvalidError](err); !ok {
				t.Errorf("%s: %v is not an InvalidError", tt.name, err)
			}
			got = err.Error()
		}
		if err == nil && got != tt.want || !strings.Contains(got, tt.want) {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}

// A day begins at the first instant that has its date in the time zone, even if daylight saving time changes at midnight.
func TestMidnight(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ zone, day, want string }{
		{"UTC", "2026-03-29", "2026-03-29T00:00:00Z"},
		{"Europe/Berlin", "2026-03-29", "2026-03-28T23:00:00Z"}, // The day has 23 hours.
		{"Europe/Berlin", "2026-03-30", "2026-03-29T22:00:00Z"},
		{"Europe/Berlin", "2026-10-25", "2026-10-24T22:00:00Z"}, // The day has 25 hours.
		{"Europe/Berlin", "2026-10-26", "2026-10-25T23:00:00Z"},
		{"America/Sao_Paulo", "2018-11-04", "2018-11-04T03:00:00Z"}, // The day begins at 1:00.
		{"Africa/Cairo", "2026-04-24", "2026-04-23T22:00:00Z"},      // The day begins at 1:00.
		{"America/Havana", "2025-11-02", "2025-11-02T04:00:00Z"},    // Midnight occurs twice.
		{"America/Havana", "2025-12-02", "2025-12-02T05:00:00Z"},
		{"Asia/Kolkata", "2026-01-01", "2025-12-31T18:30:00Z"},
	} {
		zone, err := time.LoadLocation(tt.zone)
		if err != nil {
			t.Skip(err) // The host has no time zone database.
		}
		day, err := time.Parse(time.DateOnly, tt.day)
		if err != nil {
			t.Fatal(err)
		}
		if got := midnight(day, zone).UTC().Format(time.RFC3339); got != tt.want {
			t.Errorf("%s begins in %s at %s, want %s", tt.day, tt.zone, got, tt.want)
		}
	}
}
