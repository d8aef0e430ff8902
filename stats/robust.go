package stats

import (
	"fmt"
	"math"
)

// Robust selects a heteroskedasticity-consistent estimator for the standard errors of a linear model (MacKinnon and
// White 1985, Journal of Econometrics 29:305).
type Robust uint8

// The robust estimators. HC2 is unbiased, and is the estimator that [WelchT] uses. HC0 is too small for few units, HC1
// corrects HC0 for the number of cells, and HC3 is conservative. CR0 and CR1 are the cluster-robust versions of HC0 and
// HC1.
const (
	HC0 Robust = iota + 1
	HC1
	HC2
	HC3
	CR0
	CR1
)

// RobustCells returns the cell means of an experiment, as input for [Factorial]. The standard errors are those of a
// linear model with one coefficient per cell. A cell's mean is undefined without units, and its standard error with
// fewer than two units. Inconsistent sums and a cluster-robust kind are an [*InvalidError].
func RobustCells(cells []Summary, kind Robust) ([]Estimate, error) {
	if kind < HC0 || kind > HC3 {
		return nil, &InvalidError{Field: "kind", Reason: fmt.Sprintf("estimator %d is not supported for independent units; use HC0, HC1, HC2 or HC3", kind)}
	}
	var units float64
	for i, cell := range cells {
		if err := cell.validate(fmt.Sprintf("cells[%d]", i)); err != nil {
			return nil, err
		}
		units += float64(cell.N)
	}
	means := make([]Estimate, len(cells))
	for i, cell := range cells {
		means[i].Value = cell.Mean()
		if cell.N > 1 {
			n := float64(cell.N)
			squared := cell.Variance().Value / n * kind.correction(n, units/(units-float64(len(cells))))
			means[i].SE = number(math.Sqrt(squared))
		}
	}
	return means, nil
}

// correction returns the ratio of r's squared standard error to HC2's, for a cell of n units. unitsPerDF is the total
// number of units divided by the residual degrees of freedom.
func (r Robust) correction(n, unitsPerDF float64) float64 {
	switch r {
	case HC0:
		return (n - 1) / n
	case HC1:
		return (n - 1) / n * unitsPerDF
	case HC3:
		return n / (n - 1)
	case HC2, CR0, CR1:
	}
	return 1
}

// ClusteredCells is like [RobustCells] for a mean over items that are smaller than the randomization unit, such as the
// sessions of users. Each unit is a cluster, with x the sum of its values and y their count (Liang and Zeger 1986,
// Biometrika 73:13). kind must be CR0 or CR1.
func ClusteredCells(cells []Joint, kind Robust) ([]Estimate, error) {
	if kind != CR0 && kind != CR1 {
		return nil, &InvalidError{Field: "kind", Reason: fmt.Sprintf("estimator %d is not cluster-robust; use CR0 or CR1", kind)}
	}
	var clusters, values float64
	for i, cell := range cells {
		if err := cell.validate(fmt.Sprintf("cells[%d]", i)); err != nil {
			return nil, err
		}
		clusters += float64(cell.N)
		values += float(dot(one(), cell.y))
	}
	correction := 1.0
	if kind == CR1 {
		correction = clusters / (clusters - 1) * (values - 1) / (values - float64(len(cells)))
	}
	means := make([]Estimate, len(cells))
	for i, cell := range cells {
		mean, variance := cell.Ratio()
		means[i].Value = mean
		if variance.Defined {
			// Undo the variance's divisor N-1, because the correction replaces it.
			n := float64(cell.N)
			means[i].SE = number(math.Sqrt(variance.Value / n * (n - 1) / n * correction))
		}
	}
	return means, nil
}
