package experiment

import (
	"cmp"
	"maps"
	"slices"
)

// AllFlags stands for all feature flags in Question.Flags.
const AllFlags = "*"

// flagEntry is a feature flag together with the indexes that its evaluation uses.
type flagEntry struct {
	FeatureFlag

	snapshot    *Snapshot
	rules       []flagRuleEntry // the rules and experiments, in the order of evaluation
	experiments []*entry        // the unarchived experiments that run on the flag, sorted by key
	inSubdomain bool            // a domain other than the root sets the flag's value
}

type flagRuleEntry struct {
	ListedRule

	experiment  *entry      // nil if the rule names no experiment, or positions an experiment that does not run on the flag
	when        Rule        // nil if every unit matches
	domain      *domainNode // nil if the rule's domain excludes no unit
	salt        []byte
	switchedOff bool // the kill switch of the rule's experiment is active

	ended []flagRuleEntry // at the position of a reverted experiment, the shipped rules whose units are held
}

// indexFeatureFlags compiles the feature flags, and links each flag with the experiments that set its value.
func (s *Snapshot) indexFeatureFlags() {
	s.featureFlags = make(map[string]*flagEntry, len(s.source.Flags))
	for _, f := range s.source.Flags {
		indexed := &flagEntry{FeatureFlag: f, snapshot: s}
		indexed.rules = mapSlice(listRules(nil, f.Rules), func(r ListedRule) flagRuleEntry { return s.indexFlagRule(f.Key, r) })
		indexed.inSubdomain = slices.ContainsFunc(s.source.Domains, func(d Domain) bool {
			return d.Key != EveryoneDomain && d.Values[f.Key] != Value{}
		})
		s.featureFlags[f.Key], s.sortedFlags = indexed, append(s.sortedFlags, indexed)
	}
	slices.SortFunc(s.sortedFlags, func(a, b *flagEntry) int { return cmp.Compare(a.Key, b.Key) })
	for _, key := range slices.Sorted(maps.Keys(s.entries)) {
		e := s.entries[key]
		for _, name := range e.ListFlagNames() {
			if f := s.featureFlags[name]; f != nil && e.State != StateArchived {
				f.addExperiment(e)
			}
		}
	}
	for _, f := range s.sortedFlags {
		f.indexExclusions()
	}
}

// addExperiment links f with e, whose key must be greater than the keys of the experiments added before. An experiment without a
// position comes first. That includes an experiment with a shipped rule, whose entry applies only to testers.
func (f *flagEntry) addExperiment(e *entry) {
	f.experiments, e.flags = append(f.experiments, e), append(e.flags, f)
	// The experiment would otherwise enroll and expose units that do not get their treatment's value.
	e.SwitchedOff = e.SwitchedOff || f.SwitchedOff
	if i := f.findPosition(e); i >= 0 {
		hold, _ := e.FindHold(f.Key)
		f.rules[i].experiment = e
		f.rules[i].ended = mapSlice(hold.Shipped, func(r FlagRule) flagRuleEntry {
			return f.snapshot.indexFlagRule(f.Key, ListedRule{r, f.rules[i].Number})
		})
	} else {
		f.rules = slices.Insert(f.rules, 0, flagRuleEntry{ListedRule: ListedRule{FlagRule: FlagRule{Experiment: e.Key}}, experiment: e})
	}
}

// findPosition returns the index of e in f.rules, or -1.
func (f *flagEntry) findPosition(e *entry) int {
	return slices.IndexFunc(f.rules, func(r flagRuleEntry) bool { return r.IsExperiment() && r.Experiment == e.Key })
}

// indexExclusions records the rules above each experiment that gives sticky treatments.
func (f *flagEntry) indexExclusions() {
	first := slices.IndexFunc(f.rules, func(r flagRuleEntry) bool { return !r.IsExperiment() })
	for _, e := range f.experiments {
		if i := f.findPosition(e); first >= 0 && first < i && e.givesStickyTreatments() {
			e.exclusions = append(e.exclusions, exclusion{f, f.rules[first:i]})
		}
	}
}

// indexFlagRule compiles a rule of the given flag. The salt depends only on keys, so editing or reordering rules moves no unit to
// another bucket. The rules that one experiment ships share a salt, so a unit gets all values of the treatment or none.
func (s *Snapshot) indexFlagRule(flag string, r ListedRule) flagRuleEntry {
	indexed := flagRuleEntry{ListedRule: r, when: compileWith(s.source.Compile, r.When), salt: []byte("flag/" + flag)}
	if r.Experiment != "" && !r.IsExperiment() {
		e := s.entries[r.Experiment]
		indexed.experiment, indexed.salt, indexed.switchedOff = e, []byte("ship/"+r.Experiment), e != nil && e.SwitchedOff
	}
	if d := s.domains[r.Domain]; r.Domain != "" && d != nil && (d.parent != nil || d.Withhold && d.Holdout > 0) {
		indexed.domain = d
	}
	for _, step := range r.Schedule {
		s.boundaries = append(s.boundaries, step.At)
	}
	return indexed
}

// HasFeatureFlag reports whether a feature flag has the given key.
func (s *Snapshot) HasFeatureFlag(key string) bool { return s.featureFlags[key] != nil }

// AddFlagExperiments returns q with the experiments that run on the requested flags. Call it before Decide or DecideAlone.
func (s *Snapshot) AddFlagExperiments(q Question) Question {
	if len(q.Flags) == 0 {
		return q
	}
	q.Experiments = append([]string{}, q.Experiments...) // A nil slice would request all experiments.
	for _, f := range s.selectFlags(q) {
		for _, e := range f.experiments {
			if !slices.Contains(q.Experiments, e.Key) {
				q.Experiments = append(q.Experiments, e.Key)
			}
		}
	}
	return q
}

// selectFlags returns the flags that the response to q covers. The entry for an unknown key has no snapshot.
func (s *Snapshot) selectFlags(q Question) []*flagEntry {
	switch {
	case q.Experiments == nil && len(q.Flags) == 0, slices.Contains(q.Flags, AllFlags):
		return s.sortedFlags
	case len(q.Flags) == 0:
		return s.findFlagsDecidedBy(q.Experiments)
	}
	return mapSlice(q.Flags, func(key string) *flagEntry {
		if f := s.featureFlags[key]; f != nil {
			return f
		}
		return &flagEntry{FeatureFlag: FeatureFlag{FlagDefinition: FlagDefinition{Key: key}}}
	})
}

// findFlagsDecidedBy returns the flags of the given experiments, except for flags that another experiment may override.
func (s *Snapshot) findFlagsDecidedBy(experiments []string) (found []*flagEntry) {
	mayOverride := func(e *entry) bool { return e.needsAssignments() && !slices.Contains(experiments, e.Key) }
	for _, key := range experiments {
		if e := s.entries[key]; e != nil {
			found = append(found, e.flags...)
		}
	}
	return slices.DeleteFunc(found, func(f *flagEntry) bool { return slices.ContainsFunc(f.experiments, mayOverride) })
}

// needsAssignments reports whether decisions about e can depend on stored assignments.
func (e *entry) needsAssignments() bool {
	return e.givesStickyTreatments() || !e.SwitchedOff && e.shipped != nil && len(e.requires) > 0
}

func (e *entry) givesStickyTreatments() bool {
	return !e.SwitchedOff && (e.State.Live() || e.keepsUnits())
}

// findSwitchedOffFlag returns the key of a flag whose kill switch has switched e off, or "".
func (e *entry) findSwitchedOffFlag() string {
	if i := slices.IndexFunc(e.flags, func(f *flagEntry) bool { return f.SwitchedOff }); i >= 0 {
		return e.flags[i].Key
	}
	return ""
}

// portableFlag removes the fields that local evaluation does not need.
func portableFlag(f FeatureFlag) FeatureFlag {
	f.Description, f.Owner, f.Tags = "", "", nil
	return f
}

// hideFlags changes the grant g for a client that does not know feature flags. The client then gets a flag's value from a node or
// not at all, but never computes the value from a domain or a shipped treatment alone.
func (s *Snapshot) hideFlags(g *Grant) {
	for _, f := range s.sortedFlags {
		delete(g.Holds, Catalogue)
		for _, e := range f.experiments {
			delete(g.Holds, e.Layer)
		}
	}
	if g.Definitions == nil {
		return
	}
	g.Definitions.Flags = nil
	for i, d := range g.Definitions.Domains {
		g.Definitions.Domains[i].Values = maps.Clone(d.Values)
		s.deleteFlagValues(g.Definitions.Domains[i].Values)
	}
	for i := range g.Definitions.Experiments {
		p := &g.Definitions.Experiments[i]
		if e := s.entries[p.Key]; len(e.flags) > 0 {
			p.SwitchedOff, p.Outcome = e.SwitchedOff, Outcome{Keep: p.Outcome.Keep}
		}
	}
}

func (s *Snapshot) deleteFlagValues(values map[string]Value) {
	maps.DeleteFunc(values, func(name string, _ Value) bool { return s.HasFeatureFlag(name) })
}

// listEnrollingFlagParts returns the parts of e's flags that affect enrollment. A flag affects enrollment only if it ships a
// treatment of e, and a running or paused experiment has e as a prerequisite.
func (s *Snapshot) listEnrollingFlagParts(e *entry, leased *Snapshot) (parts []any) {
	enrollsThroughE := func(other *entry) bool { return other.State.Live() && other.dependsOn(e) }
	if e.shipped == nil || len(e.flags) == 0 || !slices.ContainsFunc(s.byUnitType[e.layer.UnitType], enrollsThroughE) {
		return nil
	}
	for _, f := range e.flags {
		parts = append(parts, f.Default, f.Rules)
		for _, r := range f.Rules {
			parts = append(parts, s.listSegmentParts(r.When, leased)...)
		}
	}
	return parts
}
