package content

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// OutlierAdvice says what to do about events whose numbers are out of range.
const OutlierAdvice = "list these events with xpd outliers, and add --void to remove them from all results"

// Warn returns the data quality warnings that a reader should know before trusting the answer.
func Warn(r Report) []string {
	out := r.RemovedEventWarnings()
	if r.VerdictChange != nil {
		out = slices.Insert(out, 0, r.VerdictChange.warning())
	}
	if r.SRM.EarlierDay != "" && !r.SRM.Mismatch {
		out = append(out, r.SRM.DescribeEarlierDay())
	}
	out = slices.Concat(out, r.GoalChange.warnings(), r.uncountedEventWarnings(), r.currencyWarnings())
	var unsigned, outOfRange []string
	for _, m := range r.Metrics {
		out, unsigned = append(out, m.warnings()...), append(unsigned, m.unsignedParts()...)
		if n := m.LeftOut.OutOfRange; n > 0 {
			outOfRange = append(outOfRange, m.Metric+" excludes "+words.CountNoun(n, "event")+" with out-of-range numbers")
		}
	}
	out = append(out, r.dilutionWarnings()...)
	if unsigned != nil {
		out = append(out, fmt.Sprintf("Browsers without a signed user token sent %s. Any visitor can forge such events for any user. "+
			"Sign the unit IDs in your application, or set skip_unsigned in the metric.", strings.Join(unsigned, ", ")))
	}
	if outOfRange != nil {
		out = append(out, strings.Join(outOfRange, ", ")+": "+OutlierAdvice+".")
	}
	if r.LeftOut.IsUneven {
		out = append(out, "Some groups lose a much larger share of their units than others, because units that were seen in two treatments are excluded. "+
			"This happens with uneven weights if users have several devices. For a valid result, use xpd report --conflicting, which counts "+
			"those units in their first treatment.")
	}
	if n := r.LeftOut.Overridden; n > r.Exposed() {
		out = append(out, fmt.Sprintf("Most units (%s) were shown the parameter value of another experiment and are excluded. Put both experiments in one layer. "+
			"If the other experiment is reverted, it holds these units until you remove its position from the flag. "+
			"If your application uses the two values separately, give the parameters different names, and include the units with --conflicting.", words.Count(n)))
	}
	if m := r.firstGoal(); m != nil && r.StoppedAt != nil && r.DateRange.To.IsZero() && 2*m.LeftOut.OpenWindow > r.Exposed() {
		out = append(out, fmt.Sprintf("The run stopped before the metric window of %s had closed for most units (%s), so those units are excluded. "+
			"To count their outcomes after the stop, use xpd report --after-stop with the length of the window.", m.Metric, words.Count(m.LeftOut.OpenWindow)))
	}
	if len(r.IgnoredMetrics) > 0 {
		out = append(out, "The report ignores these metrics, which were added or changed after the run's events were archived: "+
			strings.Join(r.IgnoredMetrics, ", ")+". To compute them, restore the events with xpd import archived.")
	}
	if warning := r.Breakdown.Warning(); warning != "" {
		out = append(out, warning)
	}
	return slices.Concat(out, r.Checks.warnings(), r.SourceWarnings)
}

// warnings returns the warnings about the definition of m and about the events that m excludes.
func (m Metric) warnings() (out []string) {
	if m.UnmatchedFilter != "" {
		out = append(out, m.unmatchedFilterWarning())
	}
	if m.DefinedAs != nil && dividesCountByItself(*m.DefinedAs) {
		out = append(out, "The metric "+m.Metric+" is always 1, because its filter also applies to its denominator. To divide by all events, set per_filter to true.")
	}
	if m.UnevenValues {
		out = append(out, "The share of the events without a value in "+m.Metric+" depends on the treatment, which can look like an effect. "+
			"Check whether a treatment omits the value, or sends it as text such as 1,200.")
	}
	if m.LacksSessions {
		out = append(out, "Many units of "+m.Metric+" have no counted session, because a session that began before the exposure does not count. "+
			"The ratio is then too high, and can favor the treatment with fewer visits. Use a metric per unit, or send the exposure at the start of the visit.")
	}
	return append(out, m.capWarnings()...)
}

// capWarnings returns a warning if the cap of m limits over a third of the units that have a value, in any currency. Such a cap does not
// remove outliers, but hides most differences between the values.
func (m Metric) capWarnings() []string {
	const minCapped = 10
	for i, in := range m.Currencies() {
		var capped, valued int64
		for _, r := range in.Results {
			capped, valued = capped+r.Capped, valued+r.Converted
		}
		if capped < minCapped || 3*capped <= valued {
			continue
		}
		name, advice := m.Metric, "Raise or remove the cap."
		if i > 0 {
			name += " in " + in.Currency
		}
		if m.DefinedAs != nil && m.DefinedAs.CapQuantile != 0 {
			advice = "Raise or remove cap_quantile."
		} else if len(m.Others) > 0 {
			advice = "A fixed cap is the same number of minor units in every currency, so use cap_quantile instead."
		}
		return []string{fmt.Sprintf("The cap of %s limits %s of the %s units that have a value, so the metric hides most differences between their values. %s",
			name, words.Count(capped), words.Count(valued), advice)}
	}
	return nil
}

// dividesCountByItself reports whether m is a filtered count of events whose denominator has the same events and the same filter.
func dividesCountByItself(m experiment.Metric) bool {
	traits := m.Kind.Traits()
	countsAllEvents, isFiltered := traits.Counts && traits.Distinct == 0, m.Filter != "" || m.Where != nil
	return countsAllEvents && isFiltered && m.Per == m.Event && m.PerFilter == ""
}

func (m Metric) unmatchedFilterWarning() string {
	if d := m.DefinedAs; d != nil && d.Property != "" && d.Where == nil && len(d.Filters()) == 0 {
		return "The metric " + m.Metric + " has no values to count. " + m.UnmatchedFilter
	}
	return "The filter of " + m.Metric + " matches no event. " + m.UnmatchedFilter
}

// unsignedParts returns phrases for how much of m came from browser clients without a signed user token: an exact share
// for the main currency, and one phrase for all other currencies.
func (m Metric) unsignedParts() (parts []string) {
	if u := m.Unsigned; u != nil {
		text := words.Percent(u.Share) + " of " + m.Metric
		if m.Currency != "" && u.Amount != 0 {
			text += " in " + m.Currency + " (" + words.Money(u.Amount, m.Currency) + ")"
		}
		parts = append(parts, text)
	}
	others := 0
	for _, in := range m.Others {
		if in.Unsigned != nil {
			others++
		}
	}
	if others > 0 {
		parts = append(parts, "some of "+m.Metric+" in "+moreCurrencies(others))
	}
	return parts
}

// RemovedEventWarnings describes Missing and MissingHistory.
func (r Report) RemovedEventWarnings() []string {
	warnings := r.Missing.Warnings()
	if r.MissingHistory != nil {
		warnings = append(warnings, "The adjustment for behavior before exposure lacks some events, so the effects can differ from the run's final result: "+
			r.MissingHistory.Describe()+".")
	}
	return warnings
}

// uncountedEventWarnings describes the events that the metrics cannot use, or may count in another way than intended.
func (r Report) uncountedEventWarnings() []string {
	warnings := r.LateHistory.warnings(r.Checks.hasPreExposureBias())
	for _, c := range r.IgnoredCorrections {
		warnings = append(warnings, c.warning())
	}
	warnings = append(warnings, r.doubtfulConditionWarnings()...)
	for _, o := range r.OtherUnitTypes {
		warnings = append(warnings, o.warning())
	}
	if r.LookalikeIDs != nil {
		warnings = append(warnings, r.LookalikeIDs.warning())
	}
	return slices.Concat(warnings, r.MiscountedEventWarnings(), r.scopeWarnings())
}

// MiscountedEventWarnings describes SuspectedDuplicates, StrayRefunds and OrderProblems.
func (r Report) MiscountedEventWarnings() (warnings []string) {
	for _, d := range r.SuspectedDuplicates {
		warnings = append(warnings, d.warnings()...)
	}
	return append(warnings, r.orderWarnings()...)
}
