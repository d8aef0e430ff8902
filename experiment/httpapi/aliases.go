package httpapi

import (
	"context"
	"time"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// Aliaser merges two IDs into one identity. Alias is idempotent. It returns experiment.ErrOtherPerson if an ID already
// belongs to another identity, and experiment.ErrTooManyIDs if the identity would have too many IDs.
type Aliaser interface {
	Alias(ctx context.Context, from, to experiment.Unit) error
}

// timedAliaser is an Aliaser that ignores a merge from before the erasure of either ID.
type timedAliaser interface {
	AliasAt(ctx context.Context, from, to experiment.Unit, at time.Time) error
}

func listAliasRoutes(aliases Aliaser) []route.Route {
	s := &aliasServer{aliases}
	return withDeadline(defaultTimeout, []route.Route{{
		Pattern: "POST /v1/aliases", ID: "alias", Summary: "Merge two IDs of one user at sign-in",
		Access: route.Roles(access.RoleAssign), Handler: route.Decoding[wire.Alias](s.alias),
	}})
}

type aliasServer struct{ aliases Aliaser }

// aliasInput is a request to merge the ID From into the identity of To. The API documents it as wire.Alias.
type aliasInput struct {
	From unitInput `json:"from"`
	To   unitInput `json:"to"`
	At   *string   `json:"merged_at"` // the default is now
}

func (s *aliasServer) alias(r *route.Request) (wire.Alias, error) {
	var req aliasInput
	if err := r.Decode(&req); err != nil {
		return wire.Alias{}, err
	}
	var units [2]experiment.Unit
	for i, side := range []struct {
		field string
		raw   unitInput
	}{{"from", req.From}, {"to", req.To}} {
		u, err := side.raw.toUnit()
		if err != nil {
			return wire.Alias{}, renameUnitField(side.field, err)
		}
		units[i] = u
	}
	if err := experiment.CheckJoin(units[0], units[1]); err != nil {
		return wire.Alias{}, err
	}
	if err := s.merge(r.Context(), units[0], units[1], req.At); err != nil {
		return wire.Alias{}, err
	}
	return wire.Alias{From: req.From.echo(), To: req.To.echo()}, nil
}

func (s *aliasServer) merge(ctx context.Context, from, to experiment.Unit, mergedAt *string) error {
	timed, ok := s.aliases.(timedAliaser)
	if !ok || mergedAt == nil {
		return s.aliases.Alias(ctx, from, to)
	}
	at, err := experiment.ParseTime("merged_at", *mergedAt)
	if err != nil {
		return err
	}
	return timed.AliasAt(ctx, from, to, at)
}
