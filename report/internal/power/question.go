package power

import (
	"slices"

	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
)

// Bounds of what is planned for.
const (
	maxArms        = 32 // as of an experiment
	maxGoals       = 32
	maxBefore      = 90 // days
	maxUnitsPerDay = 1e9
)

// Check returns an *experiment.InvalidError for what nothing can be planned with.
func Check(q content.PowerQuery) error {
	for _, check := range []func(content.PowerQuery) error{checkAsked, checkFigures, checkDesign} {
		if err := check(q); err != nil {
			return err
		}
	}
	return nil
}

func checkAsked(q content.PowerQuery) error {
	switch {
	case q.Lift == 0 && q.Days == 0:
		return analysis.Invalid("lift", "say which lift you want to see, such as 0.05 for 5 %%, or how many days you have")
	case q.Lift != 0 && q.Days != 0:
		return analysis.Invalid("days", "contradicts lift: say one, and the answer is the other")
	case !(q.Lift > -1 && q.Lift <= 1):
		return analysis.Invalid("lift", "must be a share from above -1 to 1, such as 0.05 for 5 %%")
	case q.Days < 0 || q.Days > longest:
		return analysis.Invalid("days", "must be 1 to %d", longest)
	case q.Experiment == "" && q.Metric != "":
		return analysis.Invalid("metric", "is one of an experiment: name that, too")
	case q.Experiment == "" && q.UnitsPerDay == 0:
		return analysis.Invalid("units_per_day", "say how many new units come a day, or name an experiment that has run")
	case q.Experiment == "" && q.Rate == nil && q.Mean == nil:
		return analysis.Invalid("rate", "say which share of the units converts, or mean and sd, or name an experiment that has run")
	}
	return nil
}

func checkFigures(q content.PowerQuery) error {
	switch {
	case !(q.UnitsPerDay >= 0 && q.UnitsPerDay <= maxUnitsPerDay):
		return analysis.Invalid("units_per_day", "must be above 0 and at most %g", float64(maxUnitsPerDay))
	case q.Rate != nil && (q.Mean != nil || q.SD != nil):
		return analysis.Invalid("rate", "contradicts mean and sd: a metric is a share of units, or a mean")
	case (q.Rate != nil || q.Mean != nil) && q.Metric != "":
		return analysis.Invalid("metric", "contradicts figures that are given by hand")
	case q.Rate != nil && !(*q.Rate > 0 && *q.Rate < 1):
		return analysis.Invalid("rate", "must be between 0 and 1, such as 0.04 for 4 %%: what nobody or everybody does shows no lift")
	case (q.Mean == nil) != (q.SD == nil):
		return analysis.Invalid("sd", "belongs to mean: say both")
	case q.Mean != nil && *q.Mean == 0:
		return analysis.Invalid("mean", "must not be 0: no lift is relative to nothing")
	case q.SD != nil && !(*q.SD > 0):
		return analysis.Invalid("sd", "must be above 0: where all units are the same there is nothing to plan")
	case q.Rate != nil && *q.Rate*(1+q.Lift) > 1:
		return analysis.Invalid("lift", "would make more than all units convert")
	}
	return nil
}

func checkDesign(q content.PowerQuery) error {
	treatments := 1
	for _, n := range q.Levels {
		treatments *= min(max(n, 1), maxArms+1)
		if n < 2 || treatments > maxArms {
			return analysis.Invalid("levels", "must be 2 or more for each factor, and all combinations at most %d", maxArms)
		}
	}
	switch {
	case q.Weights != nil && (len(q.Weights) < 2 || len(q.Weights) > maxArms || slices.Min(q.Weights) < 1):
		return analysis.Invalid("weights", "must be 2 to %d numbers above 0, the control's first, such as 2,1,1", maxArms)
	case !(q.Traffic >= 0 && q.Traffic <= 1):
		return analysis.Invalid("traffic", "must be a share above 0 and up to 1, such as 0.2 for 20 %%")
	case q.Goals < 0 || q.Goals > maxGoals:
		return analysis.Invalid("goals", "must be 1 to %d", maxGoals)
	case q.Power != 0 && !(q.Power >= 0.5 && q.Power <= 0.99):
		return analysis.Invalid("power", "must be from 0.5 to 0.99, such as 0.8 for a chance of 80 %%")
	case q.BaselineDays < 0 || q.BaselineDays > maxBefore:
		return analysis.Invalid("baseline_days", "must be 1 to %d", maxBefore)
	case q.Correlation != nil && !(*q.Correlation >= 0 && *q.Correlation < 1):
		return analysis.Invalid("correlation", "must be from 0 to below 1")
	}
	return nil
}
