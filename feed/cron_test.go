package feed_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed"
)

func parseSchedule(text string) (feed.Schedule, error) {
	f, err := feed.Parse("name: a\nfrom: /srv/a\nto: {table: {name: t, columns: {x: text}}}\nschedule: " + text)
	return f.Schedule, err
}

func TestCron_nextRuns(t *testing.T) {
	t.Parallel()
	const layout = "2006-01-02T15:04"
	for _, tt := range []struct{ name, schedule, after, want string }{
		{"skipped hour", "30 2 28 3 * Europe/Berlin", "2026-12-27T00:00", "2027-03-28T01:30 2028-03-28T00:30"},
		{"skipped hour, asked after the change", "30 2 * * * Europe/Berlin", "2027-03-28T01:10", "2027-03-28T01:30 2027-03-29T00:30"},
		{"skipped hour west of UTC", "30 2 * * * America/New_York", "2027-03-13T12:00", "2027-03-14T07:30 2027-03-15T06:30"},
		{"skipped time of day west of UTC", "02:30 America/New_York", "2027-03-13T12:00", "2027-03-14T07:30 2027-03-15T06:30"},
		{"skipped hour and the hour after it", "0,30 2,3 * * * Europe/Berlin", "2027-03-27T12:00", "2027-03-28T01:00 2027-03-28T01:30 2027-03-29T00:00"},
		{"skipped midnight", "0 0 * * 0 America/Santiago", "2026-09-01T00:00", "2026-09-06T04:00 2026-09-13T03:00"},
		{"repeated hour", "30 2 * * * Europe/Berlin", "2026-10-24T12:00", "2026-10-25T01:30 2026-10-26T01:30"},
		{"repeated hour, asked during its first pass", "30 2 * * * Europe/Berlin", "2026-10-25T00:45", "2026-10-25T01:30 2026-10-26T01:30"},
		{"repeated hour west of UTC", "30 1 * * * America/New_York", "2026-10-31T12:00", "2026-11-01T05:30 2026-11-02T06:30"},
		{"hourly through a repeated hour", "30 * * * * Europe/Berlin", "2026-10-25T00:00", "2026-10-25T00:30 2026-10-25T01:30 2026-10-25T02:30"},
		{"Sunday as 7", "0 3 * * 7", "2026-12-21T00:00", "2026-12-27T03:00 2027-01-03T03:00"},
		{"range to 7", "0 3 * * 2,6-7", "2026-12-21T00:00", "2026-12-22T03:00 2026-12-26T03:00 2026-12-27T03:00 2026-12-29T03:00"},
		{"range to 7 with a step", "0 3 * * 3-7/2", "2026-12-21T00:00", "2026-12-23T03:00 2026-12-25T03:00 2026-12-27T03:00 2026-12-30T03:00"},
		{"range to SUN", "0 3 * * SAT-SUN", "2026-12-21T00:00", "2026-12-26T03:00 2026-12-27T03:00 2027-01-02T03:00"},
		{"macro", "'@daily'", "2026-12-21T00:00", "2026-12-22T00:00 2026-12-23T00:00"},
		{"macro with a zone", "'@monthly Europe/Berlin'", "2026-12-21T00:00", "2026-12-31T23:00 2027-01-31T23:00"},
	} {
		s, err := parseSchedule(tt.schedule)
		if err != nil {
			t.Errorf("%s: %v", tt.name, err)
			continue
		}
		at, _ := time.Parse(layout, tt.after)
		var runs []string
		for range strings.FieldsSeq(tt.want) {
			at = s.Next(at)
			runs = append(runs, at.Format(layout))
		}
		if got := strings.Join(runs, " "); got != tt.want {
			t.Errorf("%s: runs at %s, want %s", tt.name, got, tt.want)
		}
	}
}

func TestCron_rejectsInvalidSchedules(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"0 3 * * 8": "schedule: must be", "'@reboot'": "schedule: must be", "'@daily Berlin'": "not a time zone", "''": "schedule: must be",
		"@daily": "in 'quotes'", // YAML reserves a leading @.
	} {
		if _, err := parseSchedule(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
