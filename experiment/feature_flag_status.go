package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// DefaultStaleDays is the number of days after which an unused or finished flag, or a shipped experiment, is stale.
	DefaultStaleDays = 30
	// recentUse is how long an evaluation protects a flag from deletion.
	recentUse = 7 * 24 * time.Hour
)

// FlagStatus is a feature flag with its usage and its pending change. Clients can send a response back as a request. A new flag
// that is waiting for approval has version 0.
type FlagStatus struct {
	FeatureFlag

	UpdatedAt   time.Time     `json:"updated_at,omitzero"`
	EvaluatedAt time.Time     `json:"evaluated_at,omitzero"` // When an application last requested the flag by its key.
	Experiments []string      `json:"experiments,omitempty"` // The unarchived experiments that run on the flag.
	Stale       string        `json:"stale,omitempty"`       // Why the flag can probably be removed.
	Proposal    *FlagProposal `json:"proposal,omitempty"`

	SkippedRules []int `json:"skipped_rules,omitempty"` // The numbers of the shipped rules whose experiment is switched off.
	// The experiments that have no position in the rules. They precede rule 1, in this order.
	LeadingExperiments []string `json:"leading_experiments,omitempty"`
	// The experiments on the flag that are running, are paused or keep their treatments. A write that omits their positions keeps them.
	LiveExperiments []string `json:"live_experiments,omitempty"`

	Changes  []Change `json:"changes,omitempty"` // The changes that the request made or proposed.
	Warnings []string `json:"warnings,omitempty"`
	Impact   *Impact  `json:"impact,omitempty"` // How the request changes the values of flags. Absent if no value changes.
}

// FlagProposal is a change of a feature flag that takes effect when another user approves it.
type FlagProposal struct {
	ID         int64          `json:"id"`
	Definition FlagDefinition `json:"definition"`
	Changes    []Change       `json:"changes,omitempty"`
	Author     string         `json:"author"`
	Reason     string         `json:"reason,omitempty"`
	At         time.Time      `json:"at"`
	Impact     *Impact        `json:"impact,omitempty"` // What an approval would change now. Only set when a single flag is read.
}

// CheckSchedule returns an *AgreementError if a new step has become due while the proposal was waiting, because an approval would
// then skip the earlier percentages. live is the flag's current version.
func (p FlagProposal) CheckSchedule(live FeatureFlag, now time.Time) error {
	for _, r := range p.Definition.Rules {
		isLive := live.Version != 0 &&
			slices.ContainsFunc(live.Rules, func(old FlagRule) bool { return old.hasSameTarget(r) && r.staysWithin(old.Rollout, now) })
		if !isLive && r.PercentAt(now) > r.PercentAt(p.At) {
			return &AgreementError{fmt.Sprintf("a scheduled step has passed since the proposal, so the rollout would start at %g %% instead of %g %%: "+
				"ask %s to propose a new schedule", r.PercentAt(now), r.PercentAt(p.At), p.Author)}
		}
	}
	return nil
}

// FlagList holds all feature flags, sorted by key, and the shipped experiments that can probably be archived.
type FlagList struct {
	Flags            []FlagStatus      `json:"flags"`
	StaleExperiments []StaleExperiment `json:"stale_experiments,omitempty"`
	DeletedFlags     []DeletedFlag     `json:"deleted_flags,omitempty"` // Sorted by key.
}

// DeletedFlag is the last version of a flag that was deleted. Restoring a version creates the flag again.
type DeletedFlag struct {
	Key         string    `json:"key"`
	Description string    `json:"description,omitempty"`
	Owner       string    `json:"owner,omitempty"`
	Version     int64     `json:"version"`
	UpdatedAt   time.Time `json:"updated_at"` // When the last version was saved.
}

// StaleExperiment is an experiment that has shipped a treatment and has not changed for a long time.
type StaleExperiment struct {
	Key       string    `json:"key"`
	Treatment string    `json:"treatment"`
	Since     time.Time `json:"since"`
}

// ListFlags sets the experiments and the staleness of each flag, and finds the stale experiments.
func (d Definitions) ListFlags(flags []FlagStatus, staleDays int, now time.Time) FlagList {
	list, cutoff := FlagList{Flags: append([]FlagStatus{}, flags...)}, now.AddDate(0, 0, -staleDays)
	for i := range list.Flags {
		f := &list.Flags[i]
		experiments := d.ExperimentsOn(f.Key)
		f.Experiments = mapSlice(experiments, func(e Experiment) string { return e.Key })
		f.SkippedRules, f.LeadingExperiments = d.findSkippedRules(f.Rules), f.findLeadingExperiments(experiments)
		f.LiveExperiments = nil
		for _, e := range experiments {
			if e.servesEnrolledUnits() && f.Version != 0 {
				f.LiveExperiments = append(f.LiveExperiments, e.Key)
			}
		}
		underTest := slices.ContainsFunc(experiments, func(e Experiment) bool { return e.State != StateStopped || e.Outcome.Keep })
		scheduled := slices.ContainsFunc(f.Rules, func(r FlagRule) bool { return r.lastStep().After(cutoff) })
		if underTest || scheduled || f.UpdatedAt.After(cutoff) || f.Proposal != nil {
			continue
		}
		if !f.EvaluatedAt.After(cutoff) {
			f.Stale = fmt.Sprintf("no application has requested the flag by its key for %d days", staleDays)
		} else if values := d.listServedValues(*f, now); len(values) == 1 {
			f.Stale = fmt.Sprintf("every unit has had the value %s for %d days", values[0].Literal(), staleDays)
		}
	}
	for _, e := range d.Experiments {
		if e.State == StateStopped && e.Outcome.Ship != "" && !e.UpdatedAt.After(cutoff) {
			list.StaleExperiments = append(list.StaleExperiments, StaleExperiment{e.Key, e.Outcome.Ship, e.UpdatedAt})
		}
	}
	return list
}

func (d Definitions) findSkippedRules(rules []FlagRule) (numbers []int) {
	for i, r := range rules {
		isSwitchedOff := func(e Experiment) bool { return e.Key == r.Experiment && e.SwitchedOff }
		if r.Experiment != "" && !r.IsExperiment() && slices.ContainsFunc(d.Experiments, isSwitchedOff) {
			numbers = append(numbers, i+1)
		}
	}
	return numbers
}

// listServedValues returns the values that units outside experiments can get. The result has one element if they are all equal.
func (d Definitions) listServedValues(f FlagStatus, now time.Time) (values []Value) {
	if f.SwitchedOff {
		return []Value{f.Default}
	}
	excludesUnits := func(domain Domain) bool { return domain.shareOfParent() < 1 || domain.Withhold && domain.Holdout > 0 }
	for i, r := range f.Rules {
		if r.IsExperiment() || slices.Contains(f.SkippedRules, i+1) {
			values = append(values, d.listHeldValues(f.FlagDefinition, r.Experiment)...)
			continue
		}
		if r.PercentAt(now) == 0 {
			continue
		}
		values = append(values, r.Value)
		if r.When == "" && r.PercentAt(now) == 100 && (r.Domain == "" || !slices.ContainsFunc(domainPath(r.Domain, d.Domains), excludesUnits)) {
			return slices.Compact(values)
		}
	}
	for _, domain := range d.Domains {
		if v, ok := domain.Values[f.Key]; ok {
			values = append(values, v)
		}
	}
	return slices.Compact(append(values, f.Default))
}

// listHeldValues returns the value that the experiment with the given key may give to the units that it holds, if any.
func (d Definitions) listHeldValues(f FlagDefinition, key string) []Value {
	for i := range d.Experiments {
		if e := &d.Experiments[i]; e.Key == key {
			if held, _ := e.findHeldValue(f); held != (Value{}) {
				return []Value{held}
			}
		}
	}
	return nil
}

// CheckDelete returns an *InvalidError if the flag is in use. With force, recent evaluations do not count.
func (f FlagStatus) CheckDelete(force bool, now time.Time) error {
	switch {
	case len(f.Experiments) > 0:
		return invalid("key", "the flag %s is used by these experiments: %s; archive the experiments first", f.Key, strings.Join(f.Experiments, ", "))
	case !force && now.Sub(f.EvaluatedAt) < recentUse:
		return invalid("force", "an application evaluated the flag %s at %s, and would fall back to the default in its code: "+
			"remove the flag from the code and wait 7 days, or force the deletion", f.Key, f.EvaluatedAt.Format(time.RFC3339))
	}
	return nil
}

// DescribeStatus returns the state of the kill switch and of the approval, for a list of flags.
func (f FlagStatus) DescribeStatus() string {
	status := "active"
	if f.SwitchedOff {
		status = "switched off"
	}
	switch {
	case f.Version == 0:
		return "waiting for approval"
	case f.Proposal != nil:
		return status + ", change waiting for approval"
	case len(f.SkippedRules) > 0:
		return fmt.Sprintf("%s, rule %d skipped", status, f.SkippedRules[0])
	case f.Stale != "":
		return status + ", stale"
	}
	return status
}

// SummarizeRules returns the values and current percentages of the first rules, for a list of flags.
func (f FlagStatus) SummarizeRules(now time.Time) string {
	const maxShown, maxValueLength = 2, 30
	parts := mapSlice(f.Rules[:min(len(f.Rules), maxShown)], func(r FlagRule) string {
		if r.IsExperiment() {
			return "experiment " + r.Experiment
		}
		value := []rune(r.Value.Literal())
		if len(value) > maxValueLength {
			value = append(value[:maxValueLength-1], '…')
		}
		text := fmt.Sprintf("%s for %g %%", string(value), r.PercentAt(now))
		if r.When != "" || r.Domain != "" && r.Domain != EveryoneDomain {
			text += " (targeted)"
		}
		return text
	})
	if more := len(f.Rules) - maxShown; more > 0 {
		parts = append(parts, fmt.Sprintf("%d more", more))
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}
