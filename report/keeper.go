package report

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/pgtx"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/report/internal/columnar"
	"github.com/xpd-platform/xpd/report/internal/frozen"
)

// Keeper does the background work of reports that one node does for all. It refreshes the stored results, prunes the log of
// changes from which the columnar copies are updated, and converts the incremental aggregates of earlier releases.
type Keeper struct {
	DB          Writer
	Experiments interface {
		Experiments(ctx context.Context) ([]experiment.Experiment, error)
	}
	Past     frozen.VersionHistory // provides earlier versions of experiments
	Reporter *Reporter             // if nil, the Keeper only prunes the log of changes
	Here     func() bool           // reports whether this node is the primary; only Run needs it
	Every    time.Duration         // the interval between two steps
	Logger   *slog.Logger

	// Deprecated: The Keeper uses the clock of its Reporter.
	Now func() time.Time
}

// Task returns the background task that prunes the log of changes and converts incremental aggregates.
func (k Keeper) Task() task.Task {
	return task.Task{Name: "aggregates", Interval: k.Every, Step: k.cleanUp}
}

// Tasks returns Task, and the task that refreshes the stored results. That task also has the findings about the report engine.
func (k Keeper) Tasks() []task.Task {
	if k.Reporter == nil {
		return []task.Task{k.Task()}
	}
	return []task.Task{k.Task(), {Name: "report_results", Interval: 2 * time.Second, Step: k.Reporter.refreshResults, Findings: k.Reporter.copy.Findings}}
}

// Run runs the tasks by themselves until ctx ends.
func (k Keeper) Run(ctx context.Context) error {
	return task.NewRunner(task.Options{IsPrimary: k.Here, Logger: k.Logger}, k.Tasks()...).Run(ctx)
}

// Step runs one step of each task.
func (k Keeper) Step(ctx context.Context) (err error) {
	for _, t := range k.Tasks() {
		err = errors.Join(err, t.Step(ctx))
	}
	return err
}

func (k Keeper) cleanUp(ctx context.Context) error {
	err := errors.Join(columnar.Prune(ctx, k.DB), k.dropAggregates(ctx))
	if k.Reporter != nil {
		err = errors.Join(err, k.Reporter.results.Prune(ctx))
	}
	return err
}

// dropAggregates drops the incremental aggregates once no node needs them.
func (k Keeper) dropAggregates(ctx context.Context) error {
	if k.Reporter == nil || k.Reporter.o.OlderNodes == nil || len(k.Reporter.o.OlderNodes()) > 0 {
		return nil
	}
	var canDrop bool
	err := pgtx.Read(ctx, k.Reporter.o.DB, func(ctx context.Context, tx pgx.Tx) (err error) {
		canDrop, err = frozen.CanDropAggregates(ctx, tx)
		return err
	})
	if err != nil || !canDrop {
		return err
	}
	experiments, err := k.Experiments.Experiments(ctx)
	if err != nil {
		return err
	}
	runs, err := frozen.AllRuns(ctx, k.Past, experiments)
	if err != nil {
		return err
	}
	dropped, err := frozen.DropAggregates(ctx, k.DB, runs)
	if dropped {
		k.Logger.InfoContext(ctx, "dropped the report tables that only earlier releases use")
	}
	return err
}
