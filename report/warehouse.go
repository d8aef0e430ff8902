package report

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/pipeline/outbox"
	"github.com/xpd-platform/xpd/report/content"
	"github.com/xpd-platform/xpd/report/internal/aggregates"
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/warehouse"
)

// findWarehouse returns the ClickHouse sink that is configured for reports, or nil. If there are several, it prefers a
// usable sink.
func (r *Reporter) findWarehouse(ctx context.Context) (*pipeline.Status, error) {
	if r.o.SinkKeys == nil {
		return nil, nil //nolint:nilnil // nil means that there is no such sink
	}
	list, err := outbox.Store{DB: struct {
		DB
		outbox.Writer
	}{r.o.DB, r.o.Writer}}.List(ctx)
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

// shouldUseWarehouse reports whether to compute the report in ClickHouse, which requires a sink that is configured for reports.
// The sink gets the reports with a breakdown, with daily results, or with settings that incremental aggregates cannot serve. It
// gets other reports only if the run is large, which means that aggregates were requested for the run. For a small run, waiting
// for the sink would only slow the report down.
func (req reportRequest) shouldUseWarehouse(ctx context.Context) (bool, error) {
	if req.sink == nil || req.settings.By != "" || req.settings.Days > 0 || !aggregates.Serves(req.settings) {
		return req.sink != nil, nil
	}
	return aggregates.IsRequested(ctx, req.events.Tx.Conn(), req.e.Run.ID)
}

// fillFromWarehouse calls fill with a source that reads from the ClickHouse sink, and returns which database served the
// report. If the result is nil or names PostgreSQL, the caller must still fill the report from PostgreSQL.
func (r *Reporter) fillFromWarehouse(ctx context.Context, req reportRequest, fill func(analysis.Source) error) (*content.Source, error) {
	if ok, err := req.shouldUseWarehouse(ctx); !ok {
		return nil, err
	}
	sink, q := *req.sink, warehouse.Request{Events: req.events, Metrics: analysis.MetricsOf(req.e), By: req.settings.By}
	fallBack := func(reason string) (*content.Source, error) {
		return &content.Source{From: content.FromPostgreSQL, Sink: sink.Name, Why: reason}, nil
	}
	switch isFeedAttribute, err := eventsql.IsAttribute(ctx, req.events.View, q.By); {
	case err != nil:
		return nil, err
	case isFeedAttribute:
		return fallBack("the sink does not have the attributes that feeds import")
	case unusableReason(sink) != "":
		return fallBack(unusableReason(sink))
	case req.e.PlannedUnits > 0:
		return fallBack("the sink cannot compute the interim analyses of a group sequential test")
	case q.Events.Offset == nil:
		return fallBack("the report's snapshot has no offset in the export stream")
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
	end, _ := ctx.Deadline() // Reporter.read has set a deadline
	remaining := time.Until(end)
	// The sink gets a sixth of the remaining time to reach the report's offset, and five sixths to finish. The last sixth
	// is left to compute a small report in PostgreSQL if the sink hangs.
	q.OffsetDeadline, q.QueryDeadline = end.Add(-remaining*5/6), end.Add(-remaining/6)
	except, err := warehouse.Read(ctx, c, q, fill)
	if ineligible, ok := errors.AsType[*warehouse.IneligibleError](err); ok && ctx.Err() == nil {
		return fallBack(ineligible.Reason)
	} else if ok {
		return nil, ctx.Err()
	}
	return &content.Source{From: content.FromClickHouse, Sink: sink.Name, Except: except}, err
}
