package feed

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Span is a duration that can also be written in days.
type Span time.Duration

// Never is an infinite Span.
const Never = Span(math.MaxInt64)

const day = 24 * time.Hour

var spanText = regexp.MustCompile(`^(?:(\d{1,4}) ?)?(?:(s|m|h|d)|(sec|min|hour|day|second|minute)s?)$`)

// set parses a duration such as 30s or 8d, or the word never.
func (s *Span) set(text string) error {
	if text == "never" {
		*s = Never
		return nil
	}
	d, err := time.ParseDuration(text)
	if m := spanText.FindStringSubmatch(text); m != nil {
		n := 1
		if m[1] != "" {
			n, _ = strconv.Atoi(m[1])
		}
		d, err = time.Duration(n)*map[byte]time.Duration{'s': time.Second, 'm': time.Minute, 'h': time.Hour, 'd': day}[(m[2] + m[3])[0]], nil
	}
	if err != nil || d < 0 {
		return errors.New("must be a duration, such as 30s, 5m, 26h or 8d")
	}
	*s = Span(d)
	return nil
}

// Schedule determines when a feed runs. With the zero value, the feed runs only on request.
type Schedule struct { //nolint:recvcheck // only Parse modifies a Schedule
	text string
	next func(after time.Time) time.Time
}

func (s Schedule) String() string {
	if s.next == nil {
		return "manual"
	}
	return s.text
}

// Next returns the first scheduled time after the given time, or the zero time for a manual schedule.
func (s Schedule) Next(after time.Time) time.Time {
	if s.next == nil {
		return time.Time{}
	}
	return s.next(after).UTC()
}

// Longest returns the longest interval between two consecutive runs within about a year after from. It examines at most
// 2000 runs, so that a frequent schedule stays cheap.
func (s Schedule) Longest(from time.Time) time.Duration {
	var longest time.Duration
	for at, n := s.Next(from), 0; !at.IsZero() && at.Sub(from) < 370*day && n < 2000; n++ {
		next := s.Next(at)
		longest, at = max(longest, next.Sub(at)), next
	}
	return longest
}

var errSchedule = errors.New(`must be an interval such as "every 5m", a daily time such as "03:00 Europe/Berlin", ` +
	`a five-field cron expression such as "0 6 * * 1-5 UTC", a macro such as "@daily", or "manual"`)

// set parses "manual" or one of the forms that errSchedule lists.
func (s *Schedule) set(text string) error {
	s.text = text
	if text == "manual" {
		return nil
	}
	var every Span
	if every.set(strings.TrimPrefix(text, "every ")) == nil && every != Never {
		if every < Span(time.Second) {
			return errors.New("the interval must be at least one second")
		}
		s.next = func(after time.Time) time.Time { return after.Truncate(time.Duration(every)).Add(time.Duration(every)) }
		return nil
	}
	fields, zone := expandCronMacro(strings.Fields(strings.TrimPrefix(strings.TrimPrefix(text, "daily "), "at "))), time.UTC
	if n := len(fields); n == 2 || n == 6 {
		var err error
		if zone, err = time.LoadLocation(fields[n-1]); err != nil || zone == time.Local {
			return fmt.Errorf("%q is not a time zone: the schedule %w", fields[n-1], errSchedule)
		}
		fields = fields[:n-1]
	}
	if clock, err := time.Parse("15:04", strings.Join(fields, " ")); err == nil {
		fields = []string{strconv.Itoa(clock.Minute()), strconv.Itoa(clock.Hour()), "*", "*", "*"}
	}
	if len(fields) != 5 {
		return errSchedule
	}
	var err error
	s.next, err = parseCron(fields, zone)
	return err
}
