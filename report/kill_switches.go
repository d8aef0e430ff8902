package report

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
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

// listWithdrawals returns the periods in which a treatment was withdrawn, oldest first, given all versions of the experiment.
func listWithdrawals(versions []experiment.Version) (periods []experiment.KillSwitchPeriod) {
	open := map[string]int{} // by treatment, the index of the period that lasts
	for _, v := range versions {
		for _, t := range v.Treatments {
			switch i, isOpen := open[t.Key]; {
			case t.Emptied && !isOpen:
				open[t.Key] = len(periods)
				periods = append(periods, experiment.KillSwitchPeriod{Treatment: t.Key, From: v.UpdatedAt, Author: v.Author, Reason: v.Reason})
			case !t.Emptied && isOpen:
				periods[i].To = v.UpdatedAt
				delete(open, t.Key)
			}
		}
	}
	return periods
}

// clipWithdrawals is clipKillSwitches for withdrawals. It omits the treatments without exposed units, which lose nothing.
func clipWithdrawals(periods []experiment.KillSwitchPeriod, r Report, firstExposure *time.Time) []experiment.KillSwitchPeriod {
	return clipKillSwitches(slices.DeleteFunc(periods, func(p experiment.KillSwitchPeriod) bool {
		return !slices.ContainsFunc(r.Treatments, func(t content.Treatment) bool { return t.Treatment == p.Treatment && t.Exposed > 0 })
	}), r, firstExposure)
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
