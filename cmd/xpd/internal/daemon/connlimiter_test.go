package daemon

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"testing"

	"github.com/xpd-platform/xpd/internal/access"
)

// connWithAddr is a connection with a fake remote address.
type connWithAddr struct {
	net.Conn
	addr string
}

func (f *connWithAddr) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(f.addr))
}

// limiterFixture wraps a connLimiter, and refers to connections by name.
type limiterFixture struct {
	*connLimiter
	t     *testing.T
	conns map[string]net.Conn
}

func newLimiterFixture(t *testing.T, most int) limiterFixture {
	t.Helper()
	return limiterFixture{newConnLimiter(most, nil), t, map[string]net.Conn{}}
}

// expectEvicted checks which connection the limiter chose to close. An empty want means none.
func (c limiterFixture) expectEvicted(what string, got net.Conn, want string) {
	c.t.Helper()
	if got != nil && got == c.conns[want] || got == nil && want == "" {
		return
	}
	for name, conn := range c.conns {
		if conn == got {
			c.t.Fatalf("%s: %s was evicted, want %q", what, name, want)
		}
	}
	c.t.Fatalf("%s: no connection was evicted, want %q", what, want)
}

// openConn opens a connection from addr, and checks that the limiter evicts the connection named gone, if any.
func (c limiterFixture) openConn(name, addr, gone string) {
	c.t.Helper()
	client, server := net.Pipe()
	c.t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	c.conns[name] = &connWithAddr{server, addr}
	c.expectEvicted(name+" comes", c.recordState(c.conns[name], http.StateNew), gone)
}

func (c limiterFixture) startRequest(name string) {
	c.t.Helper()
	c.expectEvicted(name+" asks", c.recordState(c.conns[name], http.StateActive), "")
}

func (c limiterFixture) setState(name string, state http.ConnState) {
	c.t.Helper()
	c.expectEvicted(name+" ends", c.recordState(c.conns[name], state), "")
}

// startAuthorizedRequest starts a request and promotes its connection to the given rank. It checks which connection is
// evicted, and whether the request is admitted.
func (c limiterFixture) startAuthorizedRequest(name string, as rank, gone string, room bool) {
	c.t.Helper()
	c.startRequest(name)
	got, ok := c.promote(c.conns[name], as)
	c.expectEvicted(name+" is authorised", got, gone)
	if ok != room {
		c.t.Fatalf("authorizing %s: admitted %v, want %v", name, ok, room)
	}
}

// completeAuthorizedRequest runs an authorized request that evicts nothing, and leaves the connection idle.
func (c limiterFixture) completeAuthorizedRequest(name string, as rank) {
	c.t.Helper()
	c.startAuthorizedRequest(name, as, "", true)
	c.setState(name, http.StateIdle)
}

const (
	addrOne   = "192.0.2.1:1"
	addrTwo   = "192.0.2.2:1"
	addrThree = "[2001:db8::3]:1"
)

// Unauthenticated connections are evicted first, even if they are busy, starting with the source that has the most.
func TestConnLimiter_unauthenticatedGoFirst(t *testing.T) {
	t.Parallel()
	c := newLimiterFixture(t, 8) // Each source may have two unauthenticated connections.
	c.openConn("shop", addrOne, "")
	c.completeAuthorizedRequest("shop", rankService)
	c.openConn("node", addrOne, "")
	c.openConn("busy", addrTwo, "")
	c.startRequest("busy")
	c.openConn("silent", addrTwo, "")
	c.openConn("next", addrTwo, "busy") // The limit per source applies even below the total limit.
	c.setState("busy", http.StateClosed)
	c.openConn("six", addrThree, "")
	c.openConn("six2", addrThree, "")
	c.openConn("another", "192.0.2.4:1", "")
	c.openConn("last", "192.0.2.5:1", "")
	c.openConn("more", "192.0.2.6:1", "silent") // the oldest connection of the source with the most
	c.openConn("more2", "192.0.2.7:1", "six")
	c.openConn("more3", "192.0.2.8:1", "node") // Every source now has one unauthenticated connection.
	if _, ok := c.promote(c.conns["node"], rankOperator); ok {
		t.Error("an evicted connection was admitted")
	}
	if len(c.byConn) != 8 || c.unauthenticated.Len() != 7 || c.idle.Len() != 1 || len(c.sources) != 7 {
		t.Errorf("%d connections, %d unauthenticated from %d sources, %d idle: want 8, 7, 7 and 1", len(c.byConn), c.unauthenticated.Len(), len(c.sources), c.idle.Len())
	}
	for _, conn := range c.conns {
		c.recordState(conn, http.StateClosed)
	}
	if len(c.byConn)+len(c.sources)+c.unauthenticated.Len()+c.idle.Len()+c.services != 0 {
		t.Errorf("the limiter keeps state without any connection: %+v", c.connLimiter)
	}
}

// Stalled application requests leave connections available for nodes and operators.
func TestConnLimiter_stalledServices(t *testing.T) {
	t.Parallel()
	c := newLimiterFixture(t, 16) // Two connections are reserved.
	for i := range 14 {
		name := string(rune('a' + i))
		c.openConn(name, addrOne, "")
		c.startAuthorizedRequest(name, rankService, "", true)
	}
	c.openConn("shop", addrTwo, "")
	c.startAuthorizedRequest("shop", rankService, "", false)
	c.setState("shop", http.StateClosed)
	c.openConn("n2", addrThree, "")
	c.startAuthorizedRequest("n2", rankOperator, "", true)
	c.openConn("eva", addrTwo, "")
	c.startAuthorizedRequest("eva", rankOperator, "", true)
	c.openConn("n3", addrThree, "n3") // All other connections are busy with authorized requests.
	c.setState("n2", http.StateIdle)
	c.openConn("stranger", addrThree, "n2")

	c.setState("a", http.StateIdle)
	c.setState("eva", http.StateIdle)
	c.startAuthorizedRequest("stranger", rankService, "a", true) // An application cannot evict the operator eva.
	c.setState("stranger", http.StateIdle)
	c.startRequest("stranger")
	c.startAuthorizedRequest("stranger", rankOperator, "", true) // another client behind the same load balancer
	if c.services != 13 {
		t.Errorf("%d services, want 13", c.services)
	}
}

// A connection becomes unauthenticated again after a request without a valid token.
func TestConnLimiter_revoked(t *testing.T) {
	t.Parallel()
	c := newLimiterFixture(t, 8)
	for _, name := range []string{"a", "b", "c", "d"} {
		c.openConn(name, addrOne, "")
		c.completeAuthorizedRequest(name, rankOperator)
	}
	released := 0
	c.byConn[c.conns["c"]].release = func() { released++ }
	c.startRequest("c") // The request is refused, or needs no token.
	c.expectEvicted("before c has its answer", c.longestIdle(rankOperator).conn, "a")
	c.setState("c", http.StateIdle)
	c.startRequest("a")
	c.setState("a", http.StateIdle)
	c.completeAuthorizedRequest("b", rankOperator)
	c.openConn("more", addrOne, "c") // The source has reached its limit of unauthenticated connections.
	c.completeAuthorizedRequest("more", rankService)
	c.startRequest("more")
	c.setState("more", http.StateIdle)
	if c.services != 0 || c.unauthenticated.Len() != 2 || c.idle.Len() != 2 || released != 1 {
		t.Errorf("%d services, %d unauthenticated, %d idle, %d released, want 0, 2, 2 and 1", c.services, c.unauthenticated.Len(), c.idle.Len(), released)
	}
	c.completeAuthorizedRequest("a", rankOperator) // A valid token authenticates the connection again.
	for _, conn := range c.conns {
		c.recordState(conn, http.StateClosed)
	}
	if len(c.byConn)+len(c.sources)+c.unauthenticated.Len()+c.idle.Len()+c.services != 0 {
		t.Errorf("the limiter keeps state without any connection: %+v", c.connLimiter)
	}
}

// On a port without tokens, a waiting connection is evicted before a busy connection.
func TestConnLimiter_public(t *testing.T) {
	t.Parallel()
	c := newLimiterFixture(t, 8)
	c.public = true
	c.openConn("scrape", addrOne, "")
	c.startRequest("scrape")
	c.openConn("probe", addrOne, "")
	c.openConn("probe2", addrOne, "probe")
	c.startRequest("probe2")
	c.openConn("probe3", addrOne, "scrape") // All connections of the source are busy.
	c.setState("probe2", http.StateIdle)
	c.openConn("probe4", addrOne, "probe2")
	for i := range 6 {
		c.openConn(string(rune('a'+i)), fmt.Sprintf("198.51.100.%d:1", i), "")
	}
	c.startRequest("probe3")
	c.openConn("balancer", addrTwo, "probe4")
	c.startRequest("a")
	c.openConn("balancer2", addrThree, "b") // Every source now has one connection.
}

func TestAdmit(t *testing.T) {
	t.Parallel()
	if !admit(t.Context(), access.Principal{}) {
		t.Error("a request without a limited listener is refused")
	}
	c := newLimiterFixture(t, 8)
	for name, role := range map[string]access.Role{"shop": access.RoleAssign, "node": access.RoleNode, "eva": access.RoleDBA} {
		c.openConn(name, addrOne, "")
		c.startRequest(name)
		ctx := c.connContext(context.Background(), c.conns[name])
		want := rankOperator
		if name == "shop" {
			want = rankService
		}
		if ok, got := admit(ctx, access.Principal{Roles: []access.Role{role}}), c.byConn[c.conns[name]].rank; !ok || got != want {
			t.Errorf("%s: %v, rank %d, want %d", name, ok, got, want)
		}
	}
}
