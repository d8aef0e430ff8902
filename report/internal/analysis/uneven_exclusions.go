package analysis

import (
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
)

// describeEvents sets the fields of out that say which events its results omit.
func describeEvents(out *content.Metric, m experiment.Metric, rows []SumsRow, arms []Arm) {
	out.LeftOut, out.UnevenExclusions, out.CurrenciesDiffer = excludedEvents(m.Kind.Traits(), rows), findUnevenExclusions(m, rows, arms), hasUnevenCurrencies(m, rows)
}

// findUnevenExclusions returns the reasons for which m excludes events of mostly one treatment, which points to a fault in that treatment's
// tracking. A unit's events are correlated, so the counts allow no test, and the limits are wide instead.
func findUnevenExclusions(m experiment.Metric, rows []SumsRow, arms []Arm) (found []content.UnevenExclusion) {
	counted, early, valueless, units := make([]float64, len(arms)), make([]float64, len(arms)), make([]float64, len(arms)), make([]float64, len(arms))
	for i, a := range arms {
		units[i] = float64(ExposedOf([]Arm{a}))
		for _, r := range rows {
			if r.Treatment%CellsPerStratum == a.No {
				counted[i], early[i], valueless[i] = counted[i]+float64(r.Counted), early[i]+float64(r.BeforeExposure), valueless[i]+float64(r.WithoutValue)
			}
		}
	}
	if i := findExcess(early, units, counted); i >= 0 {
		found = append(found, content.UnevenExclusion{Reason: content.ExcludedBeforeExposure, Treatment: arms[i].Key})
	}
	if i := findExcess(valueless, counted, counted); i >= 0 && m.Kind.Traits().NeedsValue {
		found = append(found, content.UnevenExclusion{Reason: content.ExcludedWithoutValue, Treatment: arms[i].Key})
	}
	return found
}

// findExcess returns the index of an arm whose excluded events per base far exceed those of another arm, and matter beside its counted
// events. It returns -1 if there is no such arm.
func findExcess(excluded, base, counted []float64) int {
	const factor, minEvents, minShare = 4, 50, 0.05
	for i, own := range excluded {
		for j, other := range excluded {
			expected := own * base[j] / max(1, base[i]) // for the arm j, at the rate of the arm i
			if min(own, expected) >= minEvents && own >= minShare*counted[i] && factor*other <= expected {
				return i
			}
		}
	}
	return -1
}
