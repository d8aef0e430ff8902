package client

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// RejectedError lists what Record and Expose could not store, with Options.Strict. What is
// not in it was stored.
type RejectedError struct {
	Events    []EventResult // with the reason of each
	Exposures []Exposure    // of experiments that do not exist
}

// Error names the first few.
func (e *RejectedError) Error() string {
	const most = 5
	lines := make([]string, 0, most)
	for _, r := range e.Events[:min(most, len(e.Events))] {
		lines = append(lines, fmt.Sprintf("event %s: %s: %s", r.ID, r.Field, r.Reason))
	}
	for _, x := range e.Exposures[:min(most-len(lines), len(e.Exposures))] {
		lines = append(lines, fmt.Sprintf("there is no experiment %q", x.Experiment))
	}
	all := len(e.Events) + len(e.Exposures)
	if more := all - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("%d not stored: %s", all, strings.Join(lines, "; "))
}

// strictError returns a *RejectedError if a strict client was told of anything that was not
// stored.
func (c *Client) strictError(events []EventResult, exposures []Exposure) error {
	if !c.strict {
		return nil
	}
	var e RejectedError
	for _, r := range events {
		if r.Result == EventRejected {
			e.Events = append(e.Events, r)
		}
	}
	for _, x := range exposures {
		if x.Result == experiment.ExposureUnknownExperiment {
			e.Exposures = append(e.Exposures, x)
		}
	}
	if len(e.Events)+len(e.Exposures) == 0 {
		return nil
	}
	return &e
}
