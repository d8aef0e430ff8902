package content

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// nameWidth is the width of the treatment column in the 80-column text report.
const nameWidth = 17

const (
	minuteLayout = "2006-01-02 15:04 UTC"
	secondLayout = "2006-01-02 15:04:05 UTC"
)

// WriteText prints the report in lines of at most 80 columns.
func (r Report) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n", cmp.Or(r.Experiment, "all experiments in "+r.Domain))
	writeParagraph(&b, "", r.Answer)
	if p := r.Method.Plan; p != nil {
		writeParagraph(&b, "", p.Text())
	}
	if r.Watermark.Before(r.GeneratedAt) && !r.Watermark.IsZero() && !r.MovedOut {
		writeParagraph(&b, "", "Counted up to "+r.Watermark.UTC().Format(secondLayout)+". Data that arrived later are not in these figures.")
	}
	for _, warning := range r.Warnings {
		writeParagraph(&b, "", warning)
	}
	for _, m := range r.Metrics {
		if m.Answer != "" {
			writeParagraph(&b, "  ", m.Metric+": "+m.Answer)
		}
	}
	r.writeTimes(&b)
	b.WriteByte('\n')
	writeParagraph(&b, "", r.Origin())
	if r.MovedOut {
		writeParagraph(&b, "", "Its events were moved out of the database: this is what they had come to.")
	}
	b.WriteByte('\n')
	fmt.Fprintf(&b, "%-*s %9s %11s %11s %10s\n", nameWidth+10, "treatment", "weight", "assigned", "exposed", "should be")
	for _, t := range r.Treatments {
		name := shorten(t.Treatment, nameWidth)
		if t.Control {
			name += " (control)"
		}
		fmt.Fprintf(&b, "%-*s %9s %11s %11s %10s\n", nameWidth+10, name, words.Count(int64(t.Weight)), words.Count(t.Assigned), words.Count(t.Exposed), percent(t.Meant))
	}
	for _, line := range r.UnitsLeftOut() {
		writeParagraph(&b, "", line)
	}
	r.writeEdits(&b)
	b.WriteString(r.SRM.text())
	for _, line := range r.Checks.Quiet() {
		writeParagraph(&b, "", line)
	}
	writeParagraph(&b, "", r.Method.Text())
	for _, m := range r.Metrics {
		r.writeMetric(&b, m)
	}
	writeAnalyses(&b, r.AnalysisSummaries())
	r.writeHeterogeneity(&b)
	r.writeDays(&b)
	for _, s := range r.Segments {
		r.writeSegment(&b, s)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (r Report) writeTimes(b *strings.Builder) {
	begin, end := fmt.Sprintf("run %d, %s, started ", r.Run, r.State), ", stopped "
	if r.Domain != "" {
		begin, end = "units seen from ", " to "
	}
	b.WriteString(begin + r.StartedAt.UTC().Format(minuteLayout))
	if r.StoppedAt != nil {
		b.WriteString(end + r.StoppedAt.UTC().Format(minuteLayout))
	}
}

func (r Report) writeSegment(b *strings.Builder, s Segment) {
	name := s.Segment
	switch {
	case s.Others > 0:
		name = fmt.Sprintf("(%d other values)", s.Others)
	case name == "":
		name = "(unknown)"
	}
	fmt.Fprintf(b, "\n== %s ==\n", shorten(name, 60))
	for _, m := range s.Metrics {
		fmt.Fprintf(b, "\n%s\n", m.Metric)
		m.LeftOut = LeftOutEvents{} // exclusions are listed once, for the whole report
		r.writeResults(b, m)
	}
}

func (s SRM) text() string {
	text := "split: " + srmText(s.ChiSquare, s.Mismatch) + "\n"
	if s.Exposed.P.Defined {
		text += "split of exposed units: " + srmText(s.Exposed, s.Mismatch) + "\n"
	}
	if s.Mismatch {
		text += "The units are not split as the weights say: do not trust what follows.\n"
	}
	return text
}

func srmText(c figure.ChiSquare, mismatch bool) string {
	test := fmt.Sprintf("(chi-square %s, df %d, p %s)", formatNumber(c.Statistic, 4), c.DF, pValue(c.P))
	switch {
	case c.Mismatch() && mismatch:
		return "MISMATCH " + test + "."
	case c.Mismatch():
		return "off by what chance does now and then " + test
	case !c.P.Defined:
		return "nothing to check"
	}
	return "as the weights say " + test
}

// Text explains when the method's intervals and p-values are valid.
func (m Method) Text() string {
	if m.Correction == "" { // the server did not report its method
		return ""
	}
	text := "Intervals and p-values hold whenever you look."
	if m.FixedHorizon {
		text = "Intervals and p-values hold once, when the run is over."
	}
	if m.Plan != nil {
		text = "Intervals and p-values of goals allow for the planned analyses; all others hold whenever you look."
	}
	if m.Comparisons > 1 {
		text += fmt.Sprintf(" Those of goals are corrected for %d comparisons.", m.Comparisons)
	}
	return text + " How likely a treatment is to be better allows neither for looks nor for other comparisons."
}

func (r Report) writeMetric(b *strings.Builder, m Metric) {
	fmt.Fprintf(b, "\n%s\n", m.Metric)
	writeParagraph(b, "  ", m.describe())
	if m.LowerIsBetter {
		b.WriteString("  lower is better\n")
	}
	if m.Problem != "" {
		writeParagraph(b, "  ", "no result: "+m.Problem)
		for _, line := range r.excludedEventLines(m.LeftOut) {
			writeParagraph(b, "  ", line)
		}
		return
	}
	r.writeResults(b, m)
	shown, rest := m.ShownCurrencies()
	for _, other := range shown {
		fmt.Fprintf(b, "  the same in %s\n", other.Currency)
		r.writeResults(b, m.withCurrency(other))
	}
	writeParagraph(b, "  ", rest)
}

// writeResults writes the results table of a metric. Units of measurement are in the heading, because the cells are too
// narrow for them.
func (r Report) writeResults(b *strings.Builder, m Metric) {
	scale, difference := m.Scale(r.Method), "difference"
	if m.Kind.Traits().Share {
		difference = scale.differenceUnit()
	}
	fmt.Fprintf(b, "%-*s %9s %9s %10s %-23s %7s\n", nameWidth, "treatment", "units", strings.TrimSpace(m.Kind.Traits().Heading+" "+m.Currency),
		difference, fmt.Sprintf("%g %% interval", 100*(1-r.Alpha)), "p")
	for _, result := range m.Results {
		shown := result.displayResult(r.Method)
		fmt.Fprintf(b, "%-*s %9s %9s", nameWidth, shorten(shown.Treatment, nameWidth), words.Count(shown.Units), strings.TrimSuffix(scale.Value(shown.Value), " "+m.Currency))
		if c := result.Comparison; c != nil {
			estimate, within := formatEffectCells(*shown.Difference, scale.formatNumber)
			fmt.Fprintf(b, " %10s %-23s %7s", estimate, within, pValue(shown.P))
			if lifts := (Scale{Relative: true}); c.Withheld == "" {
				estimate, within = formatEffectCells(lifts.Effect(*shown.Difference, *shown.Lift), lifts.Change)
				fmt.Fprintf(b, "\n%*s %10s %s", nameWidth+20, "lift", estimate, within)
			}
			if c.Likely.Defined {
				fmt.Fprintf(b, "\n%*s %10s", nameWidth+20, "likely better", Likelihood(c.Likely))
			}
		}
		b.WriteByte('\n')
	}
	m.writeSteps(b)
	for _, note := range r.Notes(m) {
		writeParagraph(b, "  ", note)
	}
}

// formatEffectCells formats the estimate and the interval of an effect as two table cells.
func formatEffectCells(e figure.Effect, show func(float64) string) (estimate, within string) {
	estimate, within = undefined, undefined
	if e.Estimate.Defined {
		estimate = show(e.Estimate.Value)
	}
	if e.Interval.Defined {
		within = "[" + show(e.Interval.Low) + ", " + show(e.Interval.High) + "]"
	}
	return estimate, within
}

// writeParagraph breaks text into lines of at most 80 columns.
func writeParagraph(b *strings.Builder, indent, text string) {
	const width = 80
	line := ""
	for word := range strings.FieldsSeq(text) {
		if line != "" && utf8.RuneCountInString(indent+line+" "+word) > width {
			fmt.Fprintf(b, "%s%s\n", indent, line)
			line = ""
		}
		line = strings.TrimPrefix(line+" "+word, " ")
	}
	if line != "" {
		fmt.Fprintf(b, "%s%s\n", indent, line)
	}
}

// shorten cuts s to width characters.
func shorten(s string, width int) string {
	if utf8.RuneCountInString(s) <= width {
		return s
	}
	return string([]rune(s)[:width-1]) + "…"
}

const undefined = "-"

func formatNumber(n figure.Number, digits int) string {
	if !n.Defined {
		return undefined
	}
	return words.Compact(n.Value, digits)
}

func percent(n figure.Number) string {
	if !n.Defined {
		return undefined
	}
	return words.Percent(n.Value)
}

func pValue(n figure.Number) string {
	if !n.Defined {
		return undefined
	}
	return words.PValue(n.Value)
}
