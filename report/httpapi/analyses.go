package httpapi

import (
	"bytes"
	"context"
	"net/http"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/report/content"
)

// analyzer computes daily report histories, time series, holdout reports and power analyses.
type analyzer interface {
	History(ctx context.Context, experimentKey string, q content.HistoryQuery) (content.History, error)
	Series(ctx context.Context, q content.SeriesQuery) (content.Series, error)
	Holdout(ctx context.Context, q content.HoldoutQuery) (content.Report, error)
	Power(ctx context.Context, q content.PowerQuery) (content.Power, error)
}

func analysisRoutes(a analyzer) []route.Route {
	const escaping = "In CSV, text that a spreadsheet would evaluate starts with an apostrophe."
	return []route.Route{{
		Pattern: "GET /v1/experiments/{key}/report/history", ID: "getReportHistory", Summary: "Get the cumulative results of a run for each day",
		Access: route.Experiments(), Handler: route.Raw[route.None, content.History](func(w http.ResponseWriter, r *http.Request) error { return serveHistory(a, w, r) }),
		Params: append(attributionParams(), timeZoneParam(), recomputeParam(),
			route.Query[[]string]("metric", "The key of a metric. Repeat the parameter for several. The default is all metrics."),
			route.Query[string]("format", escaping).Constrain("enum=json,enum=csv,default=json"),
		),
		Responses: map[int]route.Response{http.StatusOK: {
			Description: "The results at the end of each day", Content: route.Content{route.MediaJSON: content.History{}, "text/csv": ""},
		}},
	}, {
		Pattern: "GET /v1/series", ID: "getSeries", Summary: "Get sessions, units, orders and sales by day, week or month",
		Description: "The parameters tolerance_seconds, after_stop_seconds, conflicting and run require experiment.",
		Access:      route.Experiments(), Handler: route.Raw[route.None, content.Series](func(w http.ResponseWriter, r *http.Request) error { return serveSeries(a, w, r) }),
		Params: append(attributionParams(), timeZoneParam(), recomputeParam(),
			route.Query[string]("by", "The period. Weeks begin on Monday. The time range is extended to whole periods.").Constrain("enum=day,enum=week,enum=month,default=day"),
			dateParam("from", "The first day. The default is 30 days, 12 weeks or a year before the end, or an experiment's first exposure."),
			dateParam("to", "The day after the last day. The default is tomorrow, or the day after an experiment stopped."),
			route.Query[string]("experiment", "Count only the exposed units of this experiment, by treatment and from their exposure on."),
			route.Query[string]("event", "Also count the events of this type."),
			route.Query[string]("format", "The default follows the Accept header. "+escaping).Constrain("enum=json,enum=csv,enum=ndjson"),
		),
		Responses: map[int]route.Response{http.StatusOK: {
			Description: "Every period, including empty ones",
			Content:     route.Content{route.MediaJSON: content.Series{}, "text/csv": "", "application/x-ndjson": content.SeriesPoint{}},
		}},
	}, {
		Pattern: "GET /v1/domains/{key}/report", ID: "getHoldoutReport", Summary: "Get the combined effect of all experiments in a domain",
		Description: "The domain's holdout is the control for its other units. A unit counts from its first event in the time range.",
		Access:      route.Experiments(), Handler: handleKey(func(r *route.Request, key string) (content.Report, error) {
			return a.Holdout(r.Context(), content.ParseHoldoutQuery(key, r.URL.Query()))
		}),
		Params: []route.Param{
			dateParam("from", "The first day. By default, the range starts at the last change of the domain."),
			dateParam("to", "The day after the last day. By default, the range ends now."),
			timeZoneParam(), recomputeParam(),
			route.Query[string]("unit_type", "The type of the units to compare.").Constrain("default=user"),
			route.Query[string]("experiment", "Use the metrics of this experiment, which may be a draft. The default metrics are conversion and sales."),
		},
	}, {
		Pattern: "POST /v1/power", ID: "planPower", Summary: "Calculate the duration or the minimum detectable effect of an experiment",
		Access:  route.Roles(access.RoleExperimenter, access.RoleViewer),
		Handler: route.JSON(func(r *route.Request, q content.PowerQuery) (content.Power, error) { return a.Power(r.Context(), q) }),
	}}
}

func serveHistory(a analyzer, w http.ResponseWriter, r *http.Request) error {
	key, err := httpapi.KeyParam(r)
	if err != nil {
		return err
	}
	q, err := content.ParseHistoryQuery(r.URL.Query())
	if err != nil {
		return err
	}
	format := r.URL.Query().Get("format")
	if format != "" && format != "json" && format != "csv" {
		return &experiment.InvalidError{Field: "format", Reason: "must be json or csv"}
	}
	history, err := a.History(r.Context(), key, q)
	if err != nil {
		return err
	}
	if format != "csv" {
		return problem.WriteJSON(w, http.StatusOK, history)
	}
	var b bytes.Buffer
	if err := history.WriteCSV(&b); err != nil {
		return err
	}
	addAge(w, history.GeneratedAt, history.NewerDataAt)
	addWarnings(w, history.Warnings)
	writeFile(w, "text/csv; charset=utf-8; header=present", "history.csv", b.Bytes())
	return nil
}
