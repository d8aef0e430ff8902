package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
)

// FlagSource says where a unit's value of a feature flag comes from, or why the unit has no value.
type FlagSource string

// Sources of values.
const (
	SourceKillSwitch FlagSource = "switched_off" // the default value, because the flag is switched off
	SourceExperiment FlagSource = "experiment"   // the unit's assigned or forced treatment
	SourceControl    FlagSource = "control"      // the control's value, because an experiment withholds its treatments from the unit
	SourceRule       FlagSource = "rule"
	SourceDomain     FlagSource = "domain"
	SourceDefault    FlagSource = "default"

	SourceUnavailable   FlagSource = "unavailable"     // no value, because the flag needs stored data that cannot be read now
	SourceUnknownFlag   FlagSource = "unknown_flag"    // no value
	SourceWrongUnitType FlagSource = "wrong_unit_type" // no value
)

// FlagDecision is the value that a unit gets from one feature flag.
type FlagDecision struct {
	Flag       string     `json:"flag"`
	Value      Value      `json:"value,omitzero"` // Absent if the source is unavailable, unknown_flag or wrong_unit_type.
	Source     FlagSource `json:"source"`
	Rule       int        `json:"rule,omitempty"`       // The number of the matching rule, from 1.
	Partial    bool       `json:"partial,omitempty"`    // The matching rule is rolled out to less than 100 %.
	Experiment string     `json:"experiment,omitempty"` // The experiment that determines the value.
	Detail     string     `json:"detail,omitempty"`     // The error of the first rule that could not be evaluated.
	Version    int64      `json:"version,omitempty"`
	Steps      []Finding  `json:"steps,omitempty"` // In an explanation, the checks that led to the value.
}

// Respond returns the response to q, including the feature flags. decisions is the result of Decide for the same arguments.
func (s *Snapshot) Respond(q Question, known Known, decisions []Decision, now time.Time) Answer {
	a := s.Answer(known.Speaker(q.Unit), decisions)
	if flags := s.selectFlags(q); len(flags) > 0 {
		newFlagEvaluation(q, known, now).addFlags(&a, flags)
	}
	return a
}

// RespondLocally is RespondAlone without an SDK lease. mayBeMerged means that the unit may belong to a merged identity.
func (s *Snapshot) RespondLocally(q Question, mayBeMerged bool, decisions []Decision, now time.Time) (a Answer, complete bool) {
	return s.RespondAlone(q, Alone{Ended: true, Person: mayBeMerged}, decisions, now)
}

// RespondAlone is Respond without the unit's stored data. decisions is the result of DecideAlone for the same arguments. If
// complete is false, a flag needs stored data for its value or for its source. Answer.Unavailable lists the unknown values.
func (s *Snapshot) RespondAlone(q Question, state Alone, decisions []Decision, now time.Time) (a Answer, complete bool) {
	a = s.Answer(q.Unit, decisions)
	if state.lacksNode() {
		a.withhold(s.listUnknownValues(state.Person, decisions))
	}
	flags := s.selectFlags(q)
	return a, len(flags) == 0 || newLocalFlagEvaluation(q, state, s.storedNames, now).addFlags(&a, flags)
}

// IsStateless reports whether q requests only flags whose values do not depend on assignments. q must include the experiments of
// its flags (see AddFlagExperiments).
func (s *Snapshot) IsStateless(q Question) bool {
	return len(q.Flags) > 0 && len(q.Previews) == 0 && !slices.ContainsFunc(q.Experiments, func(key string) bool {
		e := s.entries[key]
		return e != nil && (len(e.flags) == 0 || e.needsAssignments())
	})
}

// RespondStateless serves a request for which IsStateless is true, without the unit's stored data. If complete is false, that data
// might change the response.
func (s *Snapshot) RespondStateless(q Question, now time.Time) (a Answer, complete bool) {
	return s.RespondWithLists(q, nil, now)
}

// RespondWithLists is RespondStateless with the ID lists that are in memory.
func (s *Snapshot) RespondWithLists(q Question, lists ListHashes, now time.Time) (a Answer, complete bool) {
	state := Alone{Unreachable: true, Catalogue: true, Person: s.aliased, Lists: lists}
	decisions, _, _ := s.DecideAlone(q, state, now)
	a, complete = s.RespondAlone(q, state, decisions, now)
	dependsOnIdentity := len(decisions) > 0 && (s.hasTesters || s.aliased) || s.aliased && s.ValuesByUnit()
	return a, complete && !dependsOnIdentity && !hasUnknownTreatment(decisions)
}

// flagEvaluation evaluates feature flags for one request. Rules and rollouts use the ID in the request, so that they need no
// database. Domains and holdouts use the canonical ID of a merged identity, as they do for experiments.
type flagEvaluation struct {
	evaluation

	result             FlagDecision // for the flag that is being evaluated
	ignoresAssignments bool         // the evaluation is part of a decision about an experiment
	skippedUnknownRule bool         // see applyUnknownRule
}

func newFlagEvaluation(q Question, known Known, now time.Time) *flagEvaluation {
	return &flagEvaluation{evaluation: evaluation{question: q, known: known, now: now}}
}

// newLocalFlagEvaluation returns an evaluation that sets local.needsNode instead of reading stored data.
func newLocalFlagEvaluation(q Question, state Alone, storedNames []string, now time.Time) *flagEvaluation {
	a := newFlagEvaluation(q, Known{}, now)
	a.local = &localEvaluation{Alone: state, storedNames: storedNames}
	a.question.Stored = a.local
	return a
}

// newFlagEvaluation returns an evaluation of flags for a decision about an experiment.
func (a *evaluation) newFlagEvaluation() (flags *flagEvaluation) {
	q := a.question
	q.Unit = cmp.Or(a.requestedUnit, q.Unit)
	if a.local != nil {
		flags = newLocalFlagEvaluation(q, a.local.Alone, a.local.storedNames, a.now)
	} else {
		flags = newFlagEvaluation(q, a.known, a.now)
	}
	flags.ignoresStops, flags.ignoresAssignments = a.ignoresStops, true
	return flags
}

// addFlags adds the flags' values to answer, and reports whether all data that the flags need was available.
func (a *flagEvaluation) addFlags(answer *Answer, flags []*flagEntry) (complete bool) {
	values := make(map[string]Value, len(answer.Values)+len(flags))
	maps.Copy(values, answer.Values)
	answer.Values = values
	if len(a.question.Flags) > 0 {
		answer.Flags = make([]FlagDecision, 0, len(flags))
	}
	var unknown []string
	for _, f := range flags {
		d := a.decideFlag(f, answer.Decisions)
		if d.Value != (Value{}) {
			values[f.Key] = d.Value
			answer.Unavailable = slices.DeleteFunc(answer.Unavailable, func(name string) bool { return name == f.Key })
		} else if d.Source == SourceUnavailable {
			unknown = append(unknown, f.Key)
		}
		if answer.Flags != nil {
			answer.Flags = append(answer.Flags, d)
		}
	}
	answer.withhold(unknown)
	return len(unknown) == 0 && !a.skippedUnknownRule
}

// decideFlag returns the value of f, given the unit's decisions in the experiments that run on f.
func (a *flagEvaluation) decideFlag(f *flagEntry, decisions []Decision) FlagDecision {
	a.result = FlagDecision{Flag: f.Key, Version: f.Version}
	value, source := a.findValue(f, decisions)
	if a.needsNode() {
		a.local.needsNode = false
		return FlagDecision{Flag: f.Key, Version: f.Version, Source: SourceUnavailable}
	}
	a.result.Value, a.result.Source = value, source
	return a.result
}

// findValue applies the order of precedence.
func (a *flagEvaluation) findValue(f *flagEntry, decisions []Decision) (Value, FlagSource) {
	switch {
	case f.snapshot == nil:
		return Value{}, SourceUnknownFlag
	case f.UnitType != a.question.Unit.Type:
		a.addStep("unit_type", func() string { return "the flag applies to units of the type " + f.UnitType })
		return Value{}, SourceWrongUnitType
	case f.SwitchedOff && !a.ignoresStops:
		a.addStep("switched_off", func() string { return "the kill switch is active, so every unit gets the default value" })
		return f.Default, SourceKillSwitch
	}
	return a.applyRules(f, f.rules, decisions)
}

// applyRules returns the value of the first of the rules that applies to the unit, or else the value of its domain or the default.
func (a *flagEvaluation) applyRules(f *flagEntry, rules []flagRuleEntry, decisions []Decision) (Value, FlagSource) {
	for i := range rules {
		switch r := &rules[i]; {
		case r.IsExperiment() && r.experiment == nil:
			a.addRuleStep(r.Number, func() string { return "skipped, because no experiment " + r.Experiment + " runs on the flag" })
		case r.IsExperiment():
			d := findDecision(decisions, r.Experiment)
			if d != nil && r.experiment.shipped == nil && r.experiment.mayGiveUnknownTreatment(d, decisions) && a.local != nil {
				a.local.needsNode = true // The unit may be in the control group, so no later rule may apply.
				return Value{}, SourceUnavailable
			}
			if v, ok := a.findTreatmentValue(f, r.experiment, d); ok {
				a.result.Rule, a.result.Experiment = r.Number, r.Experiment
				return v, SourceExperiment
			}
			if a.mayHold(r.experiment, d) {
				return a.applyHold(f, r, rules[i+1:], decisions)
			}
		case r.switchedOff && !a.ignoresStops:
			a.addRuleStep(r.Number, func() string { return "skipped, because the experiment " + r.Experiment + " is switched off" })
			return a.applyHold(f, r, rules[i+1:], decisions)
		case a.matchesRule(f, r) && !a.needsNode():
			a.result.Rule, a.result.Partial = r.Number, r.PercentAt(a.now) < 100
			return r.Value, SourceRule
		case a.needsNode():
			return a.applyUnknownRule(f, r, rules[i+1:], decisions)
		}
	}
	return a.findDefaultValue(f)
}

// applyUnknownRule continues after a rule that needs a node. The value is known only if the later rules give the rule's own value.
// The source is then that of the later rules, although the unit may match r.
func (a *flagEvaluation) applyUnknownRule(f *flagEntry, r *flagRuleEntry, later []flagRuleEntry, decisions []Decision) (Value, FlagSource) {
	a.local.needsNode, a.skippedUnknownRule = false, true
	value, source := a.applyRules(f, later, decisions)
	a.local.needsNode = a.local.needsNode || !value.isEquivalent(r.Value)
	return value, source
}

// findDefaultValue returns the value for a unit that matches no rule: that of the unit's domain, or else the flag's default.
func (a *flagEvaluation) findDefaultValue(f *flagEntry) (Value, FlagSource) {
	values := f.snapshot.everyone.Values
	if f.inSubdomain {
		values = map[string]Value{}
		f.snapshot.everyone.addValues(a.canonicalUnit(), values)
	}
	if v, ok := values[f.Key]; ok {
		a.addStep("domain", func() string { return "a domain of the unit sets the value " + v.Literal() })
		return v, SourceDomain
	}
	a.addStep("default", func() string { return "no rule matches, so the unit gets the default value" })
	return f.Default, SourceDefault
}

// findTreatmentValue returns the value that the unit's assigned or forced treatment in e sets. d is the unit's decision in e, or nil.
func (a *flagEvaluation) findTreatmentValue(f *flagEntry, e *entry, d *Decision) (Value, bool) {
	if d == nil || e.shipped != nil && d.Reason != ReasonForced {
		return Value{}, false
	}
	a.addStep("experiment", func() string {
		return fmt.Sprintf("the unit's treatment in %s is %s (%s)", e.Key, cmp.Or(d.Treatment, "none"), d.Reason)
	})
	v, ok := d.Values[f.Key]
	return v, ok
}

// findDecision returns the decision about the experiment with the given key, or nil.
func findDecision(decisions []Decision, key string) *Decision {
	for i := range decisions {
		if decisions[i].Experiment == key {
			return &decisions[i]
		}
	}
	return nil
}

// matchesRule reports whether a rule with a value applies to the unit, regardless of kill switches.
func (a *flagEvaluation) matchesRule(f *flagEntry, r *flagRuleEntry) bool {
	neededNode := a.needsNode()
	meets := a.meetsConditions(f, r, r.Number)
	if a.needsNode() && !a.isInRollout(r, r.Number) { // The unknown condition does not matter.
		a.local.needsNode = neededNode
		return false
	}
	return meets && a.isInRollout(r, r.Number)
}

// matchCondition evaluates a targeting rule.
func (a *flagEvaluation) matchCondition(rule Rule, segments map[string]*compiledSegment) (bool, error) {
	if _, uncompiled := rule.(failingRule); uncompiled && a.local != nil { // A later version of xpd may have written the rule.
		a.local.needsNode = true
	}
	return rule.Match(a.facts(segments))
}

// meetsConditions checks everything about rule number no except its percentage. A rule that cannot be evaluated, usually because an
// attribute is missing, does not match.
func (a *flagEvaluation) meetsConditions(f *flagEntry, r *flagRuleEntry, no int) bool {
	switch {
	case r.domain != nil && !r.domain.contains(a.canonicalUnit()):
		a.addRuleStep(no, func() string { return "the unit is outside the domain " + r.Domain })
		return false
	case r.domain != nil && r.domain.withholds(a.canonicalUnit()):
		a.addRuleStep(no, func() string { return "the unit is in a holdout that withholds shipped treatments" })
		return false
	case r.when == nil:
		return true
	}
	matches, err := a.matchCondition(r.when, f.snapshot.segments)
	if err != nil {
		a.addRuleStep(no, func() string { return r.When + " cannot be evaluated: " + err.Error() })
		if a.result.Detail == "" && len(a.question.Flags) > 0 && !a.needsNode() {
			a.result.Detail = fmt.Sprintf("rule %d: %s", no, err)
		}
		return false
	}
	a.addRuleStep(no, func() string { return fmt.Sprintf("%s is %t", r.When, matches) })
	return matches
}

// isInRollout reports whether the unit's bucket is within the rule's current percentage. A unit's bucket is fixed, so a higher
// percentage only adds units, and a lower percentage removes the units that were added last.
func (a *flagEvaluation) isInRollout(r *flagRuleEntry, no int) bool {
	percent := r.PercentAt(a.now)
	if percent == 100 {
		a.addRuleStep(no, func() string { return "the rollout is at 100 %" })
		return true
	}
	bucket := float64(hashToBucket(r.salt, a.question.Unit, SlotCount))
	a.addRuleStep(no, func() string {
		return fmt.Sprintf("the rollout is at %g %%, and includes the unit from %g %%", percent, (bucket+1)/bucketsPerPercent)
	})
	return bucket < math.Round(percent*bucketsPerPercent)
}

func (a *flagEvaluation) canonicalUnit() Unit {
	if a.local != nil && a.local.Person {
		a.local.needsNode = true
	}
	return a.known.Speaker(a.question.Unit)
}

// addStep adds a step to the explanation, and calls describe only if an explanation was requested.
func (a *flagEvaluation) addStep(check string, describe func() string) {
	if a.question.Trace != nil {
		a.result.Steps = append(a.result.Steps, Finding{Check: check, Found: describe()})
	}
}

func (a *flagEvaluation) addRuleStep(no int, describe func() string) {
	if a.question.Trace != nil {
		a.addStep(fmt.Sprintf("rule %d", no), describe)
	}
}

// flagsMatchShipped reports whether the flags give the unit the values of e's shipped treatment. Only such a unit gets the
// treatment, so an application that reads the treatment follows the same rollout as an application that reads the flag.
func (a *evaluation) flagsMatchShipped(e *entry) bool {
	for _, f := range e.flags {
		shipped, ok := e.shipped.Values[f.Key]
		if !ok {
			continue
		}
		d := a.newFlagEvaluation().decideFlag(f, nil)
		if d.Source == SourceUnavailable {
			a.local.needsNode = true
		}
		a.addTrace(e, "flag", func() string { return fmt.Sprintf("the flag %s gives the unit %s", f.Key, d.Value.Literal()) })
		if !d.Value.isEquivalent(shipped) {
			return false
		}
	}
	return true
}
