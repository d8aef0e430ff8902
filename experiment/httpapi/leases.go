package httpapi

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
)

// Leaser stores the leases of SDK processes that use local evaluation. A lease is a time-limited permission to assign
// units. Renew returns experiment.ErrConflict if a later renewal has already arrived. End returns
// experiment.ErrNotFound for an unknown lease. Write stores the assignments that an SDK process has made.
type Leaser interface {
	Leases(ctx context.Context) ([]experiment.Lease, error)
	Renew(ctx context.Context, id [16]byte, r experiment.Renewal) (experiment.Grant, error)
	End(ctx context.Context, id [16]byte) error
	Write(ctx context.Context, all []experiment.Decided) (experiment.Written, error)
}

// tokenWatcher is a Leaser that ends a lease when the token of its last renewal is no longer valid.
type tokenWatcher interface {
	WatchToken(id [16]byte, r experiment.Renewal, tokenValid func() bool)
}

func listLeaseRoutes(leases Leaser, guard *access.Guard, logger *slog.Logger) []route.Route {
	s := &leaseServer{leases, guard, logger}
	id := []route.Param{route.Path("id", "A UUID that the SDK process generates at startup.")}
	return withDeadline(defaultTimeout, []route.Route{{
		Pattern: "GET /v1/leases", ID: "listLeases", Summary: "List the leases of SDK processes that use local evaluation",
		Access: route.Experiments(), Handler: route.NoBody(s.list),
	}, {
		Pattern: "PUT /v1/leases/{id}", ID: "renewLease", Summary: "Acquire, renew or release an SDK lease",
		Description: "docs/internals/local-evaluation-protocol.md specifies the protocol.",
		Access:      route.Roles(access.RoleAssign), Handler: route.Decoding[experiment.Renewal](s.renew), Params: id, MaxBody: maxBatchBody,
	}, {
		Pattern: "DELETE /v1/leases/{id}", ID: "endLease", Summary: "End the lease of a dead SDK process",
		Access: route.Roles(access.RoleExperimenter), Handler: route.NoBody(s.end), Params: id,
	}, {
		Pattern: "POST /v1/decisions", ID: "writeDecisions", Summary: "Store the treatments that an SDK process assigned locally",
		Access: route.Roles(access.RoleAssign), Handler: route.JSON(s.writeDecisions), MaxBody: maxBatchBody,
	}})
}

type leaseServer struct {
	leases Leaser
	guard  *access.Guard
	log    *slog.Logger
}

func (s *leaseServer) list(r *route.Request) (wire.Leases, error) {
	leases, err := s.leases.Leases(r.Context())
	return wire.Leases{Leases: leases}, err
}

func leaseID(r *http.Request) (uuid.UUID, error) {
	id, err := uuid.Parse(chi.URLParam(r, "id"))
	if err != nil {
		return id, invalid("id", "must be a UUID")
	}
	return id, nil
}

func (s *leaseServer) renew(r *route.Request) (experiment.Grant, error) {
	id, err := leaseID(r.Request)
	if err != nil {
		return experiment.Grant{}, err
	}
	var req experiment.Renewal
	if err := r.Decode(&req); err != nil {
		return experiment.Grant{}, err
	}
	if err := req.Validate(); err != nil {
		return experiment.Grant{}, err
	}
	grant, err := s.leases.Renew(r.Context(), id, req)
	if errors.Is(err, experiment.ErrConflict) {
		return experiment.Grant{}, &problem.Problem{Kind: problem.StaleETag(), Detail: "a later renewal of this lease has already arrived", Field: "no"}
	}
	if err != nil {
		return experiment.Grant{}, err
	}
	if watcher, ok := s.leases.(tokenWatcher); ok {
		watcher.WatchToken(id, req, s.guard.Revalidator(r.Request, access.RoleAssign))
	}
	if req.Form < jsonValuesForm {
		grant = quoteJSONValues(grant)
	}
	return grant, nil
}

func (s *leaseServer) end(r *route.Request) (route.None, error) {
	id, err := leaseID(r.Request)
	if err != nil {
		return route.None{}, err
	}
	if err := s.leases.End(r.Context(), id); err != nil {
		return route.None{}, err
	}
	s.log.WarnContext(r.Context(), "SDK lease ended manually", "lease", id)
	return route.None{}, nil
}

// decisionsRequest is a batch of local decisions.
//
//openapi:closed
type decisionsRequest struct {
	Decisions []leaseDecision `json:"decisions" jsonschema:"minItems=1,maxItems=1000"`
}

// leaseDecision lists the treatments that an SDK process assigned to one unit.
//
//openapi:name LeaseDecision
//openapi:closed
type leaseDecision struct {
	Unit       unitInput          `json:"unit"`
	At         string             `json:"at" jsonschema:"format=date-time"`
	Treatments []experiment.Given `json:"treatments"`
}

// writeDecisions stores the valid decisions and reports the others as rejected.
func (s *leaseServer) writeDecisions(r *route.Request, req decisionsRequest) (experiment.Written, error) {
	if n := len(req.Decisions); n == 0 || n > maxRequests {
		return experiment.Written{}, invalid("decisions", "must have 1 to %d entries, but has %d", maxRequests, n)
	}
	var decisions []experiment.Decided
	var rejected []string
	for _, d := range req.Decisions {
		unit, err := d.Unit.toUnit()
		var at time.Time
		if err == nil {
			at, err = experiment.ParseTime("at", d.At)
		}
		if err == nil && at.Year() < 1970 {
			err = invalid("at", "is before 1970")
		}
		if err == nil {
			decisions = append(decisions, experiment.Decided{Unit: unit, At: at, Treatments: d.Treatments})
			continue
		}
		for range d.Treatments {
			rejected = append(rejected, err.Error())
		}
	}
	written, err := s.leases.Write(r.Context(), decisions)
	if err != nil {
		return experiment.Written{}, err
	}
	if written.Conflicts > 0 {
		s.log.WarnContext(r.Context(), "locally evaluated assignments conflict with stored assignments; reports exclude the affected units",
			"conflicts", written.Conflicts)
	}
	written.Rejected = append(rejected, written.Rejected...)
	return written, nil
}
