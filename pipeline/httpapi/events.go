package httpapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pipeline"
)

// listTimeout is shorter than the time that the client allows for a slow request.
const listTimeout = 40 * time.Second

// listEvents reads a page of events back from a sink. It selects the generation (the numbering of the export stream) of the
// sink's current offset, sink.Place.
func (o Options) listEvents(r *route.Request) (pipeline.EventPage, error) {
	ctx := r.Context()
	sinks, err := o.Store.List(ctx)
	if err != nil {
		return pipeline.EventPage{}, err
	}
	sink, err := sinks.Named(r.Param("key"))
	if err != nil {
		return pipeline.EventPage{}, err
	}
	from, errFrom := time.Parse(time.RFC3339, r.URL.Query().Get("from"))
	to, errTo := time.Parse(time.RFC3339, r.URL.Query().Get("to"))
	if errFrom != nil || errTo != nil {
		return pipeline.EventPage{}, problem.WrapInvalid(errors.New("from and to must be times such as 2026-05-01T00:00:00Z"))
	}
	page, err := o.readEventPage(ctx, sink.Sink, pipeline.EventQuery{Generation: sink.Place.Generation, From: from, To: to, Cursor: r.URL.Query().Get("cursor")})
	if err != nil {
		return pipeline.EventPage{}, problem.WrapInvalid(fmt.Errorf("cannot read the events in sink %s: %w", sink.Name, err))
	}
	return page, nil
}

func (o Options) readEventPage(ctx context.Context, sink pipeline.Sink, q pipeline.EventQuery) (pipeline.EventPage, error) {
	if reason := sink.Kind().WhyUnreadable(); reason != "" {
		return pipeline.EventPage{Unreadable: reason}, nil
	}
	writer, err := o.Open(ctx, sink)
	if err != nil {
		return pipeline.EventPage{}, err
	}
	defer writer.Close()
	return pipeline.ListEvents(ctx, writer, q)
}
