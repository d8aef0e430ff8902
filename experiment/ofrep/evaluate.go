package ofrep

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

// Reasons of the protocol. It has more in OpenFeature, but these alone may be sent.
const (
	reasonStatic   = "STATIC"          // everybody gets it
	reasonMatch    = "TARGETING_MATCH" // this unit was given it by name
	reasonSplit    = "SPLIT"           // it was drawn
	reasonDisabled = "DISABLED"        // the default of the code counts
)

// evaluation is what a flag is for a person. Without a value it is the default of the code.
type evaluation struct {
	Key      string            `json:"key"`
	Reason   string            `json:"reason"`
	Variant  string            `json:"variant,omitempty"`
	Value    *experiment.Value `json:"value,omitempty"`
	Metadata metadata          `json:"metadata"` // the Java provider fails without one
}

// metadata tells what xpd itself says. The telemetry of OpenFeature wants its version as a text.
type metadata struct {
	Experiment string            `json:"experiment,omitempty"`
	Reason     experiment.Reason `json:"reason,omitempty"`
	Detail     string            `json:"detail,omitempty"`
	Run        int               `json:"run,omitempty"`
	Version    int64             `json:"version,omitempty,string"`
	Warning    string            `json:"warning,omitempty"`
}

// found is what was decided about a person.
type found struct {
	decisions []experiment.Decision       // sorted by experiment
	units     map[string]experiment.Unit  // that the experiments decided about
	domains   map[string]experiment.Value // where no treatment sets a value, what domains say
}

// decide asks all that decide about flags. A person is a unit of each type, and has the values
// that domains give to the one of type domainUnits.
func (s *Server) decide(ctx context.Context, p person, domainUnits string, flags []experiment.Flag) (found, error) {
	questions := map[string][]string{}
	for _, f := range flags {
		for unitType, keys := range f.Deciders {
			questions[unitType] = append(questions[unitType], keys...)
		}
	}
	out := found{units: map[string]experiment.Unit{}}
	for _, unitType := range slices.Sorted(maps.Keys(questions)) {
		u, err := p.unit(unitType)
		if err != nil {
			return out, err
		}
		keys := append([]string{}, questions[unitType]...) // not nil, which would ask for all
		slices.Sort(keys)
		a, err := s.ask(ctx, experiment.Question{Unit: u, Experiments: slices.Compact(keys), Attributes: p.attributes})
		if err != nil {
			return out, err
		}
		if unitType == domainUnits {
			out.domains = a.Values
		}
		for _, d := range a.Decisions {
			out.units[d.Experiment] = u
			out.decisions = append(out.decisions, d)
		}
	}
	slices.SortFunc(out.decisions, func(a, b experiment.Decision) int { return cmp.Compare(a.Experiment, b.Experiment) })
	return out, nil
}

// ask gives a signed page nothing for a unit that is not its own. That is no error: SDKs ask for
// all flags at once, also those of unit types that the page has no id of.
func (s *Server) ask(ctx context.Context, q experiment.Question) (experiment.Answer, error) {
	if access.PageOf(ctx).SpeaksFor(q.Unit.Type, q.Unit.ID) {
		return s.Store.Decide(ctx, q)
	}
	var a experiment.Answer
	for _, key := range q.Experiments {
		a.Decisions = append(a.Decisions, experiment.Decision{
			Experiment: key, Reason: experiment.ReasonWrongUnitType, Detail: "the " + q.Unit.Type + " " + notSigned,
		})
	}
	return a, nil
}

// evaluate returns what f is for the person.
func (a found) evaluate(f experiment.Flag) evaluation {
	by := a.by(f)
	value, ok := by.Values[f.Key]
	switch {
	case f.Experiment:
		value, ok = experiment.StringValue(by.Treatment), by.Treatment != ""
	case !ok:
		if value, ok = a.domains[f.Key]; ok {
			by = experiment.Decision{}
		}
	}
	e := evaluation{
		Key: f.Key, Reason: reasonDisabled, Variant: by.Treatment,
		Metadata: metadata{by.Experiment, by.Reason, by.Detail, by.Run, by.Version, a.units[by.Experiment].Doubt()},
	}
	if !ok {
		return e
	}
	e.Value, e.Reason = &value, reasonStatic
	if by.Reason == experiment.ReasonAssigned {
		e.Reason = reasonSplit
	}
	if by.Reason == experiment.ReasonForced {
		e.Reason = reasonMatch
	}
	return e
}

// by returns the decision that f follows from. Of several that set a value it is the one whose
// values experiment.Overlay puts on top; if none does, one with a treatment says most.
func (a found) by(f experiment.Flag) (by experiment.Decision) {
	rank := func(d experiment.Decision) int {
		_, sets := d.Values[f.Key]
		switch {
		case sets && d.Reason != experiment.ReasonShipped:
			return 3
		case sets:
			return 2
		case d.Treatment != "":
			return 1
		}
		return 0
	}
	for _, keys := range f.Deciders {
		for _, key := range keys {
			i, ok := slices.BinarySearchFunc(a.decisions, key, func(d experiment.Decision, key string) int { return cmp.Compare(d.Experiment, key) })
			if !ok {
				continue
			}
			if d := a.decisions[i]; cmp.Or(cmp.Compare(rank(d), rank(by)), cmp.Compare(d.Experiment, by.Experiment)) > 0 {
				by = d
			}
		}
	}
	return by
}
