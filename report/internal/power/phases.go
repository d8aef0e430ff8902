package power

import (
	"cmp"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// phase is a part of a run with a constant share of its layer.
type phase struct {
	share float64
	hours []Newcomers
	units int64
}

// measureTraffic returns the traffic of the past run, which must have units. If the run's share of its layer has changed, the traffic comes from
// the phase with the most units. Scaling each hour by its share would overestimate the traffic, because the first returning units of added
// slots count as new.
func (p *PastExperiment) measureTraffic() traffic {
	whole, phases := p.measureEnrollment(), p.listPhases()
	if len(phases) == 0 {
		whole.share = cmp.Or(p.share, 1) // A run without traffic slots has only imported units.
		return whole
	}
	largest := slices.MaxFunc(phases, func(a, b phase) int { return cmp.Compare(a.units, b.units) })
	if whole.share = largest.share; len(phases) == 1 {
		return whole
	}
	part := *p
	part.HourlyNewUnits = largest.hours
	if end := largest.end(); end != phases[len(phases)-1].end() && end.Before(part.until) {
		part.until = end
	}
	t := part.measureEnrollment()
	t.share, t.isOnePhase = largest.share, true
	t.launch, t.unbroken = whole.launch, min(whole.unbroken, max(0, int(phases[0].end().Sub(whole.launch)/day)))
	return t
}

func (ph phase) end() time.Time { return ph.hours[len(ph.hours)-1].Hour.Add(time.Hour) }

// listPhases returns the phases in which the run had a share and units. An hour belongs to the phase in which its enrollment ends.
func (p *PastExperiment) listPhases() (phases []phase) {
	for _, hour := range p.HourlyNewUnits {
		share := p.findShare(slices.MinFunc([]time.Time{hour.Hour.Add(time.Hour - time.Microsecond), p.until}, time.Time.Compare))
		if share == 0 {
			continue
		}
		if len(phases) == 0 || phases[len(phases)-1].share != share {
			phases = append(phases, phase{share: share})
		}
		last := &phases[len(phases)-1]
		last.hours, last.units = append(last.hours, hour), last.units+hour.Units
	}
	return phases
}

// findShare returns the run's share of its layer at the given time. The first version also applies to imported units from before the start.
func (p *PastExperiment) findShare(at time.Time) float64 {
	for i, v := range slices.Backward(p.versions) {
		if i == 0 || !v.UpdatedAt.After(at) {
			return slotShare(v.Definition, at)
		}
	}
	return 0
}

// slotShare returns the share of its layer that a definition enrolls at the given time.
func slotShare(d experiment.Definition, at time.Time) float64 {
	slots := 0
	for _, s := range d.Slots {
		slots += s.To - s.From
	}
	rolledOut := slots
	if len(d.Ramp) > 0 {
		rolledOut = 0
	}
	for _, step := range d.Ramp {
		if !at.Before(step.At) {
			rolledOut = step.Slots
		}
	}
	return float64(min(rolledOut, slots)) / experiment.SlotCount
}
