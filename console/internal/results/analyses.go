package results

import (
	"time"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/report/content"
)

// AnalysisRow is one treatment's result at one interim analysis of a group sequential test.
type AnalysisRow struct {
	Row

	Name    string
	Metric  string
	Units   int64
	Until   time.Time // the analysis includes outcomes up to this time
	Waiting bool      // the follow-up period has not ended, so the analysis has no results yet
}

// AnalysisRows converts interim analyses to rows, using the display names of treatments and metrics.
func AnalysisRows(analyses []content.AnalysisSummary, names content.Names, alpha float64) (rows []AnalysisRow) {
	for _, a := range analyses {
		row := AnalysisRow{Name: a.Name, Metric: names.Metric(a.Metric), Units: a.Units, Until: a.Until, Waiting: a.Metric == ""}
		if row.Level = words.ConfidenceInterval(alpha); row.Waiting {
			row.First, row.Verdict = true, display.Label{Class: "none", Sign: "◷", Text: "waiting for outcomes"}
			rows = append(rows, row)
		}
		for i, r := range a.Results {
			row.Row = Row{Level: row.Level, First: i == 0, Treatment: names.Treatment(r.Treatment), Control: r.Difference == nil, Value: display.Typeset(a.Scale.Value(r.Value))}
			row.File.Value, row.File.Currency = withoutUnit(a.Scale.Value(r.Value)), a.Scale.Currency
			if !row.Control {
				row.SetEffect(a.Scale.Effect(*r.Difference, *r.Lift), r.P, a.Scale)
				row.setVerdict(r.Verdict)
			}
			rows = append(rows, row)
		}
	}
	return rows
}
