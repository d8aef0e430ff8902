// Package httpapi serves how the feeds stand, and changes them.
//
// Its names are for xpd's own use and may change: see docs/compatibility.md.
package httpapi

import (
	"cmp"
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/experiment"
	experimentapi "github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/feed"
	"github.com/xpd-platform/xpd/feed/convert"
	"github.com/xpd-platform/xpd/feed/loader"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

//go:embed openapi.json
var openAPI []byte

// OpenAPI describes the routes.
func OpenAPI() json.RawMessage { return openAPI }

const (
	maxBody   = 8 * feed.MaxBytes
	maxMended = 32 << 20
	timeout   = 25 * time.Second
)

type server struct {
	store loader.Store
	log   *slog.Logger
}

// Routes returns a function that adds them to a router.
func Routes(store loader.Store, guard *access.Guard, log *slog.Logger) func(chi.Router) {
	s := server{store, log}
	return func(r chi.Router) {
		read := r.With(guard.Require(access.RoleDBA, access.RoleExperimenter))
		read.Get("/v1/feeds", s.handle(s.list))
		read.Get("/v1/feeds/{key}", s.handle(s.get))
		read.Get("/v1/feeds/{key}/rejects", s.handle(s.rejects))
		r = r.With(guard.Require(access.RoleDBA))
		r.Put("/v1/feeds/{key}", s.handle(s.apply))
		r.Delete("/v1/feeds/{key}", s.handle(func(q request) (any, error) { return nil, store.Remove(q.Context(), q.name) }))
		r.Post("/v1/feeds/{key}/run", s.handle(change(s, store.Run)))
		r.Post("/v1/feeds/{key}/resume", s.handle(change(s, store.Resume)))
		r.Post("/v1/feeds/{key}/pause", s.handle(change(s, func(ctx context.Context, name string, _ struct{}) error { return store.Pause(ctx, name) })))
		r.Post("/v1/feeds/{key}/give-back", s.handle(s.giveBack))
	}
}

type request struct {
	*http.Request

	w    http.ResponseWriter
	name string
}

// decode takes no body for an empty one.
func (q request) decode(limit int64, v any) error {
	if q.ContentLength == 0 {
		return nil
	}
	return problem.Decode(q.w, q.Request, limit, v)
}

func (s server) handle(do func(request) (any, error)) http.HandlerFunc {
	return problem.Handle(s.log, classify, func(w http.ResponseWriter, r *http.Request) error {
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		name := chi.URLParam(r, "key")
		if err := feed.CheckName(name); err != nil && name != "" {
			return invalid(err)
		}
		answer, err := do(request{r.WithContext(ctx), w, name})
		if err != nil {
			return err
		}
		if r.Method != http.MethodGet {
			who, _ := access.PrincipalOf(ctx)
			s.log.InfoContext(ctx, "a feed was changed", "feed", name, "how", problem.Route(r), "by", who.Name)
		}
		if answer == nil {
			w.WriteHeader(http.StatusNoContent)
			return nil
		}
		return problem.WriteJSON(w, http.StatusOK, answer)
	})
}

func invalid(err error) error { return &problem.Problem{Kind: problem.Invalid(), Detail: err.Error()} }

func classify(err error) *problem.Problem {
	if errors.Is(err, loader.ErrNoFeed) {
		return &problem.Problem{Kind: experimentapi.Classify(experiment.ErrNotFound).Kind, Detail: loader.ErrNoFeed.Error()}
	}
	if refusal, ok := errors.AsType[*experiment.InvalidError](err); ok {
		return &problem.Problem{Kind: problem.Invalid(), Detail: "the feed " + refusal.Reason}
	}
	return experimentapi.Classify(err)
}

func (s server) list(q request) (any, error) {
	all, err := s.store.List(q.Context(), "")
	return client.FeedList{Feeds: all}, err
}

func (s server) get(q request) (any, error) { return s.store.Get(q.Context(), q.name) }

func change[In any](s server, do func(ctx context.Context, name string, in In) error) func(request) (any, error) {
	return func(q request) (any, error) {
		var in In
		if err := q.decode(maxBody, &in); err != nil {
			return nil, err
		}
		if err := do(q.Context(), q.name, in); err != nil {
			return nil, err
		}
		return s.get(q)
	}
}

func (s server) apply(q request) (any, error) {
	return change(s, func(ctx context.Context, name string, in client.FeedText) error {
		f, err := feed.Parse(in.Text)
		if err == nil {
			_, err = convert.Compile(f)
		}
		if err == nil && f.Name != name {
			err = f.Wrong("name", "the path has another")
		}
		if err != nil {
			return invalid(err)
		}
		return s.store.Apply(ctx, f)
	})(q)
}

func (s server) rejects(q request) (any, error) {
	after, err := strconv.ParseInt(cmp.Or(q.URL.Query().Get("after"), "0"), 10, 64)
	if err != nil {
		return nil, invalid(errors.New("after: want the id of a reject"))
	}
	all, err := s.store.Rejects(q.Context(), q.name, after)
	return client.FeedRejects{Rejects: all}, err
}

func (s server) giveBack(q request) (any, error) {
	var in client.FeedRejects
	if err := q.decode(maxMended, &in); err != nil {
		return nil, err
	}
	if len(in.Rejects) > client.MaxGivenBack {
		return nil, invalid(errors.New("rejects: want at most " + strconv.Itoa(client.MaxGivenBack) + " at once"))
	}
	taken, err := s.store.GiveBack(q.Context(), q.name, in.Rejects)
	if err != nil {
		return nil, err
	}
	now, err := s.store.Get(q.Context(), q.name)
	return client.FeedGiven{Taken: taken, Feed: now}, err
}
