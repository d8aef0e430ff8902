package changeview

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// ImpactView is the data of the template "impact", which every preview uses to show the affected flags.
type ImpactView struct {
	Flags          []FlagImpactView
	Unguarded      []string
	ApprovalDomain string
	Canceled       []experiment.CanceledReview
	Guardrail      string
	Warnings       []string
	Consent        *BiasConsent // nil unless the page asks the user to accept a bias
}

// FlagImpactView is the impact of a change on one flag, formatted for display.
type FlagImpactView struct {
	experiment.FlagImpact

	Units string // the plural of the flag's unit type
	Lines []pairView
}

// pairView describes the units that move from one value to another.
type pairView struct {
	experiment.ValuePair

	Paths   []experiment.PathChange // the differences between two JSON values
	Summary string                  // the number of groups with their share
	Moves   []moveView
}

// moveView describes a group of units that gets another value.
type moveView struct {
	experiment.ValueMove

	Units string // the audience with its share
	When  string // empty if the value changes at once
}

// HasFrom reports whether the flag had a value before the change.
func (p pairView) HasFrom() bool { return p.From != experiment.Value{} }

// HasTo reports whether the flag has a value after the change.
func (p pairView) HasTo() bool { return p.To != experiment.Value{} }

// Subject returns Units for the start of a sentence.
func (f FlagImpactView) Subject() string { return display.SentenceCase(f.Units) }

// HasOppositePairs reports whether units move in both directions between two values.
func (f FlagImpactView) HasOppositePairs() bool {
	return slices.ContainsFunc(f.Lines, func(p pairView) bool {
		return slices.ContainsFunc(f.Lines, func(o pairView) bool { return o.From == p.To && o.To == p.From })
	})
}

// DescribeImpact formats the impact of a change on all affected flags.
func DescribeImpact(v *web.Visit, impact experiment.Impact) *ImpactView {
	view := &ImpactView{
		Unguarded: impact.Unguarded, Canceled: impact.Canceled, ApprovalDomain: impact.ApprovalDomain, Guardrail: impact.Guardrail, Warnings: impact.Warnings,
	}
	for _, f := range impact.Flags {
		view.Flags = append(view.Flags, DescribeFlagImpact(v, f))
	}
	return view
}

// DescribeImpactIfRelevant returns nil for a change that has nothing to do with flags, so that its preview does not mention them.
func DescribeImpactIfRelevant(v *web.Visit, impact experiment.Impact, usedByFlags bool) *ImpactView {
	if len(impact.Flags)+len(impact.Unguarded)+len(impact.Canceled) == 0 && !usedByFlags {
		return nil
	}
	return DescribeImpact(v, impact)
}

// DescribeFlagImpact formats the impact of a change on one flag.
func DescribeFlagImpact(v *web.Visit, f experiment.FlagImpact) FlagImpactView {
	view := FlagImpactView{FlagImpact: f, Units: words.Plural(cmp.Or(f.UnitType, "user"))}
	nameUnits := strings.NewReplacer("all units", "all "+view.Units, "units that ", view.Units+" that ")
	for _, p := range f.ListPairs() {
		line := pairView{ValuePair: p, Paths: p.From.ListChangedPaths(p.To), Summary: words.CountNoun(p.Groups, "group") + " of " + view.Units}
		if p.Percent < 100 {
			line.Summary += ", together up to " + formatPercent(p.Percent) + " of all " + view.Units
		}
		if when := describeTime(v, p.At, p.Dormant); when != "" {
			line.Summary += ". " + when
		}
		for _, m := range f.ListMoves(p) {
			units := nameUnits.Replace(m.Audience)
			if m.Percent < 100 {
				units = "up to " + formatPercent(m.Percent) + " of " + units
			}
			line.Moves = append(line.Moves, moveView{ValueMove: m, Units: display.SentenceCase(units), When: describeTime(v, m.At, m.Dormant)})
		}
		view.Lines = append(view.Lines, line)
	}
	return view
}

func formatPercent(percent float64) string {
	return strconv.FormatFloat(percent, 'f', -1, 64) + "\u00a0%"
}

// describeTime says when units move, or returns "" if they move at once.
func describeTime(v *web.Visit, at time.Time, isDormant bool) (text string) {
	if !at.IsZero() {
		text = "From " + display.DayAndTime(at, v.Zone) + ". "
	}
	if isDormant {
		text += "Only after a kill switch is toggled or an experiment resumes."
	}
	return text
}

// AffectsUnits reports whether a flag changes its value for any unit. The receiver may be nil.
func (i *ImpactView) AffectsUnits() bool { return i != nil && len(i.Flags) > 0 }

// NameButton returns the text of the button that confirms the change. The receiver may be nil.
func (i *ImpactView) NameButton(text string) string {
	if i != nil && i.ApprovalDomain != "" {
		return "Request approval"
	}
	return text
}

// CorrectEffects removes the label "affects only new users" from changes that affect a flag, because flags are not sticky.
func (i *ImpactView) CorrectEffects(changes []Change) []Change {
	changes = slices.Clone(changes)
	for n, c := range changes {
		if i.AffectsUnits() && c.Effect == effectOf(experiment.EffectNewUnits) {
			changes[n].Effect, changes[n].Why = display.Label{}, ""
		}
	}
	return changes
}

// FormatWarnings turns the API's warnings into sentences, except for the warnings about the impact.
func FormatWarnings(warnings []string) (out []string) {
	for _, warning := range warnings {
		field, text, _ := strings.Cut(warning, ": ")
		if field == "experiments" { // The text starts with a key, which must keep its case.
			text = "the experiment " + text
		}
		if !IsImpactWarning(warning) {
			out = append(out, display.Sentence(cmp.Or(text, warning)))
		}
	}
	return out
}

// IsImpactWarning reports whether the template "impact" shows the subject of an API warning in more detail.
func IsImpactWarning(warning string) bool {
	prefixes := []string{"flags: ", "approval: the domain ", "approval: the change cancels ", "experiments: the change biases "}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(warning, prefix) })
}

// NameOutcome returns the value of the query parameter "done" after a change. The receiver may be nil.
func (i *ImpactView) NameOutcome(applied string) string {
	if i != nil && i.ApprovalDomain != "" {
		return "proposed"
	}
	return applied
}
