package content

import (
	"fmt"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Advise returns a plain-language summary of the power analysis p.
// p.Question is the query, and the Watched fields refer to the always-valid (sequential) test.
func Advise(p Power) string {
	if p.Question.Lift == 0 {
		return p.adviseLift()
	}
	sequential, fixedHorizon := p.Plan.Watched, p.Plan.FixedHorizon
	lift := "a lift of " + percent(fixedHorizon.Lift)
	switch {
	case fixedHorizon.Days == nil:
		return fmt.Sprintf("The experiment would take more than a year: detecting %s needs %s units, and only %s arrive in %s. %s", lift, unitsText(fixedHorizon),
			words.Count(p.longestHorizon().Units), weeksText(p.longestHorizon().Days), p.remedy())
	case sequential.Days == nil:
		return fmt.Sprintf("To detect %s, run the experiment for %s with a fixed-horizon test (fixed_horizon), which is evaluated once, at the end. "+
			"A sequential test would take more than a year.", lift, daysText(*fixedHorizon.Days))
	case *sequential.Days == *fixedHorizon.Days:
		return fmt.Sprintf("To detect %s, run the experiment for %s.", lift, daysText(*fixedHorizon.Days))
	}
	return fmt.Sprintf("To detect %s, run the experiment for up to %s. With the default sequential test, you can check the results at any time "+
		"and stop as soon as they are significant. A fixed-horizon test (fixed_horizon), which is evaluated once, at the end, takes %s.",
		lift, daysText(*sequential.Days), daysText(*fixedHorizon.Days))
}

// adviseLift returns the summary for a query that gives the days and asks for the minimum detectable lift.
func (p Power) adviseLift() string {
	sequential, fixedHorizon := p.Plan.Watched, p.Plan.FixedHorizon
	prefix := "In " + daysText(p.Question.Days)
	switch {
	case !fixedHorizon.Lift.Defined:
		return fmt.Sprintf("%s, no lift is detectable: %s units are too few. %s", prefix, unitsText(fixedHorizon), p.remedy())
	case !sequential.Lift.Defined:
		return fmt.Sprintf("%s, a fixed-horizon test (fixed_horizon) can detect a lift of %s or more. A sequential test cannot detect any lift in that time.",
			prefix, percent(fixedHorizon.Lift))
	}
	return fmt.Sprintf("%s, the default sequential test can detect a lift of %s or more, and you can check the results at any time. "+
		"A fixed-horizon test (fixed_horizon), which is evaluated once, at the end, can detect a lift of %s.",
		prefix, percent(sequential.Lift), percent(fixedHorizon.Lift))
}

// remedy returns advice for the case that there are too few units.
func (p Power) remedy() string {
	text := "Give the experiment more traffic, or use fewer treatments and goals."
	if last := p.longestHorizon(); last.FixedHorizon.Defined && p.Question.Lift != 0 {
		text = fmt.Sprintf("Aim for a larger lift: %s is detectable after %s. Or give the experiment more traffic, or use fewer treatments and goals.",
			percent(last.FixedHorizon), weeksText(last.Days))
	}
	return text
}

// longestHorizon returns the minimum detectable lifts for the longest duration that p lists, or the zero value.
func (p Power) longestHorizon() PowerAfter {
	if len(p.After) == 0 {
		return PowerAfter{}
	}
	return p.After[len(p.After)-1]
}

// WriteText prints p in lines of at most 80 columns.
func (p Power) WriteText(w io.Writer) error {
	var b strings.Builder
	writeParagraph(&b, "", p.Answer)
	if p.Planned != 0 {
		writeParagraph(&b, "", fmt.Sprintf("A group sequential test (planned_units: %d) needs only slightly more units than a fixed-horizon test, "+
			"and has an interim analysis at each quarter of the units.", p.Planned))
	}
	b.WriteByte('\n')
	writeParagraph(&b, "", p.Assumed())
	fmt.Fprintf(&b, "\n%-26s %12s %14s %14s\n", "minimum detectable lift", "units", "sequential", "fixed-horizon")
	for _, a := range p.After {
		fmt.Fprintf(&b, "%-26s %12s %14s %14s\n", "after "+weeksText(a.Days), words.Count(a.Units), percent(a.Watched), percent(a.FixedHorizon))
	}
	if p.Question.Lift != 0 {
		fmt.Fprintf(&b, "\n%-26s %12s %14s %14s\n", "for a lift of "+percent(p.Plan.Watched.Lift), "", "sequential", "fixed-horizon")
		fmt.Fprintf(&b, "%-39s %14s %14s\n", "units", unitsText(p.Plan.Watched), unitsText(p.Plan.FixedHorizon))
	} else {
		fmt.Fprintf(&b, "\n%-39s %14s %14s\n", "in "+daysText(p.Question.Days), "sequential", "fixed-horizon")
	}
	p.writePlans(&b, "as planned", p.Plan)
	for _, s := range p.Savings {
		b.WriteByte('\n')
		writeParagraph(&b, "", s.How)
		p.writePlans(&b, "without", s.Without)
		p.writePlans(&b, "with", s.With)
	}
	if len(p.Notes) > 0 {
		b.WriteByte('\n')
	}
	for _, note := range p.Notes {
		writeParagraph(&b, "", note)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// writePlans writes a table row with the quantity that the query solves for, a duration or a lift, for both test
// methods.
func (p Power) writePlans(b *strings.Builder, name string, plans PowerPlans) {
	cell := func(plan PowerPlan) string {
		switch {
		case p.Question.Lift == 0:
			return percent(plan.Lift)
		case plan.Days == nil:
			return "over a year"
		}
		return daysText(*plan.Days)
	}
	fmt.Fprintf(b, "%-39s %14s %14s\n", name, cell(plans.Watched), cell(plans.FixedHorizon))
}

// Assumed describes the assumptions of the power analysis.
func (p Power) Assumed() string { return p.Question.assumptionsText(Scale{Currency: p.Currency}) }

func (q PowerQuery) assumptionsText(scale Scale) string {
	var parts []string
	switch {
	case q.UnitsPerDay != 0 && q.Experiment == "":
		parts = append(parts, "Assuming "+words.Compact(q.UnitsPerDay, 6)+" new units a day")
	case q.Metric != "":
		parts = append(parts, "Based on the metric "+q.Metric+" in the experiment "+q.Experiment)
	default:
		parts = append(parts, "Based on the experiment "+q.Experiment)
	}
	if q.UnitsPerDay != 0 && q.Experiment != "" {
		parts = append(parts, words.Compact(q.UnitsPerDay, 6)+" new units a day")
	}
	switch {
	case q.Rate != nil:
		parts = append(parts, "a control conversion rate of "+percent(figure.Of(*q.Rate)))
	case q.Mean != nil && q.SD != nil:
		parts = append(parts, "a control mean of "+scale.Value(figure.Of(*q.Mean))+" with a standard deviation of "+scale.Value(figure.Of(*q.SD)))
	}
	weights := make([]string, len(q.Weights))
	for i, w := range q.Weights {
		weights[i] = words.Count(int64(w))
	}
	parts = append(parts, "weights "+strings.Join(weights, ":"), percent(figure.Of(q.Traffic))+" of the layer's traffic")
	if q.Goals > 1 {
		parts = append(parts, fmt.Sprintf("%d goals", q.Goals))
	}
	if q.SignificanceLevel != 0 && q.SignificanceLevel != experiment.DefaultAlpha {
		parts = append(parts, "a significance level of "+percent(figure.Of(q.SignificanceLevel)))
	}
	return strings.Join(parts, ", ") + ". The power (the probability of detecting a real effect) is " + percent(figure.Of(q.Power)) + "."
}

func daysText(n int) string { return words.CountNoun(n, "day") }

func weeksText(days int) string { return words.CountNoun(days/7, "week") }

func unitsText(p PowerPlan) string {
	if p.Units == nil {
		return undefined
	}
	return words.Count(*p.Units)
}
