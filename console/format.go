package console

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

// link leads to a section of the console.
type link struct {
	Path, Name string
	Current    bool
}

const dayLayout = "2 Jan 2006"

// truncateText shortens user-written text to a line or two.
func truncateText(text string) string {
	const maxRunes = 160
	if runes := []rune(text); len(runes) > maxRunes {
		return string(runes[:maxRunes-1]) + "…"
	}
	return text
}

// sentence capitalizes an API message and ends it with a period.
func sentence(text string) string {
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

// undefined is displayed in place of a missing value.
const undefined = "–"

// typeset formats a number for display, with a Unicode minus sign and a no-break space before its unit.
func typeset(text string) string {
	if text == "-" {
		return undefined
	}
	return strings.ReplaceAll(strings.ReplaceAll(text, "-", "−"), " ", nbsp)
}

// significant formats v with the given number of significant digits.
func significant(v float64, digits int) string { return typeset(words.Significant(v, digits)) }

// nbsp is the no-break space that keeps a number and its unit on one line.
const nbsp = "\u00a0"

func percent(v float64) string { return typeset(words.Percent(v)) }

// formatEffect formats an effect's estimate and confidence interval as a report does.
func formatEffect(e figure.Effect, s content.Scale) (estimate, bounds string) {
	estimate, bounds = undefined, undefined
	if e.Estimate.Defined {
		estimate = typeset(s.Change(e.Estimate.Value))
	}
	if e.Interval.Defined {
		bounds = typeset(s.Change(e.Interval.Low)) + " to " + typeset(s.Change(e.Interval.High))
	}
	return estimate, bounds
}

func pValue(p figure.Number) string {
	if !p.Defined {
		return undefined
	}
	return words.PValue(p.Value)
}

// formatMoney formats an amount in minor units with its currency.
func formatMoney(minor float64, currency string) string {
	return typeset(words.RoundedMoney(minor, currency))
}

// withNoBreakSpaces keeps the percentages and p-values in a report's text from breaking across lines.
func withNoBreakSpaces(text string) string {
	return strings.NewReplacer(" %", nbsp+"%", "p = ", "p"+nbsp+"="+nbsp, "p < ", "p"+nbsp+"<"+nbsp, "(p ", "(p"+nbsp).Replace(text)
}

// withOrdinarySpaces lets a unit move to the next line. A column of fixed width would otherwise break the unit itself.
func withOrdinarySpaces(text string) string { return strings.ReplaceAll(text, nbsp, " ") }

// label is a status text with a CSS class and a symbol, so that it can be recognized without color.
type label struct{ Class, Sign, Text string }

// stateOf returns the label for an experiment's state. The argument off is true if the kill switch is active.
func stateOf(s experiment.State, off bool) label {
	switch {
	case off && s.Live():
		return label{"off", "⊘", "switched off"}
	case off && s != experiment.StateArchived:
		return label{"off", "⊘", string(s) + ", switched off"}
	}
	switch s {
	case experiment.StateDraft:
		return label{"draft", "○", "draft"}
	case experiment.StateRunning:
		return label{"running", "●", "running"}
	case experiment.StatePaused:
		return label{"paused", "‖", "paused"}
	case experiment.StateStopped:
		return label{"stopped", "■", "stopped"}
	case experiment.StateArchived:
		return label{"archived", "▫", "archived"}
	}
	return label{"", "?", string(s)}
}

// shareOf returns the fraction of all slots that the ranges cover.
func shareOf(slots []experiment.SlotRange) float64 {
	return float64(slotsIn(slots)) / experiment.SlotCount
}

func slotsIn(ranges []experiment.SlotRange) int {
	n := 0
	for _, r := range ranges {
		n += r.To - r.From
	}
	return n
}

// dateText formats a date such as 2026-05-04 for display.
func dateText(date string) string {
	at, err := time.Parse(time.DateOnly, date)
	if err != nil {
		return date
	}
	return at.Format("2 Jan 2006")
}

func dayAndTime(t time.Time, zone *time.Location) string {
	return t.In(zone).Format(dayLayout + ", 15:04")
}

// sentenceCase capitalizes s as sentence does, without a final period.
func sentenceCase(s string) string { return strings.TrimSuffix(sentence(s), ".") }

// fieldName converts the path of an experiment's field to a readable name.
func fieldName(field string) string {
	parts := strings.Split(field, ".")
	switch kind := strings.TrimSuffix(parts[0], "s"); {
	case len(parts) == 3 && kind == "treatment":
		return fieldName(parts[2]) + " of " + parts[1]
	case len(parts) == 3:
		return fieldName(parts[2]) + " of the " + kind + " " + parts[1]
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

// containsAllWords reports whether every word of query occurs in one of the parts. Case does not matter.
func containsAllWords(parts []string, query string) bool {
	text := strings.ToLower(strings.Join(parts, "\n"))
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}
