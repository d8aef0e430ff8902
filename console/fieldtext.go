package console

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/experiment"
)

// problems maps field names to error messages. Its parse methods record an error for the field if the text is invalid.
type problems map[string]string

// parseNumber parses an optional number.
func (p problems) parseNumber(field, text string) float64 {
	if text == "" {
		return 0
	}
	if strings.Contains(text, ",") && groupedDigits.MatchString(text) {
		p[field] = "Enter the number without a comma (" + strings.ReplaceAll(text, ",", "") + "), or use a point as the decimal mark."
		return 0
	}
	n, err := strconv.ParseFloat(withoutPercent(strings.ReplaceAll(text, ",", ".")), 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		p[field] = "Must be a number."
		return 0
	}
	return n
}

func withoutPercent(text string) string { return strings.TrimSpace(strings.TrimSuffix(text, "%")) }

// groupedDigits matches a number with thousands separators.
var groupedDigits = regexp.MustCompile(`^[1-9]\d{0,2}([,.' \x{a0}\x{202f}]\d{3})+$`)

// parseInt parses an optional integer. It also accepts forms such as 10,000 and, for a weight, 50 %.
func (p problems) parseInt(field, text string) int64 {
	if text == "" {
		return 0
	}
	if groupedDigits.MatchString(text) && !strings.HasSuffix(field, ".weight") { // as a weight, 33.333 is a decimal
		text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsDigit(r) }), "")
	}
	n, err := strconv.ParseInt(withoutPercent(text), 10, 64)
	if err != nil {
		p[field] = "Must be a whole number."
	}
	return n
}

// parseTime parses an optional time. The input has no seconds, so a text that equals stored returns stored unchanged.
func (p problems) parseTime(field, text string, stored *time.Time, zone *time.Location) *time.Time {
	if text == localTime(stored, zone) {
		return stored
	}
	if text == "" {
		return nil
	}
	at, err := time.ParseInLocation(localLayout, text, zone)
	if err != nil {
		p[field] = "Must be a date and time, such as 2026-05-04T08:00."
		return nil
	}
	return &at
}

// parseValues parses one parameter per line, such as "button: green". A value that looks like a number is a number,
// unless it is quoted.
func (p problems) parseValues(field, text string) map[string]experiment.Value {
	var out map[string]experiment.Value
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		name, value, found := cutValue(line)
		if !found {
			p[field] = "Enter one name and value per line, such as: button: green"
			return out
		}
		if out == nil {
			out = map[string]experiment.Value{}
		}
		out[name] = valueFrom(value)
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
	s, isText := v.Any().(string)
	if isText && s != "" && valueFrom(s).Equal(v) && s == strings.TrimSpace(s) && !strings.Contains(s, "\n") {
		return s
	}
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v.Any())
	}
	return string(text)
}

// parseLevels parses one factor level per line.
func parseLevels(text string) []experiment.Value {
	var out []experiment.Value
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			out = append(out, valueFrom(line))
		}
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
	return strconv.FormatFloat(v, 'f', -1, 64)
}

// shareText formats a number of slots as a percentage. It is the inverse of slotsOf.
func shareText(slots int) string { return strconv.FormatFloat(float64(slots)/100, 'f', -1, 64) }

func slotsOf(percent float64) int { return int(math.Round(100 * percent)) }
