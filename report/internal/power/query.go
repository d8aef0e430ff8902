package power

import (
	"slices"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Limits of a query.
const (
	maxArms         = 32 // the same limit as for an experiment
	maxGoals        = 32
	maxBaselineDays = 90 // for CUPED
	maxUnitsPerDay  = 1e9
)

// Check returns an *experiment.InvalidError if q is incomplete, contradictory or out of range.
func Check(q content.PowerQuery) error {
	for _, check := range []func(content.PowerQuery) error{checkRequired, checkBaseline, checkDesign} {
		if err := check(q); err != nil {
			return err
		}
	}
	return nil
}

func checkRequired(q content.PowerQuery) error {
	switch {
	case q.Lift == 0 && q.Days == 0:
		return analysis.Invalid("lift", "set either the lift to detect, such as 0.05 for 5 %%, or the available days")
	case q.Lift != 0 && q.Days != 0:
		return analysis.Invalid("days", "cannot be combined with lift: set one of the two, and xpd computes the other")
	case !(q.Lift > -1 && q.Lift <= 1):
		return analysis.Invalid("lift", "must be above -1 and at most 1, such as 0.05 for 5 %%")
	case q.Days < 0 || q.Days > maxDays:
		return analysis.Invalid("days", "must be 1 to %d", maxDays)
	case q.Experiment == "" && q.Metric != "":
		return analysis.Invalid("metric", "requires experiment: also set the experiment that defines the metric")
	case q.Experiment == "" && q.UnitsPerDay == 0:
		return analysis.Invalid("units_per_day", "set the number of new units per day, or choose an experiment that has run")
	case q.Experiment == "" && q.Rate == nil && q.Mean == nil:
		return analysis.Invalid("rate", "set the conversion rate, set mean and sd, or choose an experiment that has run")
	}
	return nil
}

func checkBaseline(q content.PowerQuery) error {
	switch {
	case !(q.UnitsPerDay >= 0 && q.UnitsPerDay <= maxUnitsPerDay):
		return analysis.Invalid("units_per_day", "must be above 0 and at most %g", float64(maxUnitsPerDay))
	case q.Rate != nil && (q.Mean != nil || q.SD != nil):
		return analysis.Invalid("rate", "cannot be combined with mean or sd: a metric is either a conversion rate or a mean")
	case (q.Rate != nil || q.Mean != nil) && q.Metric != "":
		return analysis.Invalid("metric", "cannot be combined with rate or mean: choose a metric, or specify its values")
	case q.Rate != nil && !(*q.Rate > 0 && *q.Rate < 1):
		return analysis.Invalid("rate", "must be above 0 and below 1, such as 0.04 for 4 %%: a rate of 0 or 1 has no variance")
	case (q.Mean == nil) != (q.SD == nil):
		return analysis.Invalid("sd", "mean and sd must be set together")
	case q.Mean != nil && *q.Mean == 0:
		return analysis.Invalid("mean", "must not be 0: a lift relative to 0 is undefined")
	case q.SD != nil && !(*q.SD > 0):
		return analysis.Invalid("sd", "must be above 0: a power analysis needs a metric that varies between units")
	case q.Rate != nil && *q.Rate*(1+q.Lift) > 1:
		return analysis.Invalid("lift", "would raise the conversion rate above 100 %%")
	}
	return nil
}

func checkDesign(q content.PowerQuery) error {
	treatments := 1
	for _, n := range q.Levels {
		treatments *= min(max(n, 1), maxArms+1)
		if n < 2 || treatments > maxArms {
			return analysis.Invalid("levels", "each factor must have at least 2 levels, and the factors together at most %d combinations", maxArms)
		}
	}
	switch {
	case q.Weights != nil && (len(q.Weights) < 2 || len(q.Weights) > maxArms || slices.Min(q.Weights) < 1):
		return analysis.Invalid("weights", "must be 2 to %d numbers above 0, control first, such as 2,1,1", maxArms)
	case !(q.Traffic >= 0 && q.Traffic <= 1):
		return analysis.Invalid("traffic", "must be a share above 0 and at most 1, such as 0.2 for 20 %%")
	case q.Goals < 0 || q.Goals > maxGoals:
		return analysis.Invalid("goals", "must be 1 to %d", maxGoals)
	case q.Power != 0 && !(q.Power >= 0.5 && q.Power <= 0.99):
		return analysis.Invalid("power", "must be from 0.5 to 0.99, such as 0.8 for a power of 80 %%")
	case q.BaselineDays < 0 || q.BaselineDays > maxBaselineDays:
		return analysis.Invalid("baseline_days", "must be 1 to %d", maxBaselineDays)
	case q.Correlation != nil && !(*q.Correlation >= 0 && *q.Correlation < 1):
		return analysis.Invalid("correlation", "must be at least 0 and below 1")
	}
	return experiment.ValidateSignificanceLevel(q.SignificanceLevel)
}
