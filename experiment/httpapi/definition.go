package httpapi

import (
	"bytes"
	"encoding/json"

	"github.com/xpd-platform/xpd/experiment"
)

// experimentAnswer is an experiment as the API gives it out.
type experimentAnswer struct {
	experiment.Experiment

	Warnings []string            `json:"warnings,omitempty"` // about a change that was just made
	Changes  []experiment.Change `json:"changes,omitempty"`  // that a dry run would make
	Units    *int64              `json:"units,omitempty"`    // that the run has, in a dry run; absent: too many to count
}

type experimentsAnswer struct {
	Experiments []experimentAnswer `json:"experiments"`
}

func newExperimentAnswer(e experiment.Experiment) experimentAnswer {
	e.Definition = listed(e.Definition)
	return experimentAnswer{Experiment: e}
}

// listed returns d with a list of slots, which has a JSON form where nil has none.
func listed(d experiment.Definition) experiment.Definition {
	if d.Slots == nil {
		d.Slots = []experiment.SlotRange{}
	}
	return d
}

// sameDefinition compares what experimenters wrote, not the numbers that the
// domain gave to treatments.
func sameDefinition(a, b experiment.Definition) bool {
	x, errX := json.Marshal(listed(a))
	y, errY := json.Marshal(listed(b))
	return errX == nil && errY == nil && bytes.Equal(x, y)
}
