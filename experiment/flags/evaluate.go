package flags

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
)

// The reasons that the OpenFeature Remote Evaluation Protocol (OFREP) allows, which are a subset of OpenFeature's reasons.
const (
	reasonStatic   = "STATIC"          // a shipped treatment, or the default of a domain or a feature flag
	reasonMatch    = "TARGETING_MATCH" // the treatment is forced for this unit, or a flag's rule matches
	reasonSplit    = "SPLIT"           // the unit was bucketed into the treatment or a partial rollout
	reasonDisabled = "DISABLED"        // the application's default applies
)

// noVariant is the variant of a unit without a treatment and a value. The providers for Python and Ruby require a variant.
const noVariant = "none"

// unknownVariant is the variant of a flag whose value depends on stored data that cannot be read now.
const unknownVariant = string(experiment.SourceUnavailable)

// Evaluation is the result of a flag for one user. If the value is absent, the application's default applies.
//
//openapi:name FlagEvaluation
type Evaluation struct {
	Key      string            `json:"key"`
	Reason   string            `json:"reason" jsonschema:"enum=STATIC,enum=TARGETING_MATCH,enum=SPLIT,enum=DISABLED"`
	Variant  string            `json:"variant,omitempty"` // The key of the treatment, the source of the value, none or unavailable. Always present.
	Value    *experiment.Value `json:"value,omitempty"`
	Metadata Metadata          `json:"metadata"` // Always present, because the Java provider requires it.
}

// IsUnknown reports whether the value is absent because of an outage. Such an evaluation must record no exposure.
func (e Evaluation) IsUnknown() bool { return e.Metadata.Source == experiment.SourceUnavailable }

// Metadata holds the details of xpd's decision. The version is a string, because OpenFeature's telemetry requires one.
//
//openapi:name FlagMetadata
type Metadata struct {
	Experiment string            `json:"experiment,omitempty"`
	Reason     experiment.Reason `json:"reason,omitempty"` // Why the unit has or lacks a treatment, as in Decision.
	Detail     string            `json:"detail,omitempty"`
	Run        int               `json:"run,omitempty"`
	Version    int64             `json:"version,omitempty,string" jsonschema:"format="`
	Warning    string            `json:"warning,omitempty"` // Set if the ID looks like a placeholder that many users share.

	Source experiment.FlagSource `json:"source,omitempty"` // For a feature flag, where the value comes from. For any unknown value, unavailable.
	Rule   int                   `json:"rule,omitempty"`   // For a feature flag, the number of the matching rule.
}

// Found is the result of Decide: the decisions of all relevant experiments for one evaluation context.
type Found struct {
	decisions []experiment.Decision               // sorted by experiment
	units     map[string]experiment.Unit          // the evaluated unit, by experiment key
	domains   map[string]experiment.Value         // the domains' default parameter values, used where no treatment sets the parameter
	features  map[string]*experiment.FlagDecision // by flag
	unknown   []string                            // the names of the values that are unavailable
}

// Decide calls assign once per unit type to evaluate all experiments that determine the flags. The user is evaluated as
// one unit of each type, and gets the domain defaults of the unit whose type is domainUnits.
func Decide(p Person, domainUnits string, flags []experiment.Flag, assign func(experiment.Question) (experiment.Answer, error)) (Found, error) {
	var keys []string
	for _, f := range flags {
		if f.Feature {
			keys = append(keys, f.Key)
		}
	}
	return decideByUnitType(p, domainUnits, flags, keys, assign)
}

// DecideAll is Decide for all flags of s. It does not request the feature flags by key, so they do not count as being in use.
func DecideAll(p Person, s *experiment.Snapshot, assign func(experiment.Question) (experiment.Answer, error)) (Found, error) {
	return decideByUnitType(p, s.DomainUnits(), s.Flags(), []string{experiment.AllFlags}, assign)
}

// decideByUnitType implements Decide. features is the value of Question.Flags for the unit types that have feature flags.
func decideByUnitType(
	p Person, domainUnits string, flags []experiment.Flag, features []string, assign func(experiment.Question) (experiment.Answer, error),
) (Found, error) {
	keysByUnitType := map[string][]string{}
	featuresByUnitType := map[string][]string{}
	for _, f := range flags {
		for unitType, keys := range f.Deciders {
			keysByUnitType[unitType] = append(keysByUnitType[unitType], keys...)
			if f.Feature {
				featuresByUnitType[unitType] = features
			}
		}
	}
	out := Found{units: map[string]experiment.Unit{}, features: make(map[string]*experiment.FlagDecision, len(flags))}
	for _, unitType := range slices.Sorted(maps.Keys(keysByUnitType)) {
		u, err := p.Unit(unitType)
		if err != nil {
			return out, err
		}
		keys := append([]string{}, keysByUnitType[unitType]...) // A nil slice would request all experiments.
		slices.Sort(keys)
		keys = slices.Compact(keys)
		a, err := assign(experiment.Question{Unit: u, Experiments: keys, Flags: featuresByUnitType[unitType], Attributes: p.attributes})
		if err != nil {
			return out, err
		}
		if unitType == domainUnits {
			out.domains = a.Values
		}
		out = out.withResponse(u, keys, a)
	}
	slices.SortFunc(out.decisions, func(a, b experiment.Decision) int { return cmp.Compare(a.Experiment, b.Experiment) })
	return out, nil
}

// withResponse adds the response for the unit u, except for the flags of other unit types and the experiments that run on them.
func (a Found) withResponse(u experiment.Unit, requested []string, response experiment.Answer) Found {
	for _, d := range response.Decisions {
		if d.Reason != experiment.ReasonWrongUnitType || slices.Contains(requested, d.Experiment) {
			a.units[d.Experiment] = u
			a.decisions = append(a.decisions, d)
		}
	}
	for i := range response.Flags {
		if d := &response.Flags[i]; d.Value.Any() != nil {
			a.features[d.Flag] = d
		}
	}
	a.unknown = append(a.unknown, response.Unavailable...)
	return a
}

// Seen returns the assignments for which to record exposures, each with its unit. It includes every experiment that
// determines the flags, even if another experiment overrides the parameter or the treatment does not set it. Exposures that
// depend on the treatment would bias the experiment.
func (a Found) Seen() iter.Seq2[experiment.Unit, experiment.Decision] {
	return func(yield func(experiment.Unit, experiment.Decision) bool) {
		for _, d := range a.decisions {
			if d.Reason == experiment.ReasonAssigned && !yield(a.units[d.Experiment], d) {
				return
			}
		}
	}
}

// Evaluate returns the result of f for the user.
func (a Found) Evaluate(f experiment.Flag) Evaluation {
	if e, unknown := a.evaluateUnknown(f); unknown {
		return e
	}
	if !f.Feature {
		return a.evaluateDecisions(f)
	}
	d := a.features[f.Key]
	if d == nil {
		return Evaluation{Key: f.Key, Reason: reasonDisabled, Variant: noVariant}
	}
	// A flag that is switched off is not DISABLED, because SDKs would then ignore the flag's default value.
	e := Evaluation{Key: f.Key, Reason: reasonStatic, Variant: string(d.Source), Metadata: Metadata{Detail: d.Detail, Version: d.Version, Rule: d.Rule}}
	switch {
	case d.Source == experiment.SourceExperiment:
		f.Deciders = map[string][]string{"": {d.Experiment}}
		e = a.evaluateDecisions(f)
	case d.Partial:
		e.Reason = reasonSplit
	case d.Source == experiment.SourceRule:
		e.Reason = reasonMatch
	}
	e.Value, e.Metadata.Source = &d.Value, d.Source
	return e
}

// evaluateUnknown returns the result of f if its value is unknown because of an outage.
func (a Found) evaluateUnknown(f experiment.Flag) (_ Evaluation, unknown bool) {
	m := Metadata{Source: experiment.SourceUnavailable}
	if f.Experiment {
		d := a.winningDecision(f)
		m.Experiment, m.Reason, m.Version, unknown = d.Experiment, d.Reason, d.Version, d.Reason.IsUnknown()
	} else {
		unknown = slices.Contains(a.unknown, f.Key)
	}
	return Evaluation{Key: f.Key, Reason: reasonDisabled, Variant: unknownVariant, Metadata: m}, unknown
}

// evaluateDecisions returns the result of f according to the treatments and the domains.
func (a Found) evaluateDecisions(f experiment.Flag) Evaluation {
	winner := a.winningDecision(f)
	value, ok := winner.Values[f.Key]
	switch {
	case f.Experiment:
		value, ok = experiment.StringValue(winner.Treatment), winner.Treatment != ""
	case !ok:
		if value, ok = a.domains[f.Key]; ok {
			winner = experiment.Decision{}
		}
	}
	e := Evaluation{
		Key: f.Key, Reason: reasonDisabled, Variant: cmp.Or(winner.Treatment, noVariant),
		Metadata: Metadata{
			Experiment: winner.Experiment, Reason: winner.Reason, Detail: winner.Detail, Run: winner.Run, Version: winner.Version,
			Warning: a.units[winner.Experiment].Doubt(),
		},
	}
	if !ok {
		return e
	}
	e.Value, e.Reason, e.Variant = &value, reasonStatic, cmp.Or(winner.Treatment, string(experiment.SourceDomain))
	if winner.Reason == experiment.ReasonAssigned {
		e.Reason = reasonSplit
	}
	if winner.Reason == experiment.ReasonForced {
		e.Reason = reasonMatch
	}
	return e
}

// winningDecision returns the decision that determines f. If several decisions set the parameter, the winner is the decision
// that experiment.Overlay applies last. If no decision sets the parameter, a decision with a treatment is preferred.
func (a Found) winningDecision(f experiment.Flag) (winner experiment.Decision) {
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
			if d := a.decisions[i]; cmp.Or(cmp.Compare(rank(d), rank(winner)), cmp.Compare(d.Experiment, winner.Experiment)) > 0 {
				winner = d
			}
		}
	}
	return winner
}
