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

// problems are messages by the field that they are about.
type problems map[string]string

// number reads a number that may be left out.
func (p problems) number(field, text string) float64 {
	if text == "" {
		return 0
	}
	if strings.Contains(text, ",") && groupedDigits.MatchString(text) {
		p[field] = "Write it without a comma: " + strings.ReplaceAll(text, ",", "") + ", or with a point before its fraction."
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

// groupedDigits is a number with a mark between its thousands.
var groupedDigits = regexp.MustCompile(`^[1-9]\d{0,2}([,.' \x{a0}\x{202f}]\d{3})+$`)

// whole reads a whole number that may be left out, also as 10,000 or, of a weight, as 50 %.
func (p problems) whole(field, text string) int64 {
	if text == "" {
		return 0
	}
	if groupedDigits.MatchString(text) && !strings.HasSuffix(field, ".weight") { // 33.333 is a third
		text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsDigit(r) }), "")
	}
	n, err := strconv.ParseInt(withoutPercent(text), 10, 64)
	if err != nil {
		p[field] = "Must be a whole number."
	}
	return n
}

// time reads a time that may be left out. One that is as it was keeps its seconds.
func (p problems) time(field, text string, was *time.Time, zone *time.Location) *time.Time {
	if text == localTime(was, zone) {
		return was
	}
	if text == "" {
		return nil
	}
	at, err := time.ParseInLocation(localLayout, text, zone)
	if err != nil {
		p[field] = "Must be a day with a time, such as 2026-05-04T08:00."
		return nil
	}
	return &at
}

// values reads a line for each value, such as button: green. What looks like a number is one,
// unless it stands in quotes.
func (p problems) values(field, text string) map[string]experiment.Value {
	var out map[string]experiment.Value
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line == "" {
			continue
		}
		name, value, found := strings.Cut(line, ":")
		if !found {
			name, value, found = strings.Cut(line, "=")
		}
		if !found {
			p[field] = "Write a line for each, such as: button: green"
			return out
		}
		if out == nil {
			out = map[string]experiment.Value{}
		}
		out[strings.TrimSpace(name)] = valueFrom(strings.TrimSpace(value))
	}
	return out
}

func valueFrom(text string) experiment.Value {
	var v experiment.Value
	if json.Unmarshal([]byte(text), &v) == nil {
		return v
	}
	return experiment.StringValue(text)
}

// valuesText is what values reads.
func valuesText(all map[string]experiment.Value) string {
	lines := make([]string, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		lines = append(lines, name+": "+valueText(all[name]))
	}
	return strings.Join(lines, "\n")
}

// valueText is what valueFrom reads.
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

// levels reads a value a line.
func levels(text string) []experiment.Value {
	var out []experiment.Value
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			out = append(out, valueFrom(line))
		}
	}
	return out
}

// levelsText is what levels reads.
func levelsText(all []experiment.Value) string {
	lines := make([]string, len(all))
	for i, v := range all {
		lines[i] = valueText(v)
	}
	return strings.Join(lines, "\n")
}

// splitList reads a list of names, nil if there are none.
func splitList(text string) []string {
	all := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	if len(all) == 0 {
		return nil
	}
	return all
}

// localLayout is that of a field for a day and a time.
const localLayout = "2006-01-02T15:04"

func localTime(t *time.Time, zone *time.Location) string {
	if t == nil {
		return ""
	}
	return t.In(zone).Format(localLayout)
}

func numberText(v float64) string {
	if v == 0 {
		return ""
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}

// shareText is a number of slots in percent, as slotsOf takes it.
func shareText(slots int) string { return strconv.FormatFloat(float64(slots)/100, 'f', -1, 64) }

func slotsOf(percent float64) int { return int(math.Round(100 * percent)) }
