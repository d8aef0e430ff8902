package promotion

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/applyplan"
)

// Hold is a decision against a value of a flag that the flag's definition does not show.
type Hold struct {
	Change

	Value experiment.Value // zero for the flag's kill switch, which holds back every value but the default
	Text  string           // describes the decision
}

// isLifted reports whether merged serves what h holds back, to units that do not get it from cluster.
func (h Hold) isLifted(cluster, merged experiment.FlagDefinition, undoes func(earlier experiment.FlagDefinition) bool) bool {
	if h.Value == (experiment.Value{}) {
		return merged.Default != cluster.Default
	}
	return undoes(experiment.FlagDefinition{Default: h.Value})
}

// listHolds returns the kill switch of f, and the values that its experiments have stopped serving. Archiving an experiment ends its holds.
func (m *setMerger) listHolds(ctx context.Context, f *experiment.FlagStatus) (holds []Hold, _ error) {
	if f.SwitchedOff {
		change, err := m.findChange(ctx, applyplan.KindFlag, f.Key, func(v any) bool { stored, _ := v.(experiment.FeatureFlag); return stored.SwitchedOff })
		if err != nil {
			return nil, err
		}
		holds = append(holds, Hold{Change: change, Text: "switched off"})
	}
	for _, e := range m.Cluster.Experiments {
		for _, t := range e.Treatments {
			value, text := t.Values[f.Key], describeHold(e, t.Key, f.FlagDefinition)
			if value == (experiment.Value{}) || value == f.Default || text == "" {
				continue
			}
			change, err := m.findChange(ctx, applyplan.KindExperiment, e.Key, func(v any) bool {
				stored, _ := v.(experiment.Experiment)
				return describeHold(stored, t.Key, f.FlagDefinition) == text
			})
			if err != nil {
				return nil, err
			}
			holds = append(holds, Hold{Change: change, Value: value, Text: "the treatment " + t.Key + " of the experiment " + e.Key + " " + text})
		}
	}
	return holds, nil
}

// describeHold says why e does not give a treatment to all of its audience, or returns "" if e has not decided against the treatment.
func describeHold(e experiment.Experiment, treatment string, f experiment.FlagDefinition) string {
	i := slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Key == treatment })
	rule, _ := f.ShippedRule(e.Key)
	switch {
	case i < 0 || e.Treatments[i].Control || e.Run == nil || e.State == experiment.StateArchived:
		return ""
	case e.Treatments[i].Emptied:
		return "is withdrawn"
	case e.SwitchedOff:
		return "is switched off"
	case e.State != experiment.StateStopped:
		return ""
	case e.Outcome.Ship != treatment:
		return "was not shipped"
	case rule.Percent == nil || *rule.Percent < 100:
		return "is not fully rolled out"
	}
	return ""
}

// findChange returns the change since which holds has been true for the versions of an object.
func (m *setMerger) findChange(ctx context.Context, kind, key string, holds func(definition any) bool) (change Change, _ error) {
	h, err := m.Histories.ReadHistory(ctx, kind, key)
	for _, v := range slices.Backward(h.Versions) {
		if !holds(v.Definition) {
			break
		}
		change = v.Change
	}
	return change, err
}
