package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-chi/chi/v5"

	"github.com/xpd-platform/xpd/internal/problem"
)

const (
	ownerPrefix  = "owner:"
	maxOwner     = 200 // as in an experiment
	ownerTimeout = 10 * time.Second
)

// OwnerRole returns the role of somebody who sees all results, and changes the experiments that
// name owner. The name is escaped, as roles stand in lists between commas and blanks.
func OwnerRole(owner string) (Role, error) {
	owner = strings.TrimSpace(owner)
	if owner == "" || len(owner) > maxOwner || !utf8.ValidString(owner) || strings.ContainsFunc(owner, unicode.IsControl) {
		return "", errors.New("say after owner: whose experiments, as they name their owner, such as owner:checkout")
	}
	var b strings.Builder
	for _, r := range owner {
		if unicode.IsSpace(r) || strings.ContainsRune(",=%", r) {
			b.WriteString(strings.ReplaceAll(url.QueryEscape(string(r)), "+", "%20"))
		} else {
			b.WriteRune(r)
		}
	}
	return Role(ownerPrefix + b.String()), nil
}

func (r Role) isOwner() bool { return strings.HasPrefix(string(r), ownerPrefix) }

// Owner returns whose experiments r is for, "" for other roles.
func (r Role) Owner() string {
	name, ok := strings.CutPrefix(string(r), ownerPrefix)
	if !ok {
		return ""
	}
	if plain, err := url.PathUnescape(name); err == nil {
		return plain
	}
	return name // as somebody has typed it, with a % that escapes nothing
}

// Owners returns the owners that roles name.
func Owners(roles []Role) []string {
	var names []string
	for _, r := range roles {
		if r.isOwner() {
			names = append(names, r.Owner())
		}
	}
	return names
}

// Owns reports whether one of roles is for the experiments of owner.
func Owns(roles []Role, owner string) bool {
	return slices.ContainsFunc(Owners(roles), func(name string) bool { return SameName(name, strings.TrimSpace(owner)) })
}

// SameName compares without case. It is stricter than EqualFold, to which the Kelvin sign is a K:
// that is somebody else's name.
func SameName(a, b string) bool {
	return strings.ToLower(a)+strings.ToUpper(a) == strings.ToLower(b)+strings.ToUpper(b)
}

// Has reports whether who has roles has one of wanted. An owner is a viewer, too.
func Has(roles []Role, wanted ...Role) bool {
	return slices.ContainsFunc(wanted, func(w Role) bool {
		return slices.Contains(roles, w) || (w == RoleViewer || w == RoleOwner) && slices.ContainsFunc(roles, Role.isOwner)
	})
}

// Denied is the error of somebody who may use a route, but not for this.
func Denied(format string, args ...any) error {
	return &problem.Problem{Kind: Forbidden(), Detail: fmt.Sprintf(format, args...)}
}

// Bound reports whether the caller of ctx may change the experiments of some owners only.
func Bound(ctx context.Context) bool {
	p, _ := PrincipalOf(ctx)
	return Has(p.Roles, RoleOwner) && !Has(p.Roles, RoleExperimenter)
}

// CheckOwner refuses a caller who is Bound, and not to owner, that of the experiment key.
func CheckOwner(ctx context.Context, key, owner string) error {
	p, _ := PrincipalOf(ctx)
	if !Bound(ctx) || Owns(p.Roles, owner) {
		return nil
	}
	whose := "no owner"
	if owner != "" {
		whose = fmt.Sprintf("the owner %q", owner)
	}
	return Denied(`%s may change only experiments with the owner "%s", and not %s with %s: ask somebody with the role experimenter`,
		p.Name, strings.Join(Owners(p.Roles), `" or "`), key, whose)
}

// FindOwners tells g who owns an experiment. Call it before g serves.
func (g *Guard) FindOwners(ownerOf func(ctx context.Context, key string) (string, error)) {
	g.ownerOf = ownerOf
}

// Experiments guards routes of those who decide what is tried. Experimenters may use all of them.
// Viewers may read, but nothing about one customer. Owners may also use all routes below their own
// experiments, and make new ones with their layers; whose they are then, the store checks.
func (g *Guard) Experiments(next http.Handler) http.Handler {
	var (
		all  = g.Require(RoleExperimenter)(next)
		read = g.Require(RoleExperimenter, RoleViewer)(next)
		add  = g.Require(RoleExperimenter, RoleOwner)(next)
		own  = g.Require(RoleExperimenter, RoleOwner)(g.owned(next))
	)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := problem.Route(r)
		personal := strings.Contains(route, "{id}") || strings.HasSuffix(route, "/explain") || strings.HasSuffix(route, "/units") ||
			strings.HasSuffix(route, "/testers")
		switch {
		case (r.Method == http.MethodGet || r.Method == http.MethodHead) && !personal:
			read.ServeHTTP(w, r)
		case strings.HasPrefix(route, "/v1/experiments/{key}"):
			own.ServeHTTP(w, r)
		case r.Method == http.MethodPost && (route == "/v1/experiments" || route == "/v1/layers"):
			add.ServeHTTP(w, r)
		default:
			all.ServeHTTP(w, r)
		}
	})
}

// owned keeps owners from the experiment of a path if it is not theirs.
func (g *Guard) owned(next http.Handler) http.Handler {
	return problem.Handle(g.Logger, func(error) *problem.Problem { return nil }, func(w http.ResponseWriter, r *http.Request) error {
		if err := g.CheckExperiment(r.Context(), chi.URLParam(r, "key")); err != nil {
			return err
		}
		next.ServeHTTP(w, r)
		return nil
	})
}

// CheckExperiment is CheckOwner for the experiment key as it is now.
func (g *Guard) CheckExperiment(ctx context.Context, key string) error {
	if !Bound(ctx) {
		return nil
	}
	if g.ownerOf == nil || !utf8.ValidString(key) || strings.ContainsRune(key, 0) {
		return Denied("it is not known whose experiment this is")
	}
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	owner, err := g.ownerOf(ctx, key)
	if err != nil {
		return err
	}
	return CheckOwner(ctx, key, owner)
}
