package kept

import (
	"context"

	"github.com/xpd-platform/xpd/experiment"
)

// Past knows all versions of an experiment, the first one first.
type Past interface {
	Versions(ctx context.Context, key string) ([]experiment.Version, error)
}

// EarlierRuns returns e as each run before its current one ended. Without past there are none.
func EarlierRuns(ctx context.Context, past Past, e experiment.Experiment) ([]experiment.Experiment, error) {
	if past == nil || e.Run == nil || e.Run.No == 1 {
		return nil, nil
	}
	versions, err := past.Versions(ctx, e.Key)
	return experiment.EarlierRuns(versions), err
}

// AllRuns returns each run of some experiments as one.
func AllRuns(ctx context.Context, past Past, all []experiment.Experiment) ([]experiment.Experiment, error) {
	var out []experiment.Experiment
	for _, e := range all {
		earlier, err := EarlierRuns(ctx, past, e)
		if err != nil {
			return nil, err
		}
		if out = append(out, earlier...); e.Run != nil {
			out = append(out, e)
		}
	}
	return out, nil
}

// IsClosed reports whether nobody can go on with the run of e, nor change its metrics.
func IsClosed(e experiment.Experiment) bool {
	return e.State == experiment.StateArchived || e.Run.Superseded
}
