// Package interference finds the experiments, flags and domains that changed the values which an experiment's units got. The rules
// read only definitions, so they also list a change that concerned none of the exposed units.
package interference

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// History has the definitions that may set an experiment's parameters. Each list of versions starts with the oldest.
type History struct {
	Layers      []experiment.Layer
	Domains     []experiment.Domain
	Experiments [][]experiment.Version
	Targets     [][]experiment.TargetVersion // flags and domains
}

// search examines one parameter of an experiment, between two times.
type search struct {
	History

	e           experiment.Experiment
	name        string
	from, until time.Time
}

// Find returns the first change by each other definition between from and until, oldest first.
func Find(e experiment.Experiment, h History, from, until time.Time) (found []content.Interference) {
	add := func(kind, key, name string, at time.Time) {
		isListed := slices.ContainsFunc(found, func(f content.Interference) bool { return f.Kind == kind && f.Key == key })
		if !at.IsZero() && !isListed {
			found = append(found, content.Interference{Kind: kind, Key: key, Parameter: name, At: at.UTC()})
		}
	}
	for _, name := range e.ListFlagNames() {
		s := search{h, e, name, from, until}
		isInherited := slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return !sets(t, name) })
		for _, versions := range h.Experiments {
			if at := s.findOverride(versions); !at.IsZero() {
				add(content.OverriddenByExperiment, versions[0].Key, name, at)
			} else if isInherited {
				add(content.InheritedFromExperiment, versions[0].Key, name, s.findExperimentChange(versions))
			}
		}
		for _, versions := range h.Targets {
			if isInherited && len(versions) > 0 {
				add("inherited_from_"+string(versions[0].Kind), versions[0].Key, name, s.findTargetChange(versions))
			}
		}
	}
	slices.SortStableFunc(found, func(a, b content.Interference) int { return a.At.Compare(b.At) })
	return found
}

func sets(t experiment.Treatment, name string) bool { return t.Values[name] != experiment.Value{} }

// findFirst returns the earliest of the times within the search that meets a condition, or the zero time.
func (s search) findFirst(times []time.Time, isMet func(at time.Time) bool) time.Time {
	slices.SortFunc(times, time.Time.Compare)
	for _, at := range times {
		if !at.Before(s.from) && at.Before(s.until) && isMet(at) {
			return at
		}
	}
	return time.Time{}
}

// findChange returns the earliest of the times at which a description changes, or the zero time.
func (s search) findChange(times []time.Time, describe func(at time.Time) string) time.Time {
	return s.findFirst(times, func(at time.Time) bool { return at.After(s.from) && describe(at) != describe(at.Add(-time.Nanosecond)) })
}

// findOverride returns when another experiment with precedence began to test the parameter, but no earlier than the search. The report
// excludes only the units that had the other treatment before their first exposure.
func (s search) findOverride(versions []experiment.Version) time.Time {
	return s.findFirst(append(listTimes(versions), s.from), func(at time.Time) bool {
		o := findVersion(versions, at)
		refines := slices.ContainsFunc(o.Requires, func(r experiment.Requirement) bool { return r.Experiment == s.e.Key })
		return o.State.Live() && s.describeExperiment(o, at) != "" && !refines && s.hasPrecedence(o.Key, at)
	})
}

func (s search) findExperimentChange(versions []experiment.Version) time.Time {
	return s.findChange(listTimes(versions), func(at time.Time) string { return s.describeExperiment(findVersion(versions, at), at) })
}

// listTimes returns the times at which an experiment can begin to serve other values.
func listTimes(versions []experiment.Version) (times []time.Time) {
	for _, v := range versions {
		if times = append(times, v.UpdatedAt); v.Start != nil {
			times = append(times, *v.Start)
		}
		for _, step := range v.Ramp {
			times = append(times, step.At)
		}
	}
	return times
}

// findVersion returns the experiment as it was at a time, or the zero value.
func findVersion(versions []experiment.Version, at time.Time) (e experiment.Experiment) {
	for _, v := range versions {
		if !v.UpdatedAt.After(at) {
			e = v.Experiment
		}
	}
	return e
}

// describeExperiment describes the values that o gives to the units of the examined experiment. The result is "" if o gives none.
func (s search) describeExperiment(o experiment.Experiment, at time.Time) string {
	values := map[string]any{}
	for _, t := range o.Treatments {
		if sets(t, s.name) {
			values[t.Key] = t.Values[s.name].Any()
		}
	}
	if len(values) == 0 || o.SwitchedOff || !o.Outcome.ShipsToEveryone() && !s.sharesUnits(s.findDomain(o.Layer)) {
		return ""
	}
	if value, isShipped := values[o.Outcome.Ship]; isShipped && o.State == experiment.StateStopped {
		return fmt.Sprint("ships ", value)
	}
	hasBegun := (o.Start == nil || !o.Start.After(at)) && (len(o.Ramp) == 0 || !o.Ramp[0].At.After(at))
	isServing := o.State.Live() || o.State == experiment.StateStopped && o.Outcome.Keep
	if !isServing || !hasBegun || o.Layer == s.e.Layer {
		return ""
	}
	return fmt.Sprint("tests ", values)
}

// hasPrecedence reports whether another experiment's value comes first: by the flag's positions, or else by the later key.
func (s search) hasPrecedence(other string, at time.Time) bool {
	var flag experiment.FeatureFlag
	for _, versions := range s.Targets {
		if f, ok := findDefinition(versions, at).(experiment.FeatureFlag); ok && f.Key == s.name {
			flag = f
		}
	}
	return cmp.Or(cmp.Compare(findPosition(flag, other), findPosition(flag, s.e.Key)), cmp.Compare(s.e.Key, other)) < 0
}

// findPosition returns -1 for an experiment without a position, which comes before all rules.
func findPosition(f experiment.FeatureFlag, key string) int {
	return slices.IndexFunc(f.Rules, func(r experiment.FlagRule) bool { return r.Experiment == key })
}

// findDefinition returns a flag or a domain as it was at a time, or nil.
func findDefinition(versions []experiment.TargetVersion, at time.Time) (definition any) {
	for _, v := range versions {
		if !v.At.After(at) {
			definition = v.Definition
		}
	}
	return definition
}

func (s search) findTargetChange(versions []experiment.TargetVersion) time.Time {
	var times []time.Time
	for _, v := range versions {
		times = append(times, v.At)
		flag, _ := v.Definition.(experiment.FeatureFlag)
		for _, r := range flag.Rules {
			for _, step := range r.Schedule {
				times = append(times, step.At)
			}
		}
	}
	return s.findChange(times, func(at time.Time) string { return s.describeTarget(findDefinition(versions, at), at) })
}

// describeTarget describes the values that a flag or a domain gives to the units whose treatment does not set the parameter. A change of the
// rules above the experiment is a biasing edit, and is left out.
func (s search) describeTarget(definition any, at time.Time) string {
	switch d := definition.(type) {
	case experiment.Domain:
		if value, ok := d.Values[s.name]; ok && s.sharesUnits(d.Key) {
			return fmt.Sprint(value.Any())
		}
	case experiment.FeatureFlag:
		if d.Key != s.name {
			return ""
		}
		parts := []any{d.Default.Any()}
		for _, r := range d.Rules[findPosition(d, s.e.Key)+1:] {
			if percent := r.PercentAt(at); !r.IsExperiment() && percent > 0 {
				parts = append(parts, r.When, r.Domain, r.Value.Any(), percent)
			}
		}
		return fmt.Sprintln(parts...)
	}
	return ""
}

func (s search) findDomain(layer string) string {
	if i := slices.IndexFunc(s.Layers, func(l experiment.Layer) bool { return l.Key == layer }); i >= 0 {
		return cmp.Or(s.Layers[i].Domain, experiment.EveryoneDomain)
	}
	return experiment.EveryoneDomain
}

// sharesUnits reports whether a domain and the domain of the examined experiment have common units.
func (s search) sharesUnits(domain string) bool {
	own := s.findDomain(s.e.Layer)
	return s.contains(domain, own) || s.contains(own, domain)
}

func (s search) contains(outer, inner string) bool {
	i := slices.IndexFunc(s.Domains, func(d experiment.Domain) bool { return d.Key == inner })
	return outer == inner || outer == experiment.EveryoneDomain || i >= 0 && s.Domains[i].Parent != "" && s.contains(outer, s.Domains[i].Parent)
}
