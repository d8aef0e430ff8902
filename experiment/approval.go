package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// ApprovalRule says why changes to an experiment need approval. The zero value means that none do.
//
// A domain that requires approval (Domain.SecondPerson) guards the experiments in it, and also the parameters ("values")
// that the domain and those experiments set. Otherwise an experiment in any other layer could override such a parameter.
type ApprovalRule struct {
	Domain string // the domain that requires approval
	Value  string // the name of the guarded parameter, if the experiment is outside Domain

	// ShippingOnly means that the experiment and Domain have no units in common. The experiment can then
	// override Value only by shipping to everyone, and nothing else needs approval.
	ShippingOnly bool
}

// GuardsStart reports whether the experiment needs approval to start, and to go live with edits.
func (rule ApprovalRule) GuardsStart() bool { return rule.Domain != "" && !rule.ShippingOnly }

// valueGuard is an experiment or a domain whose parameters other experiments may only override with approval.
type valueGuard struct {
	guardedBy string   // the domain that requires approval
	values    []string // the names of the parameters
	draft     bool     // the guard is a draft experiment, so enrolled units do not get the parameters yet

	domain   string // the domain whose units get the parameters
	unitType string // the type of those units; empty means every type
}

// valueGuards returns a guard for each domain that requires approval, and for each experiment in such a domain. It omits
// the experiment with the key except, and archived experiments. A reverted experiment guards only its flags: a revert needs no
// approval, so it must not end a flag's guard.
func (d Definitions) valueGuards(except string) []valueGuard {
	var guards []valueGuard
	for _, domain := range d.Domains {
		if guardedBy := SecondPersonFor(domain.Key, d.Domains); guardedBy != "" {
			g := valueGuard{guardedBy: guardedBy, domain: domain.Key}
			for name := range domain.Values {
				g.values = append(g.values, name)
			}
			guards = append(guards, g)
		}
	}
	for _, e := range d.Experiments {
		guardedBy := SecondPersonFor(domainOf(e.Layer, d.Layers), d.Domains)
		if guardedBy == "" || e.Key == except || e.State == StateArchived {
			continue
		}
		names := slices.DeleteFunc(e.valueNames(), func(name string) bool { return e.isReverted() && !d.isFlag(name) })
		guards = append(guards, valueGuard{guardedBy, names, e.State == StateDraft, d.servedDomain(e), findLayer(e.Layer, d.Layers).UnitType})
	}
	return append(guards, d.listFlagGuards()...)
}

// listFlagGuards returns a guard for each rule of a flag whose domain requires approval.
func (d Definitions) listFlagGuards() (guards []valueGuard) {
	for _, f := range d.Flags {
		for _, r := range f.Rules {
			if r.Domain == "" {
				continue
			}
			if guardedBy := SecondPersonFor(r.Domain, d.Domains); guardedBy != "" {
				guards = append(guards, valueGuard{guardedBy: guardedBy, values: []string{f.Key}, domain: r.Domain, unitType: f.UnitType})
			}
		}
	}
	return guards
}

// FlagApprovalDomains returns, for each guarded flag, the domain that requires approval. The root domain guards all flags. Another
// domain guards the flags that the domain or its experiments set, and the flags that have a rule for the domain.
func (d Definitions) FlagApprovalDomains() map[string]string {
	if !slices.ContainsFunc(d.Domains, func(domain Domain) bool { return domain.SecondPerson }) {
		return nil
	}
	byValue, byFlag, root := map[string]string{}, map[string]string{}, SecondPersonFor(EveryoneDomain, d.Domains)
	for _, g := range d.valueGuards("") {
		for _, name := range g.values {
			byValue[name] = cmp.Or(byValue[name], g.guardedBy)
		}
	}
	for _, f := range d.Flags {
		if domain := cmp.Or(byValue[f.Key], root); domain != "" {
			byFlag[f.Key] = domain
		}
	}
	return byFlag
}

func (d Definitions) isFlag(name string) bool {
	_, ok := d.FindFlag(name)
	return ok
}

// servedDomain returns the key of the domain whose units can get a treatment of e.
func (d Definitions) servedDomain(e Experiment) string {
	if e.Outcome.ShipsToEveryone() {
		return EveryoneDomain
	}
	return domainOf(e.Layer, d.Layers)
}

// ApprovalRule returns why changes to e need approval, or the zero ApprovalRule if they need none. If d contains an
// experiment with the key of e, that version is ignored in favor of e.
func (d Definitions) ApprovalRule(e Experiment) ApprovalRule {
	return d.matchGuards(e, d.valueGuards(e.Key))
}

// ApprovalRules returns a function that is equivalent to ApprovalRule for the experiments of d, and is faster for many calls.
func (d Definitions) ApprovalRules() func(Experiment) ApprovalRule {
	// No guard needs to be omitted, because the rule of an experiment that is a guard does not depend on the guards.
	guards := d.valueGuards("")
	return func(e Experiment) ApprovalRule { return d.matchGuards(e, guards) }
}

// matchGuards returns the rule of e, given the guards of the other experiments and of the domains.
func (d Definitions) matchGuards(e Experiment, guards []valueGuard) ApprovalRule {
	if guardedBy := SecondPersonFor(domainOf(e.Layer, d.Layers), d.Domains); guardedBy != "" {
		return ApprovalRule{Domain: guardedBy}
	}
	var rule ApprovalRule
	names, served, unitType := e.valueNames(), d.servedDomain(e), findLayer(e.Layer, d.Layers).UnitType
	for _, g := range guards {
		i := slices.IndexFunc(names, func(name string) bool { return slices.Contains(g.values, name) })
		if i < 0 {
			continue
		}
		if k := slices.IndexFunc(names, func(name string) bool { return slices.Contains(g.values, name) && d.isFlag(name) }); k >= 0 {
			return ApprovalRule{Domain: g.guardedBy, Value: names[k]} // A flag is guarded for all units.
		}
		// Domains divide each unit type separately, and one user is a unit of several types.
		otherType := g.unitType != "" && g.unitType != unitType
		if otherType || d.contains(served, g.domain) || d.contains(g.domain, served) {
			return ApprovalRule{Domain: g.guardedBy, Value: names[i]}
		}
		rule = ApprovalRule{Domain: g.guardedBy, Value: names[i], ShippingOnly: true}
	}
	return rule
}

// contains reports whether the domain inner is the domain outer or a part of it.
func (d Definitions) contains(outer, inner string) bool {
	return outer == EveryoneDomain || slices.ContainsFunc(domainPath(inner, d.Domains), func(o Domain) bool { return o.Key == outer })
}

// CheckNewKey returns an *InvalidError if the key of a new experiment is the name of a parameter that
// units already get and that may only be overridden with approval (see ApprovalRule). A Flag of that name would refer
// to the new experiment at once, while it is still a draft that nobody has approved.
func (d Definitions) CheckNewKey(key string) error {
	for _, g := range d.valueGuards(key) {
		if !g.draft && slices.Contains(g.values, key) {
			return invalid("key", "%s is a value that the domain %s guards, and an experiment with this key would replace it as an OpenFeature flag: "+
				"choose another key", key, g.guardedBy)
		}
	}
	return nil
}

// CheckApproved returns an *AgreementError if the change to next lacks an approval (Agreement) that the rule requires.
// versions holds all earlier versions, oldest first. approvals holds the approvals of everyone except the caller.
func (d Definitions) CheckApproved(rule ApprovalRule, versions []Version, next Experiment, approvals []Agreement) error {
	if !rule.GuardsStart() {
		return nil
	}
	err := CheckAgreed(rule.Domain, versions, next, approvals)
	if err == nil {
		err = checkWiderAudience(rule.Domain, versions, next, next.OutsideAudience(d.Layers, d.Domains), approvals)
	}
	if err == nil {
		err = checkShipsWithdrawn(rule.Domain, versions[len(versions)-1].Experiment, next, approvals)
	}
	if err != nil && rule.Value != "" {
		return &AgreementError{fmt.Sprintf("%s sets the value %s, which the domain %s guards: %s", next.Key, rule.Value, rule.Domain, err)}
	}
	return err
}

// checkShipsWithdrawn requires an approval of the current version before a withdrawn treatment is shipped.
func checkShipsWithdrawn(domain string, current, next Experiment, approvals []Agreement) error {
	if !next.ShipsWithdrawnTreatment() || next.Outcome.Ship == current.Outcome.Ship || isApproved(approvals, current.Version) {
		return nil
	}
	return &AgreementError{fmt.Sprintf("the treatment %s was withdrawn, and shipping it needs approval in the domain %s: "+
		"ask a colleague to run xpd experiment approve %s %d; "+ownApprovalHint, next.Outcome.Ship, domain, current.Key, current.Version)}
}

// checkWiderAudience requires an approval of the current version before a treatment is shipped to units
// outside the tested audience, which outside describes. An approval covers only what the approver was asked about. It
// therefore does not count if the current version needed that approval for its own edits, or if the current version ships
// a different treatment to the tested audience.
func checkWiderAudience(domain string, versions []Version, next Experiment, outside []string, approvals []Agreement) error {
	current := versions[len(versions)-1]
	if !next.Outcome.ShipsToEveryone() || next.Outcome == current.Outcome || len(outside) == 0 {
		return nil
	}
	earlier := slices.DeleteFunc(slices.Clone(approvals), func(a Agreement) bool { return a.Version == current.Version })
	remedy := fmt.Sprintf("ship to the tested audience instead (tested_audience), "+
		"or ask a colleague to approve version %d on the experiment's page, or with xpd experiment approve %s %[1]d", current.Version, current.Key)
	if _, edited := unapprovedChanges(versions, earlier); edited {
		remedy = "an approval of the current version only covers its edits, so ship to the tested audience first (tested_audience), " +
			"and then ask a colleague to approve again"
	} else if current.Outcome.TestedAudience && current.Outcome.Ship != next.Outcome.Ship {
		remedy = fmt.Sprintf("an approval of the current version only covers %s, so ship %s to the tested audience first (tested_audience), "+
			"and then ask a colleague to approve", current.Outcome.Ship, next.Outcome.Ship)
	} else if isApproved(approvals, current.Version) {
		return nil
	}
	return &AgreementError{fmt.Sprintf("shipping to everyone needs approval in the domain %s, because the treatment would reach "+
		"untested units (%s): %s", domain, strings.Join(outside, "; "), remedy)}
}
