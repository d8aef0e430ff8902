package report

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/frozen"
	"github.com/xpd-platform/xpd/report/internal/warehouse"
)

// findWarehouse returns the ClickHouse sink that is configured for reports, or nil. If there are several, it prefers a
// usable sink.
func (r *Reporter) findWarehouse(ctx context.Context) (*pipeline.Status, error) {
	if r.o.SinkKeys == nil {
		return nil, nil //nolint:nilnil // nil means that there is no such sink
	}
	list, err := outbox.Store{DB: database{r.o.DB, r.o.Writer}}.List(ctx)
	var found *pipeline.Status
	for _, s := range slices.Backward(list.Sinks) {
		if s.Reports && (found == nil || unusableReason(s) == "") {
			found = &s
		}
	}
	return found, err
}

// unusableReason returns why a sink cannot compute reports at present, or "" if it can.
func unusableReason(s pipeline.Status) string {
	switch {
	case s.Paused || s.Error != "":
		return "the sink is " + s.State()
	case !s.Whole: // Whole means that the backfill is complete
		return "the sink does not have all rows"
	}
	return ""
}

// findUnsupported returns the part of a request that no sink can compute, or "".
func findUnsupported(req reportRequest) string {
	switch by := req.settings.By; {
	case req.e.PlannedUnits > 0:
		return "the interim analyses of a group sequential test"
	case !req.settings.DateRange.IsZero():
		return "a date range"
	case strings.ContainsAny(by, ",:") || slices.Contains(req.e.KeepAttributes, by):
		return "a breakdown by anything but one event property"
	}
	for _, m := range analysis.MetricsOf(req.e) {
		if len(m.Filters()) > 0 || m.Property != "" || m.Kind.Traits().Distinct != 0 {
			return "the metric " + m.Key + ", which has a filter rule, reads a property or counts distinct values"
		}
	}
	return ""
}

// fillFromWarehouse calls fill with a source that reads from the ClickHouse sink, and returns which database served the
// report. Unless the result names ClickHouse, the caller must still fill the report. The sink does not get the standard
// report of a small run, because waiting for the sink would only slow that report down.
func (r *Reporter) fillFromWarehouse(ctx context.Context, req reportRequest, fill func(analysis.Source) error) (*content.Source, error) {
	if req.sink == nil {
		return nil, nil //nolint:nilnil // nil means that no sink applies
	}
	isSmall, err := eventsql.IsSmall(ctx, req.events.Tx, req.e.Run.ID)
	if err != nil || isSmall && frozen.FindRawSetting(req.settings) == "" {
		return nil, err
	}
	sink, q := *req.sink, warehouse.Request{Events: req.events, Metrics: analysis.MetricsOf(req.e), By: req.settings.By}
	q.Events.View = q.Events.OnPostgreSQL()
	fallBack := func(reason string) (*content.Source, error) {
		return &content.Source{From: req.events.Engine(), Sink: sink.Name, Why: reason}, nil
	}
	switch isFeedAttribute, err := eventsql.IsAttribute(ctx, req.events.View, q.By); {
	case err != nil:
		return nil, err
	case isFeedAttribute:
		return fallBack("the sink does not have the attributes that feeds import")
	case unusableReason(sink) != "":
		return fallBack(unusableReason(sink))
	case findUnsupported(req) != "":
		return fallBack("the sink cannot compute " + findUnsupported(req))
	case q.Events.Offset == nil:
		return fallBack("the report's snapshot has no offset in the export stream")
	}
	if q.ReportedIDs, err = req.events.ListReportedIDs(ctx); err != nil {
		return nil, err
	}
	keys, err := r.o.SinkKeys(sink.Sink)
	if err != nil {
		return fallBack(err.Error())
	}
	c, err := clickhouse.Connect(sink.Sink, keys)
	if err != nil {
		return fallBack(err.Error())
	}
	defer c.Close()
	// If the sink hangs, the last sixth of the request's time is left to compute a small report without the sink.
	q.OffsetDeadline, q.QueryDeadline = time.Now().Add(r.o.Timeout/6), time.Now().Add(r.o.Timeout*5/6)
	if !isSmall {
		q.QueryDeadline = time.Now().Add(max(r.o.Timeout, 10*time.Minute))
	}
	except, err := warehouse.Read(ctx, c, q, fill)
	if ineligible, ok := errors.AsType[*warehouse.IneligibleError](err); ok && ctx.Err() == nil {
		return fallBack(ineligible.Reason)
	} else if ok {
		return nil, ctx.Err()
	}
	return &content.Source{From: content.FromClickHouse, Sink: sink.Name, Except: except}, err
}
