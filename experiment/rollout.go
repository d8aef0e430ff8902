package experiment

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Rollout is the percentage of the matching units that get the value of a flag's rule.
type Rollout struct {
	// The percentage until the first scheduled step. If absent, it is 0 with a schedule, and otherwise 100.
	Percent  *float64      `json:"percent,omitempty" jsonschema:"minimum=0,maximum=100"`
	Schedule []RolloutStep `json:"schedule,omitempty" jsonschema:"maxItems=50"`
}

// RolloutStep changes the percentage of a rollout at a given time.
type RolloutStep struct {
	At      time.Time `json:"at"`
	Percent float64   `json:"percent" jsonschema:"minimum=0,maximum=100"`
}

// bucketsPerPercent converts a percentage to a number of hash buckets.
const bucketsPerPercent = SlotCount / 100

// PercentAt returns the percentage that is in effect at the given time.
func (r Rollout) PercentAt(now time.Time) float64 {
	for _, step := range slices.Backward(r.Schedule) {
		if !now.Before(step.At) {
			return step.Percent
		}
	}
	return r.initialPercent()
}

func (r Rollout) initialPercent() float64 {
	switch {
	case r.Percent != nil:
		return *r.Percent
	case len(r.Schedule) > 0:
		return 0
	}
	return 100
}

// lastStep returns the time of the last scheduled step, or the zero time.
func (r Rollout) lastStep() time.Time {
	if len(r.Schedule) == 0 {
		return time.Time{}
	}
	return r.Schedule[len(r.Schedule)-1].At
}

// staysWithin reports whether r never exceeds the percentage of limit from now on.
func (r Rollout) staysWithin(limit Rollout, now time.Time) bool {
	return !slices.ContainsFunc(slices.Concat([]RolloutStep{{At: now}}, r.Schedule, limit.Schedule), func(s RolloutStep) bool {
		return !s.At.Before(now) && r.PercentAt(s.At) > limit.PercentAt(s.At)
	})
}

func (r Rollout) normalize() Rollout {
	out := Rollout{Percent: new(r.initialPercent())}
	for _, step := range r.Schedule {
		out.Schedule = append(out.Schedule, RolloutStep{step.At.UTC().Truncate(time.Second), step.Percent})
	}
	return out
}

// validate returns an *InvalidError whose field starts with prefix.
func (r Rollout) validate(prefix string) error {
	if len(r.Schedule) > maxRampSteps {
		return invalid(prefix+"schedule", "must have at most %d steps", maxRampSteps)
	}
	for i, step := range r.Schedule {
		field := fmt.Sprintf("%sschedule[%d].", prefix, i)
		switch {
		case step.At.IsZero() || step.At.Year() < 1 || step.At.Year() > 9999:
			return invalid(field+"at", "must be a time such as 2027-03-01T09:00:00Z")
		case i > 0 && !step.At.After(r.Schedule[i-1].At):
			return invalid(field+"at", "must be at least a second later than the previous step")
		}
		if err := validatePercent(field+"percent", step.Percent); err != nil {
			return err
		}
	}
	return validatePercent(prefix+"percent", r.initialPercent())
}

func validatePercent(field string, percent float64) error {
	if buckets := percent * bucketsPerPercent; percent >= 0 && percent <= 100 && math.Abs(buckets-math.Round(buckets)) < 1e-6 {
		return nil
	}
	return invalid(field, "must be between 0 and 100 with at most two decimal places, but is %g", percent)
}

// DescribePercentages returns the initial percentage and all scheduled steps in one line.
func (r Rollout) DescribePercentages() string {
	text := fmt.Sprintf("%g %%", r.initialPercent())
	if len(r.Schedule) == 0 {
		return text
	}
	steps := mapSlice(r.Schedule, func(s RolloutStep) string { return fmt.Sprintf("%g %% from %s", s.Percent, s.At.Format(time.RFC3339)) })
	return text + " (" + strings.Join(steps, ", ") + ")"
}
