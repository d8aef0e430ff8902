package access

import (
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// Headers that identify the original client of a request that a node forwards. They are trusted only together with the
// node token, the shared token with which nodes authenticate to each other. The node token has its own header because
// Authorization carries the client's token. A client that sets these headers gains nothing.
const (
	forwardedForHeader = "X-Xpd-Forwarded-For"
	forwardedAsHeader  = "X-Xpd-Forwarded-As"
	nodeTokenHeader    = "X-Xpd-Node-Token" //nolint:gosec // a header name, not a token
)

// Forward copies the client's identity from in to out, a request that is forwarded to another node. The receiving node
// verifies the client's token again, or trusts this node about a user who used single sign-on. Forward reveals
// the node token to the recipient of out.
func (g *Guard) Forward(out, in *http.Request) {
	out.Header.Del("Authorization")
	if v := in.Header.Values("Authorization"); len(v) == 1 {
		out.Header.Set("Authorization", v[0])
	}
	out.Header.Del(forwardedForHeader)
	out.Header.Del(nodeTokenHeader)
	out.Header.Del(forwardedAsHeader)
	if from := g.clientAddr(in); from.IsValid() && g.NodeToken != "" {
		out.Header.Set(forwardedForHeader, from.String())
		out.Header.Set(nodeTokenHeader, g.NodeToken)
		if caller, ok := g.preauthenticatedPrincipal(in); ok {
			out.Header.Set(forwardedAsHeader, url.Values{"name": {caller.Name}, "roles": {joinRoles(caller.Roles, ",")}}.Encode())
		}
	}
}

// preauthenticatedPrincipal returns the caller of a request that needs no token, because this process or the forwarding node has
// already authenticated the caller.
func (g *Guard) preauthenticatedPrincipal(r *http.Request) (Principal, bool) {
	if caller, ok := Preauthenticated(r.Context()); ok {
		return caller, true
	}
	given := r.Header.Get(forwardedAsHeader)
	if given == "" || !g.Forwarded(r) {
		return Principal{}, false
	}
	q, err := url.ParseQuery(given)
	if err != nil {
		return Principal{}, false
	}
	roles, err := ParseRoles(strings.Split(q.Get("roles"), ","))
	return Principal{Name: q.Get("name"), Roles: roles}, err == nil
}

// Forwarded reports whether a node has forwarded r. It verifies the node token and, if required, the node's
// certificate.
func (g *Guard) Forwarded(r *http.Request) bool {
	if g.NodeToken == "" || r.Header.Get(nodeTokenHeader) == "" {
		return false
	}
	d := digestOf(r.Header.Get(nodeTokenHeader))
	if d.constantTimeEq(&g.node) == 0 {
		return false
	}
	_, rejection := g.authenticateMember(r.TLS, netip.Addr{})
	return rejection == nil
}

// clientAddr returns the address of the original client, even if a node has forwarded the request. The result is the
// zero Addr if the address is unknown.
func (g *Guard) clientAddr(r *http.Request) netip.Addr {
	if g.Forwarded(r) {
		if a, err := netip.ParseAddr(r.Header.Get(forwardedForHeader)); err == nil {
			return a.Unmap().WithZone("")
		}
	}
	a, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}
	return a.Addr().Unmap().WithZone("")
}
