package content

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// factorNotes says what each factor does, and what several do together.
func (m Metric) factorNotes() (notes []string) {
	scale := Scale{Kind: m.Kind, Currency: m.Currency}
	for _, f := range m.Factors {
		name := strings.Join(f.Factors, " with ")
		for _, c := range f.Contrasts {
			levels := make([]string, len(c.Levels))
			for i, level := range c.Levels {
				levels[i] = levelText(level)
			}
			notes = append(notes, fmt.Sprintf("%s %s: %s (p %s)", name, strings.Join(levels, ", "), scale.size(c.Difference, c.Difference), pValue(c.P)))
		}
	}
	return notes
}

func levelText(v experiment.Value) string { return fmt.Sprint(v.Any()) }

// writeDiffering names the effects that are not the same in all segments.
func (r Report) writeDiffering(b *strings.Builder) {
	if len(r.Differing) == 0 {
		return
	}
	b.WriteByte('\n')
	for _, d := range r.Differing {
		text := "no sign that it differs between segments"
		if d.P.Defined && d.P.Value < r.Alpha {
			text = "differs between segments"
		}
		writeParagraph(b, "", fmt.Sprintf("%s of %s %s (p %s)", d.Metric, d.Treatment, text, pValue(d.P)))
	}
}

// writeDays shows whether an effect lasts: a line for each day after the exposure.
func (r Report) writeDays(b *strings.Builder) {
	if len(r.Days) == 0 {
		return
	}
	for i, m := range r.Days[0].Metrics {
		if whole := slices.IndexFunc(r.Metrics, func(o Metric) bool { return o.Metric == m.Metric }); whole >= 0 {
			m.Currency = r.Metrics[whole].Currency // a day may have sold most in another one
		}
		in := ""
		if m.Currency != "" {
			in = " in " + m.Currency
		}
		fmt.Fprintf(b, "\n%s%s, by days since the exposure\n", m.Metric, in)
		for _, day := range r.Days {
			fmt.Fprintf(b, "%5d", day.Day)
			for _, result := range day.Metrics[i].In(m.Currency).Results {
				told := result.told(r.Method)
				fmt.Fprintf(b, "  %s %s", shorten(result.Treatment, nameWidth), m.Scale(r.Method).Value(told.Value))
				if told.Lift != nil && told.Lift.Estimate.Defined {
					fmt.Fprintf(b, " (%s)", Scale{Relative: true}.Change(told.Lift.Estimate.Value))
				}
			}
			b.WriteByte('\n')
		}
	}
}
