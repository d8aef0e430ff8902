package console

import (
	"embed"
	"html/template"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/charts"
	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/experimentlist"
	"github.com/xpd-platform/xpd/console/internal/forms"
	"github.com/xpd-platform/xpd/console/internal/rulebuilder"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

//go:embed pages/*.html
var pageFiles embed.FS

//go:embed static/*
var staticFiles embed.FS

// templateFuncs returns the functions that all templates can call.
func templateFuncs(files web.StaticAssets) template.FuncMap {
	return template.FuncMap{
		"static":   files.URL,
		"styles":   files.Stylesheets,
		"count":    words.Count[int64],
		"sentence": display.Sentence,
		"unbroken": display.WithNoBreakSpaces,
		"state":    display.StateOf,
		"counts":   words.Count[int],
		"counted":  words.CountNoun[int],
		"brief":    display.TruncateText,
		"author":   experiment.AuthorName,
		"join":     strings.Join,
		"add":      func(a, b int) int { return a + b },
		"plot": func(a charts.Axis, i *charts.Interval) charts.IntervalPlot {
			return charts.IntervalPlot{Axis: a, Interval: i}
		},
		"slots":  func(n int) string { return display.Percent(float64(n) / experiment.SlotCount) },
		"harmed": experimentlist.HarmedGuardrails,

		"describeRule": rulebuilder.Describe,

		"isLong":    func(v experiment.Value) bool { return v.Abbreviate() != v.Literal() },
		"fullValue": forms.FormatFlagInput,
		"wrappable": display.WithOrdinarySpaces,
	}
}
