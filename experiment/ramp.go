package experiment

import (
	"strconv"
	"time"
)

const maxRampSteps = 50

// RampStep is one step of a percentage rollout, which lets an experiment enroll more units from a given time.
//
//openapi:closed
type RampStep struct {
	At time.Time `json:"at"`
	// How many of the experiment's slots enroll units from that time.
	Slots int `json:"slots" jsonschema:"minimum=1,maximum=10000"`
}

// validateRamp requires traffic to increase with each step. Enrolled units stay enrolled, so a decrease would only
// distort the sample.
func (d Definition) validateRamp() error {
	if len(d.Ramp) > maxRampSteps {
		return invalid("ramp", "must have at most %d steps", maxRampSteps)
	}
	owned := 0
	for _, r := range d.Slots {
		owned += r.To - r.From
	}
	for i, step := range d.Ramp {
		field := "ramp[" + strconv.Itoa(i) + "]"
		switch {
		case step.At.IsZero():
			return invalid(field+".at", "is required")
		case i > 0 && !step.At.After(d.Ramp[i-1].At):
			return invalid(field+".at", "must be later than the previous step")
		case step.Slots < 1 || step.Slots > owned:
			return invalid(field+".slots", "must be between 1 and %d, the number of slots that the experiment owns", owned)
		case i > 0 && step.Slots <= d.Ramp[i-1].Slots:
			return invalid(field+".slots", "must be greater than in the previous step")
		}
	}
	return nil
}

// openSlots returns how many of the definition's slots enroll units at the given time. Without a ramp, it returns SlotCount.
func (d Definition) openSlots(now time.Time) int {
	if len(d.Ramp) == 0 {
		return SlotCount
	}
	open := 0
	for _, step := range d.Ramp {
		if !now.Before(step.At) {
			open = step.Slots
		}
	}
	return open
}
