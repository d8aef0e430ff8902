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
	all, err := outbox.Store{DB: struct {
		DB
		outbox.Writer
	}{r.o.DB, r.o.Writer}}.List(ctx)
	var found *pipeline.Status
	for _, s := range slices.Backward(all.Sinks) {
		if s.Reports && (found == nil || unusableReason(s) == "") {
			found = &s
		}
	}
	return found, err
}

func unusableReason(s pipeline.Status) string {
	switch {
	case s.Paused || s.Error != "":
		return "it is " + s.State()
	case !s.Whole:
		return "it does not have all rows"
	}
	return ""
}

// shouldUseWarehouse reports whether to compute the report in ClickHouse. Default reports of small runs stay in
// PostgreSQL, because waiting for the sink would only slow them down.
func (a reportRequest) shouldUseWarehouse(ctx context.Context) (bool, error) {
	if a.sink == nil || a.settings.By != "" || a.settings.Days > 0 || !aggregates.Serves(a.settings) {
		return a.sink != nil, nil
	}
	return aggregates.IsAskedFor(ctx, a.events.Tx.Conn(), a.e.Run.ID)
}

// fromWarehouse calls fill with a source that reads from the ClickHouse sink, and returns which database served the
// report. If the result is nil or names PostgreSQL, the caller must still fill the report from PostgreSQL.
func (r *Reporter) fromWarehouse(ctx context.Context, a reportRequest, fill func(analysis.Source) error) (*content.Source, error) {
	if ok, err := a.shouldUseWarehouse(ctx); !ok {
		return nil, err
	}
	sink, q := *a.sink, warehouse.Question{Events: a.events, Metrics: analysis.MetricsOf(a.e), By: a.settings.By}
	fallBack := func(why string) (*content.Source, error) {
		return &content.Source{From: content.FromPostgreSQL, Sink: sink.Name, Why: why}, nil
	}
	switch fed, err := eventsql.IsAttribute(ctx, a.events.View, q.By); {
	case err != nil:
		return nil, err
	case fed:
		return fallBack("it does not have the attributes of feeds")
	case unusableReason(sink) != "":
		return fallBack(unusableReason(sink))
	case a.e.PlannedUnits > 0:
		return fallBack("it cannot take the looks of a planned run")
	case q.Events.Place == nil:
		return fallBack("this moment has no place")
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
	left := time.Until(end)
	q.Reached, q.Done = end.Add(-left*5/6), end.Add(-left/6) // leave time to compute a small report in PostgreSQL if the sink hangs
	except, err := warehouse.Read(ctx, c, q, fill)
	if unfit, ok := errors.AsType[*warehouse.UnfitError](err); ok && ctx.Err() == nil {
		return fallBack(unfit.Why)
	} else if ok {
		return nil, ctx.Err()
	}
	return &content.Source{From: content.FromClickHouse, Sink: sink.Name, Except: except}, err
}
