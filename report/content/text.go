package content

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"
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
	if !r.DateRange.IsZero() {
		writeParagraph(&b, "", r.DateRange.Describe("units", func(t time.Time) string { return t.UTC().Format(secondLayout) }))
	}
	if r.AsOf != nil {
		writeParagraph(&b, "", "The report shows what was known at "+r.AsOf.UTC().Format(secondLayout)+".")
	}
	if p := r.Method.Plan; p != nil {
		writeParagraph(&b, "", p.Text())
	}
	if r.Watermark.Before(r.GeneratedAt) && !r.Watermark.IsZero() && !r.MovedOut {
		text := "Data as of " + r.Watermark.UTC().Format(secondLayout) + ". Data that arrived later are not in these results."
		if lag := r.GeneratedAt.Sub(r.Watermark); lag >= time.Minute {
			text += " The results are " + words.Elapsed(lag) + " behind."
		}
		writeParagraph(&b, "", text)
	}
	if !r.NewerDataAt.IsZero() {
		writeParagraph(&b, "", DescribeNewerData(r.NewerDataAt)+" A refresh is due; use --recompute to wait for current results.")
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
		writeParagraph(&b, "", "The run's events were archived or deleted. The report shows the final result from before their removal.")
	}
	b.WriteByte('\n')
	fmt.Fprintf(&b, "%-*s %9s %11s %11s %10s\n", nameWidth+10, "treatment", "weight", "assigned", "exposed", "expected")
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
	r.writeKillSwitches(&b)
	r.SRM.write(&b)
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

// writeTimes writes the start and the stop of the run, or the time range of a holdout report, without a final newline.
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

// write writes the results of the sample ratio mismatch check for the assigned and the exposed units.
func (s SRM) write(b *strings.Builder) {
	if s.EarlierDay != "" && s.Mismatch {
		writeParagraph(b, "", "sample ratio mismatch (SRM) check: FAILED")
		writeParagraph(b, "", s.DescribeEarlierDay()+" Do not trust the results below.")
		return
	}
	writeParagraph(b, "", "sample ratio mismatch (SRM) check: "+srmText(s.ChiSquare, s.Mismatch))
	if s.Exposed.P.Defined {
		writeParagraph(b, "", "SRM check of exposed units: "+srmText(s.Exposed, s.Mismatch))
	}
	if s.Mismatch {
		writeParagraph(b, "", "The group sizes do not match the weights. Do not trust the results below.")
	}
}

// DescribeEarlierDay explains a mismatch that the totals no longer show. It returns "" if there was none.
func (s SRM) DescribeEarlierDay() string {
	text := "The group sizes did not match the weights at the end of " + s.EarlierDay + " (UTC). "
	switch {
	case s.EarlierDay == "":
		return ""
	case s.Mismatch:
		return text + "The totals match the weights only because a later imbalance offsets that one, so the treatments have units from different periods."
	}
	return text + "Later units have diluted that sample ratio mismatch (SRM), but it can still bias the results. Compare a date range that starts after the mismatch."
}

// srmText describes one chi-square test of the group sizes. mismatch is the verdict of the always-valid test, which
// allows for repeated checks and therefore needs stronger evidence than c alone.
func srmText(c figure.ChiSquare, mismatch bool) string {
	test := fmt.Sprintf("(chi-square %s, df %d, %s)", formatNumber(c.Statistic, 4), c.DF, pValueText(c.P))
	switch {
	case c.Mismatch() && mismatch:
		return "FAILED " + test
	case c.Mismatch():
		return "passed, because repeated checks can show this imbalance by chance " + test
	case !c.P.Defined:
		return "nothing to check"
	}
	return "passed " + test
}

// Text explains when the method's confidence intervals and p-values are valid.
func (m Method) Text() string {
	if m.Correction == "" { // the server did not report its method
		return ""
	}
	text := "Confidence intervals and p-values come from an always-valid sequential test, so you can check them at any time."
	if m.FixedHorizon {
		text = "Confidence intervals and p-values come from a fixed-horizon test, so they are valid only once, after the run stops."
	}
	if m.Plan != nil {
		text = "Confidence intervals and p-values of goals come from a group sequential test. All other metrics use an always-valid sequential test."
	}
	if m.Comparisons > 1 {
		text += fmt.Sprintf(" The results of goals are corrected for %d comparisons.", m.Comparisons)
	}
	return text + " The chance to beat control is not corrected for peeking or for multiple comparisons."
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
	shown, note := m.ShownCurrencies()
	for _, other := range shown {
		fmt.Fprintf(b, "  results in %s\n", other.Currency)
		r.writeResults(b, m.withCurrency(other))
	}
	writeParagraph(b, "  ", note)
}

// writeResults writes the results table of a metric. Units of measurement are in the heading, because the cells are too
// narrow for them.
func (r Report) writeResults(b *strings.Builder, m Metric) {
	scale, difference := m.Scale(r.Method), "difference"
	if m.Kind.Traits().Share {
		difference = scale.differenceUnit()
	}
	// The heading of the interval is wider than its column, and extends into the right-aligned column of the p-value.
	fmt.Fprintf(b, "%-*s %9s %9s %10s %-29s p\n", nameWidth, "treatment", "units", strings.TrimSpace(m.Kind.Traits().Heading+" "+m.Currency),
		difference, words.ConfidenceInterval(r.Alpha))
	for _, result := range m.Results {
		shown := result.displayResult(r.Method)
		fmt.Fprintf(b, "%-*s %9s %9s", nameWidth, shorten(shown.Treatment, nameWidth), words.Count(shown.Units), strings.TrimSuffix(scale.Value(shown.Value), " "+m.Currency))
		if c := result.Comparison; c != nil {
			estimate, interval := formatEffectCells(*shown.Difference, scale.formatNumber)
			fmt.Fprintf(b, " %10s %-23s %7s", estimate, interval, pValue(shown.P))
			if lifts := (Scale{Relative: true}); c.Withheld == "" {
				estimate, interval = formatEffectCells(lifts.Effect(*shown.Difference, *shown.Lift), lifts.Change)
				fmt.Fprintf(b, "\n%*s %10s %s", nameWidth+20, "lift", estimate, interval)
			}
			if c.Likely.Defined {
				fmt.Fprintf(b, "\n%*s %10s", nameWidth+20, "chance to beat control", Likelihood(c.Likely))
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
func formatEffectCells(e figure.Effect, format func(float64) string) (estimate, interval string) {
	estimate, interval = undefined, undefined
	if e.Estimate.Defined {
		estimate = format(e.Estimate.Value)
	}
	if e.Interval.Defined {
		interval = "[" + format(e.Interval.Low) + ", " + format(e.Interval.High) + "]"
	}
	return estimate, interval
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

// undefined is displayed for a number that the data do not determine.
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

// pValueText formats a p-value for use in a sentence, such as "p = 0.0312" or "p < 0.0001".
func pValueText(n figure.Number) string {
	if !n.Defined {
		return "no p-value"
	}
	text := words.PValue(n.Value)
	if bound, ok := strings.CutPrefix(text, "<"); ok {
		return "p < " + bound
	}
	return "p = " + text
}
