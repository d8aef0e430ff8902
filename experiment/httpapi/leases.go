package httpapi

import (
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

//go:embed leases_openapi.json
var leasesOpenAPI []byte

// Leaser keeps the leases of processes that decide by themselves. Renew returns
// experiment.ErrConflict for a renewal that was overtaken, End experiment.ErrNotFound.
type Leaser interface {
	Leases(ctx context.Context) ([]experiment.Lease, error)
	Renew(ctx context.Context, id [16]byte, r experiment.Renewal) (experiment.Grant, error)
	End(ctx context.Context, id [16]byte) error
	Write(ctx context.Context, all []experiment.Decided) (experiment.Written, error)
}

// LeaseRoutes returns the routes of shops that decide in their own process, for Options.Extra.
func LeaseRoutes(leases Leaser, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	s := &leaseServer{leases, logger}
	return func(r chi.Router) {
		r.Use(deadline(defaultTimeout))
		r.With(guard.Experiments).Get("/v1/leases", problem.Handle(logger, Classify, s.list))
		r.With(guard.Require(access.RoleAssign)).Put("/v1/leases/{id}", problem.Handle(logger, Classify, s.renew))
		r.With(guard.Require(access.RoleExperimenter)).Delete("/v1/leases/{id}", problem.Handle(logger, Classify, s.end))
		r.With(guard.Require(access.RoleAssign)).Post("/v1/decisions", problem.Handle(logger, Classify, s.write))
	}
}

// LeaseOpenAPI describes the routes of LeaseRoutes, for Options.OpenAPI.
func LeaseOpenAPI() json.RawMessage { return leasesOpenAPI }

type leaseServer struct {
	leases Leaser
	log    *slog.Logger
}

func (s *leaseServer) list(w http.ResponseWriter, r *http.Request) error {
	all, err := s.leases.Leases(r.Context())
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, map[string]any{"leases": all})
}

func leaseID(r *http.Request) (uuid.UUID, error) {
	id, err := uuid.Parse(chi.URLParam(r, "id"))
	if err != nil {
		return id, invalid("id", "must be a UUID")
	}
	return id, nil
}

func (s *leaseServer) renew(w http.ResponseWriter, r *http.Request) error {
	id, err := leaseID(r)
	if err != nil {
		return err
	}
	var req experiment.Renewal
	if err := problem.Decode(w, r, maxBatchBody, &req); err != nil {
		return err
	}
	if err := req.Validate(); err != nil {
		return err
	}
	grant, err := s.leases.Renew(r.Context(), id, req)
	if errors.Is(err, experiment.ErrConflict) {
		return kindStaleETag.problem("a later renewal has overtaken this one", "no")
	}
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, grant)
}

func (s *leaseServer) end(w http.ResponseWriter, r *http.Request) error {
	id, err := leaseID(r)
	if err != nil {
		return err
	}
	if err := s.leases.End(r.Context(), id); err != nil {
		return err
	}
	s.log.WarnContext(r.Context(), "a lease was ended by hand", "lease", id)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

type decisionsRequest struct {
	Decisions []struct {
		Unit       unitJSON           `json:"unit"`
		At         string             `json:"at"`
		Treatments []experiment.Given `json:"treatments"`
	} `json:"decisions"`
}

// write leaves out what is wrong, and stores the rest.
func (s *leaseServer) write(w http.ResponseWriter, r *http.Request) error {
	var req decisionsRequest
	if err := problem.Decode(w, r, maxBatchBody, &req); err != nil {
		return err
	}
	if n := len(req.Decisions); n == 0 || n > maxRequests {
		return invalid("decisions", "must be 1 to %d", maxRequests)
	}
	var all []experiment.Decided
	var rejected []string
	for _, d := range req.Decisions {
		unit, err := d.Unit.domain()
		var at time.Time
		if err == nil {
			at, err = experiment.ParseTime("at", d.At)
		}
		if err == nil && at.Year() < 1970 {
			err = invalid("at", "is before 1970")
		}
		if err == nil {
			all = append(all, experiment.Decided{Unit: unit, At: at, Treatments: d.Treatments})
			continue
		}
		for range d.Treatments {
			rejected = append(rejected, err.Error())
		}
	}
	written, err := s.leases.Write(r.Context(), all)
	if err != nil {
		return err
	}
	if written.Conflicts > 0 {
		s.log.WarnContext(r.Context(), "decisions of a shop came after others: reports leave their units out", "conflicts", written.Conflicts)
	}
	written.Rejected = append(rejected, written.Rejected...)
	return problem.WriteJSON(w, http.StatusOK, written)
}
