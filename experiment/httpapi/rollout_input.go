package httpapi

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/experiment"
)

// rolloutInput is the input documented as experiment.Rollout. It tells null and missing percentages from intended percentages.
type rolloutInput struct {
	Percent  json.RawMessage `json:"percent"`
	Schedule []struct {
		At      time.Time `json:"at"`
		Percent *float64  `json:"percent"`
	} `json:"schedule"`
}

// toRollout returns an *experiment.InvalidError whose field starts with prefix. It refuses a null percentage that would mean 100,
// because JavaScript encodes NaN, the result of parsing an empty field, as null.
func (in rolloutInput) toRollout(prefix string) (r experiment.Rollout, _ error) {
	if in.Percent != nil && (json.Unmarshal(in.Percent, &r.Percent) != nil || r.Percent == nil && len(in.Schedule) == 0) {
		return r, invalid(prefix+"percent", "must be a number between 0 and 100, but is %.70s: omit the field to include every unit", in.Percent)
	}
	for i, step := range in.Schedule {
		if step.Percent == nil {
			return r, invalid(fmt.Sprintf("%sschedule[%d].percent", prefix, i), "is required")
		}
		r.Schedule = append(r.Schedule, experiment.RolloutStep{At: step.At, Percent: *step.Percent})
	}
	return r, nil
}
