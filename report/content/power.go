package content

import (
	"time"

	"github.com/xpd-platform/xpd/stats/figure"
)

// PowerQuery is the input of a power analysis. Set the lift to get a duration, or the days to get a minimum detectable
// lift. Omitted values come from an experiment that has run, or have defaults.
type PowerQuery struct {
	// The lift to detect, above -1. 0.05 is 5 % more than the control.
	Lift float64 `json:"lift,omitempty" jsonschema:"minimum=-1,maximum=1"`
	// The available duration.
	Days int `json:"days,omitempty" jsonschema:"minimum=1,maximum=366"`

	// The key of an experiment that has run, which supplies the omitted values.
	Experiment string `json:"experiment,omitempty"`
	// A metric of that experiment. The default is the first goal.
	Metric string `json:"metric,omitempty"`

	// New units per day in the whole layer, above 0. A returning unit counts once.
	UnitsPerDay float64 `json:"units_per_day,omitempty" jsonschema:"minimum=0,maximum=1000000000"`
	// The conversion rate, above 0 and below 1.
	Rate *float64 `json:"rate,omitempty" jsonschema:"minimum=0,maximum=1"`
	// The mean per unit, instead of a rate. Amounts are in minor units.
	Mean *float64 `json:"mean,omitempty"`
	// The standard deviation that goes with the mean, above 0.
	SD *float64 `json:"sd,omitempty" jsonschema:"minimum=0"`

	// The weights of the treatments, control first. The default is the experiment's, or two equal ones.
	Weights []int `json:"weights,omitempty" jsonschema:"minItems=2,maxItems=32,minimum=1"`
	// The share of the layer, above 0. The default is the experiment's, or 1.
	Traffic float64 `json:"traffic,omitempty" jsonschema:"minimum=0,maximum=1"`
	// The number of goal metrics. The default is the experiment's, or 1.
	Goals int `json:"goals,omitempty" jsonschema:"minimum=1,maximum=32"`
	// The probability of detecting a real effect.
	Power float64 `json:"power,omitempty" jsonschema:"minimum=0.5,maximum=0.99,default=0.8"`
	// The significance level of the planned experiment. The default is the experiment's, or 0.05.
	SignificanceLevel float64 `json:"significance_level,omitempty" jsonschema:"minimum=0.001,maximum=0.2"`

	// The days before exposure that CUPED uses. The default is as measured, or 14.
	BaselineDays int `json:"baseline_days,omitempty" jsonschema:"minimum=1,maximum=90"`
	// The metric's correlation with those days, below 1. The default is as measured, or 0.5.
	Correlation *float64 `json:"correlation,omitempty" jsonschema:"minimum=0,maximum=1"`
	// The number of levels of each factor in a factorial design.
	Levels []int `json:"levels,omitempty" jsonschema:"minimum=2"`
}

// Power is the result of a power analysis.
type Power struct {
	Answer   string        `json:"answer"`             // A plain-language summary.
	Question PowerQuery    `json:"question"`           // The query, with the omitted values filled in.
	Run      int           `json:"run,omitempty"`      // The run of the experiment that supplied values.
	Currency string        `json:"currency,omitempty"` // The mean and the standard deviation are in the minor units of this currency.
	Plan     PowerPlans    `json:"plan"`
	Planned  int64         `json:"planned_units,omitempty"` // The planned_units that an experiment needs to detect the requested lift.
	After    []PowerAfter  `json:"after"`                   // The minimum detectable lifts after 1, 2, 4 and 8 weeks.
	Savings  []PowerSaving `json:"savings"`
	Notes    []string      `json:"notes,omitempty"` // Caveats about the result.

	Watermark time.Time `json:"watermark,omitzero"` // The values from an experiment include all data that was acknowledged before this time.
}

// PowerPlans holds a plan for each of the two test methods.
type PowerPlans struct {
	Watched      PowerPlan `json:"watched"`       // The plan for an always-valid (sequential) test.
	FixedHorizon PowerPlan `json:"fixed_horizon"` // The plan for a fixed-horizon test.
}

// PowerPlan gives the days and the units that are needed to detect a lift.
type PowerPlan struct {
	Lift  figure.Number `json:"lift"`                        // Null if no lift is large enough.
	Days  *int          `json:"days" jsonschema:"nullable"`  // Null if more than a year is needed.
	Units *int64        `json:"units" jsonschema:"nullable"` // The total over all treatments. Null if the number is unrealistically large.
}

// PowerAfter is the minimum detectable lift after a number of days.
type PowerAfter struct {
	Days         int           `json:"days"`
	Units        int64         `json:"units"`
	Watched      figure.Number `json:"watched"`       // The lift for an always-valid test.
	FixedHorizon figure.Number `json:"fixed_horizon"` // The lift for a fixed-horizon test.
}

// PowerSaving compares the plans with and without a technique that shortens an experiment.
type PowerSaving struct {
	How     string     `json:"how"` // A description of the technique.
	Without PowerPlans `json:"without"`
	With    PowerPlans `json:"with"`
}
