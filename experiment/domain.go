package experiment

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// EveryoneDomain is the key of the domain that all others are part of. It is always there.
const EveryoneDomain = "everyone"

// Domain is a share of the units of another one, with the layers that divide only these
// units. What is said of a domain holds for the domains in it as well.
type Domain struct {
	ID int32 `json:"-"`

	Key         string           `json:"key"`
	Parent      string           `json:"parent,omitempty"` // empty for EveryoneDomain only
	Description string           `json:"description,omitempty"`
	Slots       []SlotRange      `json:"slots,omitempty"`   // of the parent; sorted, disjoint
	Holdout     int              `json:"holdout,omitempty"` // of SlotCount units, how many no experiment enrols
	Values      map[string]Value `json:"values,omitempty"`  // for all units, unless an experiment says otherwise

	// Withhold keeps what was shipped from the units held out, too. So they show what all
	// experiments have brought.
	Withhold bool `json:"withhold_shipped,omitempty"`

	// SecondPerson has an experiment in it start only once somebody else has agreed.
	SecondPerson bool `json:"second_person,omitempty"`

	Version   int64     `json:"version,omitempty"`
	CreatedAt time.Time `json:"created_at,omitzero"`
	UpdatedAt time.Time `json:"updated_at,omitzero"`

	// Salt divides the units among the domains in it, HoldoutSalt chooses those held out.
	Salt        []byte `json:"-"`
	HoldoutSalt []byte `json:"-"`
}

// Validate returns an *InvalidError for the first part that can never be accepted.
func (d Domain) Validate() error {
	if reason := checkKey(d.Key); reason != "" {
		return invalid("key", "%s", reason)
	}
	if len(d.Description) > maxDescription {
		return invalid("description", "must be at most %d bytes long", maxDescription)
	}
	if d.Key == EveryoneDomain {
		if d.Parent != "" || len(d.Slots) > 0 {
			return invalid("parent", "%s is everybody, and part of no other domain", EveryoneDomain)
		}
	} else {
		if reason := checkKey(d.Parent); reason != "" {
			return invalid("parent", "%s; %s is everybody", reason, EveryoneDomain)
		}
		if err := validateSlots(d.Slots); err != nil {
			return err
		}
	}
	if d.Holdout < 0 || d.Holdout > SlotCount {
		return invalid("holdout", "must be how many of %d units are held out", SlotCount)
	}
	return validateValues("values", d.Values)
}

// CheckDomain returns an *InvalidError if d does not fit among the others: for a
// parent that is not there or lies in d itself, and for slots of a neighbour.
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
	for at := d.Parent; at != ""; at = byKey[at].Parent {
		if _, ok := byKey[at]; !ok {
			return invalid("parent", "there is no domain %q", at)
		}
		if slices.Contains(seen, at) {
			return invalid("parent", "%q would be part of itself", at)
		}
		seen = append(seen, at)
	}
	for _, o := range others {
		if o.Key == d.Key || o.Parent != d.Parent {
			continue
		}
		if shared, ok := overlap(d.Slots, o.Slots); ok {
			return invalid("slots", "[%d, %d) belong to domain %q", shared.From, shared.To, o.Key)
		}
	}
	return nil
}

// SecondPersonFor returns the key of the domain that wants a second person for a start in the one
// called key: itself or one around it, or "" if none does. The empty key stands for EveryoneDomain.
func SecondPersonFor(key string, all []Domain) string {
	for range len(all) + 1 {
		key = cmp.Or(key, EveryoneDomain)
		i := slices.IndexFunc(all, func(d Domain) bool { return d.Key == key })
		if i < 0 {
			break
		}
		if all[i].SecondPerson {
			return key
		}
		key = all[i].Parent
	}
	return ""
}

// overlap returns the first slots that are in both.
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

// domainTable is one domain with its way up to everyone.
type domainTable struct {
	Domain
	parent   *domainTable // nil for everyone
	children []*domainTable
}

// has reports whether u is a unit of the domain, and of those that it is part of.
func (d *domainTable) has(u Unit) bool {
	if d.parent == nil {
		return true
	}
	slot := d.place(u)
	inside := func(r SlotRange) bool { return r.From <= slot && slot < r.To }
	return slices.ContainsFunc(d.Slots, inside) && d.parent.has(u)
}

// place returns the slot of the parent that u is in.
func (d *domainTable) place(u Unit) int { return int(draw(d.parent.Salt, u, SlotCount)) } //nolint:gosec // below SlotCount

// holdoutPlace returns the place of u among those of which the first ones are held out.
func (d *domainTable) holdoutPlace(u Unit) int { return int(draw(d.HoldoutSalt, u, SlotCount)) } //nolint:gosec // below SlotCount

// holds returns the domain that holds u out, nil if none does.
func (d *domainTable) holds(u Unit) *domainTable {
	for ; d != nil; d = d.parent {
		if d.Holdout > 0 && d.holdoutPlace(u) < d.Holdout {
			return d
		}
	}
	return nil
}

// withholds reports whether a domain keeps from u what was shipped.
func (d *domainTable) withholds(u Unit) bool {
	for ; d != nil; d = d.parent {
		if d.Withhold && d.holdoutPlace(u) < d.Holdout {
			return true
		}
	}
	return false
}

// addDomains arranges domains, which hold EveryoneDomain whether it is among them or not.
func (s *Snapshot) addDomains(domains []Domain) error {
	s.everyone = &domainTable{Domain: Domain{Key: EveryoneDomain}}
	s.domains = map[string]*domainTable{"": s.everyone, EveryoneDomain: s.everyone}
	for _, d := range domains {
		if d.Key == EveryoneDomain {
			s.everyone.Domain = d
			continue
		}
		s.domains[d.Key] = &domainTable{Domain: d}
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

// Answer is what a Question is answered with.
type Answer struct {
	Decisions []Decision
	Values    map[string]Value // what to show to the unit: those of all decisions, and of its domains
	Warnings  []string         // about the question
}

// Merge adds the answer about another unit of the same person, to a question for all experiments or not.
func (a *Answer) Merge(other Answer, all bool) {
	a.Warnings = append(a.Warnings, other.Warnings...)
	a.Decisions = merged(a.Decisions, other.Decisions, all)
	maps.Copy(a.Values, other.Values)
	Overlay(a.Values, a.Decisions) // over what the domains of either say
}

// merged returns the decisions about two units of one person. Where all experiments were asked
// for, each is about one of them; where some were named, both lists have all of these, and the
// one with the right type of unit counts.
func merged(a, b []Decision, all bool) []Decision {
	if all {
		out := slices.Concat(a, b)
		slices.SortFunc(out, func(x, y Decision) int { return cmp.Compare(x.Experiment, y.Experiment) })
		return out
	}
	for i, d := range b {
		if a[i].Reason == ReasonWrongUnitType {
			a[i] = d
		}
	}
	return a
}

// Answer returns decisions about u with the values that follow from them.
func (s *Snapshot) Answer(u Unit, decisions []Decision) Answer {
	return Answer{Decisions: decisions, Values: s.Values(u, decisions)}
}

// Values returns what u gets, where several say so from the last one: from its domains, the
// inner ones last, and from decisions as Overlay has it.
func (s *Snapshot) Values(u Unit, decisions []Decision) map[string]Value {
	size := len(s.everyone.Values)
	for i := range decisions {
		size += len(decisions[i].Values)
	}
	out := make(map[string]Value, size)
	s.everyone.addValues(u, out)
	Overlay(out, decisions)
	return out
}

// Overlay puts over values those of treatments: first what was shipped, then what is tried.
func Overlay(values map[string]Value, decisions []Decision) {
	for _, shipped := range []bool{true, false} {
		for i := range decisions {
			if d := &decisions[i]; shipped == (d.Reason == ReasonShipped) {
				maps.Copy(values, d.Values)
			}
		}
	}
}

func (d *domainTable) addValues(u Unit, out map[string]Value) {
	maps.Copy(out, d.Values)
	for _, c := range d.children {
		if c.has(u) {
			c.addValues(u, out)
		}
	}
}
