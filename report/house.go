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
	"github.com/xpd-platform/xpd/report/internal/analysis"
	"github.com/xpd-platform/xpd/report/internal/eventsql"
	"github.com/xpd-platform/xpd/report/internal/house"
	"github.com/xpd-platform/xpd/report/internal/kept"
)

// warehouse returns the sink that reports may be read from, or nil. Of several it is one that keeps up.
func (r *Reporter) warehouse(ctx context.Context) (*pipeline.Status, error) {
	if r.o.SinkKeys == nil {
		return nil, nil //nolint:nilnil // there is none
	}
	all, err := outbox.Store{DB: struct {
		DB
		outbox.Writer
	}{r.o.DB, r.o.Writer}}.List(ctx)
	var found *pipeline.Status
	for _, s := range slices.Backward(all.Sinks) {
		if s.Reports && (found == nil || whyNot(s) == "") {
			found = &s
		}
	}
	return found, err
}

func whyNot(s pipeline.Status) string {
	switch {
	case s.Paused || s.Error != "":
		return "it is " + s.State()
	case !s.Whole:
		return "it does not have all rows"
	}
	return ""
}

// isForHouse leaves out the plain reports of small runs, which would only wait for the sink.
func (a afresh) isForHouse(ctx context.Context) (bool, error) {
	if a.sink == nil || a.by.By != "" || a.by.Days > 0 || !kept.Serves(a.by) {
		return a.sink != nil, nil
	}
	return kept.IsAskedFor(ctx, a.events.Tx.Conn(), a.e.Run.ID)
}

// fromHouse has fill work out a report from the sink, and says where its figures are from. If that is
// nil or PostgreSQL, they are yet to be read.
func (r *Reporter) fromHouse(ctx context.Context, a afresh, fill func(analysis.Source) error) (*content.Source, error) {
	if ok, err := a.isForHouse(ctx); !ok {
		return nil, err
	}
	sink, q := *a.sink, house.Question{Events: a.events, Metrics: analysis.MetricsOf(a.e), By: a.by.By}
	instead := func(why string) (*content.Source, error) {
		return &content.Source{From: content.FromPostgreSQL, Sink: sink.Name, Why: why}, nil
	}
	switch fed, err := eventsql.IsAttribute(ctx, a.events.View, q.By); {
	case err != nil:
		return nil, err
	case fed:
		return instead("it does not have the attributes of feeds")
	case whyNot(sink) != "":
		return instead(whyNot(sink))
	case a.e.PlannedUnits > 0:
		return instead("it cannot take the looks of a planned run")
	case q.Events.Place == nil:
		return instead("this moment has no place")
	}
	keys, err := r.o.SinkKeys(sink.Sink)
	if err != nil {
		return instead(err.Error())
	}
	c, err := clickhouse.Connect(sink.Sink, keys)
	if err != nil {
		return instead(err.Error())
	}
	defer c.Close()
	end, _ := ctx.Deadline() // which read has set
	left := time.Until(end)
	q.Reached, q.Done = end.Add(-left*5/6), end.Add(-left/6) // so that a small report is still made if the sink hangs
	except, err := house.Read(ctx, c, q, fill)
	if unfit, ok := errors.AsType[*house.UnfitError](err); ok && ctx.Err() == nil {
		return instead(unfit.Why)
	} else if ok {
		return nil, ctx.Err()
	}
	return &content.Source{From: content.FromClickHouse, Sink: sink.Name, Except: except}, err
}
