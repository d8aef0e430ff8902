package report

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// listKillSwitches returns the periods in which an experiment or one of its flags was switched off, oldest first, given all versions
// of the experiment.
func listKillSwitches(versions []experiment.Version) (periods []experiment.KillSwitchPeriod) {
	own := -1 // the index of the period of the experiment's own kill switch, while that period lasts
	for _, v := range versions {
		switch {
		case v.SwitchedOff && own < 0:
			own, periods = len(periods), append(periods, experiment.KillSwitchPeriod{From: v.UpdatedAt, Author: v.Author, Reason: v.Reason})
		case !v.SwitchedOff && own >= 0:
			periods[own].To, own = v.UpdatedAt, -1
		}
		periods = append(periods, v.FlagKillSwitches...)
	}
	return periods
}

// clipKillSwitches returns the parts of the periods in which r counts events. firstExposure is nil if no unit was exposed.
func clipKillSwitches(periods []experiment.KillSwitchPeriod, r Report, firstExposure *time.Time) (out []experiment.KillSwitchPeriod) {
	ends := []*time.Time{r.StoppedAt, r.AsOf, &r.DateRange.To}
	for _, p := range periods {
		p.From = slices.MaxFunc([]time.Time{p.From, r.StartedAt, r.DateRange.From}, time.Time.Compare).UTC()
		for _, end := range ends {
			if end != nil && !end.IsZero() && !end.After(r.GeneratedAt) && (p.To.IsZero() || end.Before(p.To)) {
				p.To = end.UTC()
			}
		}
		affectsUnits := firstExposure != nil && p.To.After(*firstExposure) && p.To.After(p.From)
		if affectsUnits || p.To.IsZero() && !p.From.After(r.GeneratedAt) {
			out = append(out, p)
		}
	}
	return out
}
