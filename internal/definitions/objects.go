package definitions

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/words"
)

// The kinds of objects. The plural of a kind names its subdirectory, and its list in a file.
const (
	kindDomain     = "domain"
	kindSegment    = "segment"
	kindLayer      = "layer"
	kindMetric     = "metric"
	kindFlag       = "flag"
	kindExperiment = "experiment"
)

type objectID struct{ kind, key string }

func (id objectID) String() string { return id.kind + " " + id.key }

// object is one definition, with the reasons to skip it or to warn about it.
type object struct {
	objectID

	definition any
	needs      []objectID // the flags and experiments without which the object would be refused, or would select other units
	skip       string     // why the object is not exported; empty if it is exported
	warnings   []string
}

func (o *object) warnf(format string, args ...any) {
	o.warnings = append(o.warnings, fmt.Sprintf(format, args...))
}

func convertDomain(d experiment.Domain) *object {
	o := &object{objectID: objectID{kindDomain, d.Key}, definition: d}
	// xpd creates the root domain by itself. Its empty definition would remove another cluster's holdout and approvals.
	if reflect.DeepEqual(d, experiment.Domain{Key: experiment.EveryoneDomain, Version: d.Version, CreatedAt: d.CreatedAt, UpdatedAt: d.UpdatedAt}) {
		o.skip = "has no settings"
	}
	return o
}

func convertSegment(g experiment.Segment) *object {
	o := &object{objectID: objectID{kindSegment, g.Key}, definition: g}
	if g.Listed > 0 {
		o.warnf("the list of %s is not exported: upload a list to each cluster before rules rely on the segment", words.CountNoun(g.Listed, "ID"))
	}
	return o
}

func convertLayer(l client.Layer) *object {
	return &object{objectID: objectID{kindLayer, l.Key}, definition: l}
}

func convertMetric(m experiment.SharedMetric) *object {
	return &object{objectID: objectID{kindMetric, m.Key}, definition: m}
}

// convertFlag skips a flag whose values depend on a kill switch or on the outcome of a run, because a flag is live as soon as it
// is applied. states has the state of each experiment.
func convertFlag(f experiment.FlagStatus, states map[string]experiment.State) *object {
	o := &object{objectID: objectID{kindFlag, f.Key}, definition: f.FlagDefinition}
	for i, r := range f.Rules {
		switch {
		case states[r.Experiment] == experiment.StateStopped:
			o.skip = fmt.Sprintf("rule %d depends on the outcome of the stopped experiment %s", i+1, r.Experiment)
		case slices.Contains(f.SkippedRules, i+1):
			o.skip = fmt.Sprintf("rule %d is switched off with the experiment %s, but would be live on another cluster", i+1, r.Experiment)
		case r.Experiment != "" && !r.IsExperiment():
			o.warnf("rule %d ships a treatment of the experiment %s, except on a cluster where that experiment has started", i+1, r.Experiment)
		}
		if len(r.Schedule) > 0 {
			o.warnf("rule %d has a schedule, whose past steps apply at once: %s", i+1, r.DescribePercentages())
		}
	}
	if f.SwitchedOff {
		o.skip = "is switched off, but its rules would be live on another cluster"
	}
	if f.Proposal != nil {
		o.warnf("the pending proposal is not exported")
	}
	return o
}

// convertExperiment skips an experiment that has ended. On another cluster it would become a draft, which reserves slots that
// other experiments may use by now.
func convertExperiment(e client.Experiment, shared []experiment.SharedMetric) *object {
	o := &object{objectID: objectID{kindExperiment, e.Key}}
	if !e.State.OwnsSlots() {
		o.skip = "is " + string(e.State)
	}
	if e.SwitchedOff {
		o.warnf("the active kill switch is not exported")
	}
	if e.Start != nil || e.End != nil || len(e.Ramp) > 0 {
		o.warnf("the times in start, end and ramp are exported unchanged")
	}
	for _, r := range e.Requires {
		o.needs = append(o.needs, objectID{kindExperiment, r.Experiment})
	}
	for _, t := range e.Treatments {
		for _, name := range slices.Sorted(maps.Keys(t.Values)) {
			o.needs = append(o.needs, objectID{kindFlag, name})
		}
		if t.Emptied {
			o.warnf("the file withdraws the treatment %s on every cluster", t.Key)
		}
	}
	for _, m := range e.WithDefaults(shared).Metrics[len(e.Metrics):] {
		o.warnf("a cluster that creates the experiment adds the default metric %s", m.Key)
	}
	e.Metrics = convertAll(e.Metrics, func(m experiment.Metric) experiment.Metric {
		if !m.Shared {
			return m
		}
		switch current, outdated := m.Newer(shared); {
		case current.Key == "":
			o.warnf("the shared metric %s was deleted, so the file has the experiment's own copy", m.Key)
			m.Shared, m.SharedVersion = false, 0
			return m
		case outdated && e.Run != nil:
			o.warnf("the run uses an earlier version of the shared metric %s, but a new run uses the exported version", m.Key)
		}
		// Each cluster numbers its own versions. A number that matched by chance would replace the metric of a running experiment.
		return experiment.Metric{Key: m.Key, Shared: true}.WithRole(m)
	})
	o.definition = e.Definition
	return o
}
