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

// nameWidth is the room for the name of a treatment in 80 columns.
const nameWidth = 17

const minute = "2006-01-02 15:04 UTC"

// WriteText prints the report in lines of at most 80 columns.
func (r Report) WriteText(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n", cmp.Or(r.Experiment, "all experiments in "+r.Domain))
	writeParagraph(&b, "", r.Answer)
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
	if r.MovedOut {
		writeParagraph(&b, "", "Its events were moved out of the database: this is what they had come to.")
	}
	b.WriteByte('\n')
	fmt.Fprintf(&b, "%-*s %9s %11s %11s\n", nameWidth+10, "treatment", "weight", "assigned", "exposed")
	for _, t := range r.Treatments {
		name := shorten(t.Treatment, nameWidth)
		if t.Control {
			name += " (control)"
		}
		fmt.Fprintf(&b, "%-*s %9s %11s %11s\n", nameWidth+10, name, words.Count(int64(t.Weight)), words.Count(t.Assigned), words.Count(t.Exposed))
	}
	r.writeLeftOut(&b)
	r.writeEdits(&b)
	b.WriteString(r.SRM.text())
	r.Method.write(&b)
	for _, m := range r.Metrics {
		m.write(&b, r.Method, 100*(1-r.Alpha))
		r.writeEventsLeftOut(&b, m.LeftOut)
	}
	r.writeDiffering(&b)
	r.writeDays(&b)
	for _, s := range r.Segments {
		s.write(&b, r.Method, 100*(1-r.Alpha))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

func (r Report) writeTimes(b *strings.Builder) {
	begin, end := fmt.Sprintf("run %d, %s, started ", r.Run, r.State), ", stopped "
	if r.Domain != "" {
		begin, end = "units seen from ", " to "
	}
	b.WriteString(begin + r.StartedAt.UTC().Format(minute))
	if r.StoppedAt != nil {
		b.WriteString(end + r.StoppedAt.UTC().Format(minute))
	}
}

func (s Segment) write(b *strings.Builder, by Method, confidence float64) {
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
		m.writeResults(b, m.Results, by, confidence)
	}
}

func (s SRM) text() string {
	text := "split: " + splitText(s.ChiSquare, s.Mismatch) + "\n"
	if s.Exposed.P.Defined {
		text += "split of exposed units: " + splitText(s.Exposed, s.Mismatch) + "\n"
	}
	if s.Mismatch {
		text += "The units are not split as the weights say: do not trust what follows.\n"
	}
	return text
}

func splitText(c figure.ChiSquare, mismatch bool) string {
	test := fmt.Sprintf("(chi-square %s, df %d, p %s)", number(c.Statistic, 4), c.DF, pValue(c.P))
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

func (m Method) write(b *strings.Builder) {
	if m.Correction == "" { // of a server that did not tell
		return
	}
	text := "Intervals and p-values hold whenever you look."
	if m.FixedHorizon {
		text = "Intervals and p-values hold once, when the run is over."
	}
	if m.Comparisons > 1 {
		text += fmt.Sprintf(" What is better or worse is corrected for %d comparisons.", m.Comparisons)
	}
	writeParagraph(b, "", text)
}

func (m Metric) write(b *strings.Builder, by Method, confidence float64) {
	fmt.Fprintf(b, "\n%s\n", m.Metric)
	writeParagraph(b, "  ", m.describe())
	if m.LowerIsBetter {
		b.WriteString("  lower is better\n")
	}
	if m.Problem != "" {
		writeParagraph(b, "  ", "no result: "+m.Problem)
		return
	}
	m.writeResults(b, m.Results, by, confidence)
	m.writeFactors(b)
	shown, rest := m.ShownCurrencies()
	for _, other := range shown {
		fmt.Fprintf(b, "  the same in %s\n", other.Currency)
		m.Currency, m.Cap = other.Currency, other.Cap
		m.writeResults(b, other.Results, by, confidence)
	}
	writeParagraph(b, "  ", rest)
}

func (m Metric) writeResults(b *strings.Builder, results []Result, by Method, confidence float64) {
	fmt.Fprintf(b, "%-*s %9s %9s %10s %-23s %7s\n", nameWidth, "treatment", "units", strings.TrimSpace(m.Kind.Traits().Heading+" "+m.Currency),
		"difference", fmt.Sprintf("%g %% interval", confidence), "p")
	for _, r := range results {
		fmt.Fprintf(b, "%-*s %9s %9s", nameWidth, shorten(r.Treatment, nameWidth), words.Count(r.Units), m.figure(r.Value, 6))
		if c := r.Comparison; c != nil {
			effect, lift, p := c.Shown(by)
			fmt.Fprintf(b, " %10s %-23s %7s\n", m.figure(effect.Estimate, 4), m.between(effect.Interval), pValue(p))
			fmt.Fprintf(b, "%*s %10s %s", nameWidth+20, "lift", percent(lift.Estimate), interval(lift.Interval, 100, " %"))
		}
		b.WriteByte('\n')
	}
	m.writeSteps(b, results)
	m.writeCapped(b, results)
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

func number(n figure.Number, digits int) string {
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

// interval prints i with its ends multiplied by scale.
func interval(i figure.Interval, scale float64, unit string) string {
	if !i.Defined {
		return undefined
	}
	return "[" + words.Compact(scale*i.Low, 3) + unit + ", " + words.Compact(scale*i.High, 3) + unit + "]"
}

func pValue(n figure.Number) string {
	if !n.Defined {
		return undefined
	}
	return words.PValue(n.Value)
}
