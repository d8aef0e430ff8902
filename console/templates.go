package console

import (
	"embed"
	"html/template"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

//go:embed pages/*.html
var pageFiles embed.FS

//go:embed static/*
var staticFiles embed.FS

// templateFuncs returns the functions that all templates can call.
func templateFuncs(files StaticAssets) template.FuncMap {
	return template.FuncMap{
		"static":   files.URL,
		"styles":   files.Stylesheets,
		"count":    words.Count[int64],
		"sentence": Sentence,
		"unbroken": WithNoBreakSpaces,
		"state":    StateOf,
		"counts":   words.Count[int],
		"counted":  words.CountNoun[int],
		"brief":    TruncateText,
		"join":     strings.Join,
		"add":      func(a, b int) int { return a + b },
		"plot":     func(a Axis, i *Interval) IntervalPlot { return IntervalPlot{Axis: a, Interval: i} },
		"slots":    func(n int) string { return Percent(float64(n) / experiment.SlotCount) },
		"harmed":   HarmedGuardrails,

		"isLong":    func(v experiment.Value) bool { return v.Abbreviate() != v.Literal() },
		"fullValue": FormatFlagInput,
		"wrappable": WithOrdinarySpaces,
	}
}
