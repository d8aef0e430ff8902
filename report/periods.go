package report

import (
	"cmp"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// maxPeriods is the maximum number of periods in a series: about three years of days.
const maxPeriods = 1100

// calendar defines the periods of a series. It represents dates as midnight UTC, regardless of its time zone.
type calendar struct {
	by       content.Period
	zone     *time.Location
	from, to time.Time // zero if not requested
}

// newCalendar returns the calendar of q, or an *experiment.InvalidError if the period, the time zone or a date is
// invalid.
func newCalendar(q content.SeriesQuery) (calendar, error) {
	c := calendar{by: cmp.Or(q.By, content.ByDay)}
	switch c.by {
	case content.ByDay, content.ByWeek, content.ByMonth:
	default:
		return c, &experiment.InvalidError{Field: "by", Reason: "must be day, week or month"}
	}
	var err error
	if c.zone, err = time.LoadLocation(q.TimeZone); err != nil || q.TimeZone == "Local" {
		return c, &experiment.InvalidError{Field: "tz", Reason: fmt.Sprintf("unknown time zone %q: use an IANA name such as UTC or Europe/Berlin", q.TimeZone)}
	}
	for _, d := range []struct {
		name, text string
		day        *time.Time
	}{{"from", q.From, &c.from}, {"to", q.To, &c.to}} {
		if d.text == "" {
			continue
		}
		if *d.day, err = time.Parse(time.DateOnly, d.text); err != nil {
			return c, &experiment.InvalidError{Field: d.name, Reason: "must be a date such as 2026-01-31"}
		}
	}
	return c, nil
}

// days returns the first day of each period, followed by the first day after the last period. Periods are never
// truncated, so the first and the last period may extend beyond the requested dates. The start defaults to the day of
// the time first, or to defaultStart if first is zero. The last day defaults to the day of the time last.
func (c calendar) days(first, last time.Time) ([]time.Time, error) {
	from, to := c.from, c.to
	if to.IsZero() {
		to = dayOf(last, c.zone).AddDate(0, 0, 1)
	}
	switch {
	case !from.IsZero():
	case first.IsZero():
		from = c.defaultStart(to)
	default:
		from = dayOf(first, c.zone)
		if earliest := c.addPeriods(c.periodStart(to), -maxPeriods+1); from.Before(earliest) {
			from = earliest
		}
	}
	if !from.Before(to) {
		return nil, &experiment.InvalidError{Field: "from", Reason: fmt.Sprintf(
			"%s must be before the end of the series, %s: set to= to the day after the last day that you want",
			from.Format(time.DateOnly), to.Format(time.DateOnly))}
	}
	days := []time.Time{c.periodStart(from)}
	for day := days[0]; day.Before(to); days = append(days, day) {
		if len(days) > maxPeriods {
			return nil, &experiment.InvalidError{Field: "from", Reason: fmt.Sprintf(
				"the series has more than %d periods before %s: request a shorter time range, or longer periods with by=month", maxPeriods, to.Format(time.DateOnly))}
		}
		day = c.addPeriods(day, 1)
	}
	return days, nil
}

// describeWidening returns a note if the result of days extends beyond the requested dates, and otherwise nil.
func (c calendar) describeWidening(days []time.Time) []string {
	first, end := days[0], days[len(days)-1]
	if !first.Before(c.from) && (c.to.IsZero() || !end.After(c.to)) {
		return nil
	}
	return []string{fmt.Sprintf("the series has only whole %ss, so it covers %s to %s, which is more than the requested days; use a series by day for exact dates",
		c.by, first.Format(time.DateOnly), end.AddDate(0, 0, -1).Format(time.DateOnly))}
}

// defaultStart returns the start of a series that ends at to and has no requested start.
func (c calendar) defaultStart(to time.Time) time.Time {
	switch c.by {
	case content.ByWeek:
		return to.AddDate(0, 0, -12*7)
	case content.ByMonth:
		return to.AddDate(-1, 0, 0)
	case content.ByDay:
	}
	return to.AddDate(0, 0, -30)
}

// periodStart returns the first day of the period that contains day.
func (c calendar) periodStart(day time.Time) time.Time {
	switch c.by {
	case content.ByWeek:
		return day.AddDate(0, 0, -(int(day.Weekday())+6)%7)
	case content.ByMonth:
		return day.AddDate(0, 0, 1-day.Day())
	case content.ByDay:
	}
	return day
}

// addPeriods returns the start of the period that is n periods after the period starting on day.
func (c calendar) addPeriods(day time.Time, n int) time.Time {
	switch c.by {
	case content.ByWeek:
		return day.AddDate(0, 0, 7*n)
	case content.ByMonth:
		return day.AddDate(0, n, 0)
	case content.ByDay:
	}
	return day.AddDate(0, 0, n)
}

// dayOf returns the date of the time at in zone, represented as midnight UTC.
func dayOf(at time.Time, zone *time.Location) time.Time {
	year, month, day := at.In(zone).Date()
	return time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
}

// midnights returns the time at which each day begins in the calendar's time zone.
func (c calendar) midnights(days []time.Time) []time.Time {
	begins := make([]time.Time, len(days))
	for i, day := range days {
		begins[i] = midnight(day, c.zone)
	}
	return begins
}

// midnight returns when a day begins in zone.
func midnight(day time.Time, zone *time.Location) time.Time {
	year, month, date := day.Date()
	at := time.Date(year, month, date, 0, 0, 0, 0, zone)
	zoneStart, zoneEnd := at.ZoneBounds()
	if dayOf(at, zone).Before(day) { // the clocks go forward at midnight, and the day begins later
		return zoneEnd
	}
	if before := zoneStart.Add(-time.Nanosecond); !zoneStart.IsZero() && dayOf(before, zone).Equal(day) { // the clocks go back, and midnight occurs twice
		_, offset := at.Zone()
		_, previousOffset := before.Zone()
		return at.Add(time.Duration(offset-previousOffset) * time.Second)
	}
	return at
}
