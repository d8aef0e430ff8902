package experiment

import (
	"slices"
	"strconv"
	"strings"
)

const maxRequirements = 16

// Requirement is a prerequisite: a unit only enrolls if it has one of the listed treatments in another experiment.
//
//openapi:closed
type Requirement struct {
	Experiment string   `json:"experiment" jsonschema:"pattern=^[a-z0-9_-]{1\\,64}$"`
	Treatments []string `json:"treatments,omitempty"` // If absent, any treatment qualifies.
}

func (d Definition) validateRequires() error {
	if len(d.Requires) > maxRequirements {
		return invalid("requires", "must have at most %d prerequisites", maxRequirements)
	}
	for i, r := range d.Requires {
		field := "requires[" + strconv.Itoa(i) + "]"
		switch {
		case checkKey(r.Experiment) != "":
			return invalid(field+".experiment", "%s", checkKey(r.Experiment))
		case r.Experiment == d.Key:
			return invalid(field+".experiment", "an experiment cannot be its own prerequisite")
		case slices.ContainsFunc(d.Requires[:i], func(o Requirement) bool { return o.Experiment == r.Experiment }):
			return invalid(field+".experiment", "is listed twice")
		}
	}
	return nil
}

// CheckRequires returns an *InvalidError if a prerequisite of e can never be met. That is the case if the other
// experiment does not exist, shares the layer of e, has another unit type or lacks a listed treatment, or if the
// prerequisites form a cycle.
func (e *Experiment) CheckRequires(others []Experiment, layers []Layer) error {
	byKey := map[string]*Experiment{}
	for i := range others {
		byKey[others[i].Key] = &others[i]
	}
	byKey[e.Key] = e
	unitType := map[string]string{}
	for _, l := range layers {
		unitType[l.Key] = l.UnitType
	}
	for i, r := range e.Requires {
		field := "requires[" + strconv.Itoa(i) + "]"
		other, ok := byKey[r.Experiment]
		switch {
		case !ok:
			return invalid(field+".experiment", "experiment %q does not exist", r.Experiment)
		case other.Layer == e.Layer:
			return invalid(field+".experiment", "the prerequisite is in the same layer %q, so no unit can be in both experiments", e.Layer)
		case unitType[other.Layer] != unitType[e.Layer]:
			return invalid(field+".experiment", "the prerequisite has units of type %q, not %q", unitType[other.Layer], unitType[e.Layer])
		}
		for _, key := range r.Treatments {
			if !slices.ContainsFunc(other.Treatments, func(t Treatment) bool { return t.Key == key }) {
				return invalid(field+".treatments", "experiment %s has no treatment %q", r.Experiment, key)
			}
		}
		if cycle := findCycle(byKey, []string{e.Key}, r.Experiment); cycle != nil {
			return invalid(field+".experiment", "the prerequisites form a cycle: %s", strings.Join(cycle, " → "))
		}
	}
	return nil
}

// findCycle returns a chain of prerequisites that extends path through the experiment key and returns to path[0], or
// nil if no such chain exists.
func findCycle(byKey map[string]*Experiment, path []string, key string) []string {
	if key == path[0] {
		return append(path, key)
	}
	if e := byKey[key]; e != nil && !slices.Contains(path, key) {
		for _, r := range e.Requires {
			if found := findCycle(byKey, append(slices.Clone(path), key), r.Experiment); found != nil {
				return found
			}
		}
	}
	return nil
}
