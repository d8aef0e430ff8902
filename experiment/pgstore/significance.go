package pgstore

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
)

// requireSignificanceSupport returns an *experiment.InvalidError if next sets a significance level or starts a run with one, while a
// node runs a release that tests at the default level. All other changes, such as the kill switch, stay possible.
func requireSignificanceSupport(ctx context.Context, tx pgx.Tx, next experiment.Experiment) error {
	if next.Alpha() == experiment.DefaultAlpha {
		return nil
	}
	stored, err := readExperiment(ctx, tx, next.Key)
	if err != nil && !errors.Is(err, experiment.ErrNotFound) {
		return err
	}
	if startsRun := next.Run != nil && (stored.Run == nil || stored.Run.ID != next.Run.ID); !startsRun && stored.Alpha() == next.Alpha() {
		return nil
	}
	return requireFormat5(ctx, tx, "significance_level", "a significance level other than 0.05")
}
