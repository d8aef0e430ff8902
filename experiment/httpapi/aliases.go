package httpapi

import (
	"context"
	_ "embed" // for the fragment of OpenAPI
	"encoding/json"
	"log/slog"
	"net/http"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/problem"
)

//go:embed aliases_openapi.json
var aliasesOpenAPI []byte

// Aliaser makes two ids one person's. It returns experiment.ErrOtherPerson or
// experiment.ErrTooManyIDs where they have to stay two, and nil as often as it is asked again.
type Aliaser interface {
	Alias(ctx context.Context, from, to experiment.Unit) error
}

// AliasRoutes returns the route by which a shop tells who signed in, for Options.Extra.
func AliasRoutes(aliases Aliaser, guard *access.Guard, logger *slog.Logger) func(chi.Router) {
	s := &aliasServer{aliases}
	return func(r chi.Router) {
		r.With(deadline(defaultTimeout), guard.Require(access.RoleAssign)).
			Post("/v1/aliases", problem.Handle(logger, Classify, s.alias))
	}
}

// AliasOpenAPI describes the route of AliasRoutes, for Options.OpenAPI.
func AliasOpenAPI() json.RawMessage { return aliasesOpenAPI }

type aliasServer struct{ aliases Aliaser }

type aliasJSON struct {
	From unitJSON `json:"from"` // the anonymous id
	To   unitJSON `json:"to"`   // the id after signing in
}

func (s *aliasServer) alias(w http.ResponseWriter, r *http.Request) error {
	var req aliasJSON
	if err := problem.Decode(w, r, maxBody, &req); err != nil {
		return err
	}
	var units [2]experiment.Unit
	for i, side := range []struct {
		field string
		raw   unitJSON
	}{{"from", req.From}, {"to", req.To}} {
		u, err := side.raw.domain()
		if err != nil {
			return inList(side.field, err)
		}
		units[i] = u
	}
	if err := experiment.CheckJoin(units[0], units[1]); err != nil {
		return err
	}
	if err := s.aliases.Alias(r.Context(), units[0], units[1]); err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, req)
}
