package web

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/report/content"
)

// MissingEvents holds the warnings about removed events that a page's result needs, and about its bias. A file is read without its page, so
// every download of the page repeats the warnings.
type MissingEvents []string

// FindMissingInReport returns the warnings that a download of r must repeat.
func FindMissingInReport(r content.Report) MissingEvents {
	warnings := slices.Clone(r.Warnings)
	if r.SRM.Mismatch || strings.HasPrefix(r.Answer, "Unreliable result: ") {
		bias, _, _ := strings.Cut(r.Answer, ". ")
		warnings = append(warnings, bias+".")
	}
	if p := r.Method.Plan; p != nil && p.Shown == content.AnalysisInterim && p.At != nil && len(r.Segments)+len(r.Days) == 0 {
		warnings = append(warnings, fmt.Sprintf("The goal metrics show interim analysis %d of %d, which covers the units exposed by %s and omits later data.",
			p.Look, p.Looks, p.At.UTC().Format("2006-01-02 15:04 MST")))
	}
	for _, m := range r.Metrics {
		if slices.ContainsFunc(m.Results, func(result content.Result) bool { return result.Weighted != nil && len(result.Steps) > 0 }) {
			warnings = append(warnings, "The weights have changed, and the steps of the funnel "+m.Metric+" are plain counts, so their shares can differ without an effect.")
		}
	}
	return warnings
}

// FindMissingInHistory returns the warnings that a download of h must repeat.
func FindMissingInHistory(h content.History) MissingEvents {
	if mismatch := h.SplitText(); mismatch != "" {
		return append(MissingEvents{mismatch}, h.Warnings...)
	}
	return h.Warnings
}

// missingMonthsPattern matches the text of content.MissingMonths.Describe. A series also has other problems, such as an unknown event type.
var missingMonthsPattern = regexp.MustCompile(`events of \d{4}-\d{2}`)

// FindMissingInSeries returns the warnings that a download of s must repeat.
func FindMissingInSeries(s content.Series) (warnings MissingEvents) {
	for _, problem := range s.Problems {
		if missingMonthsPattern.MatchString(problem) || strings.Contains(problem, "counts several times") {
			warnings = append(warnings, display.Sentence(problem))
		}
	}
	return warnings
}

// addWarningColumn returns a table, whose first row is its header, with the warnings in a last column. Unlike an extra row, a column
// survives sorting and filtering, and cannot be mistaken for data. Without warnings, the table is unchanged.
func addWarningColumn[Cell any](rows [][]Cell, warnings MissingEvents, newCell func(text string) Cell) [][]Cell {
	if len(warnings) == 0 {
		return rows
	}
	return addColumn(rows, newCell("Warning"), newCell(strings.Join(warnings, " ")))
}

// addColumn returns a table, whose first row is its header, with a last column that has the same value in each row.
func addColumn[Cell any](rows [][]Cell, header, value Cell) [][]Cell {
	if len(rows) == 0 {
		return rows
	}
	out := [][]Cell{append(slices.Clone(rows[0]), header)}
	for _, row := range rows[1:] {
		padding := make([]Cell, max(0, len(rows[0])-len(row)))
		out = append(out, slices.Concat(row, padding, []Cell{value}))
	}
	return out
}
