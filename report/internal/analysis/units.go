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

	// Units that the report excludes: units exposed after the stop (Late), units seen in two treatments (Conflicting),
	// and units that were excluded manually (Excluded).
	Late        int64
	Conflicting int64
	Excluded    int64
}

// Weight is the weight of a treatment in one version of the experiment.
type Weight struct {
	Version   int64
	Treatment int16
	Weight    int64
	At        time.Time // when the version was created
}

// countTreatments returns the unit counts of each treatment, in the order of the definition.
func (d *Design) countTreatments(counts []Count) []content.Treatment {
	out := make([]content.Treatment, len(d.e.Treatments))
	expected, total := expectedCounts(d.e.Treatments, counts, d.weights, func(c Count) int64 { return c.Assigned }), 0.0
	for _, units := range expected {
		total += units
	}
	for i, t := range d.e.Treatments {
		out[i] = content.Treatment{Treatment: t.Key, Control: t.Control, Weight: d.lastWeight(t), Meant: figure.Of(expected[i] / total)}
		for _, c := range counts {
			if c.Treatment == t.No {
				out[i].Assigned += c.Assigned
				out[i].Exposed += c.Exposed
			}
		}
	}
	return out
}

// lastWeight returns the weight of t, but ignores the edits after the stop, which prepare the next run.
func (d *Design) lastWeight(t experiment.Treatment) int {
	weight, version := t.Weight, int64(0)
	for _, w := range d.weights {
		if d.isStopped() && w.Treatment == t.No && w.Version > version && w.Version <= d.e.Version && !w.At.After(d.e.Run.StoppedAt) {
			weight, version = int(w.Weight), w.Version
		}
	}
	return weight
}

// excludedUnits sums the excluded units by reason.
func excludedUnits(counts []Count) (out content.LeftOutUnits) {
	for _, c := range counts {
		out.Conflicting += c.Conflicting
		out.Excluded += c.Excluded
		out.ExposedAfterStop += c.Late
	}
	return out
}

// checkSRM runs the sample ratio mismatch check on the assigned units and on the exposed units. The metrics use the
// exposed units, and one treatment may lose more units before exposure than another. The always-valid p-value decides
// whether there is a mismatch.
func checkSRM(defined []experiment.Treatment, counts []Count, weights []Weight) (content.SRM, error) {
	assigned, alwaysValidP, err := srmTest(defined, counts, weights, func(c Count) int64 { return c.Assigned })
	if err != nil {
		return content.SRM{}, fmt.Errorf("cannot compute the sample ratio mismatch check on the assigned units: %w", err)
	}
	exposed, exposedP, err := srmTest(defined, counts, weights, func(c Count) int64 { return c.Exposed })
	if err != nil {
		return content.SRM{}, fmt.Errorf("cannot compute the sample ratio mismatch check on the exposed units: %w", err)
	}
	if !alwaysValidP.Defined || exposedP.Defined && exposedP.Value < alwaysValidP.Value {
		alwaysValidP = exposedP
	}
	return content.SRM{ChiSquare: assigned, Exposed: exposed, Watched: alwaysValidP, Mismatch: alwaysValidP.Defined && alwaysValidP.Value < stats.SRMThreshold}, nil
}

// expectedCounts returns the expected number of units in each treatment. The weights may have changed during the run,
// so each version's weights apply to the units that the version assigned. If there are no units, it returns the current
// weights. count selects which units to count, such as the assigned or the exposed units.
func expectedCounts(defined []experiment.Treatment, counts []Count, weights []Weight, count func(Count) int64) []float64 {
	totals := map[int64]int64{} // by version
	for _, w := range weights {
		totals[w.Version] += w.Weight
	}
	units, hasUnits := map[int64]int64{}, false // by version
	for _, c := range counts {
		units[c.Version] += count(c)
		hasUnits = hasUnits || count(c) > 0
	}
	expected := map[int16]float64{}
	for _, w := range weights {
		if w.Weight > 0 {
			expected[w.Treatment] += float64(units[w.Version]) * float64(w.Weight) / float64(totals[w.Version])
		}
	}
	out := make([]float64, len(defined))
	for i, t := range defined {
		if out[i] = expected[t.No]; !hasUnits {
			out[i] = float64(t.Weight)
		}
	}
	return out
}

// srmTest tests counts against the expected counts, and returns the fixed-horizon test and the always-valid p-value. If
// the weights have changed, the counts vary less than the test assumes, which makes the test conservative.
func srmTest(defined []experiment.Treatment, counts []Count, weights []Weight, count func(Count) int64) (fixed stats.ChiSquare, alwaysValidP stats.Number, err error) {
	observed, units := countByTreatment(defined, counts, count)
	if fixed, err = stats.ChiSquareGOF(observed, expectedCounts(defined, counts, weights, count)); err != nil {
		return fixed, alwaysValidP, err
	}
	if fixed.Statistic.Defined {
		return fixed, figure.Of(stats.Watched(fixed.Statistic.Value, fixed.DF, units)), nil
	}
	return fixed, fixed.P, nil // a treatment of weight zero has units, or there is nothing to test
}

// countByTreatment returns the units of each treatment, and their sum.
func countByTreatment(defined []experiment.Treatment, counts []Count, count func(Count) int64) (observed []int64, units int64) {
	observed = make([]int64, len(defined))
	for i, t := range defined {
		for _, c := range counts {
			if c.Treatment == t.No {
				observed[i] += count(c)
			}
		}
		units += observed[i]
	}
	return observed, units
}

// Arm is a treatment with the number of its exposed units.
type Arm struct {
	experiment.Treatment

	unitsByStratum []int64 // a stratum is a period of constant treatment weights
}

// arms returns the treatments with their numbers of exposed units in each stratum.
func (d *Design) arms(strata Strata, counts []Count) []Arm {
	out := make([]Arm, len(d.e.Treatments))
	for i, t := range d.e.Treatments {
		out[i] = Arm{t, make([]int64, len(strata)+1)}
		for _, c := range counts {
			if c.Treatment == t.No {
				out[i].unitsByStratum[strata.indexOf(c.Version)] += c.Exposed
			}
		}
	}
	return out
}

// ExposedOf counts the units of all arms.
func ExposedOf(arms []Arm) (units int64) {
	for _, a := range arms {
		for _, n := range a.unitsByStratum {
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

// CountExposed adds up the exposed units.
func CountExposed(counts []Count) (units int64) {
	for _, c := range counts {
		units += c.Exposed
	}
	return units
}
