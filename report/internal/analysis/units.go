package analysis

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/stats"
	"github.com/xpd-platform/xpd/stats/figure"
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
	At        time.Time // when the version was made
}

// countTreatments lists the treatments as they are defined.
func (d *Design) countTreatments(counts []Count) []content.Treatment {
	out := make([]content.Treatment, len(d.e.Treatments))
	expected, all := expect(d.e.Treatments, counts, d.weights, func(c Count) int64 { return c.Assigned }), 0.0
	for _, units := range expected {
		all += units
	}
	for i, t := range d.e.Treatments {
		out[i] = content.Treatment{Treatment: t.Key, Control: t.Control, Weight: t.Weight, Meant: figure.Of(expected[i] / all)}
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

// expect returns how many of the units each treatment should have. Weights may have changed on the
// way: each version adds the shares it had of the units that it assigned. Without units it returns
// today's weights.
func expect(defined []experiment.Treatment, counts []Count, weights []Weight, count func(Count) int64) []float64 {
	totals := map[int64]int64{} // by version
	for _, w := range weights {
		totals[w.Version] += w.Weight
	}
	units, anybody := map[int64]int64{}, false // by version
	for _, c := range counts {
		units[c.Version] += count(c)
		anybody = anybody || count(c) > 0
	}
	expected := map[int16]float64{}
	for _, w := range weights {
		if w.Weight > 0 {
			expected[w.Treatment] += float64(units[w.Version]) * float64(w.Weight) / float64(totals[w.Version])
		}
	}
	out := make([]float64, len(defined))
	for i, t := range defined {
		if out[i] = expected[t.No]; !anybody {
			out[i] = float64(t.Weight)
		}
	}
	return out
}

// checkSplit tests counts against what their weights let expect. Where those have changed, the sum
// varies less than the test takes for granted, so that it errs on the side of no mismatch.
func checkSplit(defined []experiment.Treatment, counts []Count, weights []Weight, count func(Count) int64) (once stats.ChiSquare, always stats.Number, err error) {
	observed, units := make([]int64, len(defined)), int64(0)
	for i, t := range defined {
		for _, c := range counts {
			if c.Treatment == t.No {
				observed[i] += count(c)
			}
		}
		units += observed[i]
	}
	if once, err = stats.ChiSquareGOF(observed, expect(defined, counts, weights, count)); err != nil {
		return once, always, err
	}
	if once.Statistic.Defined {
		return once, figure.Of(stats.Watched(once.Statistic.Value, once.DF, units)), nil
	}
	return once, once.P, nil // units where there should be none, or nothing to check
}

// Arm is a treatment with the number of its exposed units.
type Arm struct {
	experiment.Treatment

	strata []int64
}

// arms returns the treatments with the exposed units that counts have in each stratum.
func (d *Design) arms(strata Strata, counts []Count) []Arm {
	out := make([]Arm, len(d.e.Treatments))
	for i, t := range d.e.Treatments {
		out[i] = Arm{t, make([]int64, len(strata)+1)}
		for _, c := range counts {
			if c.Treatment == t.No {
				out[i].strata[strata.of(c.Version)] += c.Exposed
			}
		}
	}
	return out
}

// ExposedOf counts the units of all arms.
func ExposedOf(arms []Arm) (units int64) {
	for _, a := range arms {
		for _, n := range a.strata {
			units += n
		}
	}
	return units
}

// ReadArms returns the treatments with their exposed units.
func (d *Design) ReadArms(ctx context.Context, s Source) ([]Arm, error) {
	counts, err := s.Counts(ctx)
	return d.arms(s.Strata(), counts), err
}
