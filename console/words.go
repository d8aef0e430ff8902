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

// functions are those of all templates.
func functions(files static) template.FuncMap {
	return template.FuncMap{
		"static":   files.url,
		"count":    words.Count[int64],
		"sentence": sentence,
		"unbroken": unbroken,
		"state":    stateOf,
		"counts":   words.Count[int],
		"counted":  words.Counted[int],
		"brief":    brief,
		"join":     strings.Join,
		"add":      func(a, b int) int { return a + b },
		"plot":     func(a axis, i *interval) drawing { return drawing{a, i} },
		"slots":    func(n int) string { return percent(float64(n) / experiment.SlotCount) },
	}
}

// link leads to a section of the console.
type link struct {
	Path, Name string
	Current    bool
}

// moment is a time as people read it, and as programs do.
type moment struct{ Text, Machine string }

const dayLayout = "2 Jan 2006"

// At returns a moment in the viewer's zone.
func (f frame) At(t time.Time) moment {
	t = t.In(f.zone)
	return moment{t.Format(dayLayout + ", 15:04"), t.Format(time.RFC3339)}
}

// Exactly is At with seconds.
func (f frame) Exactly(t time.Time) moment {
	t = t.In(f.zone)
	return moment{t.Format(dayLayout + ", 15:04:05"), t.Format(time.RFC3339)}
}

// Clock is At without the day.
func (f frame) Clock(t time.Time) moment {
	t = t.In(f.zone)
	return moment{t.Format("15:04"), t.Format(time.RFC3339)}
}

// Day is At without the time of day.
func (f frame) Day(t time.Time) moment {
	t = t.In(f.zone)
	return moment{t.Format(dayLayout), t.Format(time.DateOnly)}
}

// Lately is the time of day of what was today, and else the day.
func (f frame) Lately(t time.Time) moment {
	if f.Day(t) == f.Day(f.Now) {
		return f.Clock(t)
	}
	return f.Day(t)
}

// State is that of an experiment, as its dates make it now.
func (f frame) State(e client.Experiment) label {
	switch going := e.State == experiment.StateRunning && !e.SwitchedOff; {
	case going && e.End != nil && !f.Now.Before(*e.End):
		return label{"paused", "◷", "ended"}
	case going && e.Start != nil && f.Now.Before(*e.Start):
		return label{"draft", "◷", "scheduled"}
	}
	return stateOf(e.State, e.SwitchedOff)
}

// brief cuts what people wrote to a line or two.
func brief(text string) string {
	const most = 160
	if all := []rune(text); len(all) > most {
		return string(all[:most-1]) + "…"
	}
	return text
}

// Since says how long ago t was.
func (f frame) Since(t time.Time) string { return words.Span(f.Now.Sub(t)) }

// sentence makes a message of the API one.
func sentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if text == "" {
		return ""
	}
	if word, _, _ := strings.Cut(text, " "); !strings.ContainsAny(word, "_@") && word != "xpd" && word != "pgctl" { // else it is somebody's or something's name
		text = string(unicode.ToUpper(first)) + text[size:]
	}
	if strings.ContainsRune(".!?:", rune(text[len(text)-1])) {
		return text
	}
	return text + "."
}

const undefined = "–"

// typeset gives a figure a real minus sign, and keeps it on one line with its unit.
func typeset(text string) string {
	if text == "-" {
		return undefined
	}
	return strings.ReplaceAll(strings.ReplaceAll(text, "-", "−"), " ", gap)
}

func significant(v float64, digits int) string { return typeset(words.Significant(v, digits)) }

// gap stands between a number and its unit, so that they stay together.
const gap = "\u00a0"

func percent(v float64) string { return typeset(words.Percent(v)) }

// changeOf returns an effect and its interval in the words of a report.
func changeOf(e figure.Effect, s content.Scale) (estimate, within string) {
	estimate, within = undefined, undefined
	if e.Estimate.Defined {
		estimate = typeset(s.Change(e.Estimate.Value))
	}
	if e.Interval.Defined {
		within = typeset(s.Change(e.Interval.Low)) + " to " + typeset(s.Change(e.Interval.High))
	}
	return estimate, within
}

func pValue(p figure.Number) string {
	if !p.Defined {
		return undefined
	}
	return words.PValue(p.Value)
}

// amount is one in minor units with its currency.
func amount(minor float64, currency string) string {
	return typeset(words.RoundedMoney(minor, currency))
}

// unbroken keeps the numbers of a report's answer with their units.
func unbroken(answer string) string {
	return strings.ReplaceAll(strings.ReplaceAll(answer, " %", gap+"%"), "(p ", "(p"+gap)
}

// label is a word with a sign that tells it from others without colour.
type label struct{ Class, Sign, Text string }

// stateOf is the state of an experiment.
func stateOf(s experiment.State, off bool) label {
	if off && s.Live() {
		return label{"off", "⏻", "switched off"}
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

// share is what slots are of all.
func share(slots []experiment.SlotRange) float64 {
	return float64(slotsIn(slots)) / experiment.SlotCount
}

func slotsIn(ranges []experiment.SlotRange) int {
	n := 0
	for _, r := range ranges {
		n += r.To - r.From
	}
	return n
}
