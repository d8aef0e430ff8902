package experiment

import (
	"bytes"
	"cmp"
	"slices"
	"time"
)

// TargetKind is the kind of a target. Targets are the objects that define the audience of experiments: domains, layers
// and segments.
type TargetKind string

// Kinds of targets, as they are stored.
const (
	TargetDomain  TargetKind = "domain"
	TargetLayer   TargetKind = "layer"
	TargetSegment TargetKind = "segment"
	TargetFlag    TargetKind = "flag" // Feature flags share the version history of targets.
)

// TargetVersion is one version of a domain, a layer or a segment.
type TargetVersion struct {
	Kind    TargetKind
	Key     string
	Version int64
	At      time.Time

	Author  string
	Reason  string
	Changes []Change // differences from the previous version; empty for the first version

	Definition any // a Domain, a Layer, a Segment or a FeatureFlag, without its version and its times
}

// ListChange counts the units that a new list adds to a segment and removes from it.
type ListChange struct {
	Added   int64 `json:"added"`
	Removed int64 `json:"removed"`
}

// DomainChanges returns how next differs from the previous version old, and the effects on the domain's experiments.
func DomainChanges(old, next Domain) []Change {
	moved := impact{effect: EffectBias, why: "enrolled units stay enrolled, so the results would mix two audiences: start new runs"}
	slots, holdout := impact{effect: EffectNewUnits}, impact{effect: EffectNewUnits}
	if losesSlots(old.Slots, next.Slots) {
		slots = reducedDomainImpact()
	}
	if next.Holdout > old.Holdout {
		holdout = reducedDomainImpact()
	}
	var out []Change
	for _, p := range []struct {
		field    string
		from, to any
		impact   impact
	}{
		{"description", old.Description, next.Description, impact{effect: EffectNothing}},
		{"parent", old.Parent, next.Parent, moved},
		{"slots", old.Slots, next.Slots, slots},
		{"holdout", old.Holdout, next.Holdout, holdout},
		{"withhold_shipped", old.Withhold, next.Withhold, impact{effect: EffectUnits, why: "units in the holdout lose or gain the shipped treatments"}},
		{"second_person", old.SecondPerson, next.SecondPerson, impact{effect: EffectNothing}},
		{"values", old.Values, next.Values, impact{effect: EffectUnits, why: "all units of the domain get these values, unless an experiment overrides them"}},
	} {
		out = appendChange(out, p.field, p.from, p.to, p.impact)
	}
	return out
}

// reducedDomainImpact is the impact of removing slots from a domain or of enlarging its holdout.
func reducedDomainImpact() impact {
	return impact{
		effect: EffectBias,
		why:    "units in the removed traffic stay enrolled but no new units enroll there, so frequent visitors are overrepresented: start new runs",
	}
}

// SegmentChanges returns how next differs from the previous version old, and the effects on the experiments that use
// the segment.
func SegmentChanges(old, next Segment, list ListChange) []Change {
	audienceImpact := impact{
		effect: EffectBias,
		why:    "enrolled units stay enrolled, so the results of experiments that use the segment would mix two audiences: start new runs",
	}
	out := appendChange(nil, "description", old.Description, next.Description, impact{effect: EffectNothing})
	out = appendChange(out, "rule", old.Rule, next.Rule, audienceImpact)
	if list != (ListChange{}) {
		out = appendChange(out, "units", nil, list, audienceImpact)
	}
	return out
}

// appendChange appends a Change of the field, unless from and to have the same JSON form.
func appendChange(changes []Change, field string, from, to any, v impact) []Change {
	fromJSON, toJSON := jsonOf(from), jsonOf(to)
	if bytes.Equal(fromJSON, toJSON) {
		return changes
	}
	return append(changes, Change{Field: field, From: displayValue(fromJSON), To: displayValue(toJSON), Effect: v.effect, Why: v.why})
}

// Asked lists the domains and segments on which an experiment's enrollment depends.
type Asked struct {
	Domains  []string // the layer's domain, followed by its ancestors
	Segments []string // the segments that the targeting rule uses, directly or indirectly
}

// Asked returns the domains and segments on which e currently depends. It finds the segments of a rule through the
// rule's optional Segments method.
func (d Definitions) Asked(e Experiment) Asked {
	var out Asked
	parents, rules := map[string]string{}, map[string]string{}
	for _, l := range d.Layers {
		if l.Key == e.Layer {
			out.Domains = []string{cmp.Or(l.Domain, EveryoneDomain)}
		}
	}
	for _, o := range d.Domains {
		parents[o.Key] = o.Parent
	}
	for i := 0; i < len(out.Domains); i++ {
		if next := parents[out.Domains[i]]; next != "" && !slices.Contains(out.Domains, next) {
			out.Domains = append(out.Domains, next)
		}
	}
	for _, g := range d.Segments {
		rules[g.Key] = g.Rule
	}
	for texts := []string{e.Eligible}; len(texts) > 0; texts = texts[1:] {
		rule, ok := compileWith(d.Compile, texts[0]).(interface{ Segments() []string })
		if !ok {
			continue
		}
		for _, key := range rule.Segments() {
			if !slices.Contains(out.Segments, key) {
				out.Segments, texts = append(out.Segments, key), append(texts, rules[key])
			}
		}
	}
	return out
}
