package impact

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// side is the definitions before or after a change, with indexes.
type side struct {
	change  *Change
	compile func(string) (experiment.Rule, error)

	flags          map[string]*experiment.FeatureFlag
	experiments    map[string]*experiment.Experiment
	segments       map[string]experiment.Segment
	domains        map[string]experiment.Domain
	layerDomains   map[string]string                    // by layer
	experimentsOn  map[string][]*experiment.Experiment  // by flag, sorted by key; without archived experiments
	flagsOf        map[string][]*experiment.FeatureFlag // by experiment, sorted by key
	domainsSetting map[string][]experiment.Domain       // by flag, inner domains first

	forced      string              // the treatment of the changed tester
	shorterList bool                // the ID list of the changed segment is a subset of the other side's list
	newRun      int32               // the ID of the run that the change begins, which has no assignments yet
	soleClaims  map[string][]string // by layer, the experiments that hold their units on this side only
	editsOnly   bool                // the change edits the definition of an experiment, and takes no step

	replacedFlag *experiment.FeatureFlag // after the change of a flag, the flag's previous version
	isUrgent     bool                    // before the change, the result of isUrgentChange

	conditions map[string][]condition // by targeting rule
	closures   map[string][]string    // by targeting rule, the result of findSegments
	decisions  map[decisionKey]int
}

// newSides indexes both versions of the definitions.
func newSides(c *Change) (before, after *side) {
	before, after = newSide(c, c.Before), newSide(c, c.After)
	before.shorterList, after.shorterList = c.List.Added > 0 && c.List.Removed == 0, c.List.Removed > 0 && c.List.Added == 0
	if c.Tester != nil {
		before.forced, after.forced = c.Tester.From, c.Tester.To
	}
	if old, next := before.experiments[c.Key], after.experiments[c.Key]; c.Kind == KindExperiment && old != nil && next != nil {
		if runID(old) != runID(next) {
			after.newRun = runID(next)
		}
		edited := len(experiment.Changes(old, next, experiment.AnyUnits)) > 0
		before.editsOnly = edited && old.State == next.State && old.Outcome == next.Outcome && old.SwitchedOff == next.SwitchedOff && after.newRun == 0
		after.editsOnly = before.editsOnly
	}
	before.findSoleClaims(after)
	after.findSoleClaims(before)
	return before, after
}

func newSide(c *Change, d experiment.Definitions) *side {
	s := &side{
		change: c, compile: d.Compile,
		flags: map[string]*experiment.FeatureFlag{}, experiments: map[string]*experiment.Experiment{}, segments: map[string]experiment.Segment{},
		domains: map[string]experiment.Domain{experiment.EveryoneDomain: {Key: experiment.EveryoneDomain}}, layerDomains: map[string]string{},
		experimentsOn: map[string][]*experiment.Experiment{}, flagsOf: map[string][]*experiment.FeatureFlag{}, domainsSetting: map[string][]experiment.Domain{},
		soleClaims: map[string][]string{}, conditions: map[string][]condition{}, closures: map[string][]string{}, decisions: map[decisionKey]int{},
	}
	for i := range d.Flags {
		s.flags[d.Flags[i].Key] = &d.Flags[i]
	}
	for _, g := range d.Segments {
		s.segments[g.Key] = g
	}
	for _, l := range d.Layers {
		s.layerDomains[l.Key] = l.Domain
	}
	for i := range d.Experiments {
		s.experiments[d.Experiments[i].Key] = &d.Experiments[i]
	}
	for _, key := range slices.Sorted(maps.Keys(s.experiments)) {
		s.linkFlags(s.experiments[key])
	}
	for _, domain := range d.Domains {
		s.domains[domain.Key] = domain
	}
	innerFirst := slices.SortedFunc(maps.Values(s.domains), func(a, b experiment.Domain) int {
		return cmp.Or(len(s.listAncestors(b.Key))-len(s.listAncestors(a.Key)), cmp.Compare(a.Key, b.Key))
	})
	for _, domain := range innerFirst {
		for name := range domain.Values {
			s.domainsSetting[name] = append(s.domainsSetting[name], domain)
		}
	}
	return s
}

// linkFlags records the flags that e runs on.
func (s *side) linkFlags(e *experiment.Experiment) {
	for _, name := range e.ListFlagNames() {
		if f := s.flags[name]; f != nil && e.State != experiment.StateArchived {
			s.experimentsOn[name], s.flagsOf[e.Key] = append(s.experimentsOn[name], e), append(s.flagsOf[e.Key], f)
		}
	}
}

func (s *side) findSoleClaims(other *side) {
	for _, key := range slices.Sorted(maps.Keys(s.experiments)) {
		if e, o := s.experiments[key], other.experiments[key]; s.hasAssignments(e) && (o == nil || !other.hasAssignments(o)) {
			s.soleClaims[e.Layer] = append(s.soleClaims[e.Layer], key)
		}
	}
}

// hasAssignments reports whether units may have assignments in e that are still in effect.
func (s *side) hasAssignments(e *experiment.Experiment) bool {
	return e.Run != nil && e.Run.ID != s.newRun && (e.State.Live() || e.State == experiment.StateStopped && e.Outcome.Keep)
}

func runID(e *experiment.Experiment) int32 {
	if e.Run == nil {
		return 0
	}
	return e.Run.ID
}

// findVariable returns the number of the variable that parts describe. The parts must include everything on which the fact depends.
// The number is a hash, so that it also means the same fact in a stored hold.
func (s *side) findVariable(parts ...any) int {
	text, _ := json.Marshal(parts) // Valid definitions always marshal.
	sum := sha256.Sum256(text)
	return int(binary.BigEndian.Uint64(sum[:]) >> 1)
}

// listVariables returns the variables of the conditions, as a part of another variable.
func listVariables(conditions []condition) []int {
	variables := make([]int, len(conditions))
	for i, c := range conditions {
		variables[i] = c.variable
	}
	return variables
}

// findSegments returns the keys of the segments that a targeting rule uses, directly or indirectly. The result must not be modified.
func (s *side) findSegments(text string) []string {
	keys, ok := s.closures[text]
	if ok || s.compile == nil {
		return keys
	}
	for texts := []string{text}; len(texts) > 0; texts = texts[1:] {
		if !strings.Contains(texts[0], "segment") {
			continue
		}
		rule, _ := s.compile(texts[0]) // A rule that does not compile matches no unit.
		if user, ok := rule.(interface{ Segments() []string }); ok {
			for _, key := range user.Segments() {
				if !slices.Contains(keys, key) {
					keys, texts = append(keys, key), append(texts, s.segments[key].Rule)
				}
			}
		}
	}
	s.closures[text] = keys
	return keys
}

// matchRule returns the conditions under which a unit matches a targeting rule. The result must not be modified.
func (s *side) matchRule(text string) []condition {
	conditions, ok := s.conditions[text]
	if ok || text == "" {
		return conditions
	}
	c, description := s.change, "match "+strings.Join(strings.Fields(text), " ")
	// If IDs are only added to a segment, or only removed, the direction is known for a rule that is just that segment.
	isOrdered := c.Kind == KindSegment && (c.List.Added == 0) != (c.List.Removed == 0) && text == "segment("+strconv.Quote(c.Key)+")"
	switch {
	case isOrdered && s.shorterList:
		conditions = []condition{{variable: s.findVariable("longer list")}, {variable: s.findVariable("shorter list"), text: description}}
	case isOrdered:
		conditions = []condition{{variable: s.findVariable("longer list"), text: description}}
	default:
		parts := []any{"rule", text}
		for _, key := range s.findSegments(text) {
			g := s.segments[key]
			parts = append(parts, g.Key, g.Rule, g.List)
		}
		conditions = []condition{{variable: s.findVariable(parts...), text: description}}
	}
	s.conditions[text] = conditions
	return conditions
}

// findDomain returns the key of the domain of e.
func (s *side) findDomain(e *experiment.Experiment) string {
	return cmp.Or(s.layerDomains[e.Layer], experiment.EveryoneDomain)
}

// listAncestors returns the domain with the given key, followed by the domains that contain it. An unknown key has no domains.
func (s *side) listAncestors(key string) (path []experiment.Domain) {
	for d, ok := s.domains[key]; ok && len(path) < len(s.domains); d, ok = s.domains[d.Parent] {
		path = append(path, d)
	}
	return path
}

// matchDomain returns the conditions under which a unit is in a domain, and outside those holdouts for which excludes is true.
func (s *side) matchDomain(key string, excludes func(experiment.Domain) bool) (conditions []condition) {
	for _, d := range s.listAncestors(key) {
		if d.Parent != "" {
			conditions = append(conditions, condition{variable: s.findVariable("slots", d.Parent, d.Slots), text: "are in the domain " + d.Key})
		}
		if d.Holdout > 0 && excludes(d) {
			conditions = append(conditions, condition{variable: s.findVariable("holdout", d.Key, d.Holdout), text: "are outside the holdout of " + d.Key})
		}
	}
	return conditions
}

func noHoldout(experiment.Domain) bool            { return false }
func everyHoldout(experiment.Domain) bool         { return true }
func withholdingHoldout(d experiment.Domain) bool { return d.Withhold }
