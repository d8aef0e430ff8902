package impact

import (
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// This file and experiments.go mirror the evaluation of flags in package experiment. The property tests compare the two.

// maxHoldBranches limits the branches that one experiment's holds may add to a flag. Beyond the limit, a hold gets coarser branches.
const maxHoldBranches = 64

const killSwitchSource = "the kill switch"

// view selects a variant of the definitions.
type view struct {
	resumed bool // no kill switch is active and no experiment is paused, except for an experiment whose definition the change edits
	stopped bool // but the kill switch of every rule that ships a treatment is active
	claims  bool // take into account which experiments hold their units against the other experiments of their layer
}

// listBranches returns the branches of the flag with the given key.
func (s *side) listBranches(key string, v view) []branch {
	f := s.flags[key]
	switch {
	case f == nil:
		return []branch{{source: "no flag"}}
	case f.SwitchedOff && !v.resumed:
		return []branch{{value: f.Default, source: killSwitchSource}}
	}
	// A hold depends on the branches after it, so the list is built from its end.
	var later []branch
	for _, d := range s.domainsSetting[key] {
		later = append(later, branch{conditions: s.matchDomain(d.Key, noHoldout), value: d.Values[key], source: "the domain " + d.Key})
	}
	later = append(later, listDefault(f)...)
	unplaced := slices.Clone(s.experimentsOn[key])
	for i, r := range slices.Backward(f.Rules) {
		e := s.experiments[r.Experiment]
		if !r.IsExperiment() {
			later = append(s.listRuleBranches(f, i, v, later), later...)
		} else if k := slices.Index(unplaced, e); k >= 0 {
			unplaced = slices.Delete(unplaced, k, k+1)
			later = append(s.listExperimentBranches(f, e, true, v, later), later...)
		}
	}
	for _, e := range unplaced {
		later = append(s.listExperimentBranches(f, e, false, v, later), later...)
	}
	return later
}

func listDefault(f *experiment.FeatureFlag) []branch {
	return []branch{{value: f.Default, source: "the default"}}
}

// matchFlagRule returns a branch without a value for the units that match a rule of f.
func (s *side) matchFlagRule(f *experiment.FeatureFlag, r experiment.FlagRule) branch {
	b := branch{conditions: s.matchRule(r.When)}
	if r.Domain != "" {
		b.conditions = slices.Concat(b.conditions, s.matchDomain(r.Domain, withholdingHoldout))
	}
	if len(r.Schedule) > 0 || r.PercentAt(time.Time{}) < 100 {
		if b.salt, b.rollout = "flag/"+f.Key, r.Rollout; r.Experiment != "" {
			b.salt = "ship/" + r.Experiment
		}
	}
	return b
}

// listRuleBranches returns the branches of the rule with the index i, which has a value.
func (s *side) listRuleBranches(f *experiment.FeatureFlag, i int, v view, later []branch) []branch {
	r := f.Rules[i]
	b := s.matchFlagRule(f, r)
	if s.isRuleSwitchedOff(r, v) {
		if e := s.experiments[r.Experiment]; e != nil {
			return s.newHold(f, e, later).listBranches(b, false)
		}
		return nil
	}
	b.value, b.source, b.when, b.experiment, b.excludes = r.Value, "rule "+strconv.Itoa(i+1), r.When, r.Experiment, true
	b.isExclusion, b.isNewRule = s.isExclusion(f, r), s.isNewRule(f, r)
	return []branch{b}
}

// isRuleSwitchedOff reports whether r ships a treatment of an experiment whose own kill switch is active.
func (s *side) isRuleSwitchedOff(r experiment.FlagRule, v view) bool {
	e := s.experiments[r.Experiment]
	return v.stopped && r.Experiment != "" || e != nil && e.SwitchedOff && !s.isResumed(e, v)
}

// hold gives the units from which an experiment withholds its treatments the values of the later branches, except for the values
// that the control's value replaces.
type hold struct {
	side    *side
	later   []branch // with the replaced values
	changes bool     // at least one value is replaced
	uniform bool     // all later branches have the same value
	size    int      // the number of branches that listBranches has returned
}

func (s *side) newHold(f *experiment.FeatureFlag, e *experiment.Experiment, later []branch) *hold {
	h := &hold{side: s, later: slices.Clone(later), uniform: true}
	for i := range h.later {
		b := &h.later[i]
		held := e.HoldValue(f.FlagDefinition, b.value)
		if b.replaced = held != b.value; b.replaced {
			b.value, b.source, h.changes = held, "the control of "+e.Key, true
			b.isExclusion, b.isNewRule = false, false
		}
		b.experiment, b.held, b.enrolled, b.excludes, b.when, b.control = e.Key, true, false, false, "", experiment.Value{}
		h.uniform = h.uniform && b.value == h.later[0].value
	}
	return h
}

// listBranches returns the branches for the held units, which are the units that meet the branch units. shadows means that these
// units would otherwise meet another branch of the same experiment.
func (h *hold) listBranches(units branch, shadows bool) (branches []branch) {
	switch {
	case !h.changes && !shadows:
		return nil
	case h.uniform:
		branches = slices.Clone(h.later[len(h.later)-1:])
	case h.size+len(h.later) <= maxHoldBranches:
		branches = slices.Clone(h.later)
	default:
		branches = h.summarizeLater()
	}
	h.size += len(branches)
	for i := range branches {
		b := &branches[i]
		b.conditions, b.percent, b.excludes = slices.Concat(units.conditions, b.conditions), units.percent, units.excludes
		b.isExclusion = b.isExclusion || units.excludes && h.side.change.Kind != KindExperiment // by a rule of another flag
		switch {
		case units.salt == "":
		case b.salt == "":
			b.salt, b.rollout = units.salt, units.rollout
		default: // A branch has only one rollout, so the other becomes an opaque fact.
			b.conditions = append(b.conditions, condition{variable: h.side.findVariable("rollout", units.salt, units.rollout)})
		}
	}
	return slices.DeleteFunc(branches, func(b branch) bool { return isContradictory(b.conditions) })
}

// summarizeLater returns one branch for each value of the later branches. An opaque fact selects among them.
func (h *hold) summarizeLater() (branches []branch) {
	parts := []any{"value"}
	for _, b := range h.later {
		for _, c := range b.conditions {
			parts = append(parts, c.variable, c.value)
		}
		parts = append(parts, b.salt, b.rollout, b.value)
	}
	variable := h.side.findVariable(parts...)
	for _, b := range h.later {
		if !slices.ContainsFunc(branches, func(o branch) bool { return o.value == b.value }) {
			b.conditions, b.salt, b.rollout = []condition{{variable: variable, value: b.value.Literal()}}, "", experiment.Rollout{}
			branches = append(branches, b)
		}
	}
	branches[len(branches)-1].conditions = nil
	return branches
}

func isContradictory(conditions []condition) bool {
	return slices.ContainsFunc(conditions, func(c condition) bool {
		return slices.ContainsFunc(conditions, func(o condition) bool { return o.variable == c.variable && o.value != c.value })
	})
}
