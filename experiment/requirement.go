package experiment

import (
	"slices"
	"strconv"
	"strings"
)

const maxRequirements = 16

// Requirement lets an experiment enrol only units that another one has given one of some
// treatments.
type Requirement struct {
	Experiment string   `json:"experiment"`
	Treatments []string `json:"treatments,omitempty"` // none: any of them
}

func (d Definition) validateRequires() error {
	if len(d.Requires) > maxRequirements {
		return invalid("requires", "must be at most %d", maxRequirements)
	}
	for i, r := range d.Requires {
		field := "requires[" + strconv.Itoa(i) + "]"
		switch {
		case checkKey(r.Experiment) != "":
			return invalid(field+".experiment", "%s", checkKey(r.Experiment))
		case r.Experiment == d.Key:
			return invalid(field+".experiment", "is the experiment itself")
		case slices.ContainsFunc(d.Requires[:i], func(o Requirement) bool { return o.Experiment == r.Experiment }):
			return invalid(field+".experiment", "is named twice")
		}
	}
	return nil
}

// CheckRequires returns an *InvalidError if e asks for units that it can never get: of an
// experiment that is not there, shares its layer or has units of another type, of a treatment
// that there is not, or, round a circle, of itself.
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
			return invalid(field+".experiment", "there is no experiment %q", r.Experiment)
		case other.Layer == e.Layer:
			return invalid(field+".experiment", "shares the layer %q, so that no unit is in both", e.Layer)
		case unitType[other.Layer] != unitType[e.Layer]:
			return invalid(field+".experiment", "has units of type %q, not %q", unitType[other.Layer], unitType[e.Layer])
		}
		for _, key := range r.Treatments {
			if !slices.ContainsFunc(other.Treatments, func(t Treatment) bool { return t.Key == key }) {
				return invalid(field+".treatments", "%s has no treatment %q", r.Experiment, key)
			}
		}
		if circle := findCycle(byKey, []string{e.Key}, r.Experiment); circle != nil {
			return invalid(field+".experiment", "requires itself: %s", strings.Join(circle, " → "))
		}
	}
	return nil
}

// findCycle returns the way from the first of path over at back to it, nil if there is none.
func findCycle(byKey map[string]*Experiment, path []string, at string) []string {
	if at == path[0] {
		return append(path, at)
	}
	if e := byKey[at]; e != nil && !slices.Contains(path, at) {
		for _, r := range e.Requires {
			if found := findCycle(byKey, append(slices.Clone(path), at), r.Experiment); found != nil {
				return found
			}
		}
	}
	return nil
}
