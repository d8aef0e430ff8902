package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// impactView is the data of the template "impact", which every preview uses to show the affected flags.
type impactView struct {
	Flags          []flagImpactView
	Unguarded      []string
	ApprovalDomain string
	Canceled       []experiment.CanceledReview
}

type flagImpactView struct {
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

func describeImpact(v *visit, impact experiment.Impact) *impactView {
	view := &impactView{Unguarded: impact.Unguarded, Canceled: impact.Canceled, ApprovalDomain: impact.ApprovalDomain}
	for _, f := range impact.Flags {
		view.Flags = append(view.Flags, describeFlagImpact(v, f))
	}
	return view
}

// describeImpactIfRelevant returns nil for a change that has nothing to do with flags, so that its preview does not mention them.
func describeImpactIfRelevant(v *visit, impact experiment.Impact, usedByFlags bool) *impactView {
	if len(impact.Flags)+len(impact.Unguarded)+len(impact.Canceled) == 0 && !usedByFlags {
		return nil
	}
	return describeImpact(v, impact)
}

func describeFlagImpact(v *visit, f experiment.FlagImpact) flagImpactView {
	view := flagImpactView{FlagImpact: f}
	for _, m := range f.Moves {
		line := moveView{ValueMove: m, Units: sentenceCase(m.Audience)}
		if m.Percent < 100 {
			line.Units = "Up to " + strconv.FormatFloat(m.Percent, 'f', -1, 64) + "\u00a0% of " + m.Audience
		}
		if !m.At.IsZero() {
			line.When = "From " + dayAndTime(m.At, v.zone) + ". "
		}
		if m.Dormant {
			line.When += "Only after a kill switch is toggled or an experiment resumes."
		}
		view.Lines = append(view.Lines, line)
	}
	return view
}

// AffectsUnits reports whether a flag changes its value for any unit. The receiver may be nil.
func (i *impactView) AffectsUnits() bool { return i != nil && len(i.Flags) > 0 }

// NameButton returns the text of the button that confirms the change. The receiver may be nil.
func (i *impactView) NameButton(text string) string {
	if i != nil && i.ApprovalDomain != "" {
		return "Request approval"
	}
	return text
}

// correctEffects removes the label "affects only new units" from changes that affect a flag, because flags are not sticky.
func (i *impactView) correctEffects(changes []change) []change {
	changes = slices.Clone(changes)
	for n, c := range changes {
		if i.AffectsUnits() && c.Effect == effectOf(experiment.EffectNewUnits) {
			changes[n].Effect, changes[n].Why = label{}, ""
		}
	}
	return changes
}

// formatWarnings turns the API's warnings into sentences, except for the warnings about the impact.
func formatWarnings(warnings []string) (out []string) {
	for _, warning := range warnings {
		field, text, _ := strings.Cut(warning, ": ")
		if field == "experiments" { // The text starts with a key, which must keep its case.
			text = "the experiment " + text
		}
		if !isImpactWarning(warning) {
			out = append(out, sentence(cmp.Or(text, warning)))
		}
	}
	return out
}

// isImpactWarning reports whether the template "impact" shows the subject of an API warning in more detail.
func isImpactWarning(warning string) bool {
	prefixes := []string{"flags: ", "approval: the domain ", "approval: the change cancels ", "experiments: the change biases "}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(warning, prefix) })
}

// nameOutcome returns the value of the query parameter "done" after a change. The receiver may be nil.
func (i *impactView) nameOutcome(applied string) string {
	if i != nil && i.ApprovalDomain != "" {
		return "proposed"
	}
	return applied
}
