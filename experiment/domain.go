package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// EveryoneDomain is the key of the root domain, which always exists.
const EveryoneDomain = "everyone"

// Domain is a share of the units of its parent domain. The layers of a domain divide only these units. The settings of
// a domain also apply to its subdomains.
type Domain struct {
	ID int32 `json:"-"`

	Key string `json:"key" jsonschema:"optional"`
	// The parent domain. The default is everyone, which is the only domain without a parent.
	Parent      string      `json:"parent,omitempty"`
	Description string      `json:"description,omitempty" jsonschema:"maxLength=4096"`
	Slots       []SlotRange `json:"slots,omitempty"` // Sorted, disjoint ranges of the parent's slots.
	// How many of every 10,000 units no experiment in the domain enrolls.
	Holdout int `json:"holdout,omitempty" jsonschema:"minimum=0,maximum=10000"`
	// The default parameters for all units of the domain. Experiments override them.
	Values map[string]Value `json:"values,omitempty" jsonschema:"maxProperties=32"`

	// The holdout does not get shipped treatments either, so it measures the combined effect of all experiments.
	Withhold bool `json:"withhold_shipped,omitempty" jsonschema:"default=false"`

	SecondPerson bool `json:"second_person,omitempty"` // Experiments in the domain need another user's approval before they start.

	Version   int64     `json:"version,omitempty"`
	CreatedAt time.Time `json:"created_at,omitzero"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`

	// Salt divides the units among the subdomains. HoldoutSalt selects the holdout.
	Salt        []byte `json:"-"`
	HoldoutSalt []byte `json:"-"`
}

// Validate returns an *InvalidError for the first invalid field.
func (d Domain) Validate() error {
	if reason := checkKey(d.Key); reason != "" {
		return invalid("key", "%s", reason)
	}
	if len(d.Description) > maxDescription {
		return invalid("description", "must be at most %d bytes long", maxDescription)
	}
	if d.Key == EveryoneDomain {
		if d.Parent != "" || len(d.Slots) > 0 {
			return invalid("parent", "the root domain %s contains all units, so it cannot have a parent or slots", EveryoneDomain)
		}
	} else {
		if reason := checkKey(d.Parent); reason != "" {
			return invalid("parent", "%s; the root domain is %s", reason, EveryoneDomain)
		}
		if err := validateSlots(d.Slots); err != nil {
			return err
		}
	}
	if d.Holdout < 0 || d.Holdout > SlotCount {
		return invalid("holdout", "must be between 0 and %[1]d, the number of held-out units per %[1]d", SlotCount)
	}
	return validateValues("values", d.Values)
}

// CheckDomain returns an *InvalidError if d conflicts with the other domains: its parent is missing, its ancestors form
// a cycle, or its slots overlap those of a sibling.
func (d Domain) CheckDomain(others []Domain) error {
	if d.Key == EveryoneDomain {
		return nil
	}
	byKey := map[string]Domain{EveryoneDomain: {Key: EveryoneDomain}}
	for _, o := range others {
		byKey[o.Key] = o
	}
	byKey[d.Key] = d
	seen := []string{d.Key}
	for ancestor := d.Parent; ancestor != ""; ancestor = byKey[ancestor].Parent {
		if _, ok := byKey[ancestor]; !ok {
			return invalid("parent", "domain %q does not exist", ancestor)
		}
		if slices.Contains(seen, ancestor) {
			return invalid("parent", "would create a cycle: domain %q would be its own ancestor", ancestor)
		}
		seen = append(seen, ancestor)
	}
	for _, o := range others {
		if o.Key == d.Key || o.Parent != d.Parent {
			continue
		}
		if shared, ok := overlap(d.Slots, o.Slots); ok {
			return invalid("slots", "slots [%d, %d) belong to domain %q", shared.From, shared.To, o.Key)
		}
	}
	return nil
}

// SecondPersonFor returns the key of the domain that requires approval for experiments in the given domain. That is the
// domain itself or its nearest such ancestor, or "" if there is none. The empty key stands for EveryoneDomain.
func SecondPersonFor(key string, domains []Domain) string {
	for range len(domains) + 1 {
		key = cmp.Or(key, EveryoneDomain)
		i := slices.IndexFunc(domains, func(d Domain) bool { return d.Key == key })
		if i < 0 {
			break
		}
		if domains[i].SecondPerson {
			return key
		}
		key = domains[i].Parent
	}
	return ""
}

// overlap returns the first range of slots that a and b share.
func overlap(a, b []SlotRange) (SlotRange, bool) {
	for _, x := range a {
		for _, y := range b {
			if shared := x.intersect(y); shared.From < shared.To {
				return shared, true
			}
		}
	}
	return SlotRange{}, false
}

// domainNode is a domain in the tree of domains.
type domainNode struct {
	Domain
	parent   *domainNode // nil for the root
	children []*domainNode
}

// contains reports whether u belongs to the domain and to all its ancestors.
func (d *domainNode) contains(u Unit) bool {
	if d.parent == nil {
		return true
	}
	slot := d.parentSlot(u)
	inside := func(r SlotRange) bool { return r.From <= slot && slot < r.To }
	return slices.ContainsFunc(d.Slots, inside) && d.parent.contains(u)
}

// parentSlot returns the slot of u in the parent domain.
func (d *domainNode) parentSlot(u Unit) int { return int(hashToBucket(d.parent.Salt, u, SlotCount)) } //nolint:gosec // below SlotCount

// holdoutSlot returns the holdout bucket of u. Buckets below Holdout are held out.
func (d *domainNode) holdoutSlot(u Unit) int { return int(hashToBucket(d.HoldoutSalt, u, SlotCount)) } //nolint:gosec // below SlotCount

// findHoldout returns the nearest domain, starting at d, whose holdout contains u, or nil.
func (d *domainNode) findHoldout(u Unit) *domainNode {
	for ; d != nil; d = d.parent {
		if d.Holdout > 0 && d.holdoutSlot(u) < d.Holdout {
			return d
		}
	}
	return nil
}

// withholds reports whether u is in a holdout of d or an ancestor that does not get shipped treatments.
func (d *domainNode) withholds(u Unit) bool {
	for ; d != nil; d = d.parent {
		if d.Withhold && d.holdoutSlot(u) < d.Holdout {
			return true
		}
	}
	return false
}

// addDomains builds the domain tree. It adds EveryoneDomain if domains lacks it.
func (s *Snapshot) addDomains(domains []Domain) error {
	s.everyone = &domainNode{Domain: Domain{Key: EveryoneDomain}}
	s.domains = map[string]*domainNode{"": s.everyone, EveryoneDomain: s.everyone}
	for _, d := range domains {
		if d.Key == EveryoneDomain {
			s.everyone.Domain = d
			continue
		}
		s.domains[d.Key] = &domainNode{Domain: d}
	}
	for _, key := range slices.Sorted(maps.Keys(s.domains)) {
		d := s.domains[key]
		if d == s.everyone {
			continue
		}
		parent, ok := s.domains[d.Parent]
		if err := d.CheckDomain(domains); err != nil || !ok {
			return fmt.Errorf("domain %q: %w", d.Key, err)
		}
		d.parent = parent
		parent.children = append(parent.children, d)
	}
	return nil
}

// Answer is the response to an assignment request (Question).
type Answer struct {
	Decisions []Decision
	Values    map[string]Value // the effective parameters, from all decisions, the flags and the unit's domains
	Flags     []FlagDecision   // set only if the request names flags
	Warnings  []string         // warnings about the request

	Unavailable []string // the sorted names that Values lacks, because they depend on stored data that cannot be read now
}

// Merge adds the response for another unit of the same user. allExperiments is true if the request named no experiments or flags.
func (a *Answer) Merge(other Answer, allExperiments bool) {
	a.Warnings = append(a.Warnings, other.Warnings...)
	flagValues := a.findReorderedValues()
	maps.Copy(flagValues, other.findReorderedValues())
	a.Decisions = mergeDecisions(a.Decisions, other.Decisions, allExperiments)
	maps.Copy(a.Values, other.Values)
	Overlay(a.Values, a.Decisions) // Treatments override the domain defaults of both units.
	maps.Copy(a.Values, flagValues)
	a.withhold(other.Unavailable)
	for _, d := range other.Flags {
		i := slices.IndexFunc(a.Flags, func(o FlagDecision) bool { return o.Flag == d.Flag })
		if i >= 0 && a.Flags[i].Source == SourceWrongUnitType {
			a.Flags[i] = d
		}
	}
}

// findReorderedValues returns the values that differ from what Overlay gives, because the order of a flag's rules has decided them.
func (a *Answer) findReorderedValues() map[string]Value {
	overlaid, reordered := map[string]Value{}, map[string]Value{}
	Overlay(overlaid, a.Decisions)
	for name, v := range overlaid {
		if served, ok := a.Values[name]; ok && served != v {
			reordered[name] = served
		}
	}
	return reordered
}

// mergeDecisions combines the decisions for two units of one user. If all experiments were requested, each experiment
// appears in only one list. Otherwise both lists have every named experiment, and the decision for the matching unit
// type is used.
func mergeDecisions(a, b []Decision, allExperiments bool) []Decision {
	if allExperiments {
		out := slices.Concat(a, b)
		slices.SortFunc(out, func(x, y Decision) int { return cmp.Compare(x.Experiment, y.Experiment) })
		return out
	}
	for _, d := range b {
		// The lists can differ if an experiment was added to a requested flag between the two evaluations.
		if i := slices.IndexFunc(a, func(o Decision) bool { return o.Experiment == d.Experiment }); i < 0 {
			a = append(a, d)
		} else if a[i].Reason == ReasonWrongUnitType {
			a[i] = d
		}
	}
	return a
}

// Answer returns the decisions about u together with the resulting parameter values. Unlike Respond, it evaluates no flags.
func (s *Snapshot) Answer(u Unit, decisions []Decision) Answer {
	return Answer{Decisions: decisions, Values: s.Values(u, decisions)}
}

// Values returns the effective parameters of u. In increasing precedence, they come from outer domains, inner domains,
// and the decisions as Overlay applies them.
func (s *Snapshot) Values(u Unit, decisions []Decision) map[string]Value {
	size := len(s.everyone.Values)
	for i := range decisions {
		size += len(decisions[i].Values)
	}
	out := make(map[string]Value, size)
	s.everyone.addValues(u, out)
	s.deleteFlagValues(out) // A flag's rules take precedence over the domains.
	Overlay(out, decisions)
	return out
}

// Overlay copies the parameters of the decisions into values. Shipped treatments are applied first, so that treatments
// under test override them.
func Overlay(values map[string]Value, decisions []Decision) {
	for _, shipped := range []bool{true, false} {
		for i := range decisions {
			if d := &decisions[i]; shipped == (d.Reason == ReasonShipped) {
				maps.Copy(values, d.Values)
			}
		}
	}
}

// addValues copies the default parameters of d into out, followed by those of each subdomain that contains u.
func (d *domainNode) addValues(u Unit, out map[string]Value) {
	maps.Copy(out, d.Values)
	for _, c := range d.children {
		if c.contains(u) {
			c.addValues(u, out)
		}
	}
}
