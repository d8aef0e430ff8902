package console

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
)

// dependents lists the experiments that use a domain, a segment or a shared metric.
type dependents []client.Experiment

// maxDependents limits how many dependent experiments a page names.
const maxDependents = 20

// findDependents returns the unarchived experiments for which uses returns true, with the running or paused experiments first.
func findDependents(experiments []client.Experiment, uses func(client.Experiment) bool) dependents {
	var live, others dependents
	for _, e := range experiments {
		switch {
		case e.State == experiment.StateArchived || !uses(e):
		case e.State.Live():
			live = append(live, e)
		default:
			others = append(others, e)
		}
	}
	return slices.Concat(live, others)
}

// First returns the experiments that the page names.
func (u dependents) First() dependents { return u[:min(len(u), maxDependents)] }

// Others returns the number of experiments that First omits.
func (u dependents) Others() int { return max(0, len(u)-maxDependents) }

// listLiveKeys returns the keys of the first experiments that are running or paused.
func (u dependents) listLiveKeys() (keys []string) {
	for _, e := range u.First() {
		if e.State.Live() {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// segmentRow is a segment with the definitions whose rules refer to it, directly or through other segments.
type segmentRow struct {
	experiment.Segment

	Users dependents
	Usage experiment.Usage
}

func segmentRows(ctx context.Context, v *visit) ([]segmentRow, error) {
	segments, err := v.api.Targets().Segments(ctx)
	if err != nil || len(segments) == 0 {
		return nil, err
	}
	usage, err := v.api.Targets().Usage(ctx)
	if err != nil {
		return nil, err
	}
	experiments, err := v.api.Experiments(ctx, "")
	rows := make([]segmentRow, len(segments))
	for i, g := range segments {
		used := usage.Segments[g.Key]
		rows[i] = segmentRow{g, findDependents(experiments, func(e client.Experiment) bool { return slices.Contains(used.Experiments, e.Key) }), used}
	}
	return rows, err
}
