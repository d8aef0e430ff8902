// Package httpapi serves the routes that list and change feeds (scheduled imports).
//
// The exported names are for xpd's own use and may change: see docs/reference/compatibility.md.
package httpapi

import (
	"cmp"
	_ "embed" // for the OpenAPI document
	"errors"
	"log/slog"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/feed/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

//go:embed openapi.gen.json
var openAPI []byte

const (
	maxBody      = 8 * feed.MaxBytes
	maxRetryBody = 32 << 20
	timeout      = 25 * time.Second
)

type server struct{ store loader.Store }

// Table returns the routes of feeds.
func Table(store loader.Store, guard *access.Guard, logger *slog.Logger) route.Table {
	s := server{store}
	readers, dba := route.Roles(access.RoleDBA, access.RoleExperimenter), route.Roles(access.RoleDBA)
	return route.Table{
		OpenAPI: openAPI, Guard: guard, Logger: logger, Classify: classify, Timeout: timeout, MaxBody: maxBody,
		PathParams: []route.Param{route.Path("key", "The name of the feed.").CheckWith(checkName)},
		OnChange: func(r *route.Request) {
			logger.InfoContext(r.Context(), "feed changed", "feed", r.Param("key"), "how", problem.Route(r.Request), "by", r.Caller())
		},
		Routes: []route.Route{{
			Pattern: "GET /v1/feeds", ID: "listFeeds", Summary: "List the feeds with their last and next runs",
			Access: readers, Handler: route.NoBody(s.list),
		}, {
			Pattern: "GET /v1/feeds/{key}", ID: "getFeed", Summary: "Read a feed with its definition and its latest source files",
			Access: readers, Handler: route.NoBody(s.get),
		}, {
			Pattern: "PUT /v1/feeds/{key}", ID: "applyFeed", Summary: "Create or change a feed",
			Access: dba, Handler: route.JSON(s.apply),
			// The body is required, but a missing body is reported as an empty definition.
			OptionalBody: true, Body: &route.Body{Content: route.Content{route.MediaJSON: wire.FeedText{}}},
		}, {
			Pattern: "DELETE /v1/feeds/{key}", ID: "removeFeed", Summary: "Remove a feed, without deleting the rows that it has loaded",
			Access: dba, Handler: route.NoBody(s.remove),
		}, {
			Pattern: "POST /v1/feeds/{key}/run", ID: "runFeed", Summary: "Request a run, which can reload a time range",
			Access: dba, Handler: route.JSON(s.run), OptionalBody: true,
		}, {
			Pattern: "POST /v1/feeds/{key}/compare", ID: "compareFeed", Summary: "List the orders that differ between a feed's query and xpd",
			Description: "The request changes nothing, and can take up to an hour. The response starts at once, and has a line break every 10 seconds until the result follows.",
			Access:      dba, Handler: route.Raw[wire.FeedComparisonRequest, wire.FeedComparison](s.compare), OptionalBody: true, Timeout: compareTimeout,
		}, {
			Pattern: "POST /v1/feeds/{key}/pause", ID: "pauseFeed", Summary: "Pause a feed",
			Access: dba, Handler: route.JSON(s.pause), OptionalBody: true,
		}, {
			Pattern: "POST /v1/feeds/{key}/resume", ID: "resumeFeed", Summary: "Resume a feed that is paused, stopped or failing",
			Access: dba, Handler: route.JSON(s.resume), OptionalBody: true,
		}, {
			Pattern: "GET /v1/feeds/{key}/rejects", ID: "listFeedRejects", Summary: "List rejected lines, up to 1,000 or about 8 MiB at a time",
			Access: readers, Handler: route.NoBody(s.listRejects),
			Params: []route.Param{route.Query[int64]("after", "The ID of the last line of the previous page.")},
		}, {
			Pattern: "POST /v1/feeds/{key}/give-back", ID: "giveBackFeedRejects", Summary: "Retry corrected lines, or all rejected lines unchanged",
			Access: dba, Handler: route.JSON(s.retryRejects), OptionalBody: true, MaxBody: maxRetryBody,
		}},
	}
}

func checkName(name string) error {
	if name == "" {
		return nil // The store handles an empty name.
	}
	return problem.WrapInvalid(feed.CheckName(name))
}

// classify returns the API problem for an error of the store, or nil if the error is not specific to feeds.
func classify(err error) *problem.Problem {
	if errors.Is(err, loader.ErrNoFeed) {
		return &problem.Problem{Kind: problem.NotFound(), Detail: loader.ErrNoFeed.Error()}
	}
	if invalid, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return &problem.Problem{Kind: problem.Invalid(), Detail: "the feed " + invalid.Reason}
	}
	return nil
}

func (s server) list(r *route.Request) (wire.FeedList, error) {
	feeds, err := s.store.List(r.Context(), "")
	return wire.FeedList{Feeds: feeds}, err
}

func (s server) get(r *route.Request) (wire.Feed, error) {
	return s.store.Get(r.Context(), r.Param("key"))
}

// finishChange returns err if the change failed, and the feed's status otherwise.
func (s server) finishChange(r *route.Request, err error) (wire.Feed, error) {
	if err != nil {
		return wire.Feed{}, err
	}
	return s.get(r)
}

func (s server) apply(r *route.Request, in wire.FeedText) (wire.Feed, error) {
	f, err := feed.Parse(in.Text)
	if err == nil {
		_, err = convert.Compile(f)
	}
	if err == nil && f.Name != r.Param("key") {
		err = f.Wrong("name", "is %q, but the request path names the feed %q: use the same name in both", f.Name, r.Param("key"))
	}
	if err != nil {
		return wire.Feed{}, problem.WrapInvalid(err)
	}
	return s.finishChange(r, s.store.Apply(r.Context(), f))
}

func (s server) remove(r *route.Request) (route.None, error) {
	return route.None{}, s.store.Remove(r.Context(), r.Param("key"))
}

func (s server) run(r *route.Request, in wire.FeedRange) (wire.Feed, error) {
	return s.finishChange(r, s.store.Run(r.Context(), r.Param("key"), in))
}

func (s server) pause(r *route.Request, _ struct{}) (wire.Feed, error) {
	return s.finishChange(r, s.store.Pause(r.Context(), r.Param("key")))
}

func (s server) resume(r *route.Request, in wire.FeedResumption) (wire.Feed, error) {
	return s.finishChange(r, s.store.Resume(r.Context(), r.Param("key"), in))
}

func (s server) listRejects(r *route.Request) (wire.FeedRejects, error) {
	after, err := strconv.ParseInt(cmp.Or(r.URL.Query().Get("after"), "0"), 10, 64)
	if err != nil {
		return wire.FeedRejects{}, problem.WrapInvalid(errors.New("after: must be the ID of a rejected line"))
	}
	rejects, err := s.store.Rejects(r.Context(), r.Param("key"), after)
	return wire.FeedRejects{Rejects: rejects}, err
}

// retryRejects queues rejected lines for a retry (Store.GiveBack), and returns their number (Taken) with the feed's status.
func (s server) retryRejects(r *route.Request, in wire.FeedRejects) (wire.FeedGiven, error) {
	if len(in.Rejects) > wire.MaxGivenBack {
		return wire.FeedGiven{}, problem.WrapInvalid(errors.New("rejects: must contain at most " + strconv.Itoa(wire.MaxGivenBack) + " lines per request"))
	}
	queued, err := s.store.GiveBack(r.Context(), r.Param("key"), in.Rejects)
	status, err := s.finishChange(r, err)
	return wire.FeedGiven{Taken: queued, Feed: status}, err
}
