package experiment

import "cmp"

// DefaultAlpha is the significance level of an experiment that sets none. It gives 95 % confidence intervals.
const DefaultAlpha = 0.05

// Alpha returns the significance level of the experiment's tests.
func (d Definition) Alpha() float64 { return cmp.Or(d.SignificanceLevel, DefaultAlpha) }

// ValidateSignificanceLevel returns an *InvalidError unless level is a supported significance level, or 0 for the default.
func ValidateSignificanceLevel(level float64) error {
	const lowest, highest = 0.001, 0.2
	if level == 0 || level >= lowest && level <= highest {
		return nil
	}
	return invalid("significance_level", "must be from %g to %g, such as 0.1 for 90 %% confidence intervals, not %g", lowest, highest, level)
}
