package forms

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/numberinput"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// Problems maps field names to error messages. Its parse methods record an error for the field if the text is invalid.
type Problems map[string]string

// Record stores err, if there is one, as the problem of a field.
func (p Problems) Record(field string, err error) {
	if err != nil {
		p[field] = display.Sentence(err.Error())
	}
}

// ParseNumber parses an optional number, which may have a percent sign.
func (p Problems) ParseNumber(field, text string) float64 {
	if text == "" {
		return 0
	}
	n, err := numberinput.ParseFloat(withoutPercent(text))
	p.Record(field, err)
	return n
}

// ParseInt is like ParseNumber for a whole number.
func (p Problems) ParseInt(field, text string) int64 {
	if text == "" {
		return 0
	}
	n, err := numberinput.ParseInt(withoutPercent(text))
	p.Record(field, err)
	return n
}

func withoutPercent(text string) string { return strings.TrimSpace(strings.TrimSuffix(text, "%")) }

// ParseTime parses an optional time. The input has no seconds, so a text that equals stored returns stored unchanged.
func (p Problems) ParseTime(field, text string, stored *time.Time, zone *time.Location) *time.Time {
	if text == LocalTime(stored, zone) {
		return stored
	}
	if text == "" {
		return nil
	}
	wall, err := time.Parse(localLayout, text)
	if err != nil {
		p[field] = "Must be a date and time, such as 2026-05-04T08:00."
		return nil
	}
	at := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), 0, 0, zone)
	if at.Format(localLayout) != wall.Format(localLayout) {
		p[field] = fmt.Sprintf("%s does not exist in %s on that day, because the clocks go forward. Enter another time.", wall.Format("15:04"), zone)
		return nil
	}
	return &at
}

// ParseValues parses one parameter per line, such as "button: green". A value that looks like a number is a number,
// unless it is quoted. A JSON object or array may span several lines.
func (p Problems) ParseValues(field, text string) map[string]experiment.Value {
	var out map[string]experiment.Value
	findValue := func(line string) string {
		_, value, _ := CutValue(line)
		return value
	}
	for _, line := range splitValueLines(text, findValue) {
		name, value, found := CutValue(line)
		if !found {
			p[field] = "Enter one name and value per line, such as: button: green"
			return out
		}
		if out == nil {
			out = map[string]experiment.Value{}
		}
		out[name] = p.parseValue(field, value)
	}
	return out
}

// CutValue splits a line such as button: green.
func CutValue(line string) (name, value string, found bool) {
	if name, value, found = strings.Cut(line, ":"); !found {
		name, value, found = strings.Cut(line, "=")
	}
	return strings.TrimSpace(name), strings.TrimSpace(value), found
}

// parseValue is like ValueFrom, but refuses an ambiguous number and malformed JSON.
func (p Problems) parseValue(field, text string) experiment.Value {
	if jsonAttempt.MatchString(text) {
		return p.ParseFlagValue(experiment.FlagJSON, field, text)
	}
	if isAmbiguousNumber(text) {
		_, err := numberinput.Normalize(text)
		p.Record(field, fmt.Errorf("%w, or %q for text", err, text))
	}
	return ValueFrom(text)
}

func isAmbiguousNumber(text string) bool {
	_, err := numberinput.Normalize(text)
	return errors.Is(err, numberinput.ErrAmbiguous)
}

// ValueFrom reads text as JSON if it can. Digits that do not fit an integer stay a string, because
// they are an ID that a float would round.
func ValueFrom(text string) experiment.Value {
	var v experiment.Value
	err := json.Unmarshal([]byte(text), &v)
	if _, isFloat := v.Any().(float64); err != nil || isFloat && !strings.ContainsAny(text, ".eE") {
		return experiment.StringValue(text)
	}
	return v
}

// ValuesText is the inverse of ParseValues.
func ValuesText(values map[string]experiment.Value) string {
	lines := make([]string, 0, len(values))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		lines = append(lines, name+": "+ValueText(values[name]))
	}
	return strings.Join(lines, "\n")
}

// ValueText is the inverse of ValueFrom.
func ValueText(v experiment.Value) string {
	if v.IsJSON() {
		return v.Literal()
	}
	s, isText := v.Any().(string)
	isTrimmedLine := s != "" && s == strings.TrimSpace(s) && !strings.Contains(s, "\n")
	resemblesOtherType := jsonAttempt.MatchString(s) || isAmbiguousNumber(s)
	if isText && isTrimmedLine && !resemblesOtherType && ValueFrom(s).Equal(v) {
		return s
	}
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v.Any())
	}
	return cells.Disambiguate(string(text))
}

// ParseLevels parses one factor level per line.
func (p Problems) ParseLevels(field, text string) []experiment.Value {
	var out []experiment.Value
	for _, line := range splitValueLines(text, strings.TrimSpace) {
		out = append(out, p.parseValue(field, line))
	}
	return out
}

// LevelsText is the inverse of ParseLevels.
func LevelsText(levels []experiment.Value) string {
	lines := make([]string, len(levels))
	for i, v := range levels {
		lines[i] = ValueText(v)
	}
	return strings.Join(lines, "\n")
}

// SplitList splits names at commas and spaces. It returns nil if there are none.
func SplitList(text string) []string {
	names := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if len(names) == 0 {
		return nil
	}
	return names
}

// localLayout is the format of a datetime-local input.
const localLayout = "2006-01-02T15:04"

// LocalTime formats t in zone for a datetime-local input. It returns "" for nil.
func LocalTime(t *time.Time, zone *time.Location) string {
	if t == nil {
		return ""
	}
	return t.In(zone).Format(localLayout)
}

// NumberText formats a number for an optional input, in which 0 is empty.
func NumberText(v float64) string {
	if v == 0 {
		return ""
	}
	return numberinput.Format(v)
}

// ShareText formats a number of slots as a percentage. It is the inverse of SlotsOf.
func ShareText(slots int) string { return strconv.FormatFloat(float64(slots)/100, 'f', -1, 64) }

// SlotsOf converts a percentage of the units to a number of slots.
func SlotsOf(percent float64) int { return int(math.Round(100 * percent)) }

// ParseSignificanceLevel parses a significance level in percent. It returns 0 for empty text.
func (p Problems) ParseSignificanceLevel(text string) float64 {
	const field = "significance_level"
	level := p.ParseNumber(field, text) / 100
	isNumber := text != "" && p[field] == ""
	isInRange := level != 0 && experiment.ValidateSignificanceLevel(level) == nil
	if isNumber && !isInRange {
		p[field] = "Enter a percentage from 0.1 to 20, such as 10 for 90 % confidence intervals."
	}
	return level
}

// ParseTags splits text at commas. It drops empty and repeated tags.
func ParseTags(text string) (tags []string) {
	for tag := range strings.SplitSeq(text, ",") {
		tag = strings.TrimSpace(tag)
		if tag != "" && !slices.ContainsFunc(tags, func(other string) bool { return strings.EqualFold(other, tag) }) {
			tags = append(tags, tag)
		}
	}
	return tags
}

// ParseFilter parses one condition per line, and returns nil if there are none. It refuses a repeated name, and a number that does not print as it is
// written, such as 2.10, because the filter would silently match the version 2.1.
func (p Problems) ParseFilter(field, text string) *experiment.Conditions {
	where := experiment.Conditions(p.ParseValues(field, text))
	if where == nil {
		return nil
	}
	isListed := map[string]bool{}
	for line := range strings.Lines(text) {
		name, written, isCondition := CutValue(line)
		if isCondition && isListed[name] && p[field] == "" {
			p[field] = fmt.Sprintf(`The name %s is listed twice. To match one of several values, enter a rule such as %[1]s in ["DE", "AT"] in Filter.`, name)
		}
		isListed[name] = true
		v := ValueFrom(written)
		number, isFloat := v.Any().(float64)
		printsDifferently := isFloat && written != property.Format(number) && written != ValueText(v)
		if printsDifferently && p[field] == "" {
			p[field] = fmt.Sprintf("%s is ambiguous. Enter %q for the text, or %s for the number.", written, written, cells.Disambiguate(property.Format(number)))
		}
	}
	return &where
}

// FormatFlagInput formats a flag's value for a form input. A string has no quotes, and JSON is indented.
func FormatFlagInput(v experiment.Value) string {
	if text, ok := v.Any().(string); ok {
		return text
	}
	if v.IsJSON() {
		return indentJSON(v)
	}
	return cells.Disambiguate(v.Literal())
}

// ParseFlagValue parses text as a flag value of type t. It records an error for invalid text.
func (p Problems) ParseFlagValue(t experiment.FlagType, field, text string) experiment.Value {
	if t == experiment.FlagNumber {
		number, err := numberinput.Normalize(text)
		if p.Record(field, err); err != nil {
			return experiment.Value{}
		}
		text = number
	}
	v, err := t.ParseValue(field, text)
	if err != nil {
		p[field] = display.Sentence(strings.TrimPrefix(err.Error(), field+": "))
	}
	return v
}

// ParseRequiredPercent is like ParseNumber, but also records an error for empty text.
func (p Problems) ParseRequiredPercent(field, text string) float64 {
	if text == "" {
		p[field] = "Enter a percentage between 0 and 100."
	}
	return p.ParseNumber(field, text)
}
