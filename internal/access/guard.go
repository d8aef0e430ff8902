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
	// IsRemoved reports whether a node has been removed from the cluster, although its certificate may still be valid. It
	// must return false for unknown names, because a lagging node first learns of new members from those members. It is
	// optional.
	IsRemoved func(pgcluster.NodeID) bool
	// IsOwnHostName reports whether name is a host name of this node. Without Tokens, the Guard rejects requests for other
	// host names, except localhost and IP addresses, to prevent DNS rebinding. If IsOwnHostName is nil, every name is
	// accepted.
	IsOwnHostName func(name string) bool
	// Origins lists the browser origins, such as https://shop.example, that may use the routes of browser clients (RolePage) even without
	// Tokens.
	Origins []string
	// SigningSecret is the secret from which signing keys are derived. If it is empty, no signed user token is valid.
	SigningSecret pgcluster.Secret
	// BrowserProxy is the reverse proxy that forwards browser requests and reports the visitors' addresses. It is
	// optional.
	BrowserProxy *Proxy
	// SignIn is the authenticating proxy through which users sign in to the console. It is optional.
	SignIn *Proxy
	// GroupRoles holds the roles of users who sign in to the console with OpenID Connect. It is optional, requires SignIns,
	// and excludes SignIn.
	GroupRoles *GroupRoles
	SignIns    SignInLog
	// BrowserRate limits the events per second from all browser clients. Signed and unsigned clients each have this limit.
	// The default is 1,000.
	BrowserRate int
	// Admit is called with the authenticated caller before a request is served. It reports whether the server has
	// capacity for the request's connection. It is optional.
	Admit func(context.Context, Principal) bool

	Logger   *slog.Logger
	Registry prometheus.Registerer
	Now      func() time.Time // default time.Now
}

// Principal is the authenticated caller of a request.
type Principal struct {
	Name    string // the name of the token or node; "" if authentication is disabled
	Person  string // the user who owns the token, if known
	Roles   []Role
	From    netip.Addr     // the original client's address, even if a node forwarded the request
	Browser *BrowserClient // nil unless the caller is a browser client
}

// Guard provides HTTP middleware that authenticates and authorizes requests. It is safe for concurrent use.
type Guard struct {
	Options

	limiter        *limiter // counts invalid tokens by source address
	metrics        *metrics
	refusals       *refusalLog
	origins        *http.CrossOriginProtection // rejects cross-origin requests while authentication is disabled
	browserOrigins *http.CrossOriginProtection // like origins, but trusts Options.Origins; for the routes that allow RolePage
	node           digest                      // hash of the node token, which authorizes commands between nodes
	identity       digest                      // hash of the weaker token with which a node requests another node's name

	browserLimiter *browserLimiter
	ownerOf        func(ctx context.Context, key string) (string, error) // if nil, owner roles cannot change any experiment
}

// New returns a Guard.
func New(o Options) *Guard {
	if o.Now == nil {
		o.Now = time.Now
	}
	browserOrigins := http.NewCrossOriginProtection()
	for _, origin := range o.Origins {
		if err := browserOrigins.AddTrustedOrigin(origin); err != nil {
			panic(fmt.Sprintf("access: %v", err)) // callers validate origins with CheckOrigin
		}
	}
	return &Guard{
		Options: o, browserOrigins: browserOrigins, limiter: newLimiter(), browserLimiter: newBrowserLimiter(o.BrowserRate), metrics: newMetrics(o.Registry, o.Tokens),
		refusals: &refusalLog{logger: o.Logger}, origins: http.NewCrossOriginProtection(),
		node: digestOf(o.NodeToken), identity: digestOf(pgcluster.IdentityToken(o.NodeToken)),
	}
}

// CheckOrigin returns an error unless origin has the format of a browser's Origin header.
func CheckOrigin(origin string) error {
	if err := http.NewCrossOriginProtection().AddTrustedOrigin(origin); err != nil {
		return fmt.Errorf("invalid origin %q: expected a scheme and a host, as in a browser's Origin header, such as https://shop.example", origin)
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
		panic("access: Require needs at least one role")
	}
	return func(next http.Handler) http.Handler {
		return g.protect(roles, next, func(r *http.Request, from netip.Addr) (Principal, *refusal) {
			p, rejection := g.authorize(r, from, roles)
			if rejection == nil && p.Browser == nil && g.isBrowserClient(r, p, roles) {
				p.Browser = &BrowserClient{visitor: g.BrowserProxy.visitorAddr(r, from)}
			}
			return p, rejection
		})
	}
}

// isBrowserClient reports whether a route that allows roles admits p only as a browser client. Without tokens, a browser client
// is recognized by its Origin header.
func (g *Guard) isBrowserClient(r *http.Request, p Principal, roles []Role) bool {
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

// nodeRoute returns a handler that calls next if the request's bearer token has the hash token and authenticate accepts
// the connection.
func (g *Guard) nodeRoute(token digest, authenticate func(*tls.ConnectionState, netip.Addr) (Principal, *refusal), next http.Handler) http.Handler {
	return g.protect([]Role{RoleNode}, next, func(r *http.Request, from netip.Addr) (Principal, *refusal) {
		given, rejection := bearerToken(r)
		if rejection != nil {
			return Principal{}, rejection
		}
		if d := digestOf(given); g.NodeToken == "" || d.constantTimeEq(&token) == 0 {
			return Principal{}, g.rejectToken(from, "this route is only for cluster nodes, and the node token is invalid: use the same --secret-file on every node")
		}
		return authenticate(r.TLS, from)
	})
}

// protect returns a handler that calls next if authorize accepts the request and the rate and connection limits allow
// it. The handler stores the caller in the request's context. roles[0] only labels the request in the metrics.
func (g *Guard) protect(roles []Role, next http.Handler, authorize func(*http.Request, netip.Addr) (Principal, *refusal)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from := g.clientAddr(r)
		p, rejection := authorize(r, from)
		if rejection == nil && p.Browser != nil {
			if rejection = g.browserLimiter.acquire(p.Browser, g.Now()); rejection == nil {
				defer g.browserLimiter.release(p.Browser)
			}
		}
		if rejection == nil && g.Admit != nil && !g.Admit(r.Context(), p) {
			rejection = tooManyConnections(p.Name)
		}
		if rejection != nil {
			g.refuse(w, r, roles[0], rejection)
			return
		}
		g.metrics.requests.WithLabelValues(string(resultAllowed), string(roles[0])).Inc()
		p.From = from
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), principalKey{}, p)))
	})
}

// refuse counts and logs a rejected request, and writes the error response. role labels the request in the metrics.
func (g *Guard) refuse(w http.ResponseWriter, r *http.Request, role Role, rejection *refusal) {
	g.metrics.requests.WithLabelValues(string(rejection.result), string(role)).Inc()
	g.refusals.write(r, g.clientAddr(r), rejection, g.Now())
	rejection.writeResponse(w, g.Logger, r)
}

// authorize identifies the caller of r and checks that the caller has one of roles.
func (g *Guard) authorize(r *http.Request, from netip.Addr, roles []Role) (Principal, *refusal) {
	if caller, ok := g.preauthenticatedPrincipal(r); ok {
		return caller, checkRoles(caller, caller.Name, roles)
	}
	if g.Tokens == nil {
		// Reject cross-origin requests, so that a web page in a browser on this host cannot, for example, move the
		// primary.
		origins := g.origins
		if slices.Contains(roles, RolePage) {
			origins = g.browserOrigins
		}
		if err := origins.Check(r); err != nil {
			return Principal{}, forbidden("cross-origin browser requests are denied, except for assignment and event requests from origins that --allow-origin lists")
		}
		if !g.isOwnHost(r.Host) {
			return Principal{}, forbidden("the host name " + strconv.Quote(r.Host[:min(len(r.Host), 100)]) + " is not allowed while authentication is disabled: " +
				"use this node's IP address, localhost, or a host name of a cluster member or of the node's certificate; " +
				"alternatively, start xpd with --tokens, or with --host-name if the name belongs to the cluster")
		}
		return Principal{}, nil
	}
	given, rejection := bearerToken(r)
	if rejection != nil {
		return Principal{}, rejection
	}
	p, rejection := g.authenticate(r, given, from)
	if rejection != nil {
		return Principal{}, rejection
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
	rejection := forbidden(subject + has + "; this request requires one of these roles: " + joinRoles(roles, ", "))
	rejection.name = p.Name
	return rejection
}

// isOwnHost reports whether a request's Host header names this node. Any other name could be a DNS rebinding attack.
func (g *Guard) isOwnHost(host string) bool {
	if g.IsOwnHostName == nil {
		return true
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(strings.Trim(host, "[]"), ".")
	_, err := netip.ParseAddr(host)
	return err == nil || strings.EqualFold(host, "localhost") || g.IsOwnHostName(host)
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
	case !ok && IsSigned(token):
		return g.authenticateSigned(token, from)
	case !ok:
		return Principal{}, g.rejectToken(from, "unknown token: the token is mistyped or has been revoked")
	case e.Expired(g.Now()):
		rejection := unauthorized(resultExpired, "the token "+e.Name+" expired at "+e.Expires.Format(time.RFC3339)+": ask an admin for a new token")
		rejection.name = e.Name
		return Principal{}, rejection
	}
	return Principal{Name: e.Name, Person: e.Person, Roles: e.Roles}, nil
}

// authenticateMember identifies a caller that has presented the node token on the connection cs. It rejects nodes that
// were removed from the cluster.
func (g *Guard) authenticateMember(cs *tls.ConnectionState, from netip.Addr) (Principal, *refusal) {
	p, rejection := g.authenticateNode(cs, from)
	if id, ok := nodeOf(cs); rejection == nil && ok && g.IsRemoved != nil && g.IsRemoved(id) {
		return Principal{}, forbidden(string(id) + " is no longer a member of the cluster")
	}
	return p, rejection
}

// authenticateNode is like authenticateMember, but also accepts former members.
func (g *Guard) authenticateNode(cs *tls.ConnectionState, from netip.Addr) (Principal, *refusal) {
	id, ok := nodeOf(cs)
	switch {
	case !ok && g.RequireNodeCert:
		return Principal{}, unauthorized(resultNoCertificate, "a node must present a certificate of this cluster: start the node with --tls-dir and a certificate from xpd certs")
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
		return "", unauthorized(resultMissing, "the request has no token: send the header Authorization: Bearer TOKEN")
	}
	scheme, token, ok := strings.Cut(given[0], " ")
	if len(given) > 1 || !ok || !strings.EqualFold(scheme, "Bearer") || token == "" {
		return "", unauthorized(resultMissing, "invalid Authorization header: send exactly one header of the form Authorization: Bearer TOKEN")
	}
	return token, nil
}
