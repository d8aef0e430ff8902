package httpapi

import (
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"log/slog"
	"net/http"
	"strconv"
	"strings"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/report"
	"github.com/xpd-platform/xpd/report/months"
)

//go:embed archive_openapi.json
var archiveOpenAPI []byte

const maxArchiveBody = 1 << 20

// ArchiveRoutes returns the routes by which old events leave the database and come back.
func ArchiveRoutes(a report.Archive, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	s := archiveServer{a}
	return func(r chi.Router) {
		r = r.With(guard.Require(access.RoleDBA))
		for _, route := range []struct {
			method, path string
			do           func(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error)
		}{
			{http.MethodGet, "/v1/archive", s.plan},
			{http.MethodGet, "/v1/archive/sums", s.sums},
			{http.MethodGet, "/v1/archive/events", s.events},
			{http.MethodPost, "/v1/archive/events", s.restore},
			{http.MethodPost, "/v1/archive/prepare", s.prepare},
			{http.MethodPost, "/v1/archive/remove", s.remove},
		} {
			r.Method(route.method, route.path, problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, r *http.Request) error {
				ctx, cancel := context.WithTimeout(r.Context(), timeout)
				defer cancel()
				out, err := route.do(ctx, w, r)
				if err != nil {
					return err
				}
				return problem.WriteJSON(w, http.StatusOK, out)
			}))
		}
	}
}

type archiveServer struct{ report.Archive }

func (s archiveServer) plan(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	return s.Plan(ctx, r.URL.Query().Get("before"))
}

func (s archiveServer) sums(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	part, err := partOf(r)
	if err != nil {
		return nil, err
	}
	return s.Sums(ctx, r.URL.Query().Get("before"), part)
}

func (s archiveServer) events(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	part, err := partOf(r)
	if err != nil {
		return nil, err
	}
	return s.Events(ctx, strings.Split(r.URL.Query().Get("months"), ","), part)
}

func (s archiveServer) restore(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error) {
	var in months.Rows
	if err := problem.Decode(w, r, maxArchiveBody, &in); err != nil {
		return nil, err
	}
	return s.Restore(ctx, in.Rows)
}

func (s archiveServer) prepare(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error) {
	var in months.Names
	if err := problem.Decode(w, r, maxArchiveBody, &in); err != nil {
		return nil, err
	}
	return s.Prepare(ctx, in.Months)
}

func (s archiveServer) remove(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error) {
	part, err := partOf(r)
	if err != nil {
		return nil, err
	}
	var in months.Found
	if err := problem.Decode(w, r, maxArchiveBody, &in); err != nil {
		return nil, err
	}
	return s.Remove(ctx, part, in.Months)
}

func partOf(r *http.Request) (int, error) {
	no, err := strconv.Atoi(r.URL.Query().Get("part"))
	if err != nil {
		return 0, &experiment.InvalidError{Field: "part", Reason: "must be a whole number"}
	}
	return no, nil
}

// ArchiveOpenAPI describes the routes, for the OpenAPI of experiment/httpapi.Options.
func ArchiveOpenAPI() json.RawMessage { return archiveOpenAPI }
