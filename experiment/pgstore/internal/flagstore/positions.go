package flagstore

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// keepPositions returns the definition to store for a write of d, and adds a warning for each position that d would have removed.
func (e *edit) keepPositions(d experiment.FlagDefinition) (experiment.FlagDefinition, error) {
	stored, kept := d.KeepPositions(e.current.FlagDefinition, e.current.LiveExperiments)
	for _, key := range kept {
		number := 1 + slices.IndexFunc(stored.Rules, func(r experiment.FlagRule) bool { return r.Experiment == key })
		advice := "to change which rules exclude users from the experiment, move its position instead of removing it"
		if _, ships := d.ShippedRule(key); ships {
			advice = "the rule that ships its treatment is not stored, so ship the experiment on this cluster"
		}
		e.warnings = append(e.warnings, fmt.Sprintf("rules: the position of the experiment %s is kept as rule %d, "+
			"because the experiment still gives treatments: %s", key, number, advice))
	}
	return stored, stored.Validate()
}

// describeFlags is Definitions.ListFlags, and sets the changes that approving each proposal would make now.
func describeFlags(d experiment.Definitions, flags []experiment.FlagStatus, staleDays int, now time.Time) experiment.FlagList {
	list := d.ListFlags(flags, staleDays, now)
	for _, f := range list.Flags {
		if f.Proposal != nil {
			f.Proposal.Changes = append(listChanges(f.FeatureFlag, resolveProposal(f)), f.ListConfirmations(f.Proposal.Definition)...)
		}
	}
	return list
}

// resolveProposal returns the definition that approving the proposal of f would store. An experiment may have started since the proposal.
func resolveProposal(f experiment.FlagStatus) experiment.FlagDefinition {
	d, _ := f.Proposal.Definition.KeepPositions(f.FlagDefinition, f.LiveExperiments)
	return d
}

// listPlacedDrafts returns the keys of the draft experiments to which d gives their first rule.
func (e *edit) listPlacedDrafts(d experiment.FlagDefinition) (keys []string) {
	for _, r := range d.Rules {
		hadRule := slices.ContainsFunc(e.current.Rules, func(old experiment.FlagRule) bool { return old.Experiment == r.Experiment })
		if placed, _ := e.definitions.FindExperiment(r.Experiment); r.IsExperiment() && !hadRule && placed.State == experiment.StateDraft {
			keys = append(keys, r.Experiment)
		}
	}
	return keys
}
