package experiment

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Redrawn returns the sorted keys of the layers in which next may enroll a new unit differently than s. If an experiment
// has started, the result includes Catalogue, the pseudo-layer for the list of experiments. The kill switch does not
// count as a difference.
func (s *Snapshot) Redrawn(next *Snapshot) []string {
	changed := map[string]bool{}
	before, after := enrollmentSignatures(s, s), enrollmentSignatures(next, s)
	for key, signature := range after {
		if before[key] == "" {
			changed[Catalogue] = true
		}
		if before[key] != signature {
			changed[next.entries[key].Layer] = true
		}
	}
	for key := range before {
		if after[key] == "" {
			changed[s.entries[key].Layer] = true
		}
	}
	return slices.Sorted(maps.Keys(changed))
}

// enrollmentSignatures returns, for each experiment that gives treatments, a serialization of everything that
// determines enrollment. It removes the fields that are known to be irrelevant, so a new field counts by default. leased is the
// snapshot that SDKs have.
func enrollmentSignatures(s, leased *Snapshot) map[string]string {
	out := map[string]string{}
	for _, entries := range s.byUnitType {
		for _, e := range entries {
			p := portableExperiment(e.Experiment)
			p.Version, p.SwitchedOff = 0, false
			for i := range p.Treatments {
				p.Treatments[i].Values, p.Treatments[i].Emptied = nil, false
			}
			parts := append(s.listEnrollingFlagParts(e, leased), p)
			for d := e.layer.domain; d != nil; d = d.parent {
				ancestor := portableDomain(d.Domain)
				ancestor.Values, ancestor.Withhold = nil, false
				parts = append(parts, ancestor)
			}
			text, err := json.Marshal(append(parts, s.listSegmentParts(e.Eligible, leased)...))
			if err != nil { // Only a time after the year 9999 fails, and such a time cannot be stored.
				text = fmt.Append(nil, s.version)
			}
			out[e.Key] = string(text)
		}
	}
	return out
}

// listSegmentParts returns the parts of a signature for the segments of a rule. The ID of a list counts if SDKs may have the list.
func (s *Snapshot) listSegmentParts(rule string, leased *Snapshot) (parts []any) {
	for _, key := range s.source.Asked(Experiment{Definition: Definition{Eligible: rule}}).Segments {
		g := s.segments[key]
		if g == nil {
			continue
		}
		parts = append(parts, portableSegment(g.Segment))
		if old := leased.segments[key]; old != nil && old.hasSmallList() {
			parts = append(parts, g.List)
		}
	}
	return parts
}

// LayerRuns lists the runs whose assignments make up a layer's LayerFilter, which identifies the units that an SDK may not
// be able to evaluate locally.
type LayerRuns struct {
	Layer   string
	All     []int32 // the runs whose units keep their treatments, or are held after a revert
	Members []int32 // the subset of All that may now refuse units that they once enrolled
}

// LayerRuns returns the runs of every layer.
func (s *Snapshot) LayerRuns() []LayerRuns {
	return mapSlice(s.layers, func(l layerTable) LayerRuns {
		out := LayerRuns{Layer: l.Key, All: slices.Clone(l.heldRuns), Members: slices.Clone(l.heldRuns)}
		for _, e := range l.claiming {
			out.All = append(out.All, e.Run.ID)
			checksEnrollment := e.rule != nil || len(e.Requires) > 0 || e.State == StatePaused || e.End != nil
			if e.State.Live() && checksEnrollment {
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

// Stray reports whether u has a sticky assignment that the current slots and weights would not give it. A schedule only
// ever adds slots, so the result changes to true only through an edit.
func (s *Snapshot) Stray(u Unit, row Assignment, now time.Time) bool {
	e := s.byRun[row.RunID]
	if e == nil {
		return false
	}
	domain := e.layer.domain
	if e.Start != nil && now.Before(*e.Start) || !domain.contains(u) || domain.findHoldout(u) != nil {
		return true
	}
	if owner, index := e.layer.owner(e.layer.slot(u)); owner != e || index >= e.openSlots(now) {
		return true
	}
	picked := e.pickTreatment(u)
	return picked == nil || picked.No != row.Treatment
}

// RunOf identifies a run by its experiment's ID and its number.
type RunOf struct {
	Experiment int32
	No         int
}

// Row converts g, a treatment that an SDK assigned by local evaluation, to an assignment, or returns an *InvalidError. If g
// belongs to an earlier run, row.RunID is 0, and the caller must look up the ID of the run that the second result identifies.
func (s *Snapshot) Row(u Unit, g Given, at time.Time) (row Assignment, run RunOf, err error) {
	e := s.entries[g.Experiment]
	switch {
	case e == nil:
		return row, run, invalid("experiment", "experiment %.70q does not exist", g.Experiment)
	case e.layer.UnitType != u.Type:
		return row, run, invalid("unit.type", "experiment %s has units of type %s", e.Key, e.layer.UnitType)
	case e.Run == nil || g.Run < 1 || g.Run > e.Run.No:
		return row, run, invalid("run", "experiment %s has no run %d", e.Key, g.Run)
	case g.Version < 1 || g.Version > e.Version:
		return row, run, invalid("version", "experiment %s has no version %d", e.Key, g.Version)
	case e.treatment(g.Treatment) == nil:
		return row, run, invalid("treatment", "experiment %s has no treatment %.70q", e.Key, g.Treatment)
	}
	row = Assignment{Treatment: e.treatment(g.Treatment).No, Version: g.Version, At: at}
	if g.Run == e.Run.No {
		row.RunID = e.Run.ID
	}
	return row, RunOf{e.ID, g.Run}, nil
}

// Fit describes how a locally evaluated assignment relates to the stored data.
type Fit struct {
	Present bool    // the assignment is already stored
	Earlier bool    // the assignment is already stored, but with a later time
	Beaten  bool    // a conflicting assignment in the same run or layer was stored first, and stays
	Spoils  []int32 // the runs whose reports must exclude the unit, because it saw two treatments

	// Late means that a node would not make the assignment now, so storing it makes the nodes' cached data about the
	// unit stale.
	Late  bool
	Stray bool // the current slots and weights would not give the unit this assignment
}

// Fit compares row, a locally evaluated assignment of u, with the unit's stored data in known. The argument experiment is the
// experiment's ID.
func (s *Snapshot) Fit(u Unit, experiment int32, row Assignment, known Known, now time.Time) Fit {
	var f Fit
	if slices.ContainsFunc(known.Forced, func(t Forced) bool { return t.Experiment == experiment }) {
		f.Spoils = []int32{row.RunID}
	}
	a := evaluation{known: known}
	if stored := a.findAssignment(row.RunID); stored != nil {
		if f.Present = stored.Treatment == row.Treatment; !f.Present {
			f.Beaten, f.Spoils = true, []int32{row.RunID}
		}
		f.Earlier = f.Present && row.At.Before(stored.At)
		return f
	}
	e := s.byRun[row.RunID]
	if e == nil { // The run no longer gives treatments.
		return f
	}
	if other := a.findLayerConflict(e); other != nil {
		return Fit{Beaten: true, Spoils: []int32{other.Run.ID}}
	}
	f.Stray = s.Stray(u, row, now)
	f.Late = f.Stray || e.State != StateRunning || e.End != nil && !now.Before(*e.End)
	return f
}
