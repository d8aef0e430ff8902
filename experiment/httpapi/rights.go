package httpapi

import (
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

//go:embed rights_openapi.json
var rightsOpenAPI []byte

// RightsOpenAPI describes the routes of RightsRoutes, for Options.OpenAPI.
func RightsOpenAPI() json.RawMessage { return rightsOpenAPI }

// Reviews keeps the agreements of second persons. Who asks is the principal of the context.
type Reviews interface {
	Review(ctx context.Context, key string) (experiment.Review, error)
	Agree(ctx context.Context, key string, version int64) (experiment.Review, error)
	Withdraw(ctx context.Context, key string) (experiment.Review, error)
}

// Links keeps links to results. Find returns experiment.ErrNotFound also for one that has ended.
type Links interface {
	Share(ctx context.Context, l experiment.Link) (experiment.Link, error)
	Links(ctx context.Context, key string) ([]experiment.Link, error)
	Find(ctx context.Context, secret string) (experiment.Link, error)
	End(ctx context.Context, key, id string) error
}

const (
	sharedPath      = "/console/shared?link="
	defaultLinkLife = 7 * 24 * time.Hour
	maxLinkFor      = 200
)

type rightsServer struct {
	reviews Reviews
	links   Links
	now     func() time.Time
}

// RightsRoutes returns the routes of agreements and of links to results, for Options.Extra.
func RightsRoutes(reviews Reviews, links Links, guard *access.Guard, now func() time.Time, logger *slog.Logger) func(chi.Router) {
	s := rightsServer{reviews, links, now}
	handle := func(h func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
		return problem.Handle(logger, Classify, h)
	}
	// answer serves a route below an experiment.
	answer := func(status int, do func(w http.ResponseWriter, r *http.Request, key string) (any, error)) http.HandlerFunc {
		return handle(func(w http.ResponseWriter, r *http.Request) error {
			key, err := KeyParam(r)
			if err != nil {
				return err
			}
			out, err := do(w, r, key)
			switch {
			case err != nil:
				return err
			case status == http.StatusNoContent:
				w.WriteHeader(status)
				return nil
			}
			return problem.WriteJSON(w, status, out)
		})
	}
	return func(r chi.Router) {
		r.Use(deadline(defaultTimeout))
		r.With(guard.Require(access.RoleExperimenter, access.RoleViewer)).Post("/v1/links/find", handle(s.find))
		r = r.With(guard.Experiments, noted(handle))
		r.Get("/v1/experiments/{key}/agreement", answer(http.StatusOK, s.review))
		r.Put("/v1/experiments/{key}/agreement", answer(http.StatusOK, s.agree))
		r.Delete("/v1/experiments/{key}/agreement", answer(http.StatusOK, s.withdraw))
		r.Get("/v1/experiments/{key}/links", answer(http.StatusOK, s.list))
		r.Post("/v1/experiments/{key}/links", answer(http.StatusCreated, s.share))
		r.Delete("/v1/experiments/{key}/links/{id}", answer(http.StatusNoContent, s.end))
	}
}

func (s rightsServer) review(_ http.ResponseWriter, r *http.Request, key string) (any, error) {
	return s.reviews.Review(r.Context(), key)
}

func (s rightsServer) agree(_ http.ResponseWriter, r *http.Request, key string) (any, error) {
	version, err := ifMatch(r)
	if err != nil {
		return nil, err
	}
	if version == 0 {
		return nil, kindIfMatchMissing.problem("send the ETag of the version that you have read and agree to", "")
	}
	return s.reviews.Agree(r.Context(), key, version)
}

func (s rightsServer) withdraw(_ http.ResponseWriter, r *http.Request, key string) (any, error) {
	return s.reviews.Withdraw(r.Context(), key)
}

func (s rightsServer) list(_ http.ResponseWriter, r *http.Request, key string) (any, error) {
	all, err := s.links.Links(r.Context(), key)
	return map[string][]experiment.Link{"links": all}, err
}

type linkRequest struct {
	Run       int       `json:"run"`
	For       string    `json:"for"`
	ExpiresAt time.Time `json:"expires_at"`
}

func (s rightsServer) share(w http.ResponseWriter, r *http.Request, key string) (any, error) {
	var in linkRequest
	if r.ContentLength != 0 {
		if err := problem.Decode(w, r, maxBody, &in); err != nil {
			return nil, err
		}
	}
	now := s.now()
	if in.ExpiresAt.IsZero() {
		in.ExpiresAt = now.Add(defaultLinkLife)
	}
	switch {
	case !in.ExpiresAt.After(now) || in.ExpiresAt.After(now.Add(experiment.MaxLinkLife+maxAhead)):
		return nil, invalid("expires_at", "must be within the next %d days", experiment.MaxLinkLife/(24*time.Hour))
	case len(in.For) > maxLinkFor || strings.ContainsFunc(in.For, unicode.IsControl):
		return nil, invalid("for", "must be one line of at most %d bytes", maxLinkFor)
	}
	by, _ := access.PrincipalOf(r.Context())
	l, err := s.links.Share(r.Context(), experiment.Link{
		Experiment: key, Run: in.Run, For: strings.TrimSpace(in.For), By: by.Name, ExpiresAt: in.ExpiresAt.UTC().Truncate(time.Second),
	})
	l.Path = sharedPath + l.Secret
	w.Header().Set("Cache-Control", "no-store")
	return l, err
}

func (s rightsServer) end(_ http.ResponseWriter, r *http.Request, key string) (any, error) {
	id := chi.URLParam(r, "id")
	if strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' }) { // PostgreSQL could not compare it
		return nil, experiment.ErrNotFound
	}
	return struct{}{}, s.links.End(r.Context(), key, id)
}

// find takes the secret in a body, which no log has.
func (s rightsServer) find(w http.ResponseWriter, r *http.Request) error {
	var in struct {
		Secret string `json:"secret"`
	}
	if err := problem.Decode(w, r, maxBody, &in); err != nil {
		return err
	}
	l, err := s.links.Find(r.Context(), in.Secret)
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, l)
}
