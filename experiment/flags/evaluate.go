package flags

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// Reasons of OFREP. OpenFeature has more, but these alone may be sent.
const (
	reasonStatic   = "STATIC"          // everybody gets it
	reasonMatch    = "TARGETING_MATCH" // this unit was given it by name
	reasonSplit    = "SPLIT"           // it was drawn
	reasonDisabled = "DISABLED"        // the default of the code counts
)

// Evaluation is what a flag is for a person. Without a value it is the default of the code.
type Evaluation struct {
	Key      string            `json:"key"`
	Reason   string            `json:"reason"`
	Variant  string            `json:"variant,omitempty"`
	Value    *experiment.Value `json:"value,omitempty"`
	Metadata Metadata          `json:"metadata"` // the Java provider fails without one
}

// Metadata tells what xpd itself says. The telemetry of OpenFeature wants its version as a text.
type Metadata struct {
	Experiment string            `json:"experiment,omitempty"`
	Reason     experiment.Reason `json:"reason,omitempty"`
	Detail     string            `json:"detail,omitempty"`
	Run        int               `json:"run,omitempty"`
	Version    int64             `json:"version,omitempty,string"`
	Warning    string            `json:"warning,omitempty"`
}

// Found is what was decided about a person.
type Found struct {
	decisions []experiment.Decision       // sorted by experiment
	units     map[string]experiment.Unit  // that the experiments decided about
	domains   map[string]experiment.Value // where no treatment sets a value, what domains say
}

// Decide asks all that decide about flags. A person is a unit of each type, and has the values
// that domains give to the one of type domainUnits.
func Decide(p Person, domainUnits string, flags []experiment.Flag, ask func(experiment.Question) (experiment.Answer, error)) (Found, error) {
	questions := map[string][]string{}
	for _, f := range flags {
		for unitType, keys := range f.Deciders {
			questions[unitType] = append(questions[unitType], keys...)
		}
	}
	out := Found{units: map[string]experiment.Unit{}}
	for _, unitType := range slices.Sorted(maps.Keys(questions)) {
		u, err := p.Unit(unitType)
		if err != nil {
			return out, err
		}
		keys := append([]string{}, questions[unitType]...) // not nil, which would ask for all
		slices.Sort(keys)
		a, err := ask(experiment.Question{Unit: u, Experiments: slices.Compact(keys), Attributes: p.attributes})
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

// Seen returns what the person is exposed to, with the unit of each. That is all that decides about
// the flags, also where another one covers the value or a treatment has none: exposures that depend
// on the treatment would break the experiment.
func (a Found) Seen() iter.Seq2[experiment.Unit, experiment.Decision] {
	return func(yield func(experiment.Unit, experiment.Decision) bool) {
		for _, d := range a.decisions {
			if d.Reason == experiment.ReasonAssigned && !yield(a.units[d.Experiment], d) {
				return
			}
		}
	}
}

// Evaluate returns what f is for the person.
func (a Found) Evaluate(f experiment.Flag) Evaluation {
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
	e := Evaluation{
		Key: f.Key, Reason: reasonDisabled, Variant: by.Treatment,
		Metadata: Metadata{by.Experiment, by.Reason, by.Detail, by.Run, by.Version, a.units[by.Experiment].Doubt()},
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
func (a Found) by(f experiment.Flag) (by experiment.Decision) {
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
