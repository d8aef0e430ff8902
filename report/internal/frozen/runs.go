package frozen

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
)

// VersionHistory provides the version history of an experiment, oldest first.
type VersionHistory interface {
	Versions(ctx context.Context, key string) ([]experiment.Version, error)
}

// EarlierRuns returns e as it was at the end of each of its earlier runs. It returns nil if history is nil.
func EarlierRuns(ctx context.Context, history VersionHistory, e experiment.Experiment) ([]experiment.Experiment, error) {
	if history == nil || e.Run == nil || e.Run.No == 1 {
		return nil, nil
	}
	versions, err := history.Versions(ctx, e.Key)
	return experiment.EarlierRuns(versions), err
}

// AllRuns returns one Experiment for each run, past or current, of the given experiments.
func AllRuns(ctx context.Context, history VersionHistory, experiments []experiment.Experiment) ([]experiment.Experiment, error) {
	var out []experiment.Experiment
	for _, e := range experiments {
		earlier, err := EarlierRuns(ctx, history, e)
		if err != nil {
			return nil, err
		}
		if out = append(out, earlier...); e.Run != nil {
			out = append(out, e)
		}
	}
	return out, nil
}
