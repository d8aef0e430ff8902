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
		"plot":     func(a axis, i *interval) intervalPlot { return intervalPlot{Axis: a, Interval: i} },
		"slots":    func(n int) string { return percent(float64(n) / experiment.SlotCount) },
		"harmed":   harmedGuardrails,

		"isLong":    func(v experiment.Value) bool { return v.Abbreviate() != v.Literal() },
		"fullValue": formatFlagInput,
		"wrappable": withOrdinarySpaces,
	}
}
