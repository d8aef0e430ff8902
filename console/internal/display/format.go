// Package display formats numbers, dates, messages and status labels for the console's pages.
package display

import (
	"cmp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Link leads to a section of the console.
type Link struct {
	Path, Name string
	Current    bool
}

// DayLayout is the time layout of a date on a page.
const DayLayout = "2 Jan 2006"

// TruncateText shortens user-written text to a line or two.
func TruncateText(text string) string {
	const maxRunes = 160
	if runes := []rune(text); len(runes) > maxRunes {
		return string(runes[:maxRunes-1]) + "…"
	}
	return text
}

// Sentence capitalizes an API message and ends it with a period.
func Sentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if text == "" {
		return ""
	}
	if word, _, _ := strings.Cut(text, " "); !strings.ContainsAny(word, "_@") && word != "xpd" && word != "pgctl" { // identifiers and email addresses keep their case
		text = string(unicode.ToUpper(first)) + text[size:]
	}
	if strings.ContainsRune(".!?:", rune(text[len(text)-1])) {
		return text
	}
	return text + "."
}

// Undefined is displayed in place of a missing value.
const Undefined = "–"

// Typeset formats a number for display, with a Unicode minus sign and a no-break space before its unit.
func Typeset(text string) string {
	if text == "-" {
		return Undefined
	}
	return strings.ReplaceAll(strings.ReplaceAll(text, "-", "−"), " ", NBSP)
}

// Significant formats v with the given number of significant digits.
func Significant(v float64, digits int) string { return Typeset(words.Significant(v, digits)) }

// NBSP is the no-break space that keeps a number and its unit on one line.
const NBSP = "\u00a0"

// Percent formats a fraction as a percentage.
func Percent(v float64) string { return Typeset(words.Percent(v)) }

// FormatEffect formats an effect's estimate and confidence interval as a report does.
func FormatEffect(e figure.Effect, s content.Scale) (estimate, bounds string) {
	estimate, bounds = Undefined, Undefined
	if e.Estimate.Defined {
		estimate = Typeset(s.Change(e.Estimate.Value))
	}
	if e.Interval.Defined {
		bounds = Typeset(s.Change(e.Interval.Low)) + " to " + Typeset(s.Change(e.Interval.High))
	}
	return estimate, bounds
}

// PValue formats a p-value, which may be undefined.
func PValue(p figure.Number) string {
	if !p.Defined {
		return Undefined
	}
	return words.PValue(p.Value)
}

// FormatMoney formats an amount in minor units with its currency.
func FormatMoney(minor float64, currency string) string {
	return Typeset(words.RoundedMoney(minor, currency))
}

// WithNoBreakSpaces keeps the percentages and p-values in a report's text from breaking across lines.
func WithNoBreakSpaces(text string) string {
	return strings.NewReplacer(" %", NBSP+"%", "p = ", "p"+NBSP+"="+NBSP, "p < ", "p"+NBSP+"<"+NBSP, "(p ", "(p"+NBSP).Replace(text)
}

// WithOrdinarySpaces lets a unit move to the next line. A column of fixed width would otherwise break the unit itself.
func WithOrdinarySpaces(text string) string { return strings.ReplaceAll(text, NBSP, " ") }

// Label is a status text with a CSS class and a symbol, so that it can be recognized without color.
type Label struct{ Class, Sign, Text string }

// StateOf returns the label for an experiment's state. The argument off is true if the kill switch is active.
func StateOf(s experiment.State, off bool) Label {
	switch {
	case off && s.Live():
		return Label{"off", "⊘", "switched off"}
	case off && s != experiment.StateArchived:
		return Label{"off", "⊘", string(s) + ", switched off"}
	}
	switch s {
	case experiment.StateDraft:
		return Label{"draft", "○", "draft"}
	case experiment.StateRunning:
		return Label{"running", "●", "running"}
	case experiment.StatePaused:
		return Label{"paused", "‖", "paused"}
	case experiment.StateStopped:
		return Label{"stopped", "■", "stopped"}
	case experiment.StateArchived:
		return Label{"archived", "▫", "archived"}
	}
	return Label{"", "?", string(s)}
}

// ShareOf returns the fraction of all slots that the ranges cover.
func ShareOf(slots []experiment.SlotRange) float64 {
	return float64(SlotsIn(slots)) / experiment.SlotCount
}

// SlotsIn returns the number of slots that the ranges cover.
func SlotsIn(ranges []experiment.SlotRange) int {
	n := 0
	for _, r := range ranges {
		n += r.To - r.From
	}
	return n
}

// DateText formats a date such as 2026-05-04 for display.
func DateText(date string) string {
	at, err := time.Parse(time.DateOnly, date)
	if err != nil {
		return date
	}
	return at.Format("2 Jan 2006")
}

// DayAndTime formats t in zone, to the minute.
func DayAndTime(t time.Time, zone *time.Location) string {
	return t.In(zone).Format(DayLayout + ", 15:04")
}

// SentenceCase capitalizes s as Sentence does, without a final period.
func SentenceCase(s string) string { return strings.TrimSuffix(Sentence(s), ".") }

// FieldName converts the path of an experiment's field to a readable name.
func FieldName(field string) string {
	parts := strings.Split(field, ".")
	switch kind := strings.TrimSuffix(parts[0], "s"); {
	case len(parts) == 3 && kind == "treatment":
		return FieldName(parts[2]) + " of " + parts[1]
	case len(parts) == 3:
		return FieldName(parts[2]) + " of the " + kind + " " + parts[1]
	case len(parts) == 2:
		return kind + " " + parts[1]
	}
	return cmp.Or(map[string]string{
		"eligible": "targeting rule", "slots": "traffic share", "requires": "prerequisites", "aa": "A/A test", "values": "parameters", "second_person": "approval requirement",
		"withhold_shipped": "withholding of shipped treatments", "max_units": "enrollment limit", "planned_units": "planned sample size",
		"follow_up_hours": "follow-up period", "expected_units": "expected sample size", "fixed_horizon": "fixed-horizon test", "emptied": "withdrawal",
		"start": "start date", "end": "end date",
	}[field], strings.ReplaceAll(field, "_", " "))
}

// ContainsAllWords reports whether every word of query occurs in one of the parts. Case does not matter.
func ContainsAllWords(parts []string, query string) bool {
	text := strings.ToLower(strings.Join(parts, "\n"))
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}
