package launch

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// ExperimentFlags holds the flags that an experiment runs on, or has shipped a rule to.
type ExperimentFlags []experiment.FlagStatus

// FetchExperimentFlags returns the flags that e runs on, or has shipped a rule to.
func FetchExperimentFlags(ctx context.Context, api *client.Client, e client.Experiment) (ExperimentFlags, error) {
	if !slices.ContainsFunc(e.Treatments, func(t experiment.Treatment) bool { return len(t.Values) > 0 }) {
		return nil, nil
	}
	list, err := api.Flags().List(ctx, experiment.DefaultStaleDays)
	return slices.DeleteFunc(list.Flags, func(f experiment.FlagStatus) bool {
		_, hasRule := f.ShippedRule(e.Key)
		isLinked := hasRule || slices.Contains(f.Experiments, e.Key)
		return f.Version == 0 || !isLinked
	}), err
}

// ApplyKillSwitches returns e, switched off if one of its flags is switched off.
func (flags ExperimentFlags) ApplyKillSwitches(e client.Experiment) client.Experiment {
	e.SwitchedOff = e.SwitchedOff || slices.ContainsFunc(flags, func(f experiment.FlagStatus) bool { return f.SwitchedOff })
	return e
}

// LiveRollout is the state of an experiment's shipped treatment on one flag.
type LiveRollout struct {
	Flag    experiment.FlagStatus
	Rule    experiment.FlagRule
	Number  int                      // the rule's number, or 0 if a user has removed the rule
	Percent float64                  // 0 without a rule
	Steps   []experiment.RolloutStep // the steps that are still to come
}

// Rollouts returns the live state of each flag that the shipped treatment of e sets.
func (flags ExperimentFlags) Rollouts(e client.Experiment, now time.Time) (rollouts []LiveRollout) {
	shipped := slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Key == e.Outcome.Ship })
	for _, f := range flags {
		r := LiveRollout{Flag: f}
		r.Number = 1 + slices.IndexFunc(f.Rules, func(rule experiment.FlagRule) bool { return rule.Experiment == e.Key && !rule.IsExperiment() })
		if r.Number > 0 {
			r.Rule = f.Rules[r.Number-1]
			r.Percent = r.Rule.PercentAt(now)
			r.Steps = slices.DeleteFunc(slices.Clone(r.Rule.Schedule), func(s experiment.RolloutStep) bool { return !s.At.After(now) })
		} else if shipped < 0 || e.Treatments[shipped].Values[f.Key] == (experiment.Value{}) {
			continue
		}
		rollouts = append(rollouts, r)
	}
	return rollouts
}
