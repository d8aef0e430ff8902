package daemon

import (
	"errors"
	"time"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/exportcheck"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagalerts"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/writerecovery"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/pgstore"
	"github.com/xpd-platform/xpd/internal/task"
	"github.com/xpd-platform/xpd/recommend/modelstore"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/autopause"
	"github.com/xpd-platform/xpd/report/lookout"
)

const (
	guardrailInterval = 5 * time.Second // An experiment can exceed its unit limit for this long.
	cleanUpInterval   = 5 * time.Second // The log of changes is pruned this often.
)

// newTaskRunner returns the runner of the background tasks, which run only on the primary's node.
func (d *daemon) newTaskRunner() *task.Runner {
	store, reporter := d.service.Store, d.service.Reporter
	archive := reporter.ConnectArchive(report.Archive{DB: d.database, Experiments: store, Past: store, Now: time.Now})
	keeper := report.Keeper{DB: d.database, Experiments: store, Past: store, Reporter: reporter, Every: cleanUpInterval, Logger: d.Logger}
	tasks := append(keeper.Tasks(),
		reporter.VerdictTask(),
		autopause.NewTask(autopause.Options{
			Experiments: store, Versions: store.Versions, Report: reporter.GuardrailReport, Every: guardrailInterval, Logger: d.Logger,
		}),
		// This task sends alerts about experiments. Tell delivers a notification.
		lookout.NewTask(lookout.Options{
			Experiments: store.Experiments, Versions: store.Versions, Report: reporter.ReportIfReady, Tell: d.dispatcher.Tell, Registry: d.Registry,
		}),
		flagalerts.NewTask(d.database, d.dispatcher.Tell),
		(&report.Partitioner{Archive: archive, OlderNodes: store.NodesWithoutPartitions, Logger: d.Logger}).Task(),
		(&report.Expirer{Archive: archive, Sinks: d.sinks.Store.List, Logger: d.Logger}).Task(),
		modelstore.Trainer{Server: d.models, Here: d.isPrimary}.Task(),
		d.sinks.Task(),
		d.feeds.Task(),
		d.drainer.Task(),
		exportcheck.NewTask(d.database),
		writerecovery.NewTask(d.database, pgstore.NewLateWriter(store), d.Logger),
	)
	return task.NewRunner(task.Options{
		IsPrimary: d.isPrimary, IsExpected: d.isExpectedTaskError, Logger: d.Logger, Registry: d.Registry, Panics: d.panics,
	}, tasks...)
}

// isPrimary reports whether this node runs the primary, the primary accepts clients, and the node can serve requests.
func (d *daemon) isPrimary() bool {
	t := d.pools.Target()
	return t.Open && t.Node == d.Node && d.checkReady() == nil
}

// isExpectedTaskError reports whether an overload or a major upgrade explains a task's error. Both conditions are
// already reported as separate findings. A report that is still being computed is no failure either.
func (d *daemon) isExpectedTaskError(err error) bool {
	return errors.Is(err, experiment.ErrOverloaded) || report.IsComputing(err) || d.membership.plannedPause() > 0
}
