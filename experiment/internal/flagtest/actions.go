package flagtest

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// Clone returns a copy of d whose flags, rules, experiments, treatments, segments and domains can be modified.
func Clone(d experiment.Definitions) experiment.Definitions {
	d.Flags, d.Experiments, d.Segments, d.Domains = slices.Clone(d.Flags), slices.Clone(d.Experiments), slices.Clone(d.Segments), slices.Clone(d.Domains)
	for i := range d.Flags {
		d.Flags[i].Rules = slices.Clone(d.Flags[i].Rules)
	}
	for i := range d.Domains {
		d.Domains[i].Values = maps.Clone(d.Domains[i].Values)
	}
	for i := range d.Experiments {
		e := &d.Experiments[i]
		e.Treatments = slices.Clone(e.Treatments)
		for n := range e.Treatments {
			e.Treatments[n].Values = maps.Clone(e.Treatments[n].Values)
		}
	}
	return d
}

// Step returns d after a step of the experiment with the given key, including the changes of flags that the store would make.
func Step(d experiment.Definitions, key string, step experiment.Step, now time.Time) (experiment.Definitions, error) {
	d = Clone(d)
	e := findExperiment(d, key)
	next, err := e.Take(step, now)
	if err != nil {
		return d, err
	}
	if next.Run != nil && next.Run.ID == 0 {
		next.Run.ID = next.ID*100 + int32(next.Run.No) //nolint:gosec // tests have few runs
		next.Run.Salt = fmt.Append(nil, "run ", next.Run.ID)
	}
	changed, err := d.ApplyToFlags(*e, &next, step)
	for _, f := range changed {
		f.Version++
		d.Flags[slices.IndexFunc(d.Flags, func(old experiment.FeatureFlag) bool { return old.Key == f.Key })] = f
	}
	*e = next
	d.Version++
	return d, err
}

// Withdraw returns d with a withdrawn treatment. At least one other treatment of the experiment must have a weight.
func Withdraw(d experiment.Definitions, key, treatment string) experiment.Definitions {
	d = Clone(d)
	e := findExperiment(d, key)
	t := &e.Treatments[slices.IndexFunc(e.Treatments, func(t experiment.Treatment) bool { return t.Key == treatment })]
	t.Weight, t.Emptied = 0, true
	e.Version++
	d.Version++
	return d
}

func findExperiment(d experiment.Definitions, key string) *experiment.Experiment {
	return &d.Experiments[slices.IndexFunc(d.Experiments, func(e experiment.Experiment) bool { return e.Key == key })]
}
