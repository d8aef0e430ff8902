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
	"github.com/xpd-platform/xpd/internal/property"
	"github.com/xpd-platform/xpd/internal/words"
)

// describe returns a description of what the metric measures, for the text report.
func (m Metric) describe() string {
	kind := m.Kind.Traits()
	text := kind.What
	d := m.DefinedAs
	if d != nil && d.Per != "" {
		text = strings.Replace(text, "per unit", "per "+d.Per, 1)
	}
	if d != nil && d.Quantile != 0 {
		text = formatExact(d.Quantile) + " " + text
	}
	if m.Currency != "" {
		text += " in " + m.Currency
	}
	text += kind.From + m.Event
	if d != nil {
		if d.Property != "" {
			text += " (property " + d.Property + ")"
		}
		text += eventFilterText(*d) + otherFiltersText(*d) + windowText(*d)
		if d.SkipUnsigned {
			text += ", excluding unsigned browser events"
		}
	}
	return text
}

// eventFilterText returns the clauses that describe which events of its own type a metric counts.
func eventFilterText(d experiment.Metric) string {
	if d.Filter == "" {
		return conditionsText(d.Where)
	}
	return conditionsText(d.Where) + " where " + strings.Join(strings.Fields(d.Filter), " ")
}

// otherFiltersText returns the clauses that describe the filters of a ratio's denominator and of a funnel's steps.
func otherFiltersText(d experiment.Metric) (text string) {
	if isFiltered := d.Filter != "" || d.Where != nil; isFiltered && d.Per != "" && d.Per != d.Event && d.PerFilter == "" {
		text = ", without any " + d.Per + " whose properties contradict that filter"
	}
	d.Filter = ""
	for _, f := range d.Filters() {
		if rule := strings.Join(strings.Fields(f.Rule), " "); rule == "true" {
			text += ", with every " + f.Event
		} else {
			text += ", with only " + f.Event + " where " + rule
		}
	}
	return text
}

// conditionsText returns a clause with the properties that a metric's events must have, or "" if where is nil.
func conditionsText(where *experiment.Conditions) string {
	if where == nil {
		return ""
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(*where)) {
		parts = append(parts, name+" "+property.Format((*where)[name].Any()))
	}
	return " with " + strings.Join(parts, ", ")
}

// windowText returns the clauses that describe the time window and the CUPED period of a metric, or "" if it has neither.
func windowText(d experiment.Metric) string {
	text := ""
	if w := d.Window; w != nil {
		text = fmt.Sprintf(", within %s h", formatExact(w.ToHours))
		if w.FromHours > 0 {
			text = fmt.Sprintf(", from %s to %s h", formatExact(w.FromHours), formatExact(w.ToHours))
		}
		if d.Kind.Traits().Steps {
			text += " of the first step"
		} else {
			text += " after the exposure"
		}
	}
	if d.BaselineDays > 0 {
		text += fmt.Sprintf(", CUPED-adjusted for the %d days before exposure", d.BaselineDays)
	}
	return text
}

// writeSteps writes how many units of each treatment reached each step of a funnel.
func (m Metric) writeSteps(b *strings.Builder) {
	if m.DefinedAs == nil || m.DefinedAs.Steps == nil {
		return
	}
	for i, step := range append(slices.Clone(*m.DefinedAs.Steps), m.Event) {
		var counts []string
		for _, r := range m.Results {
			if i < len(r.Steps) {
				counts = append(counts, words.Count(r.Steps[i])+" in "+r.Treatment)
			}
		}
		writeParagraph(b, "  ", step+": "+strings.Join(counts, ", "))
	}
}

// Caption returns a description of what m measures, for the console. unit is the noun for a unit, such as "user".
func (m Metric) Caption(unit string) string {
	text, per, where, value, values, others := m.Kind.Traits().Caption, unit, "", "Value", "values", ""
	if d := m.DefinedAs; d != nil {
		per, where, others = cmp.Or(d.Per, unit), eventFilterText(*d), otherFiltersText(*d)
		if d.Property != "" {
			value, values = "Sum of the property "+d.Property, d.Property+" values"
		}
		if d.SkipUnsigned {
			where += " (excluding unsigned browser events)"
		}
		if d.Quantile != 0 {
			text = formatExact(d.Quantile) + " " + strings.ToLower(text[:1]) + text[1:]
		}
		text += "{others}" + windowText(*d)
	}
	if m.Currency != "" {
		text += ", in " + m.Currency
	}
	return strings.NewReplacer(
		"a {event}", withArticle(m.Event), "{units}", words.Plural(unit), "{event}", m.Event, "{events}", words.Plural(m.Event), "{per}", per, "{where}", where,
		"{Value}", value, "{values}", values, "{others}", others,
	).Replace(text)
}

// Notes returns the notes that a reader needs to interpret the results of m, one line each.
func (r Report) Notes(m Metric) []string {
	return slices.Concat(m.untestableNotes(), m.comparisonNotes(), m.headToHeadNotes(), r.earlierNotes(m), m.cappedNotes(), m.factorNotes(), r.excludedEventLines(m.LeftOut))
}

// untestableNotes returns a note for each reason why the data allow no test of some treatments.
func (m Metric) untestableNotes() (notes []string) {
	var reasons []string
	treatments := map[string][]string{} // by reason
	for _, r := range m.Results {
		if c := r.Comparison; c != nil && c.Untestable != "" && c.Earlier == nil && m.Problem == "" {
			if treatments[c.Untestable] == nil {
				reasons = append(reasons, c.Untestable)
			}
			treatments[c.Untestable] = append(treatments[c.Untestable], r.Treatment)
		}
	}
	for _, reason := range reasons {
		notes = append(notes, "no verdict for "+strings.Join(treatments[reason], ", ")+": "+reason)
	}
	return notes
}

// comparisonNotes returns notes for effects that are not the plain difference of the displayed values, because of
// changed weights or CUPED.
func (m Metric) comparisonNotes() (notes []string) {
	if slices.ContainsFunc(m.Results, func(r Result) bool { return r.Weighted != nil }) {
		notes = append(notes, "the treatment weights changed: units are compared within periods of constant weights, and values are weighted averages of the periods")
		if m.Kind.Traits().Steps {
			notes = append(notes, "the funnel's steps are plain counts over all periods, so their shares can differ between treatments without an effect")
		}
	}
	control, general := slices.IndexFunc(m.Results, func(r Result) bool { return r.Comparison == nil }), len(notes)
	for _, r := range m.Results {
		if c := r.Comparison; c != nil && c.Stratified != nil && c.Stratified.Periods > 0 && control >= 0 && c.Stratified.Control != m.Results[control].Shown() {
			notes = append(notes, fmt.Sprintf("while %s was enrolling units, the control's value was %s", r.Treatment, m.Scale(Method{}).Value(c.Stratified.Control)))
		}
	}
	if len(notes) > general {
		notes = append(notes, "the values cover different periods: do not compare them across rows")
	}
	for _, r := range m.Results {
		notes = append(notes, exclusionLines([]exclusion{{r.Unmatched, "units of " + r.Treatment + " that enrolled while there was no group to compare with"}})...)
		if c := r.Comparison; c != nil && c.Stratified != nil {
			notes = append(notes, exclusionLines([]exclusion{{c.Stratified.Omitted, "units of " + r.Treatment + " and the control in periods with too little data"}})...)
		}
	}
	return append(notes, m.adjustmentNotes()...)
}

func (m Metric) isAdjusted() bool {
	return slices.ContainsFunc(m.Comparisons(), func(c *Comparison) bool { return c.Adjusted != nil })
}

// adjustmentNotes says that the effects are adjusted for behavior before exposure, and what the adjustment has saved.
func (m Metric) adjustmentNotes() []string {
	if !m.isAdjusted() {
		return nil
	}
	notes := []string{"the values are unadjusted; the differences and lifts are adjusted for behavior before exposure (CUPED)"}
	var savings, plain []string
	for _, r := range m.Results {
		switch c := r.Comparison; {
		case c == nil || c.Withheld == NotYet:
		case c.Adjusted == nil:
			plain = append(plain, r.Treatment)
		case c.Adjusted.UnitsSaved > 0:
			savings = append(savings, fmt.Sprintf("%s units for %s (%s less variance)", formatRough(float64(c.Adjusted.UnitsSaved)), r.Treatment, percent(c.Adjusted.Reduction)))
		}
	}
	if savings != nil {
		notes = append(notes, "the adjustment has saved about "+strings.Join(savings, ", "))
	}
	if plain != nil {
		notes = append(notes, "too few units for an adjustment: "+strings.Join(plain, ", "))
	}
	if len(m.Factors) > 0 {
		notes = append(notes, "the effects of the factors are not adjusted, so they can differ from the adjusted lifts")
	}
	return notes
}

// headToHeadNotes returns a note for each comparison of the leading treatment with another treatment.
func (m Metric) headToHeadNotes() (notes []string) {
	scale := m.Scale(Method{})
	for _, h := range m.HeadToHead {
		if !h.Value.Defined || !h.Other.Defined {
			notes = append(notes, fmt.Sprintf("%s and %s never enrolled units at the same time, so no test compares them", h.Treatment, h.Against))
			continue
		}
		when := "while both were enrolling units"
		if h.Look > 0 {
			when = fmt.Sprint("at interim analysis ", h.Look)
		}
		notes = append(notes, fmt.Sprintf("%s vs %s, %s: %s vs %s (%s)",
			h.Treatment, h.Against, when, scale.Value(h.Value), scale.Value(h.Other), pValueText(h.P)))
	}
	return notes
}

// earlierNotes returns a note for each verdict that comes from an earlier interim analysis than the displayed results.
func (r Report) earlierNotes(m Metric) (notes []string) {
	for _, result := range m.Results {
		if result.Comparison == nil {
			continue
		}
		if earlier := result.Comparison.earlierVerdictInForce(r.Alpha); earlier != nil {
			notes = append(notes, fmt.Sprintf("the verdict on %s is from interim analysis %d (%s); the table shows later data",
				result.Treatment, earlier.Look, m.Scale(r.Method).formatEffect(earlier.Difference, earlier.Lift)))
		}
	}
	return notes
}

// withArticle puts "a" or "an" before the name of an event.
func withArticle(name string) string {
	lower := strings.TrimPrefix(strings.ToLower(name), "“")
	soundsLikeYou := strings.HasPrefix(lower, "us") || strings.HasPrefix(lower, "uni") || strings.HasPrefix(lower, "ur")
	if strings.IndexAny(lower, "aeiou") == 0 && !soundsLikeYou {
		return "an " + name
	}
	return "a " + name
}

// cappedNotes returns a note on how many units of each treatment were capped (winsorized).
func (m Metric) cappedNotes() []string {
	if m.Cap == nil {
		return nil
	}
	var counts []string
	for _, r := range m.Results {
		if r.Capped > 0 {
			counts = append(counts, words.Count(r.Capped)+" in "+r.Treatment)
		}
	}
	if len(counts) == 0 {
		counts = []string{"none"}
	}
	capText := formatExact(*m.Cap)
	if m.DefinedAs != nil && m.DefinedAs.CapQuantile != 0 {
		capText = words.Compact(*m.Cap, 6)
	}
	if m.Currency != "" {
		capText = words.RoundedMoney(*m.Cap, m.Currency)
	}
	if m.DefinedAs != nil && m.DefinedAs.Per != "" {
		capText += " per " + m.DefinedAs.Per
	}
	return []string{"units capped at " + capText + ": " + strings.Join(counts, ", ")}
}

// formatExact formats a configured number without rounding. Whole numbers get thousands separators.
func formatExact(v float64) string {
	if v == math.Trunc(v) && math.Abs(v) < 1e15 {
		return words.Count(int64(v))
	}
	return strconv.FormatFloat(v, 'g', -1, 64)
}
