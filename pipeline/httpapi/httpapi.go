// Package httpapi serves the routes that list and change sinks, which are the destinations of the continuous export.
//
// The package's API is internal to xpd and may change: see docs/reference/compatibility.md.
package httpapi

import (
	"context"
	_ "embed" // for the OpenAPI document
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pipeline"
)

//go:embed openapi.gen.json
var openAPI []byte

// Store stores the definitions and the progress of sinks. outbox.Store implements it.
type Store interface {
	List(ctx context.Context) (pipeline.Sinks, error)
	// Add adds a sink, which receives the rows stored since from (all rows if nil) and then all changes. If replace is true,
	// an existing sink of that name is redefined.
	Add(ctx context.Context, def pipeline.Sink, from *time.Time, replace bool) error
	Remove(ctx context.Context, name string) error
	// Pause pauses delivery if paused is true, and resumes delivery otherwise.
	Pause(ctx context.Context, name string, paused bool) error
	// Replay sends the rows stored since from (all rows if nil) to the sink again.
	Replay(ctx context.Context, name string, from *time.Time) error
}

// Options holds the dependencies of the routes. All fields are required.
type Options struct {
	Store  Store
	Open   func(ctx context.Context, s pipeline.Sink) (pipeline.Writer, error)
	Guard  *access.Guard
	Logger *slog.Logger
}

const (
	timeout      = 20 * time.Second // per request
	probeTimeout = 8 * time.Second  // for checking the destination of a sink that is being added
)

// Table returns the routes of sinks.
func Table(o Options) route.Table {
	dba := route.Roles(access.RoleDBA)
	name := route.Path("key", "The name of the sink.")
	return route.Table{
		OpenAPI: openAPI, Guard: o.Guard, Logger: o.Logger, Classify: classify, Timeout: timeout,
		PathParams: []route.Param{name.CheckWith(checkName)},
		Routes: []route.Route{{
			Pattern: "GET /v1/sinks", ID: "listSinks", Summary: "List the sinks with their offsets, lag and errors",
			Access: route.Roles(access.RoleDBA, access.RoleExperimenter), Handler: route.NoBody(o.list),
		}, {
			Pattern: "PUT /v1/sinks/{key}", ID: "addSink", Summary: "Add a sink, which receives the existing rows and then all changes",
			Access: dba, Handler: route.JSON(o.add),
		}, {
			Pattern: "DELETE /v1/sinks/{key}", ID: "removeSink", Summary: "Remove a sink, without deleting the data that it has received",
			Access: dba, Handler: route.NoBody(o.remove),
		}, {
			Pattern: "POST /v1/sinks/{key}/pause", ID: "pauseSink", Summary: "Pause delivery to a sink",
			Access: dba, Handler: route.NoBody(o.pause),
		}, {
			Pattern: "POST /v1/sinks/{key}/resume", ID: "resumeSink", Summary: "Resume delivery to a sink from its offset",
			Access: dba, Handler: route.NoBody(o.resume),
		}, {
			Pattern: "POST /v1/sinks/{key}/replay", ID: "replaySink", Summary: "Send the current rows to a sink again",
			Access: dba, Handler: route.JSON(o.replay), OptionalBody: true,
		}, {
			Pattern: "GET /v1/sinks/{key}/events", ID: "listSinkEvents", Summary: "Read the fingerprints of the current generation's events back from a sink",
			Access: dba, Handler: route.NoBody(o.listEvents), Timeout: listTimeout,
			Params: []route.Param{
				name, // Unchecked, so that a malformed name is reported as not found.
				route.Query[time.Time]("from", "Select events that occurred at or after this time.").Require(),
				route.Query[time.Time]("to", "Select events that occurred before this time.").Require(),
				route.Query[string]("cursor", "The value of next in the previous page."),
			},
		}},
	}
}

func checkName(name string) error { return problem.WrapInvalid(pipeline.CheckName(name)) }

// classify returns the API problem for an error of package pipeline, or nil for any other error.
func classify(err error) *problem.Problem {
	for cause, kind := range map[error]problem.Kind{
		pipeline.ErrNoSink: problem.NotFound(), pipeline.ErrExists: problem.Exists(), pipeline.ErrSameAsTo: problem.Exists(),
		pipeline.ErrTooMany: problem.Invalid(), pipeline.ErrStale: problem.Invalid(),
	} {
		if errors.Is(err, cause) {
			return &problem.Problem{Kind: kind, Detail: cause.Error()}
		}
	}
	return nil
}

func (o Options) list(r *route.Request) (pipeline.Sinks, error) { return o.Store.List(r.Context()) }

// finishChange returns err if the change failed. Otherwise it logs the action and returns the status of all sinks.
func (o Options) finishChange(r *route.Request, action string, err error) (pipeline.Sinks, error) {
	if err != nil {
		return pipeline.Sinks{}, err
	}
	o.Logger.InfoContext(r.Context(), "sink changed", "sink", r.Param("key"), "how", action, "by", r.Caller())
	return o.list(r)
}

func (o Options) remove(r *route.Request) (pipeline.Sinks, error) {
	return o.finishChange(r, "removed", o.Store.Remove(r.Context(), r.Param("key")))
}

func (o Options) pause(r *route.Request) (pipeline.Sinks, error) {
	return o.finishChange(r, "paused", o.Store.Pause(r.Context(), r.Param("key"), true))
}

func (o Options) resume(r *route.Request) (pipeline.Sinks, error) {
	return o.finishChange(r, "resumed", o.Store.Pause(r.Context(), r.Param("key"), false))
}

func (o Options) replay(r *route.Request, in pipeline.Replay) (pipeline.Sinks, error) {
	return o.finishChange(r, "replayed", o.Store.Replay(r.Context(), r.Param("key"), in.From))
}

func (o Options) add(r *route.Request, in pipeline.Addition) (pipeline.Sinks, error) {
	return o.finishChange(r, "added", o.checkAndAdd(r.Context(), r.Param("key"), in))
}

func (o Options) checkAndAdd(ctx context.Context, name string, in pipeline.Addition) error {
	if in.Name != "" && in.Name != name {
		return problem.WrapInvalid(errors.New("name: must be the same as the sink's name in the request path"))
	}
	in.Name = name
	def, err := in.Checked()
	if err != nil {
		return problem.WrapInvalid(err)
	}
	sinks, err := o.Store.List(ctx)
	if err != nil {
		return err
	}
	if !in.Force {
		if err := o.probe(ctx, def, sinks); err != nil {
			return problem.WrapInvalid(fmt.Errorf("the sink cannot be used: %w", err))
		}
	}
	return o.Store.Add(ctx, def, in.From, in.Replace)
}

// probe checks that xpd can open the sink, and that a new destination holds no rows of the current generation.
// A generation is one numbering of the export stream, and sinks.Place is the stream's latest offset.
func (o Options) probe(ctx context.Context, def pipeline.Sink, sinks pipeline.Sinks) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	w, err := o.Open(ctx, def)
	if err != nil {
		return err
	}
	defer w.Close()
	if sinks.Place == nil || slices.ContainsFunc(sinks.Sinks, func(s pipeline.Status) bool { return s.SameAddress(def) }) {
		return nil
	}
	if used, err := pipeline.Has(ctx, w, pipeline.Place{Generation: sinks.Place.Generation}); err == nil && used {
		return pipeline.ErrUsed
	}
	return nil
}
