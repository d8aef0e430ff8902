// Package httpapi serves the facts, statistics and activity of a node, which the tuning commands evaluate.
// Other packages collect the data.
package httpapi

import (
	"context"
	_ "embed" // for the OpenAPI document
	"log/slog"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/tuning"
	"github.com/xpd-platform/xpd/tuning/activity"
	"github.com/xpd-platform/xpd/tuning/checks"
	"github.com/xpd-platform/xpd/tuning/queries"
)

//go:embed openapi.gen.json
var openAPI []byte

// Options holds the dependencies of the routes. All fields are required.
type Options struct {
	Facts      func(context.Context) (tuning.Facts, error)
	Statistics func(context.Context) (checks.Facts, error)
	Queries    func(context.Context) (queries.Report, error) // The route runs one call at a time.
	Activity   func(context.Context) (activity.Node, error)
	Guard      *access.Guard
	Logger     *slog.Logger
}

const (
	timeout           = 10 * time.Second
	queriesTimeout    = 25 * time.Second // Enough to plan several hundred statements.
	statisticsTimeout = 30 * time.Second // Enough for a server with many databases.
)

// Table returns the routes that describe a node for tuning.
func Table(o Options) route.Table {
	dba := route.Roles(access.RoleDBA)
	return route.Table{
		OpenAPI: openAPI, Guard: o.Guard, Logger: o.Logger, Classify: classify, Timeout: timeout,
		Routes: []route.Route{{
			Pattern: "GET /v1/node-facts", ID: "getNodeFacts", Summary: "Get this node's hardware and PostgreSQL settings, for pgctl tune",
			Access: dba, Handler: handleRead(o.Facts),
		}, {
			Pattern: "GET /v1/node-statistics", ID: "getNodeStatistics", Summary: "Get the statistics of this node's PostgreSQL, for pgctl tune checks",
			Access: dba, Handler: handleRead(o.Statistics), Timeout: statisticsTimeout,
		}, {
			Pattern: "GET /v1/node-queries", ID: "getNodeQueries", Summary: "Get suggestions that make this node's statements faster, for pgctl tune queries",
			Description: "Statements are planned but not executed. Parameters replace their constants.",
			Access:      dba, Handler: handleRead(serializeCalls(o.Queries)), Timeout: queriesTimeout,
		}, {
			Pattern: "GET /v1/node-activity", ID: "getNodeActivity", Summary: "Sample for two seconds where this node's requests and sessions wait, for pgctl top",
			Access: dba, Handler: handleRead(o.Activity), Returns: "The sample, even if the node's PostgreSQL is unreachable.",
		}},
	}
}

func handleRead[T any](read func(context.Context) (T, error)) route.Handler {
	return route.NoBody(func(r *route.Request) (T, error) { return read(r.Context()) })
}

// serializeCalls returns a function that waits for earlier calls to finish, or for its context to end, before it calls read.
func serializeCalls[T any](read func(context.Context) (T, error)) func(context.Context) (T, error) {
	running := make(chan struct{}, 1)
	return func(ctx context.Context) (result T, err error) {
		select {
		case running <- struct{}{}:
		case <-ctx.Done():
			return result, ctx.Err()
		}
		defer func() { <-running }()
		return read(ctx)
	}
}

// classify reports every error as a temporary failure of PostgreSQL.
func classify(err error) *problem.Problem {
	kind := problem.Unavailable()
	kind.Title = "The node cannot collect this data right now"
	return &problem.Problem{Kind: kind, Detail: err.Error()}
}
