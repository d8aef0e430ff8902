package console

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

	"github.com/xpd-platform/xpd/console/internal/numberinput"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/tabular/cells"
)

// problems maps field names to error messages. Its parse methods record an error for the field if the text is invalid.
type problems map[string]string

// record stores err, if there is one, as the problem of a field.
func (p problems) record(field string, err error) {
	if err != nil {
		p[field] = sentence(err.Error())
	}
}

// parseNumber parses an optional number, which may have a percent sign.
func (p problems) parseNumber(field, text string) float64 {
	if text == "" {
		return 0
	}
	n, err := numberinput.ParseFloat(withoutPercent(text))
	p.record(field, err)
	return n
}

// parseInt is like parseNumber for a whole number.
func (p problems) parseInt(field, text string) int64 {
	if text == "" {
		return 0
	}
	n, err := numberinput.ParseInt(withoutPercent(text))
	p.record(field, err)
	return n
}

func withoutPercent(text string) string { return strings.TrimSpace(strings.TrimSuffix(text, "%")) }

// parseTime parses an optional time. The input has no seconds, so a text that equals stored returns stored unchanged.
func (p problems) parseTime(field, text string, stored *time.Time, zone *time.Location) *time.Time {
	if text == localTime(stored, zone) {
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

// parseValues parses one parameter per line, such as "button: green". A value that looks like a number is a number,
// unless it is quoted. A JSON object or array may span several lines.
func (p problems) parseValues(field, text string) map[string]experiment.Value {
	var out map[string]experiment.Value
	findValue := func(line string) string {
		_, value, _ := cutValue(line)
		return value
	}
	for _, line := range splitValueLines(text, findValue) {
		name, value, found := cutValue(line)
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

// cutValue splits a line such as button: green.
func cutValue(line string) (name, value string, found bool) {
	if name, value, found = strings.Cut(line, ":"); !found {
		name, value, found = strings.Cut(line, "=")
	}
	return strings.TrimSpace(name), strings.TrimSpace(value), found
}

// parseValue is like valueFrom, but refuses an ambiguous number and malformed JSON.
func (p problems) parseValue(field, text string) experiment.Value {
	if jsonAttempt.MatchString(text) {
		return p.parseFlagValue(experiment.FlagJSON, field, text)
	}
	if isAmbiguousNumber(text) {
		_, err := numberinput.Normalize(text)
		p.record(field, fmt.Errorf("%w, or %q for text", err, text))
	}
	return valueFrom(text)
}

func isAmbiguousNumber(text string) bool {
	_, err := numberinput.Normalize(text)
	return errors.Is(err, numberinput.ErrAmbiguous)
}

// valueFrom reads text as JSON if it can. Digits that do not fit an integer stay a string, because
// they are an ID that a float would round.
func valueFrom(text string) experiment.Value {
	var v experiment.Value
	err := json.Unmarshal([]byte(text), &v)
	if _, isFloat := v.Any().(float64); err != nil || isFloat && !strings.ContainsAny(text, ".eE") {
		return experiment.StringValue(text)
	}
	return v
}

// valuesText is the inverse of parseValues.
func valuesText(values map[string]experiment.Value) string {
	lines := make([]string, 0, len(values))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		lines = append(lines, name+": "+valueText(values[name]))
	}
	return strings.Join(lines, "\n")
}

// valueText is the inverse of valueFrom.
func valueText(v experiment.Value) string {
	if v.IsJSON() {
		return v.Literal()
	}
	s, isText := v.Any().(string)
	if isText && s != "" && !jsonAttempt.MatchString(s) && valueFrom(s).Equal(v) && s == strings.TrimSpace(s) && !strings.Contains(s, "\n") && !isAmbiguousNumber(s) {
		return s
	}
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v.Any())
	}
	return cells.Disambiguate(string(text))
}

// parseLevels parses one factor level per line.
func (p problems) parseLevels(field, text string) []experiment.Value {
	var out []experiment.Value
	for _, line := range splitValueLines(text, strings.TrimSpace) {
		out = append(out, p.parseValue(field, line))
	}
	return out
}

// levelsText is the inverse of parseLevels.
func levelsText(levels []experiment.Value) string {
	lines := make([]string, len(levels))
	for i, v := range levels {
		lines[i] = valueText(v)
	}
	return strings.Join(lines, "\n")
}

// splitList splits names at commas and spaces. It returns nil if there are none.
func splitList(text string) []string {
	names := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if len(names) == 0 {
		return nil
	}
	return names
}

// localLayout is the format of a datetime-local input.
const localLayout = "2006-01-02T15:04"

func localTime(t *time.Time, zone *time.Location) string {
	if t == nil {
		return ""
	}
	return t.In(zone).Format(localLayout)
}

// numberText formats a number for an optional input, in which 0 is empty.
func numberText(v float64) string {
	if v == 0 {
		return ""
	}
	return numberinput.Format(v)
}

// shareText formats a number of slots as a percentage. It is the inverse of slotsOf.
func shareText(slots int) string { return strconv.FormatFloat(float64(slots)/100, 'f', -1, 64) }

func slotsOf(percent float64) int { return int(math.Round(100 * percent)) }

// parseSignificanceLevel parses a significance level in percent. It returns 0 for empty text.
func (p problems) parseSignificanceLevel(text string) float64 {
	const field = "significance_level"
	level := p.parseNumber(field, text) / 100
	if p[field] == "" && text != "" && (level == 0 || experiment.ValidateSignificanceLevel(level) != nil) {
		p[field] = "Enter a percentage from 0.1 to 20, such as 10 for 90 % confidence intervals."
	}
	return level
}

// parseTags splits text at commas. It drops empty and repeated tags.
func parseTags(text string) (tags []string) {
	for tag := range strings.SplitSeq(text, ",") {
		tag = strings.TrimSpace(tag)
		if tag != "" && !slices.ContainsFunc(tags, func(other string) bool { return strings.EqualFold(other, tag) }) {
			tags = append(tags, tag)
		}
	}
	return tags
}

// parseFilter parses one condition per line, and returns nil if there are none. It refuses a number that does not print as it is
// written, such as 2.10, because the filter would silently match the version 2.1.
func (p problems) parseFilter(field, text string) *experiment.Conditions {
	where := experiment.Conditions(p.parseValues(field, text))
	if where == nil {
		return nil
	}
	for line := range strings.Lines(text) {
		_, written, _ := cutValue(line)
		v := valueFrom(written)
		if number, isFloat := v.Any().(float64); isFloat && p[field] == "" && written != property.Format(number) && written != valueText(v) {
			p[field] = fmt.Sprintf("%s is ambiguous. Enter %q for the text, or %s for the number.", written, written, cells.Disambiguate(property.Format(number)))
		}
	}
	return &where
}

func formatFlagInput(v experiment.Value) string {
	if text, ok := v.Any().(string); ok {
		return text
	}
	if v.IsJSON() {
		return indentJSON(v)
	}
	return cells.Disambiguate(v.Literal())
}

func (p problems) parseFlagValue(t experiment.FlagType, field, text string) experiment.Value {
	if t == experiment.FlagNumber {
		number, err := numberinput.Normalize(text)
		if p.record(field, err); err != nil {
			return experiment.Value{}
		}
		text = number
	}
	v, err := t.ParseValue(field, text)
	if err != nil {
		p[field] = sentence(strings.TrimPrefix(err.Error(), field+": "))
	}
	return v
}

func (p problems) parseRequiredPercent(field, text string) float64 {
	if text == "" {
		p[field] = "Enter a percentage between 0 and 100."
	}
	return p.parseNumber(field, text)
}
