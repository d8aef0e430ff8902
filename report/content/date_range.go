package content

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// DateRange restricts a report to the units that were first exposed in the range, and to their events before its end. The treatment
// does not affect when a unit is first exposed, so the groups stay comparable. A range is chosen after the data are known, so such a
// report has no verdict.
//
//openapi:name ReportDateRange
type DateRange struct {
	From time.Time `json:"from,omitzero"` // The start of the range, inclusive. Absent if the range starts with the run.
	To   time.Time `json:"to,omitzero"`   // The end of the range, exclusive. Absent if the range ends with the run.
}

// IsZero reports whether the range is the whole run.
func (d DateRange) IsZero() bool { return d.From.IsZero() && d.To.IsZero() }

// Describe returns a sentence that says what the range selects, with the times in the given format. units is the plural noun for the
// units.
func (d DateRange) Describe(units string, format func(time.Time) string) string {
	text := "The results cover the " + units + " that were first exposed "
	switch {
	case d.To.IsZero():
		return text + "at or after " + format(d.From) + ", with all their events."
	case !d.From.IsZero():
		text += "at or after " + format(d.From) + " and "
	}
	return text + "before " + format(d.To) + ", with their events up to that time."
}

// parseDateRange parses the parameters from and to. Errors are of type *experiment.InvalidError.
func parseDateRange(q url.Values) (d DateRange, err error) {
	if d.From, err = parseDateOrTime(q, fromParam); err != nil {
		return d, err
	}
	if d.To, err = parseDateOrTime(q, toParam); err == nil && !d.To.IsZero() && !d.To.After(d.From) {
		err = &experiment.InvalidError{Field: toParam, Reason: "must be after the start of the date range"}
	}
	return d, err
}

// parseDateOrTime parses a parameter that is a time, or a date that stands for its start. Without an offset, both are in the query's
// time zone. The result is zero if the parameter is empty.
func parseDateOrTime(q url.Values, name string) (time.Time, error) {
	text := q.Get(name)
	if text == "" {
		return time.Time{}, nil
	}
	zone, err := parseZone(q)
	if err != nil {
		return time.Time{}, err
	}
	at, ok := parseTimeIn(text, zone)
	if at = at.UTC(); !ok || at.Year() < 1970 || at.Year() > 9999 {
		reason := fmt.Sprintf("must be a date such as 2026-03-13 or a time such as 2026-03-13T09:00:00Z, from 1970 on, not %.70q", text)
		return time.Time{}, &experiment.InvalidError{Field: name, Reason: reason}
	}
	return at, nil
}

// parseZone parses the parameter tz. The default is UTC.
func parseZone(q url.Values) (*time.Location, error) {
	name := q.Get(timeZoneParam)
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		reason := fmt.Sprintf("unknown time zone %.70q: use an IANA name such as UTC or Europe/Berlin", name)
		return nil, &experiment.InvalidError{Field: timeZoneParam, Reason: reason}
	}
	return zone, nil
}

// parseTimeIn parses a date or an ISO 8601 time, whose seconds and offset are optional.
func parseTimeIn(text string, zone *time.Location) (at time.Time, ok bool) {
	text = strings.Replace(text, " ", "T", 1)
	for _, layout := range []string{"2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if clock, err := time.Parse(layout, text); err == nil {
			return findClockTime(clock, zone).UTC(), true
		}
		if at, err := time.Parse(layout+"Z07:00", text); err == nil && layout != time.DateOnly {
			return at, true
		}
	}
	return time.Time{}, false
}

// findClockTime returns when the clocks of zone first reach the date and time that clock has in UTC. Where the clocks skip that time, the
// result is the moment of the skip.
func findClockTime(clock time.Time, zone *time.Location) time.Time {
	const maxOffset = 24 * time.Hour
	for start := clock.Add(-maxOffset).In(zone); ; {
		_, offset := start.Zone()
		_, end := start.ZoneBounds()
		at := clock.Add(-time.Duration(offset) * time.Second)
		switch {
		case at.Before(start):
			return start
		case end.IsZero() || at.Before(end) || !end.After(start):
			return at
		}
		start = end
	}
}

// addTo is the inverse of parseDateRange.
func (d DateRange) addTo(q url.Values) {
	for name, at := range map[string]time.Time{fromParam: d.From, toParam: d.To} {
		if !at.IsZero() {
			q.Set(name, at.UTC().Format(time.RFC3339Nano))
		}
	}
}
