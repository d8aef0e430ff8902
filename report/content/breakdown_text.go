package content

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// factorNotes returns a note for each contrast of the main effects and interactions of a factorial experiment.
func (m Metric) factorNotes() (notes []string) {
	if m.FactorsUntestable != "" && m.Problem == "" {
		notes = append(notes, "no verdict for the factors: "+m.FactorsUntestable)
	}
	scale := Scale{Kind: m.Kind, Currency: m.Currency}
	for _, f := range m.Factors {
		name := strings.Join(f.Factors, " with ")
		for _, c := range f.Contrasts {
			levels := make([]string, len(c.Levels))
			for i, level := range c.Levels {
				levels[i] = levelText(level)
			}
			notes = append(notes, fmt.Sprintf("%s %s: %s (%s)", name, strings.Join(levels, ", "), scale.formatEffect(c.Difference, c.Difference), pValueText(c.P)))
		}
	}
	return notes
}

func levelText(v experiment.Value) string { return fmt.Sprint(v.Any()) }

// writeHeterogeneity writes, for each effect, whether it differs between segments.
func (r Report) writeHeterogeneity(b *strings.Builder) {
	if len(r.Differing) == 0 {
		return
	}
	b.WriteByte('\n')
	for _, d := range r.Differing {
		subject := fmt.Sprintf("the effect of %s on %s", d.Treatment, d.Metric)
		text := subject + " does not differ significantly between segments (" + pValueText(d.P) + ")"
		switch {
		case !d.P.Defined:
			text = "no verdict on whether " + subject + " differs between segments: " + cmp.Or(d.Untestable, Waiting.Label())
		case d.P.Value < r.Alpha:
			text = subject + " differs significantly between segments (" + pValueText(d.P) + ")"
		}
		writeParagraph(b, "", text)
	}
}

// writeDays writes the results for each day after exposure, which show whether an effect lasts.
func (r Report) writeDays(b *strings.Builder) {
	if len(r.Days) == 0 {
		return
	}
	for i, m := range r.Days[0].Metrics {
		var notes []string
		if overall := slices.IndexFunc(r.Metrics, func(o Metric) bool { return o.Metric == m.Metric }); overall >= 0 {
			m.Currency = r.Metrics[overall].Currency // a single day's main currency may differ from the run's
			notes = r.Metrics[overall].DayNotes()
		}
		currencySuffix := ""
		if m.Currency != "" {
			currencySuffix = " in " + m.Currency
		}
		fmt.Fprintf(b, "\n%s%s, by days since the exposure (day 1 is the first 24 hours)\n", m.Metric, currencySuffix)
		for _, day := range r.Days {
			fmt.Fprintf(b, "%5d", day.Day+1)
			for _, result := range day.Metrics[i].In(m.Currency).Results {
				shown := result.displayResult(r.Method)
				fmt.Fprintf(b, "  %s %s", shorten(result.Treatment, nameWidth), m.Scale(r.Method).Value(shown.Value))
				if shown.Lift != nil && shown.Lift.Estimate.Defined {
					fmt.Fprintf(b, " (%s)", Scale{Relative: true}.Change(shown.Lift.Estimate.Value))
				}
			}
			b.WriteByte('\n')
		}
		for _, note := range notes {
			writeParagraph(b, "", note)
		}
	}
}

// DayNotes says how the results of m for single days differ from the result of the run.
func (m Metric) DayNotes() (notes []string) {
	if m.isAdjusted() || m.DefinedAs != nil && m.DefinedAs.BaselineDays > 0 {
		notes = append(notes, "the results of single days are not adjusted for behavior before exposure (CUPED)")
	}
	return notes
}
