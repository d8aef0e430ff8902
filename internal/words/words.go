// Package words formats numbers, percentages, sizes, durations and money for display, so that reports, recommendations
// and the console round values in the same way. All output is ASCII.
package words

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Count formats n with thousands separators: 1,234,567.
func Count[T int | int64](n T) string { return groupDigits(strconv.FormatInt(int64(n), 10)) }

// groupDigits inserts thousands separators into the integer part of a number.
func groupDigits(number string) string {
	integerPart, _, _ := strings.Cut(number, ".")
	for i := len(integerPart) - 3; i > 0 && number[i-1] != '-'; i -= 3 {
		number = number[:i] + "," + number[i:]
	}
	return number
}

// CountNoun formats a number with a singular or plural noun: 1 day, 2,000 days.
func CountNoun[T int | int64](n T, noun string) string {
	if n != 1 {
		noun = Plural(noun)
	}
	return Count(n) + " " + noun
}

// Plural returns the plural of a regular noun. A noun that ends in s is returned unchanged.
func Plural(noun string) string {
	if stem, ok := strings.CutSuffix(noun, "y"); ok && strings.TrimRight(stem, "aeou") == stem {
		return stem + "ies"
	}
	return strings.TrimSuffix(noun, "s") + "s"
}

// Significant rounds v to the given number of significant digits. It always keeps the whole integer part, and at most
// eight decimal places: 0.0123, 12.3, 1,235.
func Significant(v float64, digits int) string {
	a := math.Abs(v)
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return strconv.FormatFloat(v, 'f', 0, 64)
	case a < 0.5e-8:
		return "0"
	case a >= math.Pow10(digits-1):
		return groupDigits(strconv.FormatFloat(math.Round(v), 'f', 0, 64))
	}
	places := max(1, min(8, digits-1-int(math.Floor(math.Log10(a)))))
	return groupDigits(strings.TrimSuffix(strings.TrimRight(strconv.FormatFloat(v, 'f', places, 64), "0"), "."))
}

// Compact is like Significant, but uses an exponent for very large and very small numbers, to fit narrow columns.
func Compact(v float64, digits int) string {
	if a := math.Abs(v); math.Round(a) >= min(1e7, math.Pow10(digits+3)) || a > 0 && a < 1e-4 {
		return strconv.FormatFloat(v, 'g', min(digits, 4), 64)
	}
	return Significant(v, digits)
}

// Percent formats a fraction as a percentage with three significant digits: 0.0432 becomes 4.32 %.
func Percent(share float64) string { return Compact(100*share, 3) + " %" }

// PValue formats a p-value with four decimal places. Smaller values become "<0.0001".
func PValue(p float64) string {
	if p < 0.0001 {
		return "<0.0001"
	}
	return strconv.FormatFloat(p, 'f', 4, 64)
}

// Size formats a number of bytes in PostgreSQL's units, in which 1 kB is 1024 bytes: 512 B, 1.5 GB.
func Size(bytes int64) string {
	n, units := float64(bytes), []string{"B", "kB", "MB", "GB", "TB"}
	for n >= 1023.95 && len(units) > 1 { // from 1023.95, the value would round to 1024
		n, units = n/1024, units[1:]
	}
	return strings.TrimSuffix(strconv.FormatFloat(n, 'f', 1, 64), ".0") + " " + units[0]
}

// CoarseDuration formats a duration in its largest unit, rounded down: 50 hours become 2 days.
func CoarseDuration(d time.Duration) string {
	for _, unit := range []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}} {
		if d >= unit.size {
			return CountNoun(int64(d/unit.size), unit.name)
		}
	}
	return CountNoun(max(0, int64(d/time.Second)), "second")
}

// Elapsed formats a duration in seconds, or from one minute in its largest unit: 0.4 s, 12 s, 3 minutes.
func Elapsed(d time.Duration) string {
	switch {
	case d < 10*time.Second:
		return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) + " s"
	case d < time.Minute:
		return strconv.FormatFloat(d.Seconds(), 'f', 0, 64) + " s"
	}
	return CoarseDuration(d)
}

// PreciseDuration is like Elapsed, but uses milliseconds below one second: 0.42 ms, 12 ms, 1.3 s.
func PreciseDuration(d time.Duration) string {
	if d >= time.Second {
		return Elapsed(d)
	}
	return Significant(d.Seconds()*1000, 2) + " ms"
}

// ExactDuration formats a duration in the syntax of flags, without trailing zero units: 1h30m.
func ExactDuration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// ShortList joins the first ten items with commas, and counts the rest: "a, b and 2 more".
func ShortList(items []string) string {
	const limit = 10
	list := strings.Join(items[:min(len(items), limit)], ", ")
	if more := len(items) - limit; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return list
}
