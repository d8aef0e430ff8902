package tabular

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
)

// numberStyle is the way in which a workbook shows a number.
type numberStyle uint8

const (
	stylePlain  numberStyle = iota
	styleDate               // as a date or time
	styleMoney              // with a currency or with decimal places
	stylePadded             // with leading zeros; stylePadded + n shows at least n digits
)

// moneyFormat matches a format code with decimal places, a currency symbol, or a currency such as [$chf-807] or "eur".
// [$-407] is only a locale, and _€ is only a space.
var moneyFormat = regexp.MustCompile(`\.0|(^|[^[_])\p{Sc}|\[\$[^-]|" ?[a-z]{3} ?"`)

// classifyFormat returns the style of a number format. The arguments are those of isDateFormat.
func classifyFormat(id int, code string, literal *regexp.Regexp) numberStyle {
	builtInMoney := []int{2, 4, 5, 6, 7, 8, 39, 40, 42, 43, 44}
	switch {
	case isDateFormat(id, code, literal):
		return styleDate
	case moneyFormat.MatchString(code), code == "" && slices.Contains(builtInMoney, id):
		return styleMoney
	}
	positive, _, _ := strings.Cut(literal.ReplaceAllString(code, ""), ";")
	if digits := strings.Count(positive, "0"); digits > 1 && !strings.ContainsAny(positive, "e/%") {
		return stylePadded + numberStyle(min(digits, maxPaddedDigits))
	}
	return stylePlain
}

// maxPaddedDigits limits the digits that a numberStyle holds.
const maxPaddedDigits = 40

// addsZeros reports whether the style shows a stored integer with leading zeros, such as the postal code 01067.
func (s numberStyle) addsZeros(stored string) bool {
	return s > stylePadded && len(stored) < int(s-stylePadded) && strings.Trim(stored, "0123456789") == ""
}

// isDateFormat reports whether a number format shows a date or time. It uses the format code or, for a built-in format,
// the ID (ECMA-376, part 1, 18.8.30). Bracketed units such as [h] indicate a duration, not a time. literal matches the
// parts of a format code that are displayed verbatim.
func isDateFormat(id int, code string, literal *regexp.Regexp) bool {
	if code == "" {
		isCommonDate := id >= 14 && id <= 22 || id == 45 || id == 47
		isAsianDate := id >= 27 && id <= 36 || id >= 50 && id <= 58
		return isCommonDate || isAsianDate
	}
	isDuration := strings.Contains(code, "[h") || strings.Contains(code, "[m]") || strings.Contains(code, "[mm]") || strings.Contains(code, "[s")
	return !isDuration && code != "standard" && strings.ContainsAny(literal.ReplaceAllString(code, ""), "ymdhs")
}

// formatSerialDate returns the date or time that a workbook stores as a number of days, or "" if
// the number is out of range. The days count from 1904 if from1904 is true, and otherwise from 1900.
func formatSerialDate(stored string, from1904 bool) string {
	days, err := strconv.ParseFloat(stored, 64)
	at, ok := SerialTime(days, from1904)
	switch {
	case err != nil || !ok:
		return ""
	case days < 1:
		return at.Format("15:04:05.999")
	case at.Equal(at.Truncate(24 * time.Hour)):
		return at.Format(time.DateOnly)
	}
	return at.Format("2006-01-02 15:04:05.999")
}

// SerialTime converts a spreadsheet's serial date to a wall-clock time, which it returns as UTC. The days count from 1904 if
// from1904 is true, and otherwise from 1900. It returns false if the number is not a date.
func SerialTime(days float64, from1904 bool) (time.Time, bool) {
	const (
		pastLastDay  = 2_958_466 // the day after 9999-12-31
		falseLeapDay = 60        // Excel counts 29 February 1900, which did not exist.
	)
	fullDays, fraction := math.Modf(days)
	if !(days >= 0 && days < pastLastDay) || !from1904 && fullDays == falseLeapDay {
		return time.Time{}, false
	}
	epoch := time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
	if from1904 {
		epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	} else if fullDays < falseLeapDay {
		fullDays++
	}
	seconds := fraction * 24 * 60 * 60
	if near := math.Round(seconds); math.Abs(near-seconds) < 0.1 { // Compensate for truncated digits.
		seconds = near
	}
	return epoch.AddDate(0, 0, int(fullDays)).Add(time.Duration(math.Round(seconds*1000)) * time.Millisecond), true
}

// roundToDisplayed returns a number as a spreadsheet displays it: with 15 digits, where the file has the 17
// digits of its binary form, such as 19.989999999999998 for 19.99.
func roundToDisplayed(cell string) string {
	if len(cell) < 17 || !strings.Contains(cell, ".") || strings.Contains(cell, "+") {
		return cell
	}
	v, err := strconv.ParseFloat(cell, 64)
	if err != nil || math.Abs(v) >= 1e15 {
		return cell
	}
	if v, err = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 15, 64), 64); err != nil {
		return cell
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}

// unescapeCellText decodes sequences such as _x000D_, by which a workbook stores the characters
// that XML forbids (ECMA-376, part 1, 22.9.2.19).
func unescapeCellText(text string) string {
	const length = len("_x000D_")
	if !strings.Contains(text, "_x") {
		return text
	}
	var out strings.Builder
	var units []uint16 // Consecutive sequences can form a surrogate pair.
	for text != "" {
		if len(text) >= length && strings.HasPrefix(text, "_x") && text[length-1] == '_' {
			if unit, err := strconv.ParseUint(text[2:length-1], 16, 16); err == nil {
				units, text = append(units, uint16(unit)), text[length:]
				continue
			}
		}
		if len(units) > 0 {
			out.WriteString(string(utf16.Decode(units)))
		}
		out.WriteByte(text[0])
		units, text = units[:0], text[1:]
	}
	return out.String() + string(utf16.Decode(units))
}
