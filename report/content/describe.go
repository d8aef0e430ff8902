package content

import (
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
func (m Metric) writeSteps(b *strings.Builder, results []Result) {
	if m.DefinedAs == nil || m.DefinedAs.Steps == nil {
		return
	}
	for i, step := range append(slices.Clone(*m.DefinedAs.Steps), m.Event) {
		var of []string
		for _, r := range results {
			if i < len(r.Steps) {
				of = append(of, words.Count(r.Steps[i])+" of "+r.Treatment)
			}
		}
		writeParagraph(b, "  ", step+": "+strings.Join(of, ", "))
	}
}

// writeCapped says how many units of each treatment the cap has cut.
func (m Metric) writeCapped(b *strings.Builder, results []Result) {
	if m.Cap == nil {
		return
	}
	var of []string
	for _, r := range results {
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
		at = words.Money(int64(math.Round(*m.Cap)), m.Currency)
	}
	writeParagraph(b, "  ", "units capped at "+at+": "+strings.Join(of, ", "))
}

// exact prints what people wrote as they did, but for the groups of digits.
func exact(v float64) string {
	if v == math.Trunc(v) && math.Abs(v) < 1e15 {
		return words.Count(int64(v))
	}
	return strconv.FormatFloat(v, 'g', -1, 64)
}
