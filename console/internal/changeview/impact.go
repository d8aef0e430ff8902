package changeview

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/console/internal/display"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// ImpactView is the data of the template "impact", which every preview uses to show the affected flags.
type ImpactView struct {
	Flags          []FlagImpactView
	Unguarded      []string
	ApprovalDomain string
	Canceled       []experiment.CanceledReview
	Consent        *BiasConsent // nil unless the page asks the user to accept a bias
}

// FlagImpactView is the impact of a change on one flag, formatted for display.
type FlagImpactView struct {
	experiment.FlagImpact

	Lines []moveView
}

// moveView describes a group of units that gets another value.
type moveView struct {
	experiment.ValueMove

	Units string // the audience with its share
	When  string // empty if the value changes at once
}

// HasFrom reports whether the flag had a value before the change.
func (m moveView) HasFrom() bool { return m.From != experiment.Value{} }

// HasTo reports whether the flag has a value after the change.
func (m moveView) HasTo() bool { return m.To != experiment.Value{} }

// DescribeImpact formats the impact of a change on all affected flags.
func DescribeImpact(v *web.Visit, impact experiment.Impact) *ImpactView {
	view := &ImpactView{Unguarded: impact.Unguarded, Canceled: impact.Canceled, ApprovalDomain: impact.ApprovalDomain}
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
	view := FlagImpactView{FlagImpact: f}
	for _, m := range f.Moves {
		line := moveView{ValueMove: m, Units: display.SentenceCase(m.Audience)}
		if m.Percent < 100 {
			line.Units = "Up to " + strconv.FormatFloat(m.Percent, 'f', -1, 64) + "\u00a0% of " + m.Audience
		}
		if !m.At.IsZero() {
			line.When = "From " + display.DayAndTime(m.At, v.Zone) + ". "
		}
		if m.Dormant {
			line.When += "Only after a kill switch is toggled or an experiment resumes."
		}
		view.Lines = append(view.Lines, line)
	}
	return view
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

// CorrectEffects removes the label "affects only new units" from changes that affect a flag, because flags are not sticky.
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
