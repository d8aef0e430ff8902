package experimentpage

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/launch"
	"github.com/xpd-platform/xpd/console/internal/metricform"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// definitionNotices holds the notices that an experiment's page shows about its schedule, its flags and its shared metrics.
type definitionNotices struct {
	Newer   []newerMetric // the shared metrics that have changed since the experiment copied them
	Ended   bool          // the end time has passed, but the experiment is not stopped
	Waiting bool          // the experiment is started, but its start time is in the future

	Flags launch.ExperimentFlags
}

// newerMetric is a shared metric that has changed. Here describes the experiment's definition, and Now the newest one.
type newerMetric struct{ Key, Title, Here, Now string }

func newDefinitionNotices(ctx context.Context, v *web.Visit, e client.Experiment, flags launch.ExperimentFlags) (definitionNotices, error) {
	now := v.Server.Now()
	isPastEnd := e.End != nil && !e.End.After(now)
	isBeforeStart := e.Start != nil && e.Start.After(now)
	part := definitionNotices{Ended: e.State.Live() && isPastEnd, Waiting: e.State.Live() && isBeforeStart}
	part.Flags = flags
	if e.State == experiment.StateArchived || !slices.ContainsFunc(e.Metrics, func(m experiment.Metric) bool { return m.Shared }) {
		return part, nil
	}
	shared, err := v.API.SharedMetrics().List(ctx)
	for _, m := range e.Metrics {
		if newer, ok := m.Newer(shared); ok {
			part.Newer = append(part.Newer, newerMetric{m.Key, m.Title(), metricform.Describe(m), metricform.Describe(newer.Metric)})
		}
	}
	return part, err
}
