package httpapi

import (
	"context"
	"net/http"
	"strings"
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

// queuingAliaser is an Aliaser that can store a merge durably, and deliver the merge later. A zero time means now.
type queuingAliaser interface {
	QueueAlias(ctx context.Context, from, to experiment.Unit, at time.Time) error
}

// respondAsync is the preference (RFC 7240) of a request that does not wait for its merge.
const respondAsync = "respond-async"

func listAliasRoutes(aliases Aliaser) []route.Route {
	s := &aliasServer{aliases}
	return withDeadline(defaultTimeout, []route.Route{{
		Pattern: "POST /v1/aliases", ID: "alias", Summary: "Merge two IDs of one user at sign-in",
		Access: route.Roles(access.RoleAssign), Handler: route.Decoding[wire.Alias](s.alias),
		Params: []route.Param{route.Header[string]("Prefer",
			"With `respond-async`, an edge adds the merge to its spool and responds with status 202. A node ignores the header.")},
		Responses: map[int]route.Response{http.StatusAccepted: {Description: "An edge has queued the merge."}},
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
	var at time.Time
	var err error
	if req.At != nil {
		at, err = experiment.ParseTime("merged_at", *req.At)
	}
	if err == nil {
		err = s.merge(r, units[0], units[1], at)
	}
	if err != nil {
		return wire.Alias{}, err
	}
	return wire.Alias{From: req.From.echo(), To: req.To.echo()}, nil
}

// merge stores or queues a merge. at is zero if the request has no time.
func (s *aliasServer) merge(r *route.Request, from, to experiment.Unit, at time.Time) error {
	if queue, ok := s.aliases.(queuingAliaser); ok && prefersAsync(r.Header) {
		if err := queue.QueueAlias(r.Context(), from, to, at); err != nil {
			return err
		}
		r.Status = http.StatusAccepted
		r.ResponseHeader.Set("Preference-Applied", respondAsync)
		return nil
	}
	if timed, ok := s.aliases.(timedAliaser); ok && !at.IsZero() {
		return timed.AliasAt(r.Context(), from, to, at)
	}
	return s.aliases.Alias(r.Context(), from, to)
}

func prefersAsync(h http.Header) bool {
	for preference := range strings.SplitSeq(strings.Join(h.Values("Prefer"), ","), ",") {
		if name, _, _ := strings.Cut(preference, ";"); strings.EqualFold(strings.TrimSpace(name), respondAsync) {
			return true
		}
	}
	return false
}
