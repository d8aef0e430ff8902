package analysis

import (
	"maps"
	"math"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/stat/distuv"

	"github.com/xpd-platform/xpd/experiment"
)

// unevenLevel is the p-value below which the segments or the exclusions depend on the treatment.
const unevenLevel = 0.001

// isUneven reports whether the units' segments depend on their treatments within the strata. bySegment has the arms of each segment.
func isUneven(bySegment [][]Arm) bool {
	if len(bySegment) == 0 {
		return false
	}
	tables := make([][][]float64, len(bySegment[0][0].unitsByStratum))
	for stratum := range tables {
		for _, arms := range bySegment {
			var row []float64
			for _, a := range arms {
				row = append(row, float64(a.unitsByStratum[stratum]))
			}
			tables[stratum] = append(tables[stratum], row)
		}
	}
	return testIndependence(tables...) < unevenLevel
}

// hasUnevenConflicts reports whether the exclusion of the units with two treatments biases the comparisons. With uneven weights, a user's
// second device gets another treatment more often if the first device had the smaller treatment, so that group loses more of its active users.
//
// The excluded shares must differ significantly, and by enough to matter: if the excluded units differ from the others by one standard
// deviation, the bias must reach half a standard error.
func hasUnevenConflicts(treatments []experiment.Treatment, counts []Count) bool {
	var kept, excluded, shares []float64
	for _, t := range treatments {
		var own Count
		for _, c := range counts {
			if c.Treatment == t.No {
				own.Assigned, own.Conflicting = own.Assigned+c.Assigned, own.Conflicting+c.Conflicting
			}
		}
		if own.Assigned >= minUnitsPerArm {
			kept, excluded = append(kept, float64(own.Assigned)), append(excluded, float64(own.Conflicting))
			shares = append(shares, float64(own.Conflicting)/float64(own.Assigned+own.Conflicting))
		}
	}
	if len(shares) < 2 {
		return false
	}
	const minExcluded = 10 // The test is unreliable with fewer units.
	canMatter := floats.Sum(excluded) >= minExcluded && (slices.Max(shares)-slices.Min(shares))*math.Sqrt(slices.Min(kept)) >= 0.5
	return canMatter && testIndependence([][]float64{kept, excluded}) < unevenLevel
}

// CellShare counts some units of a cell, and those of them that have a trait.
type CellShare struct {
	Cell            int16
	Units, Matching int64
}

// AreSharesUneven reports whether the share of the matching units depends on the treatment within the strata. A cell may occur several times.
func AreSharesUneven(shares []CellShare) bool {
	const minUnits = 20 // The test is unreliable for a stratum with fewer matching units.
	byStratum := map[int16][][]float64{}
	for _, s := range shares {
		stratum, treatment := s.Cell/CellsPerStratum, s.Cell%CellsPerStratum
		if byStratum[stratum] == nil {
			byStratum[stratum] = [][]float64{make([]float64, CellsPerStratum), make([]float64, CellsPerStratum)}
		}
		byStratum[stratum][0][treatment] += float64(s.Matching)
		byStratum[stratum][1][treatment] += float64(s.Units - s.Matching)
	}
	tables := slices.DeleteFunc(slices.Collect(maps.Values(byStratum)), func(table [][]float64) bool { return floats.Sum(table[0]) < minUnits })
	return testIndependence(tables...) < unevenLevel
}

// testIndependence returns the p-value of Pearson's chi-square test for the contingency tables of independent samples.
func testIndependence(tables ...[][]float64) float64 {
	var statistic, df float64
	for _, table := range tables {
		ownStatistic, ownDF := computeChiSquare(table)
		statistic, df = statistic+ownStatistic, df+ownDF
	}
	if df == 0 {
		return 1
	}
	return distuv.ChiSquared{K: df}.Survival(statistic)
}

// computeChiSquare returns the statistic of a contingency table and its degrees of freedom. It ignores empty rows and columns.
func computeChiSquare(table [][]float64) (statistic, df float64) {
	byRow, byColumn, total := map[int]float64{}, map[int]float64{}, 0.0
	for i, row := range table {
		for j, units := range row {
			if units > 0 {
				byRow[i], byColumn[j], total = byRow[i]+units, byColumn[j]+units, total+units
			}
		}
	}
	if len(byRow) < 2 || len(byColumn) < 2 {
		return 0, 0
	}
	for i, row := range table {
		for j, units := range row {
			if expected := byRow[i] * byColumn[j] / total; expected > 0 {
				statistic += (units - expected) * (units - expected) / expected
			}
		}
	}
	return statistic, float64((len(byRow) - 1) * (len(byColumn) - 1))
}
