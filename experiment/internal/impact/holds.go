package impact

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

const (
	maxHolds       = 200 // of one flag; the oldest holds end first
	maxHoldFilters = 6   // limits Hold.Units; without a filter, a hold only covers more units
)

// Hold is a value of a flag that a decision in this cluster has taken from some units. Its JSON form is stored.
type Hold struct {
	Flag string `json:"flag"`
	// Value is absent for the flag's kill switch itself, which holds back every new default.
	Value experiment.Value `json:"value,omitzero"`
	// Units are in all of these sets. Without any, the decision was against a treatment, and the value is held for all units.
	Units []unitSet `json:"units,omitempty"`

	Object string    `json:"object"` // what the decision has changed, such as "segment staff"
	Author string    `json:"author,omitempty"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at"`
}

// Describe says what the decision has done, without its author.
func (h Hold) Describe() string {
	if h.Value == (experiment.Value{}) {
		return "the flag " + h.Flag + " is switched off"
	}
	if h.Object == KindFlag+" "+h.Flag {
		return fmt.Sprintf("the flag %s has stopped giving %s to some users", h.Flag, h.Value.Abbreviate())
	}
	return fmt.Sprintf("a change of the %s has stopped the flag %s from giving %s to some users", h.Object, h.Flag, h.Value.Abbreviate())
}

// DescribeReturn says what a change does that lifts h.
func (h Hold) DescribeReturn() string {
	if h.Value == (experiment.Value{}) {
		return "would give all users a new default"
	}
	return "could give them " + h.Value.Abbreviate() + " again"
}

// DescribeUndoing tells an approver that a change lifts h.
func (h Hold) DescribeUndoing() string {
	return fmt.Sprintf("the change undoes a decision %s: %s, and the change %s", DescribeAuthor(h.Author, h.Reason, h.At), h.Describe(), h.DescribeReturn())
}

// DescribeAuthor returns a text such as "by eva at 2027-01-04 09:12 UTC (errors)". The author and the reason may be empty.
func DescribeAuthor(author, reason string, at time.Time) string {
	text := "at " + at.UTC().Format("2006-01-02 15:04 MST")
	if author != "" {
		text = "by " + experiment.AuthorName(author) + " " + text
	}
	if reason != "" {
		text += " (" + reason + ")"
	}
	return text
}

// HoldReview computes what one change means for the holds of flags.
type HoldReview struct {
	before, after *side
}

// ReviewHolds returns the review of c. Testers do not count as users.
func ReviewHolds(c Change) HoldReview {
	c.List, c.Tested = experiment.ListChange{}, nil // The variables for the direction of a list's change mean nothing to other changes.
	before, after := newSides(&c)
	before.isUrgent, after.replacedFlag = isUrgentChange(before, after), before.findChangedFlag()
	return HoldReview{before, after}
}

// IsUrgent reports whether the change is a kill switch, a pause, a revert or a withdrawal.
func (r HoldReview) IsUrgent() bool { return r.before.isUrgent }

// Lifts reports whether the change could give the value of h to a unit that has lost it: now, at a scheduled step, or after the end of a
// kill switch or a pause.
func (r HoldReview) Lifts(h Hold) bool {
	if h.Value == (experiment.Value{}) {
		old, next := r.before.flags[h.Flag], r.after.flags[h.Flag]
		return old != nil && next != nil && next.SwitchedOff && old.Default != next.Default
	}
	return r.returnsValue(h, view{}) || r.returnsValue(h, view{resumed: true})
}

func (r HoldReview) returnsValue(h Hold, v view) bool {
	old, next := r.before.listBranches(h.Flag, v), r.after.listBranches(h.Flag, v)
	return slices.ContainsFunc(listTimes(r.before.change.Now, old, next), func(at time.Time) bool {
		gained := []unitSet{selectUnits(next, h.Value, at), selectUnits(old, h.Value, at).complement()}
		return canIntersect(append(gained, h.Units...)...)
	})
}

// Decide returns the holds of a flag after the change, if the change is a decision by the author of note. The decision ends a hold for the
// units to which it gives the value back, and holds each value that it takes.
func (r HoldReview) Decide(flag string, holds []Hold, note experiment.Note) (out []Hold) {
	c := r.before.change
	if r.before.flags[flag] == nil || r.after.flags[flag] == nil {
		return nil
	}
	for _, h := range holds {
		if h, remains := r.narrowHold(h); remains {
			out = append(out, h)
		}
	}
	for _, h := range r.listLosses(flag) {
		out = slices.DeleteFunc(out, func(o Hold) bool { return o.Value == h.Value && reflect.DeepEqual(o.Units, h.Units) })
		h.Flag, h.Object, h.Author, h.Reason, h.At = flag, c.Kind+" "+c.Key, note.Author, note.Reason, c.Now
		out = append(out, h)
	}
	return out[max(0, len(out)-maxHolds):]
}

// narrowHold removes the units from h that get the value back.
func (r HoldReview) narrowHold(h Hold) (_ Hold, remains bool) {
	switch {
	case h.Value == (experiment.Value{}):
		return h, r.after.flags[h.Flag].SwitchedOff
	case r.IsUrgent() || !r.returnsValue(h, view{}):
		return h, true
	case len(h.Units) == 0:
		return h, false
	}
	next, units := r.after.listBranches(h.Flag, view{}), slices.Clip(h.Units[:min(len(h.Units), maxHoldFilters-1)])
	times := listTimes(r.before.change.Now, next)
	h.Units = append(units, selectUnits(next, h.Value, times[len(times)-1]).complement())
	return h, canIntersect(h.Units...)
}

// listLosses returns a hold with only the value and the units for each loss, including the losses that a kill switch hides.
func (r HoldReview) listLosses(flag string) []Hold {
	losses := slices.Concat(r.listLossesInView(flag, view{}), r.listLossesInView(flag, view{resumed: true}))
	if togglesFlagSwitch(r.before, r.after) && r.IsUrgent() && flag == r.before.change.Key {
		losses = append(losses, Hold{})
	}
	return losses
}

// listLossesInView returns the losses in one view, both now and after a schedule's last step.
func (r HoldReview) listLossesInView(flag string, v view) (losses []Hold) {
	now := r.before.change.Now
	old, next := r.before.listBranches(flag, v), r.after.listBranches(flag, v)
	var values []experiment.Value
	for _, m := range findMoves(old, next, now) {
		if isLaunch(r.before.flags[flag], m) {
			continue
		}
		if !slices.Contains(values, m.From) {
			values = append(values, m.From)
		}
		if r.rejectsTreatment(flag, m) {
			losses = append(losses, Hold{Value: m.From})
		}
	}
	times := listTimes(now, old, next)
	for _, value := range values {
		for _, at := range slices.Compact([]time.Time{now, times[len(times)-1]}) {
			if units := []unitSet{selectUnits(old, value, at), selectUnits(next, value, at).complement()}; canIntersect(units...) {
				losses = append(losses, Hold{Value: value, Units: units})
			}
		}
	}
	return losses
}

// isLaunch reports whether m gives units a feature of f, so that their old value is no loss. A later exclusion may return that value.
func isLaunch(f *experiment.FeatureFlag, m move) bool {
	switch {
	case m.from.held || m.from.source == killSwitchSource:
		return true
	case m.to.experiment != "" && !m.to.held:
		return m.from.experiment != m.to.experiment || m.From == m.from.control || m.From == f.Default
	}
	isRollout := m.to.excludes && !m.to.held && !m.to.isExclusion && (!m.to.isNewRule || m.to.salt != "")
	return isRollout && (m.From == f.Default || m.From == m.from.control)
}

// rejectsTreatment reports whether m ends a treatment because the experiment is stopped or switched off, or the treatment is withdrawn.
func (r HoldReview) rejectsTreatment(flag string, m move) bool {
	c := r.before.change
	e := r.after.experiments[c.Key]
	if c.Kind != KindExperiment || e == nil || m.from.experiment != e.Key || m.From == m.from.control || m.From == r.before.flags[flag].Default {
		return false
	}
	return e.State == experiment.StateStopped || e.SwitchedOff ||
		slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Emptied && t.Values[flag] == m.From })
}
