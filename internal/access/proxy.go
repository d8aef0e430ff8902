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

// maxPerson bounds the name of somebody whom a proxy names.
const maxPerson = 200

// Proxy has people sign in before it passes their requests on, and says in a header who they
// are. It is believed for pages that check where a form comes from, and not by the API: there
// a page of any site could have the browser of somebody who is signed in do what it wants.
type Proxy struct {
	from   []netip.Prefix
	header string
	roles  []Role            // of everybody
	people map[string][]Role // of whom it is said apart
}

// ParseProxy reads where connections of the proxy come from, as addresses and networks, and
// what people may do: a list of roles for everybody, and one after NAME= for somebody.
func ParseProxy(from []string, header string, roles []string) (*Proxy, error) {
	p := &Proxy{header: header, people: map[string][]Role{}}
	for _, text := range from {
		network, err := netip.ParsePrefix(text)
		if a, errAddr := netip.ParseAddr(text); errAddr == nil {
			network, err = a.Unmap().Prefix(a.Unmap().BitLen())
		}
		switch {
		case err != nil:
			return nil, fmt.Errorf("%q is no address and no network: want such as 10.0.0.9 or 10.0.0.0/24", text)
		case network.Bits() == 0:
			return nil, fmt.Errorf("%s is everybody, and anybody could say who they are: want the proxy's own address", text)
		}
		p.from = append(p.from, network)
	}
	if header == "" || strings.ContainsFunc(header, func(r rune) bool {
		return r != '-' && (r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r))
	}) {
		return nil, fmt.Errorf("%q is no name of a header", header)
	}
	for _, text := range roles {
		name, list, apart := cutLast(text)
		parsed, err := ParseRoles(strings.Split(list, ","))
		switch {
		case err != nil:
			return nil, fmt.Errorf("%q: %w", text, err)
		case apart && p.people[name] != nil || !apart && p.roles != nil:
			return nil, fmt.Errorf("%q: it was said before what they may do", text)
		case apart:
			p.people[name] = parsed
		default:
			p.roles = parsed
		}
	}
	return p, nil
}

// cutLast cuts NAME=ROLES, whose name may have a = in it.
func cutLast(text string) (name, list string, found bool) {
	i := strings.LastIndexByte(text, '=')
	if i < 0 {
		return "", text, false
	}
	return text[:i], text[i+1:], true
}

// ErrPerson is a proxy that does not say clearly who somebody is.
var ErrPerson = errors.New("the proxy in front must name who is signed in once, in one line without a comma")

// Person returns whom the proxy names, false if r does not come from it or it names nobody. Only
// the address of the connection counts: what headers say of it, anybody can write.
func (p *Proxy) Person(r *http.Request) (who Principal, named bool, err error) {
	if p == nil {
		return Principal{}, false, nil
	}
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	names := r.Header.Values(p.header)
	if err != nil || len(names) == 0 || !slices.ContainsFunc(p.from, func(n netip.Prefix) bool { return n.Contains(peer.Addr().Unmap().WithZone("")) }) {
		return Principal{}, false, nil //nolint:nilerr // who has no address is not the proxy
	}
	// Two names: one is by the browser, and the proxy has let it pass.
	name := strings.TrimSpace(names[0])
	if len(names) > 1 || name == "" || len(name) > maxPerson || !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r == ',' || unicode.IsControl(r) }) {
		return Principal{}, false, ErrPerson
	}
	return Principal{Name: name, Roles: p.rolesOf(name)}, true, nil
}

// rolesOf ignores case, as the services do at which people sign in. Where a name is configured in
// several spellings, any other spelling has the roles that they all have.
func (p *Proxy) rolesOf(name string) []Role {
	if roles, ok := p.people[name]; ok {
		return roles
	}
	roles, found := p.roles, false
	for other, theirs := range p.people {
		if !SameName(other, name) {
			continue
		}
		if !found {
			roles, found = slices.Clone(theirs), true
		}
		roles = slices.DeleteFunc(roles, func(r Role) bool { return !slices.Contains(theirs, r) })
	}
	return roles
}

type vouchedKey struct{}

// Vouch returns a context whose requests a Guard of this process takes for those of who.
func Vouch(ctx context.Context, who Principal) context.Context {
	return context.WithValue(ctx, vouchedKey{}, who)
}

// Vouched returns whom Vouch has named.
func Vouched(ctx context.Context) (Principal, bool) {
	who, ok := ctx.Value(vouchedKey{}).(Principal)
	return who, ok
}
