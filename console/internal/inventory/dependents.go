package inventory

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// Dependents lists the experiments that use a domain, a segment or a shared metric.
type Dependents []client.Experiment

// maxDependents limits how many dependent experiments a page names.
const maxDependents = 20

// FindDependents returns the unarchived experiments for which uses returns true, with the running or paused experiments first.
func FindDependents(experiments []client.Experiment, uses func(client.Experiment) bool) Dependents {
	var live, others Dependents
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
func (u Dependents) First() Dependents { return u[:min(len(u), maxDependents)] }

// Others returns the number of experiments that First omits.
func (u Dependents) Others() int { return max(0, len(u)-maxDependents) }

// ListLiveKeys returns the keys of the first experiments that are running or paused.
func (u Dependents) ListLiveKeys() (keys []string) {
	for _, e := range u.First() {
		if e.State.Live() {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// SegmentRow is a segment with the definitions whose rules refer to it, directly or through other segments.
type SegmentRow struct {
	experiment.Segment

	Users Dependents
	Usage experiment.Usage
}

// SegmentRows returns all segments, each with the definitions that use the segment.
func SegmentRows(ctx context.Context, v *web.Visit) ([]SegmentRow, error) {
	segments, err := v.API.Targets().Segments(ctx)
	if err != nil || len(segments) == 0 {
		return nil, err
	}
	usage, err := v.API.Targets().Usage(ctx)
	if err != nil {
		return nil, err
	}
	experiments, err := v.API.Experiments(ctx, "")
	rows := make([]SegmentRow, len(segments))
	for i, g := range segments {
		used := usage.Segments[g.Key]
		rows[i] = SegmentRow{g, FindDependents(experiments, func(e client.Experiment) bool { return slices.Contains(used.Experiments, e.Key) }), used}
	}
	return rows, err
}
