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
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/problem"
	"github.com/xpd-platform/xpd/pgcluster"
)

// roster serves admins. It needs no PostgreSQL.
type roster struct{ s *server }

func (x roster) routes(r chi.Router) {
	s := x.s
	r.Use(s.Guard.Require(access.RoleAdmin))
	r.Get("/v1/access", s.handle(x.list))
	r.Post("/v1/access/tokens", s.handle(x.applied(changes(s, x.addToken))))
	r.Delete("/v1/access/tokens/{id}", s.handle(x.applied(changes(s, x.revokeToken))))
	r.Put("/v1/access/people/{id}", s.handle(x.applied(changes(s, x.setPerson))))
	r.Delete("/v1/access/people/{id}", s.handle(x.applied(changes(s, x.removePerson))))
}

func (x roster) desk(ctx context.Context) (access.Desk, error) {
	admin, _ := access.PrincipalOf(ctx)
	return x.s.Guard.Desk(admin)
}

func (x roster) list(w http.ResponseWriter, r *http.Request) error {
	desk, err := x.desk(r.Context())
	if err != nil {
		return err
	}
	return problem.WriteJSON(w, http.StatusOK, desk.Holders())
}

func rosterOf(st failover.State) pgcluster.Roster {
	if st.Roster == nil {
		return pgcluster.Roster{}
	}
	return *st.Roster
}

// change has the cluster agree on what f makes of the roster.
func (x roster) change(ctx context.Context, e failover.AuditEntry, letsIn bool, f func(access.Desk, pgcluster.Roster) (pgcluster.Roster, error)) error {
	desk, err := x.desk(ctx)
	if err := cmp.Or(err, checkReason(e.Reason)); err != nil {
		return err
	}
	_, err = x.s.decide(ctx, e, func(st failover.State, v failover.View) (failover.State, error) {
		next, err := f(desk, rosterOf(st))
		if err != nil {
			return st, err
		}
		return failover.SetRoster(st, v, next, letsIn)
	})
	if p, ok := errors.AsType[*problem.Problem](err); ok && (p.Kind.Status == http.StatusForbidden || p.Kind.Status == http.StatusConflict) {
		x.s.refuse(ctx, e, p.Detail)
	}
	return err
}

type newTokenJSON struct {
	Name    string    `json:"name"`
	Roles   []string  `json:"roles"`
	Person  string    `json:"person"`
	Expires time.Time `json:"expires"`
	Reason  string    `json:"reason"`
}

func (x roster) addToken(a asked[newTokenJSON]) (int, any, error) {
	var made pgcluster.NewToken
	action := fmt.Sprintf("make the token %s with the roles %s", a.in.Name, strings.Join(a.in.Roles, ","))
	err := x.change(a.Context(), a.entry(action, a.in.Reason), true, func(d access.Desk, r pgcluster.Roster) (_ pgcluster.Roster, err error) {
		r, made, err = d.AddToken(r, pgcluster.Holder{Name: a.in.Name, Roles: a.in.Roles, Person: a.in.Person, Expires: a.in.Expires})
		return r, err
	})
	return http.StatusCreated, made, err
}

func (x roster) revokeToken(a asked[reasonJSON]) (int, any, error) {
	var gone pgcluster.Holder
	name := holderName(a.Request)
	err := x.change(a.Context(), a.entry("revoke the token "+name, a.in.Reason), false, func(d access.Desk, r pgcluster.Roster) (_ pgcluster.Roster, err error) {
		r, gone, err = d.RevokeToken(r, name)
		return r, err
	})
	return http.StatusOK, gone, err
}

type personJSON struct {
	Roles  []string `json:"roles"`
	Reason string   `json:"reason"`
}

func (x roster) setPerson(a asked[personJSON]) (int, any, error) {
	if a.in.Roles == nil {
		return 0, nil, invalid("roles", "is required; [] shuts the person out")
	}
	var set pgcluster.Holder
	name := holderName(a.Request)
	action := fmt.Sprintf("give %s the roles %s", name, cmp.Or(strings.Join(a.in.Roles, ","), "(none)"))
	err := x.change(a.Context(), a.entry(action, a.in.Reason), len(a.in.Roles) > 0, func(d access.Desk, r pgcluster.Roster) (_ pgcluster.Roster, err error) {
		r, set, err = d.SetPerson(r, name, a.in.Roles)
		return r, err
	})
	return http.StatusOK, set, err
}

func (x roster) removePerson(a asked[reasonJSON]) (int, any, error) {
	var left pgcluster.Holder
	name := holderName(a.Request)
	err := x.change(a.Context(), a.entry("give "+name+" everybody's roles", a.in.Reason), false, func(d access.Desk, r pgcluster.Roster) (_ pgcluster.Roster, err error) {
		r, left, err = d.RemovePerson(r, name)
		return r, err
	})
	return http.StatusOK, left, err
}

func holderName(r *http.Request) string {
	name := chi.URLParam(r, "id")
	if plain, err := url.PathUnescape(name); err == nil && r.URL.RawPath != "" { // else the router has unescaped it
		return plain
	}
	return name
}

// applied holds back the answer to a change that the leader has made until this node has it too,
// so that the token works, or no longer does, in the caller's next request.
func (x roster) applied(next handler) handler {
	const patience, step = time.Second, 2 * time.Millisecond
	return func(w http.ResponseWriter, r *http.Request) error {
		leader := x.s.Leader()
		if o, heard := x.s.View().Reports[leader]; heard && !o.Report.Roster { // it would say that there is no such route
			return failover.TooOldForRoster(leader)
		}
		version := func() uint64 { st, _ := x.s.State(); return rosterOf(st).Version }
		before := version()
		w.Header().Set("Cache-Control", "no-store")
		return next(held{w, func() {
			for end := time.Now().Add(patience); version() == before && time.Now().Before(end); {
				select {
				case <-r.Context().Done():
					return
				case <-time.After(step):
				}
			}
		}}, r)
	}
}

// held waits before it tells of a success.
type held struct {
	http.ResponseWriter

	wait func()
}

func (h held) WriteHeader(status int) {
	if status < http.StatusMultipleChoices {
		h.wait()
	}
	h.ResponseWriter.WriteHeader(status)
}

// DropReplaced takes tokens out of the roster whose names the leader's token file has, until ctx
// ends. They count for nothing anyway, and must not count again once the name has left the file.
func DropReplaced(ctx context.Context, o Options) error {
	poll.Every(ctx, time.Second, 1, func(ctx context.Context) {
		st, _ := o.State()
		if _, names := o.Guard.Tokens.WithoutReplaced(rosterOf(st)); len(names) == 0 || o.Leader() != o.Self {
			return
		}
		_, err := o.Change(ctx, func(st failover.State, v failover.View) (failover.State, error) {
			left, names := o.Guard.Tokens.WithoutReplaced(rosterOf(st))
			if len(names) == 0 {
				return st, nil
			}
			next, err := failover.SetRoster(st, v, left, false)
			e := failover.AuditEntry{Action: "revoke the token " + strings.Join(names, ", "), Reason: "the token file has one of that name"}
			return failover.WithAudit(st, next, v, e), err
		})
		if err != nil && ctx.Err() == nil {
			o.Logger.DebugContext(ctx, "replaced tokens not dropped yet", "error", err)
		}
	})
	return nil
}
