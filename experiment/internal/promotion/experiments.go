package promotion

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/applyplan"
)

func (m *setMerger) mergeExperiments(ctx context.Context) error {
	for _, file := range m.Experiments {
		var stored *experiment.Experiment
		if i := slices.IndexFunc(m.Cluster.Experiments, func(e experiment.Experiment) bool { return e.Key == file.Key }); i >= 0 {
			stored = &m.Cluster.Experiments[i]
		}
		merge := m.mergeExperiment
		if stored != nil && !stored.State.OwnsSlots() && m.IsMerged(applyplan.KindExperiment+" "+file.Key) {
			merge = m.keepEndedExperiment
		}
		merged, err := merge(ctx, file, stored)
		if err != nil {
			return err
		}
		if merged != nil {
			m.Set.Experiments = append(m.Set.Experiments, *merged)
		}
	}
	return nil
}

// mergeExperiment is mergeObject for an experiment. The state takes part in the merge only if the file declares a state.
func (m *setMerger) mergeExperiment(ctx context.Context, file wire.DeclaredExperiment, stored *experiment.Experiment) (*wire.DeclaredExperiment, error) {
	s := subject[wire.DeclaredExperiment]{kind: applyplan.KindExperiment, key: file.Key, rules: Experiments(), file: file, owner: file.Owner}
	s.convert = func(version any, base *wire.DeclaredExperiment) wire.DeclaredExperiment {
		e, _ := version.(experiment.Experiment)
		return m.convertToFileForm(e, file, base)
	}
	withoutState := wire.DeclaredExperiment{Definition: file.Definition, State: experiment.StateDraft}
	if stored != nil {
		s.cluster, s.version, s.owner, withoutState.State = new(s.convert(*stored, nil)), stored.Version, stored.Owner, stored.State
		s.adjust = func(o *Object[wire.DeclaredExperiment]) {
			o.Cluster = new(s.convert(*stored, o.Base))
			if o.Base != nil && (o.Base.State == "" || file.State == "") {
				o.Base.State = o.Cluster.State
			}
		}
	}
	merged, err := mergeObject(ctx, m, s)
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(withoutState)
	m.entries[len(m.entries)-1].withoutState = string(text)
	return merged, err
}

// findStateChange returns the change that has given e its state.
func (m *setMerger) findStateChange(ctx context.Context, e experiment.Experiment) (change Change, _ error) {
	h, err := m.Histories.ReadHistory(ctx, applyplan.KindExperiment, e.Key)
	for _, v := range slices.Backward(h.Versions) {
		if past, _ := v.Definition.(experiment.Experiment); past.State != e.State {
			break
		}
		change = v.Change
	}
	return change, err
}

// keepEndedExperiment leaves the definition of a stopped or archived experiment as it is, because the result is final. The record stays
// too, so that the file's changes apply after a new run has started. The file can still archive the experiment.
func (m *setMerger) keepEndedExperiment(ctx context.Context, file wire.DeclaredExperiment, stored *experiment.Experiment) (*wire.DeclaredExperiment, error) {
	var archived *wire.DeclaredExperiment
	if file.State == experiment.StateArchived && stored.State == experiment.StateStopped {
		archived, file.State = &wire.DeclaredExperiment{Definition: stored.Definition, State: file.State}, ""
	}
	if isEqual, err := Experiments().Equal(m.convertToFileForm(*stored, file, nil), file); err != nil || isEqual {
		return archived, err
	}
	change, err := m.findStateChange(ctx, *stored)
	m.Kept = append(m.Kept, wire.Divergence{
		Object: applyplan.KindExperiment + " " + file.Key, Cluster: string(stored.State), File: cmp.Or(string(file.State), "another definition"),
		Author: change.Author, Reason: change.Reason, At: change.At.UTC(),
	})
	return archived, err
}

// convertToFileForm returns an experiment of the cluster as a file would have it, for comparison with file and base. Files refer to a
// shared metric by its key, and need not list the metrics that the cluster adds by default.
func (m *setMerger) convertToFileForm(e experiment.Experiment, file wire.DeclaredExperiment, base *wire.DeclaredExperiment) wire.DeclaredExperiment {
	out, declared := wire.DeclaredExperiment{Definition: e.Definition}, file.Metrics
	if file.State != "" {
		out.State = e.State
	}
	if base != nil {
		declared = slices.Concat(declared, base.Metrics)
	}
	out.Metrics = nil
	if len(cmp.Or(base, &file).Metrics) == 0 {
		e.Metrics = m.omitImpliedMetrics(e.Metrics, file.Metrics)
	}
	for _, metric := range e.Metrics {
		i := slices.IndexFunc(declared, func(other experiment.Metric) bool { return other.Key == metric.Key })
		isDefault := slices.ContainsFunc(m.Cluster.Metrics, func(s experiment.SharedMetric) bool { return s.Key == metric.Key && s.Default })
		switch {
		case !metric.Shared || i >= 0 && declared[i].SharedVersion != 0:
			out.Metrics = append(out.Metrics, metric)
		case i >= 0 || !isDefault:
			out.Metrics = append(out.Metrics, experiment.Metric{Key: metric.Key, Shared: true}.WithRole(metric))
		}
	}
	return out
}

// omitImpliedMetrics removes the metrics that the cluster has stored in place of an empty list, unless they are declared or were edited.
func (m *setMerger) omitImpliedMetrics(stored, declared []experiment.Metric) []experiment.Metric {
	implied := slices.DeleteFunc(experiment.Definition{}.WithDefaults(m.Cluster.Metrics).Metrics, func(metric experiment.Metric) bool { return metric.Shared })
	if len(stored) < len(implied) || len(applyplan.Differences(implied, stored[:len(implied)])) > 0 {
		return stored
	}
	isDeclared := func(metric experiment.Metric) bool {
		return slices.ContainsFunc(declared, func(other experiment.Metric) bool { return other.Key == metric.Key })
	}
	return slices.Concat(slices.DeleteFunc(implied, func(metric experiment.Metric) bool { return !isDeclared(metric) }), stored[len(implied):])
}
