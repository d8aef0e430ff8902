package impact

import (
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// rollsBack reports whether the moves of the flag with the given key only take units to safety. s is the side before the change.
//
// The default value is not safe in itself, because it can be the feature from which a rule excludes units. A move to the default value
// therefore counts only if it ends a rollout or a treatment, and not if it lifts an exclusion or comes from a new rule.
func (s *side) rollsBack(key string, moves ...move) bool {
	old := s.flags[key]
	return old != nil && all(moves, func(m move) bool {
		isOwnHold := m.to.held && !m.from.held && m.to.experiment == m.from.experiment
		isReturn := m.To == old.Default || m.To == m.from.control && m.To != experiment.Value{} || isOwnHold && m.to.replaced
		switch {
		case slices.Contains(old.ApprovedSafeValues, m.To) || isReturn && s.isUrgent:
			return true
		case m.from.isExclusion:
			return false
		case m.to.isNewRule:
			return s.isControlValue(key, m.To)
		case m.To == experiment.BoolValue(true) && m.from.experiment == "": // A domain's value false is an exclusion too.
			return false
		}
		return isReturn
	})
}

// isControlValue reports whether the control of a running or paused experiment gives the flag the value v.
func (s *side) isControlValue(flag string, v experiment.Value) bool {
	return slices.ContainsFunc(s.experimentsOn[flag], func(e *experiment.Experiment) bool {
		return e.State.Live() && slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Control && t.Values[flag] == v })
	})
}

// isExclusion reports whether the rule r of f may keep its units from a feature, instead of rolling a feature out. Only booleans,
// safe values and controls show which value is the feature. Any other rule counts if it covers all units of a targeted audience.
func (s *side) isExclusion(f *experiment.FeatureFlag, r experiment.FlagRule) bool {
	switch {
	case r.Experiment != "" && s.experiments[r.Experiment] != nil && s.experiments[r.Experiment].Outcome.Ship != "":
		return false
	case r.Value == experiment.BoolValue(false) || slices.Contains(f.ApprovedSafeValues, r.Value) || s.isControlValue(f.Key, r.Value):
		return true
	}
	isTargeted := r.When != "" || r.Domain != "" && r.Domain != experiment.EveryoneDomain
	return r.Value != experiment.BoolValue(true) && isTargeted && r.PercentAt(s.change.Now) == 100
}

// isNewRule reports whether the change adds the rule r to f, or gives r its audience. A rule that only gets another value or
// another percentage is not new.
func (s *side) isNewRule(f *experiment.FeatureFlag, r experiment.FlagRule) bool {
	if s.replacedFlag == nil || s.replacedFlag.Key != f.Key {
		return false
	}
	listPeers := func(rules []experiment.FlagRule) []experiment.FlagRule {
		return slices.DeleteFunc(slices.Clone(rules), func(o experiment.FlagRule) bool { return o.IsExperiment() || o.When != r.When || o.Domain != r.Domain })
	}
	old := listPeers(s.replacedFlag.Rules)
	return len(listPeers(f.Rules)) > len(old) && !slices.ContainsFunc(old, func(o experiment.FlagRule) bool { return o.Value == r.Value })
}

// findChangedFlag returns the flag that is the subject of the change, or nil.
func (s *side) findChangedFlag() *experiment.FeatureFlag {
	if s.change.Kind != KindFlag {
		return nil
	}
	return s.flags[s.change.Key]
}

// declaresSafeValue reports whether the change adds a safe value to a flag.
func declaresSafeValue(before, after *side) bool {
	old, next := before.findChangedFlag(), after.findChangedFlag()
	return next != nil && !all(next.SafeValues, func(v experiment.Value) bool { return old != nil && slices.Contains(old.SafeValues, v) })
}
