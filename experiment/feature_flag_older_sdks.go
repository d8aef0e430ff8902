package experiment

import (
	"maps"
	"slices"
)

// uncompilableRule is a targeting rule that no version of xpd compiles. An SDK forwards a request that reaches such a rule.
const uncompilableRule = "(needs a newer SDK"

// deferFlagToNode returns f in a form that makes an SDK of the protocol version flagsForm ask a node for the value. Without a node,
// the SDK gives the default value.
func deferFlagToNode(f FeatureFlag) FeatureFlag {
	f.Rules = []FlagRule{{When: uncompilableRule, Value: f.Default}}
	return f
}

// hideOrderedRules changes the grant g for a client that knows flags, but neither the positions of experiments nor holds. The
// client then forwards the requests for the flags that it would evaluate wrongly, and for the experiments of these flags.
func (s *Snapshot) hideOrderedRules(g *Grant) {
	deferred := map[string]bool{}
	for _, f := range s.sortedFlags {
		if deferred[f.Key] = f.needsOrderedRules(); !deferred[f.Key] {
			continue
		}
		for _, e := range f.experiments {
			if e.givesStickyTreatments() {
				delete(g.Holds, e.Layer)
			}
		}
	}
	if g.Definitions == nil {
		return
	}
	for i, f := range g.Definitions.Flags {
		if deferred[f.Key] {
			g.Definitions.Flags[i] = deferFlagToNode(f)
		}
	}
	for _, p := range g.Definitions.Experiments {
		if !s.entries[p.Key].givesStickyTreatments() {
			continue
		}
		for i, t := range p.Treatments { // An offline client would otherwise give an excluded unit the value of its cached treatment.
			p.Treatments[i].Values = maps.Clone(t.Values)
			maps.DeleteFunc(p.Treatments[i].Values, func(name string, _ Value) bool { return deferred[name] })
		}
	}
}

// needsOrderedRules reports whether a position, an exclusion or a hold may change the value of f for some unit.
func (f *flagEntry) needsOrderedRules() bool {
	return slices.ContainsFunc(f.rules, func(r flagRuleEntry) bool {
		switch e := r.experiment; {
		case !r.IsExperiment():
			return r.switchedOff && f.mayReplaceValue(e)
		case r.Number > 0 || len(e.exclusions) > 0:
			return true
		default:
			return e.mayBeStopped() && f.mayReplaceValue(e)
		}
	})
}

// mayBeStopped reports whether a stop of e or of a prerequisite may take a treatment from some unit.
func (e *entry) mayBeStopped() bool {
	return e.SwitchedOff || e.State == StatePaused || len(e.exclusions) > 0 ||
		slices.ContainsFunc(e.Treatments, func(t Treatment) bool { return t.Emptied }) ||
		slices.ContainsFunc(e.requires, func(r prerequisite) bool { return r.entry.mayBeStopped() || r.entry.shipsByAttributes() })
}

// mayReplaceValue reports whether anything but e gives f a value that the units held by e must not get.
func (f *flagEntry) mayReplaceValue(e *entry) bool {
	replaces := func(v Value) bool { return e.replacesValue(f.FlagDefinition, v) }
	return replaces(f.Default) ||
		slices.ContainsFunc(f.Rules, func(r FlagRule) bool { return replaces(r.Value) && (r.Experiment != e.Key || !e.SwitchedOff) }) ||
		slices.ContainsFunc(f.snapshot.source.Domains, func(d Domain) bool { return replaces(d.Values[f.Key]) }) ||
		slices.ContainsFunc(f.experiments, func(other *entry) bool { return other != e && other.setsReplacedValue(f, e) })
}
