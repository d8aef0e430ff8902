package access

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// maxUserName limits the length of a user name in bytes.
const maxUserName = 200

// IsValidUserName reports whether name is one line of 1 to maxUserName bytes of UTF-8, without a comma.
func IsValidUserName(name string) bool {
	isForbidden := func(r rune) bool { return r == ',' || unicode.IsControl(r) }
	return name != "" && len(name) <= maxUserName && utf8.ValidString(name) && !strings.ContainsFunc(name, isForbidden)
}

// Proxy is a trusted reverse proxy that identifies the user or visitor in a request header.
//
// Only the console, which has CSRF protection, trusts a sign-in proxy. The API does not, because any website could then
// make a signed-in user's browser call the API.
type Proxy struct {
	from      []netip.Prefix
	header    string
	roles     []Role            // the default roles of all users
	userRoles map[string][]Role // individually configured roles, by user name
}

// ParseProxy returns a Proxy. The argument from lists the proxy's addresses and networks. Each element of roles is
// either ROLES, the default for all users, or NAME=ROLES for one user.
func ParseProxy(from []string, header string, roles []string) (*Proxy, error) {
	p := &Proxy{header: header, userRoles: map[string][]Role{}}
	for _, text := range from {
		network, err := netip.ParsePrefix(text)
		if a, errAddr := netip.ParseAddr(text); errAddr == nil {
			network, err = a.Unmap().Prefix(a.Unmap().BitLen())
		}
		switch {
		case err != nil:
			return nil, fmt.Errorf("%q is not an IP address or a network: expected a value such as 10.0.0.9 or 10.0.0.0/24", text)
		case network.Bits() == 0:
			return nil, fmt.Errorf("%s matches every address, so any client could forge the proxy's header: specify the proxy's own address", text)
		}
		p.from = append(p.from, network)
	}
	if header == "" || strings.ContainsFunc(header, func(r rune) bool {
		return r != '-' && (r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r))
	}) {
		return nil, fmt.Errorf("%q is not a valid header name", header)
	}
	for _, text := range roles {
		name, list, perUser := cutLast(text)
		parsed, err := ParseRoles(strings.Split(list, ","))
		switch {
		case err != nil:
			return nil, fmt.Errorf("%q: %w", text, err)
		case perUser && p.userRoles[name] != nil || !perUser && p.roles != nil:
			return nil, fmt.Errorf("%q: an earlier value already sets the roles of the same users", text)
		case perUser:
			p.userRoles[name] = parsed
		default:
			p.roles = parsed
		}
	}
	return p, nil
}

// cutLast splits NAME=ROLES at the last "=", because the name can contain one.
func cutLast(text string) (name, list string, found bool) {
	i := strings.LastIndexByte(text, '=')
	if i < 0 {
		return "", text, false
	}
	return text[:i], text[i+1:], true
}

// ErrInvalidUserName means that the proxy's header does not contain exactly one valid user name.
var ErrInvalidUserName = errors.New("the sign-in proxy must send exactly one user name, on one line and without a comma")

// SignedInUser returns the signed-in user that the proxy's header names. The result named is false if r does not come from
// the proxy or lacks the header. The proxy is recognized only by the connection's address, because forwarding headers
// can be forged.
func (p *Proxy) SignedInUser(r *http.Request) (caller Principal, named bool, err error) {
	if p == nil {
		return Principal{}, false, nil
	}
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	names := r.Header.Values(p.header)
	if err != nil || len(names) == 0 || !slices.ContainsFunc(p.from, func(n netip.Prefix) bool { return n.Contains(peer.Addr().Unmap().WithZone("")) }) {
		return Principal{}, false, nil //nolint:nilerr // a peer without an address is not the proxy
	}
	// If there are two names, the proxy has passed on a header that the browser set.
	name := strings.TrimSpace(names[0])
	if len(names) > 1 || !IsValidUserName(name) {
		return Principal{}, false, ErrInvalidUserName
	}
	return Principal{Name: name, Roles: p.rolesOf(name)}, true, nil
}

// rolesOf returns the roles that the node's flags give to a user. It ignores case, as identity providers do. If a name
// is configured in several spellings, any other spelling gets the intersection of their roles.
func (p *Proxy) rolesOf(name string) []Role {
	if roles, ok := p.userRoles[name]; ok {
		return roles
	}
	roles, found := p.roles, false
	for other, otherRoles := range p.userRoles {
		if !SameName(other, name) {
			continue
		}
		if !found {
			roles, found = slices.Clone(otherRoles), true
		}
		roles = slices.DeleteFunc(roles, func(r Role) bool { return !slices.Contains(otherRoles, r) })
	}
	return roles
}

type preauthenticatedKey struct{}

// WithPreauthenticated returns a context in which the Guards of this process treat requests as coming from caller, without a token.
func WithPreauthenticated(ctx context.Context, caller Principal) context.Context {
	return context.WithValue(ctx, preauthenticatedKey{}, caller)
}

// Preauthenticated returns the caller that this process has already authenticated and stored in ctx, if there is one.
func Preauthenticated(ctx context.Context) (Principal, bool) {
	caller, ok := ctx.Value(preauthenticatedKey{}).(Principal)
	return caller, ok
}
