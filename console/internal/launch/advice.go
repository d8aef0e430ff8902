package launch

import (
	"context"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console/internal/web"
	"github.com/xpd-platform/xpd/experiment"
)

// minPrecedentDuration is how long an experiment must have run to show the daily traffic.
const minPrecedentDuration = 24 * time.Hour

// findPrecedent returns the key of an experiment from whose traffic the sample size calculator can plan d. The result is empty if d has a
// plan or has started, or if the traffic is unknown. The advice is optional, so a slow or failed request does not fail the page.
func findPrecedent(ctx context.Context, v *web.Visit, d experiment.Definition) string {
	if d.FixedHorizon || d.PlannedUnits > 0 {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, web.BudgetWithoutScript)
	defer cancel()
	all, _ := v.API.Experiments(ctx, "")
	if slices.ContainsFunc(all, func(e client.Experiment) bool { return e.Key == d.Key && e.State.Live() }) {
		return ""
	}
	all = slices.DeleteFunc(all, func(e client.Experiment) bool {
		return e.Run == nil || LastEnrolling(e, v.Server.Now()).Sub(e.Run.StartedAt) < minPrecedentDuration
	})
	slices.SortFunc(all, func(a, b client.Experiment) int { return b.Run.StartedAt.Compare(a.Run.StartedAt) })
	if len(all) == 0 {
		return ""
	}
	return all[max(0, slices.IndexFunc(all, func(e client.Experiment) bool { return e.Layer == d.Layer }))].Key
}
