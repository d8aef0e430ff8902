package content

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Plan is the progress of a group sequential test, which tests the goals at each quarter of the planned units. The
// results of the goals come from the latest analysis. All other results in the report are current and always valid.
//
//openapi:name ReportPlan
type Plan struct {
	Units   int64      `json:"units"`          // The planned sample size.
	Exposed int64      `json:"exposed"`        // The number of units exposed so far.
	Looks   int        `json:"looks"`          // The number of planned interim analyses.
	Look    int        `json:"look"`           // The last evaluated interim analysis, or 0 if there is none. Equals looks after the stop.
	At      *time.Time `json:"at,omitempty"`   // When the units of that analysis were fixed.
	Next    int64      `json:"next,omitempty"` // The number of units at the next interim analysis that the run has not reached.

	FollowUp float64 `json:"follow_up_seconds" jsonschema:"optional"` // How long each interim analysis waits for outcomes.
	// The kind of analysis that the results of the goals come from.
	Shown    AnalysisKind `json:"shown,omitempty" jsonschema:"enum=interim,enum=stop,enum=current"`
	Analyzed int64        `json:"analyzed,omitempty"` // The number of exposed units in that analysis.
	Overrun  bool         `json:"overrun,omitempty"`  // That analysis follows the last interim analysis, and uses a much stricter test.
	Pending  *Analysis    `json:"pending,omitempty"`  // The next interim analysis, while it waits for outcomes.
}

// AnalysisKind identifies the data that an analysis of a planned run (a group sequential test) covers.
type AnalysisKind string

// Kinds of analysis.
const (
	AnalysisInterim AnalysisKind = "interim" // a planned interim analysis
	AnalysisStop    AnalysisKind = "stop"    // all units and outcomes up to the stop
	AnalysisCurrent AnalysisKind = "current" // the data so far, of a run that has passed its plan
)

// Analysis is one evaluation of the goals in a group sequential test.
//
//openapi:name ReportAnalysis
type Analysis struct {
	// An interim analysis, the analysis at the stop, or the current data of a run that has passed its plan.
	Kind    AnalysisKind `json:"kind" jsonschema:"enum=interim,enum=stop,enum=current"`
	Look    int          `json:"look,omitempty"` // The number of an interim analysis.
	Units   int64        `json:"units"`
	At      time.Time    `json:"at"`                // The units that were exposed by this time count.
	Until   time.Time    `json:"until"`             // Their events count up to this time.
	Waiting bool         `json:"waiting,omitempty"` // The follow-up period has not ended.
	Metrics []Metric     `json:"metrics,omitempty"` // The goals, in their main currency.
}

// EarlierVerdict is the first verdict that an interim analysis gave on a comparison. It stays in force when later
// analyses are not significant.
//
//openapi:name ReportEarlierVerdict
type EarlierVerdict struct {
	Look       int           `json:"look"`   // The number of the interim analysis.
	Better     bool          `json:"better"` // False if the treatment was worse than the control.
	Value      figure.Number `json:"value"`
	Control    figure.Number `json:"control"`
	Difference figure.Effect `json:"difference"`
	Lift       figure.Effect `json:"lift"`
	P          figure.Number `json:"p"`
}

// Text describes the run's progress, which analysis the results of its goals come from, and when the next verdict is
// due.
func (p Plan) Text() string {
	text := fmt.Sprintf("The run has %s of its %s planned units (%s)", words.Count(p.Exposed), words.Count(p.Units), words.Percent(float64(p.Exposed)/float64(p.Units)))
	if p.Exposed > p.Units {
		text += ", so it has continued past its plan"
	}
	text += "."
	switch {
	case p.Shown == AnalysisStop:
		text += " The goal metrics show the final analysis, which covers all units exposed before the run was stopped."
	case p.Shown == AnalysisCurrent:
		text += " The goal metrics show the current data."
	case p.At != nil:
		text += fmt.Sprintf(" The goal metrics show interim analysis %d of %d, which covers the units exposed by %s.", p.Look, p.Looks, p.At.UTC().Format(minuteLayout))
		text += " Events that arrive after an analysis is stored count only in later analyses."
	}
	if p.Overrun {
		text += " The plan is complete, so a new verdict needs much stronger evidence."
	}
	if next := p.nextText("units"); next != "" {
		text += " The next verdict is due " + next + "."
	}
	return text
}

// nextText returns a phrase for when the next verdict is due, or "". units is the plural noun for the units.
func (p Plan) nextText(units string) string {
	switch waiting := p.Pending; {
	case waiting != nil:
		return fmt.Sprintf("at %s, when interim analysis %d of %d has the outcomes of its %s %s",
			waiting.Until.UTC().Format(minuteLayout), waiting.Look, p.Looks, words.Count(waiting.Units), units)
	case p.Next == 0:
		return ""
	case p.FollowUp == 0:
		return "at " + words.Count(p.Next) + " " + units
	}
	return "at " + words.Count(p.Next) + " " + units + " plus a follow-up period of " + spanText(p.FollowUp)
}

// isFinal reports whether the run has stopped or has had all of its planned analyses of m.
func (r Report) isFinal(m Metric) bool {
	return r.StoppedAt != nil || r.isPlanned(m) && r.Method.Plan.Look == r.Method.Plan.Looks
}

// isPlanned reports whether m is evaluated by a group sequential test.
func (r Report) isPlanned(m Metric) bool {
	return r.Method.Plan != nil && (m.DefinedAs == nil || m.DefinedAs.IsGoal())
}

// AnalysisSummary summarizes one analysis of a group sequential test for one goal.
//
//openapi:name ReportAnalysisSummary
type AnalysisSummary struct {
	Name    string           `json:"name"` // A display name, such as "interim 2 of 4".
	Units   int64            `json:"units"`
	Until   time.Time        `json:"until"`            // Events count up to this time.
	Metric  string           `json:"metric,omitempty"` // Absent while the analysis waits for outcomes.
	Scale   Scale            `json:"scale,omitzero"`
	Results []AnalysisResult `json:"results,omitempty"`
}

// AnalysisResult is the result of one treatment in an AnalysisSummary.
//
//openapi:inline
type AnalysisResult struct {
	HistoryResult

	Verdict Finding `json:"verdict,omitempty"` // The verdict of this analysis alone, for display. Absent for the control.
}

// AnalysisSummaries summarizes the analyses of a planned run for the goals with the given keys, or for the first goal
// if no key is given.
func (r Report) AnalysisSummaries(keys ...string) (out []AnalysisSummary) {
	if r.Method.Plan == nil {
		return nil
	}
	for _, a := range r.Analyses {
		row := AnalysisSummary{Name: fmt.Sprintf("interim %d of %d", a.Look, r.Method.Plan.Looks), Units: a.Units, Until: a.Until}
		switch a.Kind {
		case AnalysisStop:
			row.Name = "at the stop"
		case AnalysisCurrent:
			row.Name = "current data"
		case AnalysisInterim:
		}
		if a.Waiting {
			out = append(out, row)
		}
		for i, m := range a.Metrics {
			if len(keys) == 0 && i == 0 || slices.Contains(keys, m.Metric) {
				row.Metric, row.Scale, row.Results = m.Metric, m.Scale(r.Method), r.analysisResults(m)
				out = append(out, row)
			}
		}
	}
	return out
}

func (r Report) analysisResults(m Metric) (out []AnalysisResult) {
	for _, result := range m.Results {
		row := AnalysisResult{HistoryResult: result.displayResult(r.Method)}
		if result.Comparison != nil {
			withoutEarlier := *result.Comparison
			withoutEarlier.Earlier = nil
			if row.Verdict = r.Find(m, withoutEarlier); row.Verdict == Unclear || row.Verdict == Unlikely {
				row.Verdict = NoVerdict
			}
		}
		out = append(out, row)
	}
	return out
}

// writeAnalyses prints a table of the analyses of a planned run.
func writeAnalyses(b *strings.Builder, summaries []AnalysisSummary) {
	if len(summaries) == 0 {
		return
	}
	b.WriteString("\nanalyses\n")
	for _, a := range summaries {
		if a.Metric == "" {
			fmt.Fprintf(b, "  %s: %s units, waiting for outcomes until %s\n", a.Name, words.Count(a.Units), a.Until.UTC().Format(minuteLayout))
			continue
		}
		writeParagraph(b, "  ", fmt.Sprintf("%s: %s units, %s up to %s", a.Name, words.Count(a.Units), a.Metric, a.Until.UTC().Format(minuteLayout)))
		var lines strings.Builder
		table := tabwriter.NewWriter(&lines, 0, 0, 2, ' ', 0)
		for _, r := range a.Results {
			fmt.Fprintf(table, "    %s\t%s\t", shorten(r.Treatment, nameWidth), a.Scale.Value(r.Value))
			change, p := "", ""
			if r.Difference != nil && r.Difference.Estimate.Defined {
				change, _ = formatEffectCells(a.Scale.Effect(*r.Difference, *r.Lift), a.Scale.Change)
				p = pValueText(r.P)
			}
			fmt.Fprintf(table, "%s\t%s\t%s\n", change, p, r.Verdict.Label())
		}
		_ = table.Flush() // writing to a strings.Builder cannot fail
		for line := range strings.Lines(lines.String()) {
			b.WriteString(strings.TrimRight(line, " \n") + "\n")
		}
	}
}
