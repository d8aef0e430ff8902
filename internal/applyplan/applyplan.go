// Package applyplan compares declared definitions with a cluster's definitions, and lists the steps that reconcile them. A node takes
// the steps in one transaction. For a cluster of release 0.5 or earlier, client/manifest sends one request for each step.
package applyplan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

// Kinds of objects. The name of an object is its kind, a space and its key.
const (
	KindDomain     = "domain"
	KindSegment    = "segment"
	KindLayer      = "layer"
	KindMetric     = "metric"
	KindFlag       = "flag"
	KindExperiment = "experiment"
)

// Cluster has the definitions that a cluster stores.
type Cluster struct {
	Domains     []experiment.Domain
	Segments    []experiment.Segment
	Layers      []experiment.Layer
	Metrics     []experiment.SharedMetric
	Flags       []experiment.FlagStatus
	Experiments []experiment.Experiment
}

// Step is one change that brings the cluster closer to the declared state.
type Step struct {
	Verb, Kind, Key string

	// Write is an experiment.Domain, Segment, Layer, SharedMetric, FlagDefinition, Definition or Transition.
	Write    any
	Version  int64    // the version that Write replaces; 0 for a new object and for a transition
	Changes  []string // one line for each field that is added (+), changed (~) or removed (-)
	Warnings []string // the warnings that depend on other steps

	needs []string // the names of the objects on which the step depends; a kind and a space stand for all objects of that kind
}

// Object returns the name of the object that the step changes.
func (s Step) Object() string { return s.Kind + " " + s.Key }

// What describes the step, such as "change experiment button".
func (s Step) What() string { return s.Verb + " " + s.Object() }

// IsTransition reports whether the step changes the state of an experiment.
func (s Step) IsTransition() bool {
	_, ok := s.Write.(experiment.Transition)
	return ok
}

// DependsOn reports whether the earlier step changes an object that s needs.
func (s Step) DependsOn(earlier Step) bool {
	return slices.Contains(s.needs, earlier.Object()) || slices.Contains(s.needs, earlier.Kind+" ")
}

// WaitsFor reports whether s must not be taken before the earlier step has taken effect. A step that needs approval itself has no effect
// yet, but its request would replace an earlier request for the same object.
func (s Step) WaitsFor(earlier Step, needsApproval bool) bool {
	return s.DependsOn(earlier) && (!needsApproval || earlier.Object() == s.Object())
}

// AddWarnings returns the warnings of the step's write, followed by those of s.Warnings that they lack.
func (s Step) AddWarnings(warnings []string) []string {
	for _, w := range s.Warnings {
		if !slices.Contains(warnings, w) {
			warnings = append(warnings, w)
		}
	}
	return warnings
}

// Plan returns the steps that make the cluster match want. Objects that want lacks stay unchanged. An error means that the cluster
// would refuse a step, but Plan does not find every refusal.
func Plan(have Cluster, want wire.DefinitionSet) ([]Step, error) {
	p := planner{have: have, want: want}
	p.planDomains()
	p.planSegments()
	if err := p.planLayers(); err != nil {
		return nil, err
	}
	p.planMetrics()
	p.planFlags()
	if err := p.planExperiments(); err != nil {
		return nil, err
	}
	return p.steps, nil
}

type planner struct {
	have   Cluster
	want   wire.DefinitionSet
	steps  []Step
	shared []experiment.SharedMetric // the shared metrics after all steps
}

// addPutStep adds step, which creates or updates an object, unless the object exists and old already equals next.
func (p *planner) addPutStep(step Step, old, next any) {
	if step.Verb = "create"; step.Version != 0 {
		if step.Verb, step.Changes = "change", Differences(old, next); len(step.Changes) == 0 {
			return
		}
	}
	p.steps = append(p.steps, step)
}

func (p *planner) planDomains() {
	byKey := indexByKey(p.have.Domains, func(d experiment.Domain) string { return d.Key })
	for _, d := range orderDomains(p.want.Domains, byKey) {
		old := byKey[d.Key]
		d.Version, d.CreatedAt, d.UpdatedAt = old.Version, old.CreatedAt, old.UpdatedAt
		p.addPutStep(Step{Kind: KindDomain, Key: d.Key, Write: d, Version: old.Version, needs: []string{"domain "}}, old, d)
	}
}

func (p *planner) planSegments() {
	byKey := indexByKey(p.have.Segments, func(g experiment.Segment) string { return g.Key })
	for _, g := range p.want.Segments {
		old := byKey[g.Key]
		g.Version, g.CreatedAt, g.UpdatedAt, g.Listed = old.Version, old.CreatedAt, old.UpdatedAt, old.Listed
		step := Step{Kind: KindSegment, Key: g.Key, Write: g, Version: old.Version, needs: []string{"segment "}}
		if g.Rule == "" && g.Listed == 0 {
			step.Warnings = []string{"listed: the segment has no rule and no ID list in this cluster, so it includes and excludes nobody: " +
				"apply the segment alone and upload its list, before you apply the rules that use the segment"}
		}
		p.addPutStep(step, old, g)
	}
}

func (p *planner) planLayers() error {
	byKey := indexByKey(p.have.Layers, func(l experiment.Layer) string { return l.Key })
	for _, l := range p.want.Layers {
		switch old, exists := byKey[l.Key]; {
		case !exists:
			p.addPutStep(Step{Kind: KindLayer, Key: l.Key, Write: convertLayer(l), needs: []string{"domain " + l.Domain}}, nil, nil)
		case old.UnitType != l.UnitType || old.Domain != l.Domain:
			return fmt.Errorf("layer %s already exists with unit type %q and domain %q, and a layer cannot be changed: use another key for the new layer",
				l.Key, old.UnitType, old.Domain)
		}
	}
	return nil
}

func convertLayer(l wire.LayerDefinition) experiment.Layer {
	return experiment.Layer{Key: l.Key, UnitType: l.UnitType, Domain: l.Domain}
}

// planMetrics also records the resulting metrics in p.shared.
func (p *planner) planMetrics() {
	p.shared = slices.Clone(p.have.Metrics)
	for _, m := range p.want.Metrics {
		i := slices.IndexFunc(p.shared, func(o experiment.SharedMetric) bool { return o.Key == m.Key })
		if i < 0 {
			i, p.shared = len(p.shared), append(p.shared, experiment.SharedMetric{})
		}
		old := p.shared[i]
		m.Version, m.UpdatedAt = old.Version, old.UpdatedAt
		p.addPutStep(Step{Kind: KindMetric, Key: m.Key, Write: m, Version: old.Version, needs: []string{"metric "}}, old, m)
		if p.shared[i] = m; len(Differences(old, m)) > 0 {
			p.shared[i].Version++
		}
	}
}

func (p *planner) planFlags() {
	byKey := indexByKey(p.have.Flags, func(f experiment.FlagStatus) string { return f.Key })
	for _, f := range p.want.Flags {
		old := byKey[f.Key]
		step := Step{Kind: KindFlag, Key: f.Key, Write: f, Version: old.Version, needs: []string{"domain "}}
		if slices.ContainsFunc(f.Rules, func(r experiment.FlagRule) bool { return strings.Contains(r.When, "segment") }) {
			step.needs = append(step.needs, "segment ")
		}
		if old.Version == 0 { // Unlike a draft experiment, a new flag is live at once, so the plan shows its rules.
			step.Changes = Differences(struct{}{}, f)
		}
		stored, _ := f.KeepPositions(old.FlagDefinition, old.LiveExperiments)
		p.addPutStep(step, old.FlagDefinition, stored)
	}
}

// SplitName returns the kind and the key in the name of an object.
func SplitName(name string) (kind, key string) {
	kind, key, _ = strings.Cut(name, " ")
	return kind, key
}

func indexByKey[T any](items []T, keyOf func(T) string) map[string]T {
	byKey := make(map[string]T, len(items))
	for _, item := range items {
		byKey[keyOf(item)] = item
	}
	return byKey
}
