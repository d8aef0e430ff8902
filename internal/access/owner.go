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
	maxOwner     = 200              // the same limit as for an experiment's owner
	ownerTimeout = 10 * time.Second // for looking up an experiment's owner
)

// OwnerRole returns the role that can read all results and change the experiments of owner. The name is escaped,
// because commas and spaces separate roles in lists.
func OwnerRole(owner string) (Role, error) {
	owner = strings.TrimSpace(owner)
	if owner == "" || len(owner) > maxOwner || !utf8.ValidString(owner) || strings.ContainsFunc(owner, unicode.IsControl) {
		return "", errors.New("the role owner needs a valid owner name, as in the experiments' owner field, such as owner:checkout")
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

// Owner returns the owner's name in an owner role, or "" for other roles.
func (r Role) Owner() string {
	name, ok := strings.CutPrefix(string(r), ownerPrefix)
	if !ok {
		return ""
	}
	if plain, err := url.PathUnescape(name); err == nil {
		return plain
	}
	return name // a manually typed name can contain an unescaped %
}

// Owners returns the names in all owner roles among roles.
func Owners(roles []Role) []string {
	var names []string
	for _, r := range roles {
		if r.isOwner() {
			names = append(names, r.Owner())
		}
	}
	return names
}

// Owns reports whether roles include the owner role for owner.
func Owns(roles []Role, owner string) bool {
	return slices.ContainsFunc(Owners(roles), func(name string) bool { return SameName(name, strings.TrimSpace(owner)) })
}

// SameName compares two names case-insensitively. It is stricter than strings.EqualFold, which treats the Kelvin sign
// as a K and would thus confuse two different users.
func SameName(a, b string) bool { return NameKey(a) == NameKey(b) }

// NameKey returns a map key that is equal for names that SameName considers equal.
func NameKey(name string) string { return strings.ToLower(name) + strings.ToUpper(name) }

// Has reports whether roles include one of wanted. Every owner role also satisfies RoleViewer and RoleOwner.
func Has(roles []Role, wanted ...Role) bool {
	return slices.ContainsFunc(wanted, func(w Role) bool {
		return slices.Contains(roles, w) || (w == RoleViewer || w == RoleOwner) && slices.ContainsFunc(roles, Role.isOwner)
	})
}

// Denied returns a 403 error for a caller who may use the route but not perform this particular action.
func Denied(format string, args ...any) error {
	return &problem.Problem{Kind: Forbidden(), Detail: fmt.Sprintf(format, args...)}
}

// IsOwnerRestricted reports whether the caller in ctx is restricted to changing the experiments of specific owners.
func IsOwnerRestricted(ctx context.Context) bool {
	p, _ := PrincipalOf(ctx)
	return Has(p.Roles, RoleOwner) && !Has(p.Roles, RoleExperimenter)
}

// CheckOwner returns an error if the caller is restricted to specific owners and owner is not among them. key names the
// experiment or the flag that belongs to owner, for the error message.
func CheckOwner(ctx context.Context, key, owner string) error {
	p, _ := PrincipalOf(ctx)
	if !IsOwnerRestricted(ctx) || Owns(p.Roles, owner) {
		return nil
	}
	ownerPhrase := "no owner"
	if owner != "" {
		ownerPhrase = fmt.Sprintf("the owner %q", owner)
	}
	return Denied(`%s may change only experiments and flags with the owner "%s", but %s has %s: ask a user with the role experimenter`,
		p.Name, strings.Join(Owners(p.Roles), `" or "`), key, ownerPhrase)
}

// SetOwnerLookup sets the function that looks up an experiment's owner. Call it before g serves requests.
func (g *Guard) SetOwnerLookup(ownerOf func(ctx context.Context, key string) (string, error)) {
	g.ownerOf = ownerOf
}

// Experiments is middleware for the routes that manage experiments. Experimenters may use all routes. Viewers may read
// everything except data about individual units. Owners may also use all routes of their own experiments, and create
// experiments and layers. The store checks the owner of a new experiment, and the owner of a feature flag.
func (g *Guard) Experiments(next http.Handler) http.Handler {
	var (
		experimentersOnly = g.Require(RoleExperimenter)(next)
		read              = g.Require(RoleExperimenter, RoleViewer)(next)
		add               = g.Require(RoleExperimenter, RoleOwner)(next)
		own               = g.Require(RoleExperimenter, RoleOwner)(g.requireOwnership(next))
	)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := problem.Route(r)
		switch roles := ExperimentRoles(r.Method, route); {
		case slices.Contains(roles, RoleViewer):
			read.ServeHTTP(w, r)
		case strings.HasPrefix(route, experimentPath):
			own.ServeHTTP(w, r)
		case slices.Contains(roles, RoleOwner):
			add.ServeHTTP(w, r)
		default:
			experimentersOnly.ServeHTTP(w, r)
		}
	})
}

const experimentPath = "/v1/experiments/{key}"

// ExperimentRoles returns the roles that Guard.Experiments admits to the route with the given method and pattern.
func ExperimentRoles(method, route string) []Role {
	aboutUnits := strings.Contains(route, "{id}") || strings.HasSuffix(route, "/explain") || strings.HasSuffix(route, "/units") ||
		strings.HasSuffix(route, "/testers")
	switch {
	case (method == http.MethodGet || method == http.MethodHead) && !aboutUnits:
		return []Role{RoleExperimenter, RoleViewer}
	case strings.HasPrefix(route, experimentPath), strings.HasPrefix(route, "/v1/flags/{key}"),
		method == http.MethodPost && (route == "/v1/experiments" || route == "/v1/layers"):
		return []Role{RoleExperimenter, RoleOwner}
	}
	return []Role{RoleExperimenter}
}

// requireOwnership is middleware that applies CheckExperiment to the experiment in the request's path.
func (g *Guard) requireOwnership(next http.Handler) http.Handler {
	return problem.Handle(g.Logger, func(error) *problem.Problem { return nil }, func(w http.ResponseWriter, r *http.Request) error {
		if err := g.CheckExperiment(r.Context(), chi.URLParam(r, "key")); err != nil {
			return err
		}
		next.ServeHTTP(w, r)
		return nil
	})
}

// CheckExperiment looks up the current owner of the experiment key and calls CheckOwner.
func (g *Guard) CheckExperiment(ctx context.Context, key string) error {
	if !IsOwnerRestricted(ctx) {
		return nil
	}
	if g.ownerOf == nil || !utf8.ValidString(key) || strings.ContainsRune(key, 0) {
		return Denied("the owner of this experiment cannot be determined")
	}
	ctx, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	owner, err := g.ownerOf(ctx, key)
	if err != nil {
		return err
	}
	return CheckOwner(ctx, key, owner)
}
