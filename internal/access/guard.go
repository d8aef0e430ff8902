package access

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Options configures a Guard. Logger and Registry are required.
type Options struct {
	// Tokens holds the tokens of services and users. If it is nil, authentication is disabled, which is meant for
	// loopback addresses and trusted networks.
	Tokens *Tokens
	// NodeToken is the shared token with which nodes authenticate to each other. If it is empty, the node-to-node
	// routes reject every request.
	NodeToken       string
	RequireNodeCert bool // whether a caller with the node token must also present a node certificate
	// Banned reports whether a node has been removed from the cluster, although its certificate may still be valid. It
	// must return false for unknown names, because a lagging node first learns of new members from those members. It is
	// optional.
	Banned func(pgcluster.NodeID) bool
	// Called reports whether name is a host name of this node. Without Tokens, the Guard rejects requests for other
	// host names, except localhost and IP addresses, to prevent DNS rebinding. If Called is nil, every name is
	// accepted.
	Called func(name string) bool
	// Origins lists the browser origins, such as https://shop.example, that may use the routes of RolePage even without
	// Tokens.
	Origins []string
	// SigningSecret is the secret from which signing keys are derived. If it is empty, no signed user token is valid.
	SigningSecret pgcluster.Secret
	// PageProxy is the reverse proxy that forwards browser requests and reports the visitors' addresses. It is
	// optional.
	PageProxy *Proxy
	// SignIn is the authenticating proxy through which users sign in to the console. It is optional.
	SignIn *Proxy
	// PageRate limits the events per second from all browser clients. Signed and unsigned clients each have this limit.
	// The default is 1,000.
	PageRate int
	// Admit is called with the authenticated caller before a request is served. It reports whether the server has
	// capacity for the request's connection. It is optional.
	Admit func(context.Context, Principal) bool

	Logger   *slog.Logger
	Registry prometheus.Registerer
	Now      func() time.Time // default time.Now
}

// Principal is the authenticated caller of a request.
type Principal struct {
	Name   string // the name of the token or node; "" if authentication is disabled
	Person string // the user who owns the token, if known
	Roles  []Role
	From   netip.Addr // the original client's address, even if a node forwarded the request
	Page   *Page      // nil unless the caller is a browser client
}

// Guard provides HTTP middleware that authenticates and authorizes requests. It is safe for concurrent use.
type Guard struct {
	Options

	limiter  *limiter
	metrics  *metrics
	refusals *refusalLog
	origins  *http.CrossOriginProtection
	pages    *http.CrossOriginProtection // for the routes that allow RolePage
	node     digest                      // hash of the node token, which authorizes orders
	identity digest                      // hash of the weaker token with which a node requests another node's name

	pageLimiter *pageLimiter
	ownerOf     func(ctx context.Context, key string) (string, error) // if nil, owner roles cannot change any experiment
}

// New returns a Guard.
func New(o Options) *Guard {
	if o.Now == nil {
		o.Now = time.Now
	}
	pages := http.NewCrossOriginProtection()
	for _, origin := range o.Origins {
		if err := pages.AddTrustedOrigin(origin); err != nil {
			panic(fmt.Sprintf("access: %v", err)) // callers validate origins with CheckOrigin
		}
	}
	return &Guard{
		Options: o, pages: pages, limiter: newLimiter(), pageLimiter: newPageLimiter(o.PageRate), metrics: newMetrics(o.Registry, o.Tokens),
		refusals: &refusalLog{logger: o.Logger}, origins: http.NewCrossOriginProtection(),
		node: digestOf(o.NodeToken), identity: digestOf(pgcluster.IdentityToken(o.NodeToken)),
	}
}

// CheckOrigin returns an error unless origin has the format of a browser's Origin header.
func CheckOrigin(origin string) error {
	if err := http.NewCrossOriginProtection().AddTrustedOrigin(origin); err != nil {
		return fmt.Errorf("%q: want scheme and host as a browser names them, such as https://shop.example", origin)
	}
	return nil
}

type principalKey struct{}

// PrincipalOf returns the caller that a Guard has stored in the request's context.
func PrincipalOf(ctx context.Context) (Principal, bool) {
	p, ok := ctx.Value(principalKey{}).(Principal)
	return p, ok
}

// Require returns middleware that admits callers with one of roles. It panics if roles is empty, because a public route
// needs no Guard.
func (g *Guard) Require(roles ...Role) func(http.Handler) http.Handler {
	if len(roles) == 0 {
		panic("access: a route that requires no role")
	}
	return func(next http.Handler) http.Handler {
		return g.protect(roles, next, func(r *http.Request, from netip.Addr) (Principal, *refusal) {
			p, why := g.authorize(r, from, roles)
			if why == nil && p.Page == nil && g.isPage(r, p, roles) {
				p.Page = &Page{visitor: g.PageProxy.visitorAddr(r, from)}
			}
			return p, why
		})
	}
}

// isPage reports whether a route that allows roles admits p only as a browser client. Without tokens, a browser client
// is recognized by its Origin header.
func (g *Guard) isPage(r *http.Request, p Principal, roles []Role) bool {
	if g.Tokens == nil {
		return slices.Contains(roles, RolePage) && r.Header.Get("Origin") != ""
	}
	return !slices.ContainsFunc(roles, func(role Role) bool { return role != RolePage && Has(p.Roles, role) })
}

// Nodes is middleware that admits only the cluster's nodes.
func (g *Guard) Nodes(next http.Handler) http.Handler {
	return g.nodeRoute(g.node, g.authenticateMember, next)
}

// Identity is middleware for the route on which a node requests another node's name. The route uses a weaker token,
// because a node sends that token to addresses that an operator has typed. Removed nodes are admitted too, because this
// route is how they learn of their removal.
func (g *Guard) Identity(next http.Handler) http.Handler {
	return g.nodeRoute(g.identity, g.authenticateNode, next)
}

func (g *Guard) nodeRoute(token digest, authenticate func(*tls.ConnectionState, netip.Addr) (Principal, *refusal), next http.Handler) http.Handler {
	return g.protect([]Role{RoleNode}, next, func(r *http.Request, from netip.Addr) (Principal, *refusal) {
		given, why := bearerToken(r)
		if why != nil {
			return Principal{}, why
		}
		if d := digestOf(given); g.NodeToken == "" || d.constantTimeEq(&token) == 0 {
			return Principal{}, g.rejectToken(from, "this route is for the cluster's nodes, and this is not what they know each other by: use the same --secret-file everywhere")
		}
		return authenticate(r.TLS, from)
	})
}

// protect returns a handler that calls next if authorize accepts the request and the rate and connection limits allow
// it.
func (g *Guard) protect(roles []Role, next http.Handler, authorize func(*http.Request, netip.Addr) (Principal, *refusal)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := g.clientAddr(r)
		p, why := authorize(r, from)
		if why == nil && p.Page != nil {
			if why = g.pageLimiter.acquire(p.Page, g.Now()); why == nil {
				defer g.pageLimiter.release(p.Page)
			}
		}
		if why == nil && g.Admit != nil && !g.Admit(r.Context(), p) {
			why = tooManyConnections(p.Name)
		}
		if why != nil {
			g.refuse(w, r, roles[0], why)
			return
		}
		g.metrics.requests.WithLabelValues(string(resultAllowed), string(roles[0])).Inc()
		p.From = from
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), principalKey{}, p)))
	})
}

func (g *Guard) refuse(w http.ResponseWriter, r *http.Request, role Role, why *refusal) {
	g.metrics.requests.WithLabelValues(string(why.result), string(role)).Inc()
	g.refusals.write(r, g.clientAddr(r), why, g.Now())
	why.writeResponse(w, g.Logger, r)
}

// authorize identifies the caller of r and checks that the caller has one of roles.
func (g *Guard) authorize(r *http.Request, from netip.Addr, roles []Role) (Principal, *refusal) {
	if who, ok := g.vouchedPrincipal(r); ok {
		return who, checkRoles(who, who.Name, roles)
	}
	if g.Tokens == nil {
		// Reject cross-origin requests, so that a web page in a browser on this host cannot, for example, move the
		// primary.
		origins := g.origins
		if slices.Contains(roles, RolePage) {
			origins = g.pages
		}
		if err := origins.Check(r); err != nil {
			return Principal{}, forbidden("pages of other sites may not do this from a browser, unless --allow-origin names theirs, and then ask and report only")
		}
		if !g.isOwnHost(r.Host) {
			return Principal{}, forbidden("without tokens this node is asked by its address, as localhost, or by a host name of the cluster's members or of its certificate, not as " +
				strconv.Quote(r.Host[:min(len(r.Host), 100)]) + ": use one of those, or start xpd with --tokens, or with --host-name if that name is the cluster's")
		}
		return Principal{}, nil
	}
	given, why := bearerToken(r)
	if why != nil {
		return Principal{}, why
	}
	p, why := g.authenticate(r, given, from)
	if why != nil {
		return Principal{}, why
	}
	return p, checkRoles(p, "the token "+p.Name, roles)
}

// checkRoles returns a refusal unless p has one of roles. The subject names p in the message.
func checkRoles(p Principal, subject string, roles []Role) *refusal {
	if Has(p.Roles, roles...) {
		return nil
	}
	has := " has no role"
	if len(p.Roles) > 0 {
		has = " has the roles " + joinRoles(p.Roles, ", ")
	}
	why := forbidden(subject + has + "; this needs one of: " + joinRoles(roles, ", "))
	why.name = p.Name
	return why
}

// isOwnHost reports whether a request's Host header names this node. Any other name could be a DNS rebinding attack.
func (g *Guard) isOwnHost(host string) bool {
	if g.Called == nil {
		return true
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	_, err := netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost") || g.Called(host)
}

// authenticate returns the caller that token identifies.
func (g *Guard) authenticate(r *http.Request, token string, from netip.Addr) (Principal, *refusal) {
	d := digestOf(token)
	if g.NodeToken != "" && d.constantTimeEq(&g.node) == 1 {
		return g.authenticateMember(r.TLS, from)
	}
	// Look up the token even if its source has exceeded the failure limit. The lookup is cheaper than the request, and
	// another caller behind the same address must not lock out a valid token.
	e, ok := g.Tokens.effective().find(d)
	switch {
	case !ok && isSigned(token):
		return g.authenticateSigned(token, from)
	case !ok:
		return Principal{}, g.rejectToken(from, "this token is not known here: it is mistyped, or was revoked")
	case e.Expired(g.Now()):
		why := unauthorized(resultExpired, "the token "+e.Name+" expired at "+e.Expires.Format(time.RFC3339)+": ask for a new one")
		why.name = e.Name
		return Principal{}, why
	}
	return Principal{Name: e.Name, Person: e.Person, Roles: e.Roles}, nil
}

// authenticateMember identifies a caller that has presented the node token on the connection cs. It rejects nodes that
// were removed from the cluster.
func (g *Guard) authenticateMember(cs *tls.ConnectionState, from netip.Addr) (Principal, *refusal) {
	p, why := g.authenticateNode(cs, from)
	if id, ok := nodeOf(cs); why == nil && ok && g.Banned != nil && g.Banned(id) {
		return Principal{}, forbidden(string(id) + " does not belong to the cluster any more")
	}
	return p, why
}

// authenticateNode is like authenticateMember, but also accepts former members.
func (g *Guard) authenticateNode(cs *tls.ConnectionState, from netip.Addr) (Principal, *refusal) {
	id, ok := nodeOf(cs)
	switch {
	case !ok && g.RequireNodeCert:
		return Principal{}, unauthorized(resultNoCertificate, "a node shows a certificate of this cluster: give it --tls-dir with one that xpd certs made")
	case !ok:
		id = "node"
	}
	return Principal{Name: string(id), Roles: []Role{RoleNode}, From: from}, nil
}

func nodeOf(cs *tls.ConnectionState) (pgcluster.NodeID, bool) {
	if cs == nil {
		return "", false
	}
	return certs.NodeOf(cs)
}

// rejectToken counts an invalid token against its source and returns the refusal.
func (g *Guard) rejectToken(from netip.Addr, detail string) *refusal {
	if wait := g.limiter.recordFailure(from, g.Now()); wait > 0 {
		return tooManyFailures(wait)
	}
	return unauthorized(resultUnknown, detail)
}

// bearerToken returns the token in the request's Authorization header.
func bearerToken(r *http.Request) (string, *refusal) {
	given := r.Header.Values("Authorization")
	if len(given) == 0 {
		return "", unauthorized(resultMissing, "send the header Authorization: Bearer TOKEN")
	}
	scheme, token, ok := strings.Cut(given[0], " ")
	if len(given) > 1 || !ok || !strings.EqualFold(scheme, "Bearer") || token == "" {
		return "", unauthorized(resultMissing, "send one header Authorization: Bearer TOKEN, and no other scheme")
	}
	return token, nil
}
