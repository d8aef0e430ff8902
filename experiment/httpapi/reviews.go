package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"time"
	"unicode"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/route"
)

// Reviews stores approvals of experiments. Review returns the approval status, Agree approves a version, and Withdraw
// withdraws an approval. The approver is the principal of the context.
type Reviews interface {
	Review(ctx context.Context, key string) (experiment.Review, error)
	Agree(ctx context.Context, key string, version int64) (experiment.Review, error)
	Withdraw(ctx context.Context, key string) (experiment.Review, error)
}

// Links stores share links, which show an experiment's result without a sign-in. Share creates a link, Links lists the links
// of the experiment key, and End revokes a link. Find returns experiment.ErrNotFound for an unknown, expired or revoked link.
type Links interface {
	Share(ctx context.Context, l experiment.Link) (experiment.Link, error)
	Links(ctx context.Context, key string) ([]experiment.Link, error)
	Find(ctx context.Context, secret string) (experiment.Link, error)
	End(ctx context.Context, key, id string) error
}

const (
	sharedPath       = "/console/shared?link=" // the path of a share link, without its secret
	defaultLinkTTL   = 7 * 24 * time.Hour
	maxLinkNoteBytes = 200 // the maximum length, in bytes, of the note that says whom a link is for
)

type reviewServer struct {
	reviews Reviews
	links   Links
	now     func() time.Time
}

func listReviewRoutes(reviews Reviews, links Links, now func() time.Time, logger *slog.Logger) []route.Route {
	s := reviewServer{reviews, links, now}
	rows := withNote(logger, []route.Route{{
		Pattern: "GET /v1/experiments/{key}/agreement", ID: "getReview", Summary: "Get the approval status of an experiment",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.getReview)),
	}, {
		Pattern: "PUT /v1/experiments/{key}/agreement", ID: "agree", Summary: "Approve the current version of an experiment",
		Description: "The author of the version cannot approve it. Someone other than the approver then starts the experiment.",
		Access:      route.Experiments(), Handler: route.NoBody(withKey(s.approve)), Params: []route.Param{requiredIfMatchParam(), reasonParam()},
	}, {
		Pattern: "DELETE /v1/experiments/{key}/agreement", ID: "withdrawAgreement", Summary: "Withdraw your approval of the current version",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.withdrawApproval)),
	}, {
		Pattern: "GET /v1/experiments/{key}/links", ID: "listResultLinks", Summary: "List the active share links of an experiment",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.listLinks)),
	}, {
		Pattern: "POST /v1/experiments/{key}/links", ID: "shareResult", Summary: "Create a share link, which shows the result of a run without a token",
		Description: "Repeating the request creates another link.",
		Access:      route.Experiments(), Handler: route.Decoding[wire.ResultLinkRequest](withKey(s.createLink)), OptionalBody: true, Status: http.StatusCreated,
	}, {
		Pattern: "DELETE /v1/experiments/{key}/links/{id}", ID: "endResultLink", Summary: "Revoke a share link",
		Access: route.Experiments(), Handler: route.NoBody(withKey(s.revokeLink)), Params: []route.Param{route.Path("id", "The ID of the link.")},
	}})
	return withDeadline(defaultTimeout, append(rows, route.Route{
		Pattern: "POST /v1/links/find", ID: "findResultLink", Summary: "Find a share link by its secret",
		Access: route.Roles(access.RoleExperimenter, access.RoleViewer), Handler: route.JSON(s.findLink),
	}))
}

func (s reviewServer) getReview(r *route.Request, key string) (experiment.Review, error) {
	return s.reviews.Review(r.Context(), key)
}

func (s reviewServer) approve(r *route.Request, key string) (experiment.Review, error) {
	version, err := parseIfMatch(r.Request)
	if err != nil {
		return experiment.Review{}, err
	}
	if version == 0 {
		return experiment.Review{}, kindIfMatchMissing.problem("set If-Match to the ETag of the version that you have reviewed and want to approve")
	}
	return s.reviews.Agree(r.Context(), key, version)
}

func (s reviewServer) withdrawApproval(r *route.Request, key string) (experiment.Review, error) {
	return s.reviews.Withdraw(r.Context(), key)
}

func (s reviewServer) listLinks(r *route.Request, key string) (wire.ResultLinks, error) {
	links, err := s.links.Links(r.Context(), key)
	return wire.ResultLinks{Links: links}, err
}

func (s reviewServer) createLink(r *route.Request, key string) (experiment.Link, error) {
	var in wire.ResultLinkRequest
	if r.ContentLength != 0 {
		if err := r.Decode(&in); err != nil {
			return experiment.Link{}, err
		}
	}
	now := s.now()
	if in.ExpiresAt.IsZero() {
		in.ExpiresAt = now.Add(defaultLinkTTL)
	}
	switch {
	case !in.ExpiresAt.After(now) || in.ExpiresAt.After(now.Add(experiment.MaxLinkLife+maxClockSkew)):
		return experiment.Link{}, invalid("expires_at", "must be within the next %d days", experiment.MaxLinkLife/(24*time.Hour))
	case len(in.For) > maxLinkNoteBytes || strings.ContainsFunc(in.For, unicode.IsControl):
		return experiment.Link{}, invalid("for", "must be one line of at most %d bytes", maxLinkNoteBytes)
	}
	author, _ := access.PrincipalOf(r.Context())
	l, err := s.links.Share(r.Context(), experiment.Link{
		Experiment: key, Run: in.Run, For: strings.TrimSpace(in.For), By: author.Name, ExpiresAt: in.ExpiresAt.UTC().Truncate(time.Second),
	})
	l.Path = sharedPath + l.Secret
	r.ResponseHeader.Set("Cache-Control", "no-store")
	return l, err
}

func (s reviewServer) revokeLink(r *route.Request, key string) (route.None, error) {
	id := r.Param("id")
	if strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r > '~' }) { // PostgreSQL could reject such an ID.
		return route.None{}, experiment.ErrNotFound
	}
	return route.None{}, s.links.End(r.Context(), key, id)
}

func (s reviewServer) findLink(r *route.Request, in wire.LinkSecret) (experiment.Link, error) {
	return s.links.Find(r.Context(), in.Secret)
}
