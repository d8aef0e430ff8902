package impact

import (
	"maps"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// FindUsage returns the definitions that depend on each segment and each domain. proposals holds the pending changes of flags. A
// flag also depends on whatever decides the enrollment in its experiments.
func FindUsage(d experiment.Definitions, proposals []experiment.FlagDefinition) experiment.TargetUsage {
	s := newSide(&Change{}, d)
	out := experiment.TargetUsage{Segments: map[string]experiment.Usage{}, Domains: map[string]experiment.Usage{}}
	record := func(deps dependencies, add func(*experiment.Usage)) {
		for _, target := range []struct {
			keys  []string
			usage map[string]experiment.Usage
		}{{deps.segments, out.Segments}, {deps.domains, out.Domains}} {
			for _, key := range slices.Compact(slices.Sorted(slices.Values(target.keys))) {
				u := target.usage[key]
				add(&u)
				target.usage[key] = u
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s.segments)) {
		others := slices.DeleteFunc(slices.Clone(s.findSegments(s.segments[key].Rule)), func(other string) bool { return other == key })
		record(dependencies{segments: others}, func(u *experiment.Usage) { u.Segments = append(u.Segments, key) })
	}
	for _, key := range slices.Sorted(maps.Keys(s.experiments)) {
		if e := s.experiments[key]; e.State != experiment.StateArchived {
			var deps dependencies
			deps.addTraffic(s, e)
			record(deps, func(u *experiment.Usage) { u.Experiments = append(u.Experiments, key) })
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s.flags)) {
		var deps dependencies
		deps.addFlag(s, key)
		record(deps, func(u *experiment.Usage) { u.Flags = append(u.Flags, key) })
	}
	for _, f := range proposals {
		var deps dependencies
		deps.addRules(s, f.Rules)
		record(deps, func(u *experiment.Usage) { u.Proposals = append(u.Proposals, f.Key) })
	}
	return out
}

// DescribeUsage names the definitions in u, or returns "" if there are none.
func DescribeUsage(u experiment.Usage) string {
	var users []string
	add := func(noun string, keys []string) {
		for _, key := range keys {
			users = append(users, noun+key)
		}
	}
	add("the experiment ", u.Experiments)
	add("the flag ", u.Flags)
	add("the segment ", u.Segments)
	add("the pending proposal for the flag ", u.Proposals)
	return strings.Join(users, ", ")
}

// dependencies holds keys of definitions. Segments and domains may repeat.
type dependencies struct{ segments, domains, experiments []string }

// addAudience adds the segments of a targeting rule and, unless domain is empty, the domain with its ancestors.
func (d *dependencies) addAudience(s *side, rule, domain string) {
	d.segments = append(d.segments, s.findSegments(rule)...)
	for _, ancestor := range s.listAncestors(domain) {
		d.domains = append(d.domains, ancestor.Key)
	}
}

func (d *dependencies) addRules(s *side, rules []experiment.FlagRule) {
	for _, r := range rules {
		d.addAudience(s, r.When, r.Domain)
	}
}

// addFlag adds everything that decides the values of the flag with the given key.
func (d *dependencies) addFlag(s *side, key string) {
	d.addRules(s, s.flags[key].Rules)
	for _, e := range s.experimentsOn[key] {
		d.addExperiment(s, e)
	}
	for _, domain := range s.domainsSetting[key] {
		d.addAudience(s, "", domain.Key)
	}
}

// addTraffic adds the audience of e, and the audiences that e holds since its revert.
func (d *dependencies) addTraffic(s *side, e *experiment.Experiment) {
	d.addAudience(s, e.Eligible, s.findDomain(e))
	if e.Hold != nil {
		d.addAudience(s, e.Hold.Eligible, "")
		for _, hold := range e.Hold.Flags {
			d.addRules(s, hold.Shipped)
		}
	}
}

// addExperiment adds the audience of e and of its prerequisites.
func (d *dependencies) addExperiment(s *side, e *experiment.Experiment) {
	if e == nil || slices.Contains(d.experiments, e.Key) {
		return
	}
	d.experiments = append(d.experiments, e.Key)
	d.addTraffic(s, e)
	for _, r := range e.Requires {
		d.addExperiment(s, s.experiments[r.Experiment])
	}
}
