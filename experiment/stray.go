package experiment

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Redrawn returns the layers in which next may enrol a new unit otherwise than s does, sorted, and
// Catalogue if an experiment has started. To switch one off or on redraws nothing.
func (s *Snapshot) Redrawn(next *Snapshot) []string {
	changed := map[string]bool{}
	was, is := shapes(s), shapes(next)
	for key, shape := range is {
		if was[key] == "" {
			changed[Catalogue] = true
		}
		if was[key] != shape {
			changed[next.entries[key].Layer] = true
		}
	}
	for key := range was {
		if is[key] == "" {
			changed[s.entries[key].Layer] = true
		}
	}
	return slices.Sorted(maps.Keys(changed))
}

// shapes has for each experiment that gives treatments all that says who gets which. It takes away
// what is known not to, so that a new field counts until somebody says otherwise.
func shapes(s *Snapshot) map[string]string {
	out := map[string]string{}
	for _, entries := range s.byUnitType {
		for _, e := range entries {
			p := portableExperiment(e.Experiment)
			p.Version, p.SwitchedOff = 0, false
			for i := range p.Treatments {
				p.Treatments[i].Values, p.Treatments[i].Emptied = nil, false
			}
			parts := []any{p}
			for d := e.layer.domain; d != nil; d = d.parent {
				around := portableDomain(d.Domain)
				around.Values, around.Withhold = nil, false
				parts = append(parts, around)
			}
			for _, key := range s.source.Asked(e.Experiment).Segments {
				if g := s.segments[key]; g != nil {
					parts = append(parts, portableSegment(g.Segment))
				}
			}
			text, err := json.Marshal(parts)
			if err != nil { // a time beyond the year 9999, which could not have been stored
				text = fmt.Append(nil, s.version)
			}
			out[e.Key] = string(text)
		}
	}
	return out
}

// LayerRuns says which assignments the LayerFilter of a layer is made of.
type LayerRuns struct {
	Layer   string
	All     []int32 // the runs whose units keep their treatments
	Members []int32 // those of them that turn away some whom they once enrolled
}

// LayerRuns returns those of every layer.
func (s *Snapshot) LayerRuns() []LayerRuns {
	return convert(s.layers, func(l layerTable) LayerRuns {
		out := LayerRuns{Layer: l.Key}
		for _, e := range l.claiming {
			out.All = append(out.All, e.Run.ID)
			if e.State.Live() && (e.rule != nil || len(e.Requires) > 0 || e.State == StatePaused || e.End != nil) {
				out.Members = append(out.Members, e.Run.ID)
			}
		}
		return out
	})
}

// LayerOf returns the key of an experiment's layer, "" if there is no such experiment.
func (s *Snapshot) LayerOf(key string) string {
	if e := s.entries[key]; e != nil {
		return e.Layer
	}
	return ""
}

// Stray reports whether u keeps an assignment that today's slots and weights would not give it.
// Time only opens slots, so who is no stray now does not become one without an edit.
func (s *Snapshot) Stray(u Unit, row Assignment, now time.Time) bool {
	e := s.byRun[row.RunID]
	if e == nil {
		return false
	}
	domain := e.layer.domain
	if e.Start != nil && now.Before(*e.Start) || !domain.has(u) || domain.holds(u) != nil {
		return true
	}
	if owner, place := e.layer.owner(e.layer.slot(u)); owner != e || place >= e.openSlots(now) {
		return true
	}
	drawn := e.pick(u)
	return drawn == nil || drawn.No != row.Treatment
}

// RunOf names a run.
type RunOf struct {
	Experiment int32
	No         int
}

// Row returns the assignment that g stands for, or an *InvalidError. Its RunID is 0 if it is of
// an earlier run, which in names.
func (s *Snapshot) Row(u Unit, g Given, at time.Time) (row Assignment, in RunOf, err error) {
	e := s.entries[g.Experiment]
	switch {
	case e == nil:
		return row, in, invalid("experiment", "there is none called %.70q", g.Experiment)
	case e.layer.UnitType != u.Type:
		return row, in, invalid("unit.type", "%s has units of type %s", e.Key, e.layer.UnitType)
	case e.Run == nil || g.Run < 1 || g.Run > e.Run.No:
		return row, in, invalid("run", "%s has had no run %d", e.Key, g.Run)
	case g.Version < 1 || g.Version > e.Version:
		return row, in, invalid("version", "%s has had no version %d", e.Key, g.Version)
	case e.treatment(g.Treatment) == nil:
		return row, in, invalid("treatment", "%s has none called %.70q", e.Key, g.Treatment)
	}
	row = Assignment{Treatment: e.treatment(g.Treatment).No, Version: g.Version, At: at}
	if g.Run == e.Run.No {
		row.RunID = e.Run.ID
	}
	return row, RunOf{e.ID, g.Run}, nil
}

// Fit is how an assignment that a process made by itself goes with what is stored.
type Fit struct {
	Present bool    // it is stored already
	Beaten  bool    // by another one of its run or its layer, which stands
	Spoils  []int32 // runs whose reports cannot count the unit, as it has seen two things

	// Late says that no node would make it now, so that what nodes remember of the unit is wrong
	// once it is stored.
	Late  bool
	Stray bool
}

// Fit returns that of an assignment of u in an experiment.
func (s *Snapshot) Fit(u Unit, experiment int32, row Assignment, known Known, now time.Time) Fit {
	var f Fit
	if slices.ContainsFunc(known.Forced, func(t Forced) bool { return t.Experiment == experiment }) {
		f.Spoils = []int32{row.RunID}
	}
	a := assigning{known: known}
	if stored := a.row(row.RunID); stored != nil {
		if f.Present = stored.Treatment == row.Treatment; !f.Present {
			f.Beaten, f.Spoils = true, []int32{row.RunID}
		}
		return f
	}
	e := s.byRun[row.RunID]
	if e == nil { // nobody is answered by that run any more
		return f
	}
	if other := a.claimant(e); other != nil {
		return Fit{Beaten: true, Spoils: []int32{other.Run.ID}}
	}
	f.Stray = s.Stray(u, row, now)
	f.Late = f.Stray || e.State != StateRunning || e.End != nil && !now.Before(*e.End)
	return f
}
