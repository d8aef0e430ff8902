package analysis

import (
	"context"
	"fmt"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
)

// Count counts the units that one version of the definition assigned to a
// treatment.
type Count struct {
	Treatment int16
	Version   int64
	Assigned  int64
	Exposed   int64

	// Left out: those exposed after the stop, all that were seen in two treatments, and
	// those that people took out.
	Late        int64
	Conflicting int64
	Excluded    int64
}

// Weight is that of a treatment in one version of the definition.
type Weight struct {
	Version   int64
	Treatment int16
	Weight    int64
}

// countTreatments lists the treatments as they are defined.
func countTreatments(defined []experiment.Treatment, counts []Count) []content.Treatment {
	out := make([]content.Treatment, len(defined))
	for i, t := range defined {
		out[i] = content.Treatment{Treatment: t.Key, Control: t.Control, Weight: t.Weight}
		for _, c := range counts {
			if c.Treatment == t.No {
				out[i].Assigned += c.Assigned
				out[i].Exposed += c.Exposed
			}
		}
	}
	return out
}

// leftOut adds up who is not counted.
func leftOut(counts []Count) (out content.LeftOutUnits) {
	for _, c := range counts {
		out.Conflicting += c.Conflicting
		out.Excluded += c.Excluded
		out.ExposedAfterStop += c.Late
	}
	return out
}

// checkSplits tests the units that were assigned, and those of them that were exposed:
// these are what the metrics use, and one treatment may lose more of them than another. A
// mismatch is told by what holds however often somebody looks.
func checkSplits(defined []experiment.Treatment, counts []Count, weights []Weight) (content.SRM, error) {
	assigned, always, err := checkSplit(defined, counts, weights, func(c Count) int64 { return c.Assigned })
	if err != nil {
		return content.SRM{}, fmt.Errorf("check the split of assigned units: %w", err)
	}
	exposed, later, err := checkSplit(defined, counts, weights, func(c Count) int64 { return c.Exposed })
	if err != nil {
		return content.SRM{}, fmt.Errorf("check the split of exposed units: %w", err)
	}
	if !always.Defined || later.Defined && later.Value < always.Value {
		always = later
	}
	return content.SRM{ChiSquare: assigned, Exposed: exposed, Watched: always, Mismatch: always.Defined && always.Value < stats.SRMThreshold}, nil
}

// checkSplit tests counts against what their weights let expect. Weights may
// have changed on the way: each version then adds the shares it had of the units
// that it assigned. The sum varies less than the test takes for granted, so that
// the test errs on the side of no mismatch.
func checkSplit(defined []experiment.Treatment, counts []Count, weights []Weight, count func(Count) int64) (once stats.ChiSquare, always stats.Number, err error) {
	totals := map[int64]int64{} // by version
	for _, w := range weights {
		totals[w.Version] += w.Weight
	}
	units := map[int64]int64{} // by version
	observed := map[int16]int64{}
	for _, c := range counts {
		units[c.Version] += count(c)
		observed[c.Treatment] += count(c)
	}
	expected := map[int16]float64{}
	for _, w := range weights {
		if w.Weight > 0 {
			expected[w.Treatment] += float64(units[w.Version]) * float64(w.Weight) / float64(totals[w.Version])
		}
	}
	observedUnits := make([]int64, len(defined))
	expectedUnits := make([]float64, len(defined))
	anybody := false
	for i, t := range defined {
		observedUnits[i] = observed[t.No]
		expectedUnits[i] = expected[t.No]
		anybody = anybody || observedUnits[i] > 0
	}
	if !anybody {
		for i, t := range defined {
			expectedUnits[i] = float64(t.Weight)
		}
	}
	if once, err = stats.ChiSquareGOF(observedUnits, expectedUnits); err != nil {
		return once, always, err
	}
	if once.Statistic.Defined {
		units := int64(0)
		for _, n := range observedUnits {
			units += n
		}
		return once, stats.Number{Value: stats.Watched(once.Statistic.Value, once.DF, units), Defined: true}, nil
	}
	return once, once.P, nil // units where there should be none, or nothing to check
}

// Arm is a treatment with the number of its exposed units.
type Arm struct {
	experiment.Treatment

	exposed int64
}

// newArms takes the treatments as they are defined and as they were counted, in the
// same order.
func newArms(defined []experiment.Treatment, counted []content.Treatment) []Arm {
	arms := make([]Arm, len(defined))
	for i, t := range defined {
		arms[i] = Arm{t, counted[i].Exposed}
	}
	return arms
}

// recounted returns arms with the exposed units that counts have.
func recounted(arms []Arm, counts []Count) []Arm {
	out := make([]Arm, len(arms))
	for i, a := range arms {
		out[i].Treatment = a.Treatment
		for _, c := range counts {
			if c.Treatment == a.No {
				out[i].exposed += c.Exposed
			}
		}
	}
	return out
}

// ExposedOf counts the units of all arms.
func ExposedOf(arms []Arm) (units int64) {
	for _, a := range arms {
		units += a.exposed
	}
	return units
}

// ReadArms returns the treatments of e with their exposed units.
func ReadArms(ctx context.Context, s Source, e experiment.Experiment) ([]Arm, error) {
	counts, err := s.Counts(ctx)
	return newArms(e.Treatments, countTreatments(e.Treatments, counts)), err
}
