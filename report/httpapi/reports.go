package httpapi

import (
	"context"
	"slices"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/report/content"
)

type reportBuilder interface {
	ReportWith(ctx context.Context, experimentKey string, s content.Settings) (content.Report, error)
}

func reportRoutes(b reportBuilder) []route.Route {
	return []route.Route{{
		Pattern: "GET /v1/experiments/{key}/report", ID: "getReport", Summary: "Get the results of a run",
		Access: route.Experiments(), Handler: handleKey(func(r *route.Request, key string) (content.Report, error) {
			settings, err := content.ParseSettings(r.URL.Query())
			if err != nil {
				return content.Report{}, err
			}
			return b.ReportWith(r.Context(), key, settings)
		}),
		Params: slices.Concat(attributionParams(), breakdownParams(), dateRangeParams(), []route.Param{
			recomputeParam(),
			route.Query[bool]("outlook", "Add an estimate of the run's power and of the time until a verdict.").Constrain("default=false"),
			baselineParam(),
		}),
	}}
}

func baselineParam() route.Param {
	return route.Query[string]("baseline", "Also compare all other treatments with the treatment that has this key.")
}

// summarizer describes reports briefly. A Gist is a short summary of a report. A Preview estimates how long a report
// takes, and lists its possible breakdowns.
type summarizer interface {
	Preview(ctx context.Context, experimentKey string, s content.Settings) (content.Preview, error)
	Gist(ctx context.Context, experimentKey string) (content.Gist, error)
	Gists(ctx context.Context) (content.Gists, error)
}

func summaryRoutes(s summarizer) []route.Route {
	return []route.Route{{
		Pattern: "GET /v1/experiments/{key}/report/preview", ID: "previewReport", Summary: "Estimate how long a report takes, and list its possible breakdowns",
		Access: route.Experiments(), Handler: handleKey(func(r *route.Request, key string) (content.Preview, error) {
			settings, err := content.ParseSettings(r.URL.Query())
			if err != nil {
				return content.Preview{}, err
			}
			return s.Preview(r.Context(), key, settings)
		}),
		Params: append([]route.Param{runParam(), baselineParam()}, slices.Concat(breakdownParams(), dateRangeParams())...),
	}, {
		Pattern: "GET /v1/experiments/{key}/report/gist", ID: "getGist", Summary: "Summarize the report of the latest run",
		Description: "The summary is saved for GET /v1/gists.",
		Access:      route.Experiments(), Handler: handleKey(func(r *route.Request, key string) (content.Gist, error) { return s.Gist(r.Context(), key) }),
	}, {
		Pattern: "GET /v1/gists", ID: "listGists", Summary: "List the latest saved summary of each experiment",
		Access: route.Experiments(), Handler: route.NoBody(func(r *route.Request) (content.Gists, error) { return s.Gists(r.Context()) }),
	}}
}

// maintainer lists events with extreme values, and discards the stored results ("sums") of a run.
type maintainer interface {
	Outliers(ctx context.Context, q content.OutlierQuery) (content.Outliers, error)
	RebuildSums(ctx context.Context, experimentKey string) error
}

func maintenanceRoutes(m maintainer) []route.Route {
	return []route.Route{{
		Pattern: "GET /v1/outliers", ID: "listOutliers", Summary: "List events with extreme amounts or values",
		Access: route.Roles(access.RoleExperimenter), Timeout: route.NoTimeout, Handler: route.NoBody(func(r *route.Request) (content.Outliers, error) {
			q, err := content.ParseOutlierQuery(r.URL.Query())
			if err != nil {
				return content.Outliers{}, err
			}
			return m.Outliers(r.Context(), q)
		}),
		Params: []route.Param{
			route.Query[int]("amount", "Select amounts above this limit, in minor units. Requires currency."),
			route.Query[string]("currency", "Select only purchases in this currency."),
			route.Query[float64]("value", "Select values above this limit. Requires event."),
			route.Query[string]("event", "Select only events of this type."),
		},
	}, {
		Pattern: "DELETE /v1/experiments/{key}/report/sums", ID: "rebuildSums",
		Summary: "Discard the stored results of the run, and evaluate its interim analyses again",
		Access:  route.Experiments(), Handler: handleKey(func(r *route.Request, key string) (route.None, error) {
			return route.None{}, m.RebuildSums(r.Context(), key)
		}),
	}}
}
