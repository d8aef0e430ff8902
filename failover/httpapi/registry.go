package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/internal/route"
	"github.com/xpd-platform/xpd/pgcluster"
)

// registry serves the admin routes of the registry of tokens and console users. The routes work without PostgreSQL.
// Other packages call the registry a Roster, and a token or a user in the registry a Holder.
type registry struct{ s *server }

// editorFor returns the editor with which the caller reads and changes the registry, limited to the caller's roles.
func (x registry) editorFor(ctx context.Context) (access.Admin, error) {
	admin, _ := access.PrincipalOf(ctx)
	return x.s.Guard.AdminFor(admin)
}

func (x registry) list(r *route.Request) (pgcluster.Holders, error) {
	editor, err := x.editorFor(r.Context())
	if err != nil {
		return pgcluster.Holders{}, err
	}
	return editor.List(), nil
}

func registryOf(st failover.State) pgcluster.Roster {
	if st.Roster == nil {
		return pgcluster.Roster{}
	}
	return *st.Roster
}

// change commits the registry that f returns, with the audit entry e. grantsAccess is true if the change creates a token or gives
// roles to a user, and false if it revokes a token or removes roles.
func (x registry) change(ctx context.Context, e failover.AuditEntry, grantsAccess bool, f func(access.Admin, pgcluster.Roster) (pgcluster.Roster, error)) error {
	editor, err := x.editorFor(ctx)
	if err := cmp.Or(err, checkReason(e.Reason)); err != nil {
		return err
	}
	_, err = x.s.commitChange(ctx, e, func(st failover.State, v failover.View) (failover.State, error) {
		next, err := f(editor, registryOf(st))
		if err != nil {
			return st, err
		}
		return failover.SetRoster(st, v, next, grantsAccess)
	})
	if p, ok := errors.AsType[*problem.Problem](err); ok && (p.Kind.Status == http.StatusForbidden || p.Kind.Status == http.StatusConflict) {
		x.s.recordRefusal(ctx, e, p.Detail)
	}
	return err
}

func (x registry) addToken(a changeRequest[wire.NewTokenRequest]) (pgcluster.NewToken, error) {
	var created pgcluster.NewToken
	action := fmt.Sprintf("make the token %s with the roles %s", a.in.Name, strings.Join(a.in.Roles, ","))
	err := x.change(a.Context(), a.auditEntry(action, a.in.Reason), true, func(d access.Admin, r pgcluster.Roster) (_ pgcluster.Roster, err error) {
		r, created, err = d.AddToken(r, pgcluster.Holder{Name: a.in.Name, Roles: a.in.Roles, Person: a.in.Person, Expires: a.in.Expires})
		return r, err
	})
	return created, err
}

func (x registry) revokeToken(a changeRequest[wire.ReasonRequest]) (pgcluster.Holder, error) {
	var revoked pgcluster.Holder
	name := holderName(a.Request)
	err := x.change(a.Context(), a.auditEntry("revoke the token "+name, a.in.Reason), false, func(d access.Admin, r pgcluster.Roster) (_ pgcluster.Roster, err error) {
		r, revoked, err = d.RevokeToken(r, name)
		return r, err
	})
	return revoked, err
}

func (x registry) setUserRoles(a changeRequest[wire.PersonRequest]) (pgcluster.Holder, error) {
	if a.in.Roles == nil {
		return pgcluster.Holder{}, invalid("roles", "is required; use [] to deny the user all access")
	}
	var user pgcluster.Holder
	name := holderName(a.Request)
	action := fmt.Sprintf("give %s the roles %s", name, cmp.Or(strings.Join(a.in.Roles, ","), "(none)"))
	err := x.change(a.Context(), a.auditEntry(action, a.in.Reason), len(a.in.Roles) > 0, func(d access.Admin, r pgcluster.Roster) (_ pgcluster.Roster, err error) {
		r, user, err = d.SetUserRoles(r, name, a.in.Roles)
		return r, err
	})
	return user, err
}

func (x registry) resetUserRoles(a changeRequest[wire.ReasonRequest]) (pgcluster.Holder, error) {
	var user pgcluster.Holder
	name := holderName(a.Request)
	err := x.change(a.Context(), a.auditEntry("give "+name+" everybody's roles", a.in.Reason), false, func(d access.Admin, r pgcluster.Roster) (_ pgcluster.Roster, err error) {
		r, user, err = d.RemoveUserRoles(r, name)
		return r, err
	})
	return user, err
}

// holderName returns the name of the token or user in the request's path.
func holderName(r *http.Request) string {
	name := chi.URLParam(r, "id")
	if plain, err := url.PathUnescape(name); err == nil && r.URL.RawPath != "" { // Without RawPath, the router has already unescaped the name.
		return plain
	}
	return name
}

// awaitApplied is middleware that delays a successful response until this node has applied the leader's change. The
// caller's next request then sees the new or revoked token. After one second, the response is sent anyway.
func (x registry) awaitApplied(next http.Handler) http.Handler {
	const timeout, step = time.Second, 2 * time.Millisecond
	return x.s.handle(func(w http.ResponseWriter, r *http.Request) error {
		leader := x.s.Leader()
		if o, reported := x.s.View().Reports[leader]; reported && !o.Report.Roster { // An older leader would respond that the route does not exist.
			return failover.TooOldForRoster(leader)
		}
		version := func() uint64 { st, _ := x.s.State(); return registryOf(st).Version }
		before := version()
		w.Header().Set("Cache-Control", "no-store")
		next.ServeHTTP(delayedWriter{w, func() {
			for end := time.Now().Add(timeout); version() == before && time.Now().Before(end); {
				select {
				case <-r.Context().Done():
					return
				case <-time.After(step):
				}
			}
		}}, r)
		return nil
	})
}

// delayedWriter calls wait before it writes a success status.
type delayedWriter struct {
	http.ResponseWriter

	wait func()
}

func (h delayedWriter) WriteHeader(status int) {
	if status < http.StatusMultipleChoices {
		h.wait()
	}
	h.ResponseWriter.WriteHeader(status)
}

// DropReplaced removes tokens from the registry whose names also appear in the leader's token file, until ctx ends. The
// file overrides such tokens, and they must not become valid again when the name is removed from the file.
func DropReplaced(ctx context.Context, o Options) error {
	poll.Every(ctx, time.Second, 1, func(ctx context.Context) {
		st, _ := o.State()
		if _, names := o.Guard.Tokens.WithoutReplaced(registryOf(st)); len(names) == 0 || o.Leader() != o.Self || st.IsStandbySite() {
			return
		}
		_, err := o.Change(ctx, func(st failover.State, v failover.View) (failover.State, error) {
			remaining, names := o.Guard.Tokens.WithoutReplaced(registryOf(st))
			if len(names) == 0 {
				return st, nil
			}
			next, err := failover.SetRoster(st, v, remaining, false)
			e := failover.AuditEntry{Action: "revoke the token " + strings.Join(names, ", "), Reason: "replaced by a token of the same name in the token file"}
			return failover.WithAudit(st, next, v, e), err
		})
		if err != nil && ctx.Err() == nil {
			o.Logger.DebugContext(ctx, "cannot remove the tokens that the token file replaces, will retry", "error", err)
		}
	})
	return nil
}
