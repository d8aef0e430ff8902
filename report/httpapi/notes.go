package httpapi

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/report/content"
)

// annotator is a Reporter that keeps what people write about experiments.
type annotator interface {
	Notes(ctx context.Context, experimentKey string) (content.Notes, error)
	PutNote(ctx context.Context, experimentKey string, n content.Note) (content.Note, error)
	DeleteNote(ctx context.Context, experimentKey, id string) error
}

// summariser is a Reporter that tells of reports in short.
type summariser interface {
	Preview(ctx context.Context, experimentKey string, s content.Settings) (content.Preview, error)
	Gist(ctx context.Context, experimentKey string) (content.Gist, error)
	Gists(ctx context.Context) (content.Gists, error)
}

// ofExperiment answers with what do returns for the experiment of the path; nil is no content.
func ofExperiment(logger *slog.Logger, do func(ctx context.Context, key string, w http.ResponseWriter, req *http.Request) (any, error)) http.HandlerFunc {
	return problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
		key, err := httpapi.KeyParam(req)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(req.Context(), timeout)
		defer cancel()
		out, err := do(ctx, key, w, req)
		switch {
		case err != nil:
			return err
		case out == nil:
			w.WriteHeader(http.StatusNoContent)
			return nil
		}
		return problem.WriteJSON(w, http.StatusOK, out)
	})
}

func noteRoutes(r chi.Router, a annotator, guard *access.Guard, logger *slog.Logger) {
	r = r.With(guard.Experiments)
	r.Get("/v1/experiments/{key}/notes", ofExperiment(logger, func(ctx context.Context, key string, _ http.ResponseWriter, _ *http.Request) (any, error) {
		return a.Notes(ctx, key)
	}))
	r.Put("/v1/experiments/{key}/notes/{note}", ofExperiment(logger, func(ctx context.Context, key string, w http.ResponseWriter, req *http.Request) (any, error) {
		var n content.Note
		if err := problem.Decode(w, req, maxQuestion, &n); err != nil {
			return nil, err
		}
		who, _ := access.PrincipalOf(ctx) // without tokens nobody has a name
		n.ID, n.Author = chi.URLParam(req, "note"), who.Name
		return a.PutNote(ctx, key, n)
	}))
	r.Delete("/v1/experiments/{key}/notes/{note}", ofExperiment(logger, func(ctx context.Context, key string, _ http.ResponseWriter, req *http.Request) (any, error) {
		return nil, a.DeleteNote(ctx, key, chi.URLParam(req, "note"))
	}))
}

func summaryRoutes(r chi.Router, s summariser, guard *access.Guard, logger *slog.Logger) {
	r = r.With(guard.Experiments)
	r.Get("/v1/experiments/{key}/report/preview", ofExperiment(logger, func(ctx context.Context, key string, _ http.ResponseWriter, req *http.Request) (any, error) {
		settings, err := content.ParseSettings(req.URL.Query())
		if err != nil {
			return nil, err
		}
		return s.Preview(ctx, key, settings)
	}))
	r.Get("/v1/experiments/{key}/report/gist", ofExperiment(logger, func(ctx context.Context, key string, _ http.ResponseWriter, _ *http.Request) (any, error) {
		return s.Gist(ctx, key)
	}))
	r.Get("/v1/gists", problem.Handle(logger, httpapi.Classify, func(w http.ResponseWriter, req *http.Request) error {
		ctx, cancel := context.WithTimeout(req.Context(), timeout)
		defer cancel()
		all, err := s.Gists(ctx)
		if err != nil {
			return err
		}
		return problem.WriteJSON(w, http.StatusOK, all)
	}))
}

// routesAround adds those of notes and of reports in short, if reporter has them.
func routesAround(r chi.Router, reporter Reporter, guard *access.Guard, logger *slog.Logger) {
	if a, ok := reporter.(annotator); ok {
		noteRoutes(r, a, guard, logger)
	}
	if s, ok := reporter.(summariser); ok {
		summaryRoutes(r, s, guard, logger)
	}
}
