package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The tested audience of an experiment is the units that are in its layer's domain, meet its
// prerequisites and match its targeting rule. The slots, the ramp, the schedule and MaxUnits only
// decide how many of those units the experiment samples, so they end with the experiment.

// OutsideAudience describes each group of units that is outside the tested audience of d, and that
// shipping to everyone would therefore newly include. The result is empty if the audience is everyone.
func (d Definition) OutsideAudience(layers []Layer, domains []Domain) []string {
	var groups []string
	domain, share := domainOf(d.Layer, layers), 1.0
	for _, ancestor := range domainPath(domain, domains) {
		share *= ancestor.shareOfParent()
	}
	if share < 1 {
		groups = append(groups, fmt.Sprintf("the %.6g %% of units outside the domain %s", 100*(1-share), domain))
	}
	if d.Eligible != "" {
		groups = append(groups, "units that do not match the rule "+strings.Join(strings.Fields(d.Eligible), " "))
	}
	for _, r := range d.Requires {
		groups = append(groups, fmt.Sprintf("units without %s in the experiment %s", cmp.Or(strings.Join(r.Treatments, " or "), "a treatment"), r.Experiment))
	}
	return groups
}

// EnrollableShare returns the share of all units that experiments in a domain can enroll: the units
// of the domain without its holdouts. The empty key stands for EveryoneDomain.
func EnrollableShare(key string, domains []Domain) float64 {
	share := 1.0
	for _, d := range domainPath(key, domains) {
		share *= d.shareOfParent() * float64(SlotCount-d.Holdout) / SlotCount
	}
	return share
}

// shareOfParent returns the fraction of the parent domain's units that belong to d.
func (d Domain) shareOfParent() float64 {
	if d.Key == EveryoneDomain {
		return 1
	}
	slots := 0
	for _, r := range d.Slots {
		slots += r.To - r.From
	}
	return float64(slots) / SlotCount
}

// domainOf returns the key of a layer's domain.
func domainOf(layer string, layers []Layer) string {
	return cmp.Or(findLayer(layer, layers).Domain, EveryoneDomain)
}

// findLayer returns the zero Layer for an unknown key.
func findLayer(key string, layers []Layer) Layer {
	if i := slices.IndexFunc(layers, func(l Layer) bool { return l.Key == key }); i >= 0 {
		return layers[i]
	}
	return Layer{}
}

// domainPath returns the domain with the given key, followed by the domains that contain it.
func domainPath(key string, domains []Domain) []Domain {
	var path []Domain
	for key = cmp.Or(key, EveryoneDomain); len(path) < len(domains); { // the bound ends a cycle
		i := slices.IndexFunc(domains, func(d Domain) bool { return d.Key == key })
		if i < 0 {
			break
		}
		path, key = append(path, domains[i]), domains[i].Parent
	}
	return path
}

// decideShipped decides whether a unit gets the shipped treatment of e. Nothing is stored, so the tested
// audience is evaluated for every request.
func (a *evaluation) decideShipped(e *entry) Decision {
	u, domain := a.question.Unit, e.layer.domain
	if e.Outcome.TestedAudience {
		a.addTrace(e, "domain", func() string { return domain.describeDomain(u) })
		if !domain.contains(u) {
			return e.refuse(ReasonTraffic)
		}
	}
	if domain.contains(u) && domain.withholds(u) {
		a.addTrace(e, "holdout", func() string { return domain.describeHoldout(u) })
		return e.refuse(ReasonHoldout)
	}
	if e.Outcome.TestedAudience {
		if !a.meetsPrerequisites(e) {
			return e.refuse(ReasonPrerequisite)
		}
		if refusal := a.checkTargeting(e); refusal.Reason != "" {
			return refusal
		}
	}
	if !a.flagsMatchShipped(e) {
		return e.refuse(ReasonNotEligible)
	}
	return e.grant(e.shipped, ReasonShipped)
}

// shipsByAttributes reports whether the shipped treatment depends on a targeting rule, on prerequisites or on a flag. The same
// unit may then get the treatment in one request and not in another.
func (e *entry) shipsByAttributes() bool {
	return e.shipped != nil && (len(e.flags) > 0 || e.Outcome.TestedAudience && (e.rule != nil || len(e.requires) > 0))
}

// shipsByID reports whether a domain or a holdout limits the shipped treatment. A merged identity then needs its canonical ID.
func (e *entry) shipsByID() bool {
	if e.shipped == nil {
		return false
	}
	for d := e.layer.domain; d != nil; d = d.parent {
		if d.Withhold && d.Holdout > 0 || e.Outcome.TestedAudience && d.parent != nil {
			return true
		}
	}
	return false
}

// Ships reports whether the experiment with the given key is stopped and ships a treatment.
func (s *Snapshot) Ships(key string) bool {
	e := s.entries[key]
	return e != nil && e.shipped != nil
}

// RestrictGrant removes from the SDK lease g everything that a client would evaluate wrongly, given the client's version
// of the local evaluation protocol (see LeaseForm).
//
// A client of version 1 ignores Outcome.TestedAudience and would ship to everyone. Its lease loses the layer and
// the list of experiments (Catalogue), so that the client sends the request to a node. Its definitions lose the outcome
// too, because an offline client also evaluates layers that its lease does not cover.
func (s *Snapshot) RestrictGrant(g *Grant, protocolVersion int) {
	if protocolVersion < flagsForm {
		s.hideFlags(g)
	} else if protocolVersion < orderedRulesForm {
		s.hideOrderedRules(g)
	}
	if protocolVersion < orderedRulesForm && g.Definitions != nil {
		for i := range g.Definitions.Experiments {
			g.Definitions.Experiments[i].Hold = nil
		}
	}
	if protocolVersion >= testedAudienceForm {
		return
	}
	for _, e := range s.entries {
		if e.shipped != nil && e.Outcome.TestedAudience {
			delete(g.Holds, e.Layer)
			delete(g.Holds, Catalogue)
		}
	}
	if g.Definitions == nil {
		return
	}
	for i, e := range g.Definitions.Experiments {
		if e.Outcome.TestedAudience {
			g.Definitions.Experiments[i].Outcome = Outcome{}
		}
	}
}
