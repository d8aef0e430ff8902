package httpapi

import (
	"bytes"
	"encoding/json"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
)

func encodeExperiment(e experiment.Experiment) wire.Experiment {
	out := wire.Experiment{
		Definition: withNonNilSlots(e.Definition), State: e.State, SwitchedOff: e.SwitchedOff, Outcome: e.Outcome,
		Version: e.Version, CreatedAt: e.CreatedAt, UpdatedAt: e.UpdatedAt,
	}
	if e.Run != nil {
		out.Run = &wire.Run{No: e.Run.No, StartedAt: e.Run.StartedAt, Method: e.Run.Method}
		if stopped := e.Run.StoppedAt; !stopped.IsZero() {
			out.Run.StoppedAt = &stopped
		}
	}
	return out
}

// withNonNilSlots returns d with nil slots replaced by an empty list, which encodes as [] instead of null.
func withNonNilSlots(d experiment.Definition) experiment.Definition {
	if d.Slots == nil {
		d.Slots = []experiment.SlotRange{}
	}
	return d
}

// sameDefinition compares the JSON forms of two definitions, which omit the internal treatment numbers.
func sameDefinition(a, b experiment.Definition) bool {
	x, errX := json.Marshal(withNonNilSlots(a))
	y, errY := json.Marshal(withNonNilSlots(b))
	return errX == nil && errY == nil && bytes.Equal(x, y)
}
