package console

import (
	"html/template"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats/figure"
)

// templateFuncs returns the functions that all templates can call.
func templateFuncs(files staticAssets) template.FuncMap {
	return template.FuncMap{
		"static":   files.url,
		"styles":   files.stylesheets,
		"count":    words.Count[int64],
		"sentence": sentence,
		"unbroken": withNoBreakSpaces,
		"state":    stateOf,
		"counts":   words.Count[int],
		"counted":  words.CountNoun[int],
		"brief":    truncateText,
		"join":     strings.Join,
		"add":      func(a, b int) int { return a + b },
		"plot":     func(a axis, i *interval) intervalPlot { return intervalPlot{a, i} },
		"slots":    func(n int) string { return percent(float64(n) / experiment.SlotCount) },
		"harmed":   harmedGuardrails,

		"isLong":    func(v experiment.Value) bool { return v.Abbreviate() != v.Literal() },
		"fullValue": formatFlagInput,
		"wrappable": withOrdinarySpaces,
	}
}

// link leads to a section of the console.
type link struct {
	Path, Name string
	Current    bool
}

// timestamp is a time in a display format and in a machine-readable format.
type timestamp struct{ Text, Machine string }

const dayLayout = "2 Jan 2006"

// At formats a date and time in the viewer's time zone.
func (f frame) At(t time.Time) timestamp {
	t = t.In(f.zone)
	return timestamp{t.Format(dayLayout + ", 15:04"), t.Format(time.RFC3339)}
}

// Exactly is like At, with seconds.
func (f frame) Exactly(t time.Time) timestamp {
	t = t.In(f.zone)
	return timestamp{t.Format(dayLayout + ", 15:04:05"), t.Format(time.RFC3339)}
}

// Clock is like At, without the date.
func (f frame) Clock(t time.Time) timestamp {
	t = t.In(f.zone)
	return timestamp{t.Format("15:04"), t.Format(time.RFC3339)}
}

// Day is like At, without the time of day.
func (f frame) Day(t time.Time) timestamp {
	t = t.In(f.zone)
	return timestamp{t.Format(dayLayout), t.Format(time.DateOnly)}
}

// Lately formats t as a time of day if t is today, and as a date otherwise.
func (f frame) Lately(t time.Time) timestamp {
	if f.Day(t) == f.Day(f.Now) {
		return f.Clock(t)
	}
	return f.Day(t)
}

// State returns the label for an experiment's state, taking its schedule into account.
func (f frame) State(e client.Experiment) label {
	switch active := e.State == experiment.StateRunning && !e.SwitchedOff; {
	case active && e.End != nil && !f.Now.Before(*e.End):
		return label{"paused", "◷", "ended"}
	case active && e.Start != nil && f.Now.Before(*e.Start):
		return label{"draft", "◷", "scheduled"}
	}
	return stateOf(e.State, e.SwitchedOff)
}

// truncateText shortens user-written text to a line or two.
func truncateText(text string) string {
	const maxRunes = 160
	if runes := []rune(text); len(runes) > maxRunes {
		return string(runes[:maxRunes-1]) + "…"
	}
	return text
}

// Since formats the time that has passed since t.
func (f frame) Since(t time.Time) string { return words.CoarseDuration(f.Now.Sub(t)) }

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
