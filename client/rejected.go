package client

import (
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/experiment"
)

// RejectedError lists the events or exposures that Record or Expose could not store, if Options.Strict is set.
// Everything else in the call was stored.
type RejectedError struct {
	Events    []EventResult // each with the reason for its rejection
	Exposures []Exposure    // exposures to experiments that do not exist
}

// Error describes the first five rejections and counts the rest.
func (e *RejectedError) Error() string {
	const maxListed = 5
	lines := make([]string, 0, maxListed)
	for _, r := range e.Events[:min(maxListed, len(e.Events))] {
		lines = append(lines, fmt.Sprintf("event %s: %s: %s", r.ID, r.Field, r.Reason))
	}
	for _, x := range e.Exposures[:min(maxListed-len(lines), len(e.Exposures))] {
		lines = append(lines, fmt.Sprintf("experiment %q does not exist", x.Experiment))
	}
	total := len(e.Events) + len(e.Exposures)
	if more := total - len(lines); more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	return fmt.Sprintf("%d events or exposures were not stored: %s", total, strings.Join(lines, "; "))
}

// strictError returns a *RejectedError if Options.Strict is set and the results include an event or exposure that was
// rejected.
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
