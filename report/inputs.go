package report

import (
	"strings"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/inputs"
	"github.com/xpd-platform/xpd/report/content"
)

// listInputs returns the inputs of a result that counts the units of a run, or all units if run is the zero value. The events come first.
func listInputs(run experiment.Run, s Settings) []inputs.Input {
	var end time.Time
	if !run.StoppedAt.IsZero() {
		end = run.StoppedAt.Add(s.AfterStop)
	}
	if s.AsOf != nil {
		end = earlierLimit(end, *s.AsOf)
	}
	list := []inputs.Input{{Kind: inputs.Events, Until: earlierLimit(end, s.DateRange.To)}, {Kind: inputs.Exclusions}, {Kind: inputs.Erasures}}
	if run.ID != 0 {
		list = append(list, inputs.Input{Kind: inputs.Assignments, Subject: inputs.RunSubject(run.ID)})
	}
	for _, name := range content.SplitDimensions(s.By) {
		if strings.HasPrefix(name, content.ExperimentPrefix) {
			list = append(list, inputs.Input{Kind: inputs.Assignments})
			continue
		}
		// The groups are named after the values of the attribute.
		list = append(list, inputs.Input{Kind: inputs.Attributes, Subject: name}, inputs.Input{Kind: inputs.Erasures, Subject: name, IsPersonal: true})
	}
	return list
}

// listHoldoutInputs returns the inputs of a holdout report on the days of c.
func listHoldoutInputs(c calendar) []inputs.Input {
	var s Settings
	if !c.to.IsZero() {
		s.DateRange.To = midnight(c.to, c.zone)
	}
	return append(listInputs(experiment.Run{}, s), inputs.Input{Kind: inputs.Assignments})
}

// earlierLimit returns the earlier of two limits. The zero time means no limit.
func earlierLimit(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
