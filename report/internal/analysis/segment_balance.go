package analysis

import (
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/xpd-platform/xpd/report/content"
)

// unevenLevel is the p-value below which the segments depend on the treatment.
const unevenLevel = 0.001

// isUneven runs Pearson's chi-square test of the independence of the units' segments and treatments.
func isUneven(segments []content.Segment) bool {
	bySegment, byTreatment, total := map[int]float64{}, map[int]float64{}, 0.0
	for i, s := range segments {
		for j, t := range s.Treatments {
			if units := float64(t.Exposed); units > 0 {
				bySegment[i], byTreatment[j], total = bySegment[i]+units, byTreatment[j]+units, total+units
			}
		}
	}
	if len(bySegment) < 2 || len(byTreatment) < 2 {
		return false
	}
	statistic := 0.0
	for i, s := range segments {
		for j, t := range s.Treatments {
			if expected := bySegment[i] * byTreatment[j] / total; expected > 0 {
				statistic += (float64(t.Exposed) - expected) * (float64(t.Exposed) - expected) / expected
			}
		}
	}
	return distuv.ChiSquared{K: float64((len(bySegment) - 1) * (len(byTreatment) - 1))}.Survival(statistic) < unevenLevel
}
