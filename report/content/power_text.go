package content

import (
	"fmt"
	"io"
	"strings"

	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/stats/figure"
)

// Advise returns a plain-language summary of the power analysis p.
func Advise(p Power) string {
	if p.Question.Lift == 0 {
		return p.adviseLift()
	}
	watched, once := p.Plan.Watched, p.Plan.FixedHorizon
	lift := "a lift of " + percent(once.Lift)
	switch {
	case once.Days == nil:
		return fmt.Sprintf("Not within a year: %s asks for %s units, and %s come in %s. %s", lift, unitsText(once),
			words.Count(p.longestHorizon().Units), weeksText(p.longestHorizon().Days), p.remedy())
	case watched.Days == nil:
		return fmt.Sprintf("To see %s, let it run for %s and judge it once, when the run is over (fixed_horizon). To look at any time would take more than a year.",
			lift, daysText(*once.Days))
	case *watched.Days == *once.Days:
		return fmt.Sprintf("To see %s, let it run for %s.", lift, daysText(*once.Days))
	}
	return fmt.Sprintf("To see %s, let it run for up to %s: you may look at any time, and stop as soon as there is an answer. If you judge it once, when the run is over (fixed_horizon), it takes %s.",
		lift, daysText(*watched.Days), daysText(*once.Days))
}

func (p Power) adviseLift() string {
	watched, once := p.Plan.Watched, p.Plan.FixedHorizon
	begin := "In " + daysText(p.Question.Days)
	switch {
	case !once.Lift.Defined:
		return fmt.Sprintf("%s nothing can be seen: %s units are too few for any lift. %s", begin, unitsText(once), p.remedy())
	case !watched.Lift.Defined:
		return fmt.Sprintf("%s you can see a lift of %s or more if you judge it once, when the run is over (fixed_horizon), and none if you look at any time.",
			begin, percent(once.Lift))
	}
	return fmt.Sprintf("%s you can see a lift of %s or more, whenever you look. If you judge it once, when the run is over (fixed_horizon), you can see one of %s.",
		begin, percent(watched.Lift), percent(once.Lift))
}

// remedy returns advice for the case that there are too few units.
func (p Power) remedy() string {
	text := "Give it more of the traffic, or fewer treatments and goals."
	if last := p.longestHorizon(); last.FixedHorizon.Defined && p.Question.Lift != 0 {
		text = fmt.Sprintf("Look for a larger one: %s can be seen after %s. Or give it more of the traffic, or fewer treatments and goals.",
			percent(last.FixedHorizon), weeksText(last.Days))
	}
	return text
}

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
		writeParagraph(&b, "", fmt.Sprintf("With planned_units: %d it takes hardly more units than one look, and has a verdict at each quarter.", p.Planned))
	}
	b.WriteByte('\n')
	writeParagraph(&b, "", p.Assumed())
	fmt.Fprintf(&b, "\n%-26s %12s %14s %14s\n", "smallest lift", "units", "any time", "judged once")
	for _, a := range p.After {
		fmt.Fprintf(&b, "%-26s %12s %14s %14s\n", "after "+weeksText(a.Days), words.Count(a.Units), percent(a.Watched), percent(a.FixedHorizon))
	}
	if p.Question.Lift != 0 {
		fmt.Fprintf(&b, "\n%-26s %12s %14s %14s\n", "for a lift of "+percent(p.Plan.Watched.Lift), "", "any time", "judged once")
		fmt.Fprintf(&b, "%-39s %14s %14s\n", "units", unitsText(p.Plan.Watched), unitsText(p.Plan.FixedHorizon))
	} else {
		fmt.Fprintf(&b, "\n%-39s %14s %14s\n", "in "+daysText(p.Question.Days), "any time", "judged once")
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
func (p Power) writePlans(b *strings.Builder, name string, of PowerPlans) {
	cell := func(plan PowerPlan) string {
		switch {
		case p.Question.Lift == 0:
			return percent(plan.Lift)
		case plan.Days == nil:
			return "over a year"
		}
		return daysText(*plan.Days)
	}
	fmt.Fprintf(b, "%-39s %14s %14s\n", name, cell(of.Watched), cell(of.FixedHorizon))
}

// Assumed describes the assumptions of the power analysis.
func (p Power) Assumed() string { return p.Question.assumptionsText(Scale{Currency: p.Currency}) }

func (q PowerQuery) assumptionsText(scale Scale) string {
	var of []string
	switch {
	case q.UnitsPerDay != 0 && q.Experiment == "":
		of = append(of, "For "+words.Compact(q.UnitsPerDay, 6)+" new units a day")
	case q.Metric != "":
		of = append(of, "For "+q.Metric+" as in "+q.Experiment)
	default:
		of = append(of, "As in "+q.Experiment)
	}
	if q.UnitsPerDay != 0 && q.Experiment != "" {
		of = append(of, words.Compact(q.UnitsPerDay, 6)+" new units a day")
	}
	switch {
	case q.Rate != nil:
		of = append(of, percent(figure.Of(*q.Rate))+" of the control convert")
	case q.Mean != nil && q.SD != nil:
		of = append(of, "the control has a mean of "+scale.Value(figure.Of(*q.Mean))+" with a standard deviation of "+scale.Value(figure.Of(*q.SD)))
	}
	weights := make([]string, len(q.Weights))
	for i, w := range q.Weights {
		weights[i] = words.Count(int64(w))
	}
	of = append(of, "weights "+strings.Join(weights, ":"), percent(figure.Of(q.Traffic))+" of the layer's traffic")
	if q.Goals > 1 {
		of = append(of, fmt.Sprintf("%d goals", q.Goals))
	}
	return strings.Join(of, ", ") + ". An effect that is there is seen with a chance of " + percent(figure.Of(q.Power)) + "."
}

func daysText(n int) string { return words.Counted(n, "day") }

func weeksText(days int) string { return words.Counted(days/7, "week") }

func unitsText(p PowerPlan) string {
	if p.Units == nil {
		return undefined
	}
	return words.Count(*p.Units)
}
