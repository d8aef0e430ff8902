package cells

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/tabular"
)

// Order is the order of day, month and year in a date that does not start with a four-digit year.
type Order string

// Date orders, as users specify them.
const (
	DayFirst   Order = "dmy"
	MonthFirst Order = "mdy"
	YearFirst  Order = "ymd" // for two-digit years
)

// ErrNotTime is returned for a cell that is not a time.
var ErrNotTime = errors.New("must be a time such as 2026-01-31T15:04:05Z")

// Clock parses dates and times. Its fields resolve what a cell leaves ambiguous.
type Clock struct {
	Zone     *time.Location // for times without an offset; nil if unknown
	Order    Order          // for dates such as 03/04/2026; "" if unknown
	Workbook bool           // small numbers are serial dates: days since 1900
	Date1904 bool           // serial dates count from 1904 instead
	Unix     bool           // a number such as 2026120510 is a Unix time, and not a date and an hour; see WeighUnix
}

// Parse parses a date or time. It returns a *DoubtError if the cell is ambiguous, and ErrNotTime if the cell is not a
// time.
func (c Clock) Parse(cell string) (time.Time, error) {
	if t, err := time.Parse(time.RFC3339Nano, cell); err == nil {
		return t, nil
	}
	if cell == "" {
		return time.Time{}, ErrNotTime
	}
	if integer, rest := cutDigits(cell); integer != "" && (rest == "" || rest[0] == '.' && isDigits(rest[1:])) {
		return c.parseNumeric(cell, integer)
	}
	body, zone, err := cutZone(strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) {
			return ' '
		}
		return r
	}, cell))
	if err != nil {
		return time.Time{}, err
	}
	date, clock := cutDate(strings.TrimSpace(body))
	if named, ok := cutMonthName(body); ok {
		date, clock = named[0], named[1]
	}
	day, err := c.parseDate(cell, date)
	if err != nil {
		return time.Time{}, err
	}
	sinceMidnight, err := parseTimeOfDay(clock)
	if err != nil {
		return time.Time{}, err
	}
	return c.applyZone(zone, day.Add(sinceMidnight), cell)
}

// cutDate splits s into the date and the time of day, at a space or a T.
func cutDate(s string) (date, clock string) {
	i := strings.IndexAny(s, " Tt")
	if i < 0 {
		return s, ""
	}
	return strings.TrimSuffix(s[:i], ","), s[i+1:]
}

// applyZone interprets a wall-clock time in zone, or in c.Zone if zone is nil. If both are nil, it returns a *DoubtError that
// quotes cell.
func (c Clock) applyZone(zone *time.Location, wall time.Time, cell string) (time.Time, error) {
	if zone == nil {
		zone = c.Zone
	}
	if zone == nil {
		return time.Time{}, &DoubtError{
			Text: cell, Readings: wall.Format("2006-01-02 15:04") + " in UTC or in another time zone",
			Decide: "--time-zone, such as UTC or Europe/Berlin",
		}
	}
	return time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), zone), nil
}

// parseDateAndHour parses ten digits such as 2026120510, and reports whether they can be a date and an hour.
func parseDateAndHour(cell string) (time.Time, bool) {
	const layout = "2006010215"
	if len(cell) != len(layout) || cell[:2] != "19" && cell[:2] != "20" {
		return time.Time{}, false
	}
	wall, err := time.Parse(layout, cell)
	return wall, err == nil
}

// WeighUnix returns 1 for a cell that can only be a Unix time in seconds, -1 for a cell that can also be a date and an
// hour, and 0 for other cells. Few Unix times look like a date, so set Clock.Unix if the sum over a column is positive.
func WeighUnix(cell string) int {
	if _, ok := parseDateAndHour(cell); ok {
		return -1
	}
	if integer, _ := cutDigits(cell); len(integer) == 9 || len(integer) == 10 {
		return 1
	}
	return 0
}

// parseNumeric parses a Unix time, whose unit follows from the number of digits, a date without separators, or a
// spreadsheet's serial date. integer is the part of cell before the decimal point.
func (c Clock) parseNumeric(cell, integer string) (time.Time, error) {
	n, err := strconv.ParseInt(integer, 10, 64)
	if err != nil {
		return time.Time{}, ErrNotTime
	}
	fraction := cell[len(integer):]
	if wall, ok := parseDateAndHour(cell); ok && !c.Unix {
		if c.Order == YearFirst {
			return c.applyZone(nil, wall, cell)
		}
		return time.Time{}, &DoubtError{
			Text: cell, Decide: "--date-order ymd for a date and an hour",
			Readings: wall.Format("2006-01-02 15:04") + " or a Unix time in the year " + time.Unix(n, 0).UTC().Format("2006"),
		}
	}
	switch len(integer) {
	case 9, 10:
		nanos, _ := strconv.ParseFloat("0"+fraction, 64) // The caller has checked the digits.
		return time.Unix(n, int64(math.Round(nanos*1e6))*1e3).UTC(), nil
	case 13:
		return time.UnixMilli(n).UTC(), nil
	case 16:
		return time.UnixMicro(n).UTC(), nil
	case 8, 12, 14:
		layout := "20060102150405"[:len(integer)]
		wall, err := time.Parse(layout, integer)
		if err != nil || fraction != "" {
			return time.Time{}, ErrNotTime
		}
		return c.applyZone(nil, wall, cell)
	}
	// Outside a workbook, only serial dates from about 1954 to 2119 are plausible.
	if n < 1 || !c.Workbook && (n < 20_000 || n > 80_000) {
		return time.Time{}, ErrNotTime
	}
	days, err := strconv.ParseFloat(cell, 64)
	wall, ok := tabular.SerialTime(days, c.Date1904)
	if err != nil || !ok {
		return time.Time{}, ErrNotTime
	}
	return c.applyZone(nil, wall, cell)
}

// cutZone removes a trailing offset or UTC designator. The location is nil if the cell has neither.
func cutZone(cell string) (string, *time.Location, error) {
	s := strings.TrimSpace(cell)
	if i := strings.LastIndexAny(s, "+-"); i > 0 && strings.Contains(s[:i], ":") {
		text := strings.ReplaceAll(s[i+1:], ":", "")
		if len(text) == 2 {
			text += "00"
		}
		offset, err := strconv.Atoi(text)
		if err != nil || len(text) != 4 || !isDigits(text) || offset%100 > 59 {
			return "", nil, ErrNotTime
		}
		seconds := (offset/100*60 + offset%100) * 60
		if s[i] == '-' {
			seconds = -seconds
		}
		body := strings.TrimSpace(s[:i])
		for _, name := range []string{"UTC", "GMT"} {
			body = strings.TrimSpace(strings.TrimSuffix(body, name))
		}
		return body, time.FixedZone("", seconds), nil
	}
	word := strings.TrimRightFunc(s, unicode.IsLetter)
	switch name := strings.ToUpper(s[len(word):]); name {
	case "Z", "UTC", "GMT":
		return word, time.UTC, nil
	case "", "AM", "PM", "M": // the M of p.m.
		return s, nil, nil
	default:
		if !strings.Contains(word, ":") {
			return s, nil, nil
		}
		return "", nil, fmt.Errorf("%s has the time zone abbreviation %s, which can mean different offsets: write the offset instead, such as +01:00", cell, name)
	}
}

// cutMonthName parses a date with an English month name. It returns the date in ISO form and the time of day, or false if
// body has no such date.
func cutMonthName(body string) ([2]string, bool) {
	if strings.IndexFunc(body, unicode.IsLetter) < 0 {
		return [2]string{}, false
	}
	words := strings.FieldsFunc(body, func(r rune) bool { return r == ' ' || r == ',' })
	if len(words) > 1 && !strings.ContainsAny(words[0], "0123456789") {
		if _, err := time.Parse("Jan", words[0][:min(3, len(words[0]))]); err != nil {
			words = words[1:] // Skip the day of the week.
		}
	}
	for n := 1; n <= min(3, len(words)); n++ {
		text := strings.Join(words[:n], " ")
		for _, layout := range []string{"2 Jan 2006", "Jan 2 2006", "2 January 2006", "January 2 2006", "2-Jan-2006", "2-Jan-06"} {
			if t, err := time.Parse(layout, text); err == nil {
				return [2]string{t.Format(time.DateOnly), strings.Join(words[n:], " ")}, true
			}
		}
	}
	return [2]string{}, false
}

// parseDate parses text, a date that consists of three numbers. cell is the whole cell, for error messages.
func (c Clock) parseDate(cell, text string) (time.Time, error) {
	var parts [3]int
	marks := strings.FieldsFunc(text, func(r rune) bool { return r >= '0' && r <= '9' })
	numbers := strings.FieldsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
	if len(numbers) != 3 || len(marks) != 2 || !strings.Contains("- / .", marks[0]) || marks[1] != marks[0] {
		return time.Time{}, ErrNotTime
	}
	for i, n := range numbers {
		var err error
		if parts[i], err = strconv.Atoi(n); err != nil || len(n) == 3 || len(n) > 4 {
			return time.Time{}, ErrNotTime
		}
	}
	order := YearFirst
	if len(numbers[0]) < 4 {
		var err error
		if order, err = c.inferOrder(cell, parts, marks[0] == ".", len(numbers[2]) == 4); err != nil {
			return time.Time{}, err
		}
	}
	year, month, day := parts[0], parts[1], parts[2]
	switch order {
	case YearFirst:
	case DayFirst:
		year, day = day, year
	case MonthFirst:
		year, month, day = parts[2], parts[0], parts[1]
	}
	if year < 100 {
		year += 2000
	}
	t := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	if int(t.Month()) != month || t.Day() != day {
		return time.Time{}, fmt.Errorf("%s is not a valid date", cell)
	}
	return t, nil
}

// inferOrder determines the order of a date that does not start with a four-digit year. parts are the date's three numbers,
// hasDots is true if dots separate them, and fullYear is true if the last has four digits. Dates with dots have the day
// first, and a number above 12 cannot be the month.
func (c Clock) inferOrder(cell string, parts [3]int, hasDots, fullYear bool) (Order, error) {
	switch {
	case fullYear && parts[0] > 12, fullYear && hasDots:
		return DayFirst, nil
	case fullYear && parts[1] > 12:
		return MonthFirst, nil
	case c.Order != "" && (!fullYear || c.Order != YearFirst):
		return c.Order, nil
	}
	if fullYear && parts[0] == parts[1] {
		return DayFirst, nil
	}
	if !fullYear {
		return "", &DoubtError{Text: cell, Readings: "several dates", Decide: "--date-order dmy, mdy or ymd"}
	}
	if parts[0] < 1 || parts[1] < 1 {
		return "", ErrNotTime
	}
	return "", &DoubtError{
		Text: cell, Decide: "--date-order dmy or mdy",
		Readings: fmt.Sprintf("%d %s or %d %s", parts[0], time.Month(parts[1]), parts[1], time.Month(parts[0])),
	}
}

// OrderShown returns the date order that a cell reveals by having a day above 12, or "" if the cell does not reveal it.
func OrderShown(cell string) Order {
	numbers := strings.FieldsFunc(cell, func(r rune) bool { return r < '0' || r > '9' })
	if len(numbers) < 3 || len(numbers[0]) > 2 || len(numbers[1]) > 2 || len(numbers[2]) != 4 {
		return ""
	}
	first, _ := strconv.Atoi(numbers[0]) // Both numbers have one or two digits.
	second, _ := strconv.Atoi(numbers[1])
	switch {
	case first > 12 && second <= 12:
		return DayFirst
	case second > 12 && first <= 12:
		return MonthFirst
	}
	return ""
}

// parseTimeOfDay parses the optional time after a date.
func parseTimeOfDay(text string) (time.Duration, error) {
	text = strings.TrimSuffix(strings.ReplaceAll(strings.ToUpper(strings.TrimSpace(text)), ".M", "M"), ".")
	if text == "" {
		return 0, nil
	}
	for _, layout := range []string{"15:4:5", "15:4", "3:4:5 PM", "3:4 PM", "3:4:5PM", "3:4PM", "3 PM"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.Sub(time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC)), nil
		}
	}
	return 0, ErrNotTime
}

// Zone returns the time zone for a name or an offset, and nil for "".
func Zone(name string) (*time.Location, error) {
	if name == "" {
		return nil, nil //nolint:nilnil // nil means that the zone is unknown
	}
	if at, err := time.Parse("-07:00", name); err == nil {
		return at.Location(), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("unknown time zone %q; use a name such as UTC or Europe/Berlin, or an offset such as +01:00", name)
	}
	return zone, nil
}
