package content

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// describe says what the values of a metric are.
func (m Metric) describe() string {
	kind := m.Kind.Traits()
	text := kind.What
	d := m.DefinedAs
	if d != nil && d.Per != "" {
		text = strings.Replace(text, "per unit", "per "+d.Per, 1)
	}
	if d != nil && d.Quantile != 0 {
		text = exact(d.Quantile) + " " + text
	}
	if m.Currency != "" {
		text += " in " + m.Currency
	}
	text += kind.From + m.Event
	if d != nil {
		text += conditionsText(d.Where) + windowText(*d)
		if d.SkipUnsigned {
			text += ", without unsigned pages"
		}
	}
	return text
}

func conditionsText(where *experiment.Conditions) string {
	if where == nil {
		return ""
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(*where)) {
		parts = append(parts, fmt.Sprintf("%s %v", name, (*where)[name].Any()))
	}
	return " with " + strings.Join(parts, ", ")
}

func windowText(d experiment.Metric) string {
	text := ""
	if w := d.Window; w != nil {
		text = fmt.Sprintf(", within %s h", exact(w.ToHours))
		if w.FromHours > 0 {
			text = fmt.Sprintf(", from %s to %s h", exact(w.FromHours), exact(w.ToHours))
		}
		if d.Kind.Traits().Steps {
			text += " of the first step"
		} else {
			text += " after the exposure"
		}
	}
	if d.BaselineDays > 0 {
		text += fmt.Sprintf(", adjusted for the %d days before it", d.BaselineDays)
	}
	return text
}

// writeSteps says how many units of each treatment took the steps of a funnel.
func (m Metric) writeSteps(b *strings.Builder) {
	if m.DefinedAs == nil || m.DefinedAs.Steps == nil {
		return
	}
	for i, step := range append(slices.Clone(*m.DefinedAs.Steps), m.Event) {
		var of []string
		for _, r := range m.Results {
			if i < len(r.Steps) {
				of = append(of, words.Count(r.Steps[i])+" of "+r.Treatment)
			}
		}
		writeParagraph(b, "  ", step+": "+strings.Join(of, ", "))
	}
}

// Caption says on a page what m measures, of units that are called so.
func (m Metric) Caption(unit string) string {
	text, per, where := m.Kind.Traits().Caption, unit, ""
	if d := m.DefinedAs; d != nil {
		per, where = cmp.Or(d.Per, unit), conditionsText(d.Where)
		if d.SkipUnsigned {
			where += " (without unsigned pages)"
		}
		if d.Quantile != 0 {
			text = exact(d.Quantile) + " " + strings.ToLower(text[:1]) + text[1:]
		}
		text += windowText(*d)
	}
	if m.Currency != "" {
		text += ", in " + m.Currency
	}
	return strings.NewReplacer(
		"{units}", words.Plural(unit), "{event}", m.Event, "{events}", words.Plural(m.Event), "{per}", per, "{where}", where,
	).Replace(text)
}

// Notes returns what a reader must know to make sense of the figures of m, a line each.
func (r Report) Notes(m Metric) []string {
	return slices.Concat(m.comparedNotes(), m.cappedNotes(), m.factorNotes(), r.eventsLeftOut(m.LeftOut))
}

// comparedNotes says where an effect is not simply one value less the other.
func (m Metric) comparedNotes() (notes []string) {
	if slices.ContainsFunc(m.Results, func(r Result) bool { return r.Weighted != nil }) {
		notes = append(notes, "the weights have changed: units are compared within periods of equal weights, and values are weighted by these")
	}
	control := slices.IndexFunc(m.Results, func(r Result) bool { return r.Comparison == nil })
	for _, r := range m.Results {
		if c := r.Comparison; c != nil && c.Stratified != nil && c.Stratified.Periods > 0 && control >= 0 && c.Stratified.Control != m.Results[control].Shown() {
			notes = append(notes, fmt.Sprintf("while %s got units, the control came to %s", r.Treatment, m.Scale(Method{}).Value(c.Stratified.Control)))
		}
	}
	if slices.ContainsFunc(m.Comparisons(), func(c *Comparison) bool { return c.Adjusted != nil }) {
		notes = append(notes, "values are as measured; what units did before their exposure is taken out of the differences")
	}
	return notes
}

// cappedNotes says how many units of each treatment the cap has cut.
func (m Metric) cappedNotes() []string {
	if m.Cap == nil {
		return nil
	}
	var of []string
	for _, r := range m.Results {
		if r.Capped > 0 {
			of = append(of, words.Count(r.Capped)+" of "+r.Treatment)
		}
	}
	if len(of) == 0 {
		of = []string{"none"}
	}
	at := exact(*m.Cap)
	if m.DefinedAs != nil && m.DefinedAs.CapQuantile != 0 {
		at = words.Compact(*m.Cap, 6)
	}
	if m.Currency != "" {
		at = words.RoundedMoney(*m.Cap, m.Currency)
	}
	if m.DefinedAs != nil && m.DefinedAs.Per != "" {
		at += " per " + m.DefinedAs.Per
	}
	return []string{"units capped at " + at + ": " + strings.Join(of, ", ")}
}

// exact prints what people wrote as they did, but for the groups of digits.
func exact(v float64) string {
	if v == math.Trunc(v) && math.Abs(v) < 1e15 {
		return words.Count(int64(v))
	}
	return strconv.FormatFloat(v, 'g', -1, 64)
}
