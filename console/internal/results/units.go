package results

import (
	"encoding/json"
	"regexp"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/experiment"
)

var unitWord = regexp.MustCompile(`(?i)\bunits?\b`)

// NewUnitNamer returns display.NameUnits for the texts of a report. These texts name treatments and metrics, so the function changes
// nothing if one of these names has the word "unit".
func NewUnitNamer(d experiment.Definition, unitType string) func(text string) string {
	names, err := json.Marshal([]any{d.Treatments, d.Metrics})
	if err != nil || unitWord.Match(names) {
		return func(text string) string { return text }
	}
	return func(text string) string { return display.NameUnits(text, unitType) }
}

// NameUnits puts the experiment's unit type into a text of the report.
func (out *Result) NameUnits(text string) string { return out.nameUnits(text) }

// nameUnitsInNotes applies NameUnits to the warnings and the notes.
func (out *Result) nameUnitsInNotes() {
	rename := func(texts []string) (renamed []string) {
		for _, text := range texts {
			renamed = append(renamed, out.nameUnits(text))
		}
		return renamed
	}
	out.Report.Warnings, out.Notes = rename(out.Report.Warnings), rename(out.Notes)
	for _, views := range [][]MetricView{out.Metrics, out.Details} {
		for i := range views {
			views[i].Notes = rename(views[i].Notes)
		}
	}
}
