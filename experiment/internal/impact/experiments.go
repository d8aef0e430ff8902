package impact

import (
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// group is a set of units that get one treatment of an experiment, unless a kill switch, a pause, a withdrawal or an exclusion holds them.
type group struct {
	branch // without a value

	treatment *experiment.Treatment
	isHeld    bool // a pause, a withdrawal or a prerequisite holds the units
	shadows   bool // the held units also meet a later group
}

// isResumed reports whether the view ignores the kill switch and the pause of e. Ending those after an edit of e needs approval or
// the owners' rights in its own right.
func (s *side) isResumed(e *experiment.Experiment, v view) bool {
	return v.resumed && (!s.editsOnly || e.Key != s.change.Key)
}

// isSwitchedOff reports whether the kill switch of e or of one of its flags is active.
func (s *side) isSwitchedOff(e *experiment.Experiment, v view) bool {
	return e.SwitchedOff && !s.isResumed(e, v) ||
		!v.resumed && slices.ContainsFunc(s.flagsOf[e.Key], func(f *experiment.FeatureFlag) bool { return f.SwitchedOff })
}

func (s *side) isPaused(e *experiment.Experiment, v view) bool {
	return e.State == experiment.StatePaused && !s.isResumed(e, v)
}

func isReverted(e *experiment.Experiment) bool {
	return e.State == experiment.StateStopped && e.Outcome == experiment.Outcome{}
}

// listExperimentBranches returns the branches of an experiment that runs on f. placed means that the rules of f position e.
func (s *side) listExperimentBranches(f *experiment.FeatureFlag, e *experiment.Experiment, placed bool, v view, later []branch) (branches []branch) {
	groups := s.listGroups(e, f, v)
	var reverted []branch
	if placed {
		reverted = s.listRevertedUnits(f, e)
	}
	if len(groups)+len(reverted) == 0 {
		return nil
	}
	h, isOff := s.newHold(f, e, later), s.isSwitchedOff(e, v)
	if !isOff {
		for _, exclusion := range s.listExclusions(e, f, v) {
			for _, g := range groups {
				units := exclusion
				units.conditions, units.percent, units.excludes = slices.Concat(g.conditions, exclusion.conditions), g.percent, true
				branches = append(branches, h.listBranches(units, true)...)
			}
		}
	}
	var control experiment.Value
	if i := slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Control }); i >= 0 {
		control = e.Treatments[i].Values[f.Key]
	}
	for _, g := range groups {
		if isOff || g.isHeld {
			branches = append(branches, h.listBranches(g.branch, g.shadows && !isOff)...)
		} else if g.value = g.treatment.Values[f.Key]; g.value != (experiment.Value{}) {
			g.source, g.experiment, g.control = "the treatment "+g.treatment.Key+" of "+e.Key, e.Key, control
			branches = append(branches, g.branch)
		}
	}
	for _, units := range reverted {
		branches = append(branches, h.listBranches(units, false)...)
	}
	return branches
}

// listRevertedUnits returns the units that e holds in f since its revert.
func (s *side) listRevertedUnits(f *experiment.FeatureFlag, e *experiment.Experiment) (held []branch) {
	hold, ok := e.FindHold(f.Key)
	if !ok {
		return nil
	}
	run := *e
	run.Slots, run.Eligible = e.Hold.Slots, e.Hold.Eligible
	traffic := branch{conditions: s.matchTraffic(&run), percent: findTrafficPercent(&run)}
	for _, key := range e.Hold.Enrolled {
		held = append(held, branch{conditions: []condition{s.matchAssignment(e, key)}})
	}
	if len(held) > 0 {
		traffic.conditions = append([]condition{s.matchAssignment(e, "")}, traffic.conditions...)
	}
	for _, r := range hold.Shipped {
		held = append(held, s.matchFlagRule(f, r))
	}
	return append(held, traffic)
}

// matchAssignment returns the condition that a unit is enrolled in the given treatment of e. An empty key stands for no assignment.
func (s *side) matchAssignment(e *experiment.Experiment, treatment string) condition {
	c := condition{variable: s.findVariable("assignment", e.Run.ID), value: treatment, text: "are not yet enrolled in " + e.Key}
	if treatment != "" {
		c.text = "are enrolled in the treatment " + treatment + " of " + e.Key
	}
	return c
}

// listExclusions returns the units that the rules above e exclude from e. It omits the rules that give these units a value of the
// flag except before the units reach e. except may be nil.
func (s *side) listExclusions(e *experiment.Experiment, except *experiment.FeatureFlag, v view) (exclusions []branch) {
	if !e.State.Live() && (e.State != experiment.StateStopped || !e.Outcome.Keep) {
		return nil
	}
	for _, f := range s.flagsOf[e.Key] {
		position := slices.IndexFunc(f.Rules, func(r experiment.FlagRule) bool { return r.IsExperiment() && r.Experiment == e.Key })
		for _, r := range f.Rules[:max(position, 0)] {
			if !r.IsExperiment() && (f != except || s.isRuleSwitchedOff(r, v)) {
				exclusions = append(exclusions, s.matchFlagRule(f, r))
			}
		}
	}
	return exclusions
}

// listGroups returns the groups of e, for the flag f. A unit belongs to the first group whose conditions it meets.
func (s *side) listGroups(e *experiment.Experiment, f *experiment.FeatureFlag, v view) (groups []group) {
	var common []condition
	switch c := s.change; {
	case c.Tester != nil && c.Key == e.Key:
		if i := slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Key == s.forced }); i >= 0 {
			return []group{{treatment: &e.Treatments[i]}}
		}
	case slices.Contains(c.Tested, e.Key):
		tester := s.findVariable("tester", e.Key)
		for i, t := range e.Treatments {
			forced := condition{variable: tester, value: t.Key, text: "test or preview the treatment " + t.Key + " of " + e.Key}
			groups = append(groups, group{branch: branch{conditions: []condition{forced}}, treatment: &e.Treatments[i]})
		}
		common = append(common, condition{variable: tester})
	}
	for _, other := range s.listClaims(e, v) {
		common = append(common, condition{variable: s.findVariable("claim", other, e.Key), text: "have no assignment in " + other})
	}
	if s.hasAssignments(e) {
		for i, t := range e.Treatments {
			b := branch{conditions: append(slices.Clip(common), s.matchAssignment(e, t.Key)), enrolled: e.State.Live()}
			groups = append(groups, group{branch: b, treatment: &e.Treatments[i], isHeld: t.Emptied})
		}
		common = append(common, s.matchAssignment(e, ""))
	}
	if e.State.Live() {
		groups = append(groups, s.listNewGroups(e, f, common, v)...)
	}
	return groups
}

func (s *side) listClaims(e *experiment.Experiment, v view) []string {
	if !v.claims {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(s.soleClaims[e.Layer]), func(key string) bool { return key == e.Key })
}

// listNewGroups returns the groups of the units that meet the common conditions and would enroll in e.
func (s *side) listNewGroups(e *experiment.Experiment, f *experiment.FeatureFlag, common []condition, v view) (groups []group) {
	common = slices.Concat(common, s.matchTraffic(e))
	if e.Start != nil || e.End != nil || len(e.Ramp) > 0 {
		common = append(common, condition{variable: s.findVariable("schedule", e.Key, e.Start, e.End, e.Ramp, e.Slots)})
	}
	audiences := s.listAudiences(e, common, v)
	var drawn []*experiment.Treatment
	total, isExhaustive := 0, e.Bucketing == nil
	for i, t := range e.Treatments {
		if t.Weight > 0 {
			drawn, total, isExhaustive = append(drawn, &e.Treatments[i]), total+t.Weight, isExhaustive && t.Values[f.Key] != experiment.Value{}
		}
	}
	draw := s.findDraw(e)
	for _, audience := range audiences {
		for i, t := range drawn {
			g := audience
			g.treatment, g.percent = t, findTrafficPercent(e)*float64(t.Weight)/float64(total)
			if i < len(drawn)-1 || !isExhaustive { // The last treatment takes the remaining units, so that no unit seems to get none.
				g.conditions = append(slices.Clip(g.conditions), condition{variable: draw, value: t.Key})
			}
			if g.percent > 0 {
				groups = append(groups, g)
			}
		}
	}
	return groups
}

// listAudiences divides the units that meet the common conditions and the prerequisites of e by whether a stop holds them.
func (s *side) listAudiences(e *experiment.Experiment, common []condition, v view) []group {
	audience := group{branch: branch{conditions: common}, isHeld: s.isPaused(e, v)}
	if len(e.Requires) == 0 {
		return []group{audience}
	}
	met := condition{variable: s.findPrerequisites(e, v, false), text: "meet the prerequisites of " + e.Key}
	actual := s.findPrerequisites(e, v, true)
	audience.conditions = append(slices.Clip(common), met)
	audience.isHeld = audience.isHeld || slices.ContainsFunc(e.Requires, func(r experiment.Requirement) bool {
		return s.experiments[r.Experiment] != nil && s.isSwitchedOff(s.experiments[r.Experiment], v)
	})
	if actual == met.variable || audience.isHeld {
		return []group{audience}
	}
	stopped := branch{conditions: append(slices.Clip(audience.conditions), condition{variable: actual, value: "unmet"})}
	audiences := []group{{branch: stopped, isHeld: true, shadows: true}, audience}
	if s.requiresShipment(e) { // A hold can give a unit the shipped value.
		audiences = append(audiences, group{branch: branch{conditions: append(slices.Clip(common), condition{variable: actual, text: met.text})}})
	}
	return audiences
}

// requiresShipment reports whether a direct or indirect prerequisite of e ships a treatment.
func (s *side) requiresShipment(e *experiment.Experiment) bool {
	return slices.ContainsFunc(e.Requires, func(r experiment.Requirement) bool {
		other := s.experiments[r.Experiment]
		return other != nil && (other.Outcome.Ship != "" || s.requiresShipment(other))
	})
}

// matchTraffic returns the conditions under which a unit is in the audience, the domain and the slots of e.
func (s *side) matchTraffic(e *experiment.Experiment) []condition {
	conditions := slices.Concat(s.matchRule(e.Eligible), s.matchDomain(s.findDomain(e), everyHoldout))
	if findTrafficPercent(e) < 100 {
		conditions = append(conditions, condition{variable: s.findVariable("traffic", e.Layer, e.Slots)})
	}
	return conditions
}

func findTrafficPercent(e *experiment.Experiment) float64 {
	slots := 0
	for _, r := range e.Slots {
		slots += r.To - r.From
	}
	return 100 * float64(slots) / experiment.SlotCount
}

// findDraw returns the variable for the treatment that the hash of a new unit selects.
func (s *side) findDraw(e *experiment.Experiment) int {
	parts := []any{"draw", e.Key, runID(e), e.Bucketing}
	for _, t := range e.Treatments {
		parts = append(parts, t.Key, t.Weight)
	}
	return s.findVariable(parts...)
}

type decisionKey struct {
	experiment string
	view       view
	withStops  bool
}

// findPrerequisites returns the variable for whether a unit meets the prerequisites of e. Without withStops, the fact ignores kill
// switches, pauses, withdrawals and exclusions. Both variables are equal if there are none.
func (s *side) findPrerequisites(e *experiment.Experiment, v view, withStops bool) int {
	parts := []any{"requires", e.Requires}
	for _, r := range e.Requires {
		if other := s.experiments[r.Experiment]; other != nil {
			parts = append(parts, s.findDecision(other, v, withStops))
		}
	}
	return s.findVariable(parts...)
}

// findDecision returns the variable for a unit's treatment in the prerequisite e.
func (s *side) findDecision(e *experiment.Experiment, v view, withStops bool) int {
	key := decisionKey{e.Key, v, withStops}
	if variable, ok := s.decisions[key]; ok {
		return variable
	}
	parts := []any{"decision", e.Key}
	if e.State.Live() || e.State == experiment.StateStopped && !isReverted(e) { // Otherwise no unit meets the prerequisite.
		parts = append(parts, e.State.Live(), e.Outcome, e.Start, e.End, e.Ramp, s.findDraw(e), listVariables(s.matchTraffic(e)),
			listVariables(s.matchDomain(s.findDomain(e), withholdingHoldout)), s.findPrerequisites(e, v, withStops), s.listClaims(e, v))
		if e.Key == s.change.Key {
			parts = append(parts, s.forced)
		}
		if e.Outcome.Ship != "" {
			parts = append(parts, s.describeShipping(e, v, withStops))
		}
		if withStops {
			parts = append(parts, s.describeStops(e, v)...)
		}
	}
	s.decisions[key] = s.findVariable(parts...)
	return s.decisions[key]
}

// describeStops returns the parts of a variable for everything that holds units of e.
func (s *side) describeStops(e *experiment.Experiment, v view) (parts []any) {
	if s.isSwitchedOff(e, v) {
		return []any{"switched off"}
	}
	if s.isPaused(e, v) {
		parts = append(parts, "paused")
	}
	for _, t := range e.Treatments {
		if t.Emptied {
			parts = append(parts, "withdrawn", t.Key)
		}
	}
	for _, b := range s.listExclusions(e, nil, v) {
		parts = append(parts, listVariables(b.conditions), b.salt, b.rollout)
	}
	return parts
}

// describeShipping returns the parts of a variable for whether the flags of e give a unit the values that e ships.
func (s *side) describeShipping(e *experiment.Experiment, v view, withStops bool) (parts []any) {
	for _, f := range s.flagsOf[e.Key] {
		parts = append(parts, f.Key, f.Default, describeValues(e, f))
		for _, r := range f.Rules {
			b, other := s.matchFlagRule(f, r), s.experiments[r.Experiment]
			parts = append(parts, listVariables(b.conditions), b.salt, b.rollout, r.Value)
			if other != nil && r.IsExperiment() {
				hold, _ := other.FindHold(f.Key)
				for _, units := range s.listRevertedUnits(f, other) {
					parts = append(parts, listVariables(units.conditions), units.rollout, hold.Control)
				}
			} else if other != nil && withStops && s.isRuleSwitchedOff(r, v) {
				hold, _ := other.FindHold(f.Key)
				parts = append(parts, isReverted(other), hold.Control, describeValues(other, f))
			}
		}
		for _, d := range s.domainsSetting[f.Key] {
			parts = append(parts, listVariables(s.matchDomain(d.Key, noHoldout)), d.Values[f.Key])
		}
	}
	return parts
}

func describeValues(e *experiment.Experiment, f *experiment.FeatureFlag) (parts []any) {
	for _, t := range e.Treatments {
		parts = append(parts, t.Key, t.Control && !t.Emptied, t.Values[f.Key])
	}
	return parts
}
