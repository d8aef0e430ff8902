package content

import "github.com/xpd-platform/xpd/stats/figure"

// PowerQuery asks how long an experiment must run to show a Lift, or which one it can show in
// some Days. What is not given by hand comes from an experiment that has run, or is what most
// people want.
type PowerQuery struct {
	Lift float64 `json:"lift,omitempty"` // as a share of the control's value: 0.05 is 5 % more
	Days int     `json:"days,omitempty"`

	Experiment string `json:"experiment,omitempty"` // whose traffic and metric are like those to come
	Metric     string `json:"metric,omitempty"`     // of it; "": the first goal

	UnitsPerDay float64  `json:"units_per_day,omitempty"` // new ones, in the whole layer: who comes back counts once
	Rate        *float64 `json:"rate,omitempty"`          // share of the units that convert; or
	Mean        *float64 `json:"mean,omitempty"`          // per unit, with
	SD          *float64 `json:"sd,omitempty"`            // the standard deviation of the units

	Weights []int   `json:"weights,omitempty"` // of the treatments, the control first
	Traffic float64 `json:"traffic,omitempty"` // share of the layer that the experiment gets
	Goals   int     `json:"goals,omitempty"`   // metrics that decide
	Power   float64 `json:"power,omitempty"`   // chance to see an effect that is there

	BaselineDays int      `json:"baseline_days,omitempty"` // as of a metric
	Correlation  *float64 `json:"correlation,omitempty"`   // of what units do with what they did in these days
	Levels       []int    `json:"levels,omitempty"`        // of each factor, if several things were varied together
}

// Power is the answer to a PowerQuery.
type Power struct {
	Answer   string        `json:"answer"`             // in plain words
	Question PowerQuery    `json:"question"`           // with all that it was answered for
	Run      int           `json:"run,omitempty"`      // of the experiment that was asked about
	Currency string        `json:"currency,omitempty"` // of its metric: Mean and SD are in its minor units
	Plan     PowerPlans    `json:"plan"`
	Planned  int64         `json:"planned_units,omitempty"` // what to plan an experiment for, to see the lift that was asked for
	After    []PowerAfter  `json:"after"`
	Savings  []PowerSaving `json:"savings"`
	Notes    []string      `json:"notes,omitempty"` // what to bear in mind
}

// PowerPlans are for both ways to judge a result.
type PowerPlans struct {
	Watched      PowerPlan `json:"watched"`       // whenever somebody looks
	FixedHorizon PowerPlan `json:"fixed_horizon"` // once, when the run is over
}

// PowerPlan says that after so many days there are the units which show a lift.
type PowerPlan struct {
	Lift  figure.Number `json:"lift"`  // undefined if none is large enough
	Days  *int          `json:"days"`  // nil: more than a year
	Units *int64        `json:"units"` // of all treatments; nil: more than there are anywhere
}

// PowerAfter is the smallest lift that can be seen after some time.
type PowerAfter struct {
	Days         int           `json:"days"`
	Units        int64         `json:"units"`
	Watched      figure.Number `json:"watched"`
	FixedHorizon figure.Number `json:"fixed_horizon"`
}

// PowerSaving compares two ways to ask the same.
type PowerSaving struct {
	How     string     `json:"how"`
	Without PowerPlans `json:"without"`
	With    PowerPlans `json:"with"`
}
