package oracle

import (
	"fmt"
	"maps"
	"slices"

	"gonum.org/v1/gonum/mathext"
)

// Alpha is the family-wise error rate: the probability that a correct service fails any statistical test of a
// simulation.
const Alpha = 1e-4

const (
	minExpected = 20  // minimum expected count per cell, for a chi-square approximation that is accurate at Alpha
	minCommon   = 200 // minimum number of units for an independence test
)

// Test is the result of a statistical test. P is the p-value.
type Test struct {
	Name  string  `json:"name"`
	Units int     `json:"units"`
	P     float64 `json:"p"`
	Seen  string  `json:"seen"` // a description of the observed data
}

func (t Test) String() string {
	return fmt.Sprintf("%s: p = %.2g for %d units: %s", t.Name, t.P, t.Units, t.Seen)
}

// Holm returns the tests that are significant at the family-wise error rate alpha, by the Holm-Bonferroni method (Holm
// 1979).
func Holm(tests []Test, alpha float64) []Test {
	sorted := slices.SortedStableFunc(slices.Values(tests), func(a, b Test) int {
		switch {
		case a.P < b.P:
			return -1
		case a.P > b.P:
			return 1
		}
		return 0
	})
	for i, t := range sorted {
		if t.P > alpha/float64(len(sorted)-i) {
			return sorted[:i]
		}
	}
	return sorted
}

// testGoodnessOfFit returns a chi-square test of the observed counts against the expected counts, or no test if there
// are too few units.
func testGoodnessOfFit(name string, observed []int, expected []float64) []Test {
	statistic, units, df := 0.0, 0, -1
	for i, e := range expected {
		units += observed[i]
		if e == 0 {
			if observed[i] > 0 {
				return []Test{{name, units, 0, fmt.Sprintf("%v, expected %.0f", observed, expected)}}
			}
			continue
		}
		if e < minExpected {
			return nil
		}
		d := float64(observed[i]) - e
		statistic += d * d / e
		df++
	}
	if df < 1 {
		return nil
	}
	return []Test{{name, units, chiSquarePValue(statistic, df), fmt.Sprintf("%v, expected %.0f", observed, expected)}}
}

func chiSquarePValue(statistic float64, df int) float64 {
	return mathext.GammaIncRegComp(float64(df)/2, statistic/2)
}

// Draws collects bucketing results, grouped by the salt that produced them.
type Draws struct{ runs map[string]*runDraws }

// runDraws holds the bucketing results of one salt, such as that of a run.
type runDraws struct {
	layer    string               // see Draw.Layer
	units    map[int]draw         // by unit number
	observed map[string][]int     // counts per treatment, by group (an experiment version or an ID family)
	expected map[string][]float64 // expected counts, with the same structure
}

// draw is the bucketing result of one unit for one salt.
type draw struct {
	version   int64
	treatment int
}

// Draw is the bucketing result of one unit.
type Draw struct {
	Run       string // identifies the salt, such as a run of an experiment
	Layer     string // set for the bucketing of slots; results within one layer are not independent
	Unit      int    // the unit's number
	Family    string // the format of the unit's ID
	Version   int64  // the experiment version that defined Weights
	Treatment int    // an index into Weights
	Weights   []int
}

// NewDraws returns an empty collection.
func NewDraws() *Draws { return &Draws{runs: map[string]*runDraws{}} }

// Add records a bucketing result.
func (d *Draws) Add(w Draw) {
	r := d.runs[w.Run]
	if r == nil {
		r = &runDraws{layer: w.Layer, units: map[int]draw{}, observed: map[string][]int{}, expected: map[string][]float64{}}
		d.runs[w.Run] = r
	}
	r.units[w.Unit] = draw{w.Version, w.Treatment}
	sum := 0
	for _, weight := range w.Weights {
		sum += weight
	}
	for _, group := range []string{fmt.Sprintf("version %d", w.Version), w.Family} {
		observed, expected := r.observed[group], r.expected[group]
		for len(observed) < len(w.Weights) {
			observed, expected = append(observed, 0), append(expected, 0)
		}
		observed[w.Treatment]++
		for i, weight := range w.Weights {
			expected[i] += float64(weight) / float64(sum)
		}
		r.observed[group], r.expected[group] = observed, expected
	}
}

// Tests returns a sample ratio test for each version and ID family of each run, and an independence test for each pair
// of runs.
func (d *Draws) Tests() []Test {
	var out []Test
	names := slices.Sorted(maps.Keys(d.runs))
	for i, name := range names {
		r := d.runs[name]
		for _, group := range slices.Sorted(maps.Keys(r.observed)) {
			out = append(out, testGoodnessOfFit("treatments of "+name+", "+group, r.observed[group], r.expected[group])...)
		}
		for _, other := range names[:i] {
			if o := d.runs[other]; r.layer == "" || r.layer != o.layer {
				out = append(out, testIndependence(name+" and "+other, r.units, o.units)...)
			}
		}
	}
	return out
}

// testIndependence tests whether the treatments of units in two runs are independent. Weights change during the
// simulation, so each pair of versions has its own contingency table.
func testIndependence(name string, a, b map[int]draw) []Test {
	if len(a) > len(b) {
		a, b = b, a
	}
	if len(a) < minCommon {
		return nil
	}
	tables := map[[2]int64]map[[2]int]int{}
	for unit, x := range a {
		if y, ok := b[unit]; ok {
			key := [2]int64{x.version, y.version}
			if tables[key] == nil {
				tables[key] = map[[2]int]int{}
			}
			tables[key][[2]int{x.treatment, y.treatment}]++
		}
	}
	statistic, df, units := 0.0, 0, 0
	for _, table := range tables {
		s, d, n := contingencyChiSquare(table)
		if d > 0 {
			statistic, df, units = statistic+s, df+d, units+n
		}
	}
	if df == 0 || units < minCommon {
		return nil
	}
	return []Test{{"independence of " + name, units, chiSquarePValue(statistic, df), fmt.Sprintf("chi-square %.1f with %d degrees of freedom", statistic, df)}}
}

// contingencyChiSquare returns the chi-square statistic of a contingency table. The result df is 0 if an expected count
// is too small.
func contingencyChiSquare(table map[[2]int]int) (statistic float64, df, n int) {
	rows, columns := map[int]int{}, map[int]int{}
	for cell, count := range table {
		rows[cell[0]] += count
		columns[cell[1]] += count
		n += count
	}
	for r, inRow := range rows {
		for c, inColumn := range columns {
			expected := float64(inRow) * float64(inColumn) / float64(n)
			if expected < minExpected {
				return 0, 0, 0
			}
			d := float64(table[[2]int{r, c}]) - expected
			statistic += d * d / expected
		}
	}
	return statistic, (len(rows) - 1) * (len(columns) - 1), n
}
