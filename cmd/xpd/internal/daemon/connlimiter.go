package daemon

import (
	"container/list"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
)

// connLimiter limits the number of connections to a server. A connection is unauthenticated until a request on it has
// been authorized.
//
// At the limit, connLimiter first closes an unauthenticated connection, even a busy one: the oldest connection of the
// source that has the most. If there is none, it closes the authenticated connection that has been idle longest. It
// never interrupts an authorized request.
//
// A connection becomes unauthenticated again if its last request was not authorized, because tokens can be revoked or
// expire.
type connLimiter struct {
	maxConns     int
	public       bool // The server needs no tokens. Within a source, idle unauthenticated connections are then evicted before busy ones.
	maxPerSource int  // limit on unauthenticated connections per source
	maxServices  int  // limit on rankService and rankBrowser connections; the rest is reserved for operators and new connections
	// watchCert watches a connection's client certificate for revocation, until release is called. It may be nil.
	watchCert func(conn net.Conn, peer []*x509.Certificate) (release func())

	mu              sync.Mutex
	byConn          map[net.Conn]*clientConn
	unauthenticated list.List // of *clientConn, oldest first
	idle            list.List // of *clientConn, authenticated and idle, longest idle first
	services        int       // connections of rankService or rankBrowser
	browsers        int       // connections of rankBrowser
	sources         map[netip.Prefix]*source
}

// clientConn is the limiter's record of a connection.
type clientConn struct {
	conn       net.Conn
	rank       rank
	from       *source
	element    *list.Element // element in unauthenticated or idle; nil during an authorized request
	busy       bool          // an unauthenticated request is in flight
	authorized bool          // the last request was authorized
	release    func()        // stops the certificate revocation watch; may be nil
}

// rank is the priority of a connection, which the token of its requests determines.
type rank uint8

// The ranks of connections. A connection keeps its highest rank until a request is refused.
const (
	rankUnauthenticated rank = iota + 1
	rankBrowser              // a browser token, which every visitor can read
	rankService              // any other valid token
	rankOperator             // a node or a DBA
)

// source is a network prefix from which unauthenticated connections come.
type source struct {
	prefix          netip.Prefix
	unauthenticated int
}

// newConnLimiter returns a limiter for at most maxConns connections. When a connection with a client certificate is
// first authorized, the limiter passes it to watchCert, which may be nil.
func newConnLimiter(maxConns int, watchCert func(net.Conn, []*x509.Certificate) func()) *connLimiter {
	return &connLimiter{
		maxConns: maxConns, maxPerSource: max(1, maxConns/4), maxServices: maxConns - maxConns/8, watchCert: watchCert,
		byConn: make(map[net.Conn]*clientConn), sources: make(map[netip.Prefix]*source),
	}
}

// connRef identifies the connection on which a request arrived, and its limiter.
type connRef struct {
	limiter *connLimiter
	conn    net.Conn
}

type connRefKey struct{}

// connContext implements http.Server.ConnContext.
func (c *connLimiter) connContext(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connRefKey{}, connRef{c, conn})
}

// admit implements access.Options.Admit. It marks the request's connection as authenticated, and gives the client the
// full writeTimeout to read the response. It returns false if the limiter has no capacity for the connection.
func admit(ctx context.Context, p access.Principal) bool {
	ref, ok := ctx.Value(connRefKey{}).(connRef)
	if !ok {
		return true // The request did not arrive through a listener.
	}
	to := rankService
	if slices.Contains(p.Roles, access.RoleNode) || slices.Contains(p.Roles, access.RoleDBA) {
		to = rankOperator
	}
	if p.Browser != nil { // a browser client
		to = rankBrowser
		_ = ref.conn.SetReadDeadline(time.Now().Add(browserBodyTimeout)) // The server clears this deadline at the end of the body.
	}
	evicted, ok := ref.limiter.promote(ref.conn, to)
	if evicted != nil {
		closeAbruptly(evicted)
	}
	if ok {
		_ = ref.conn.SetWriteDeadline(time.Now().Add(writeTimeout)) // Fails only on a closed connection.
	}
	return ok
}

// onStateChange implements http.Server.ConnState.
func (c *connLimiter) onStateChange(conn net.Conn, state http.ConnState) {
	if evicted := c.recordState(conn, state); evicted != nil {
		closeAbruptly(evicted)
	}
}

// recordState records a connection's new state. It returns a connection that the caller must close, or nil.
func (c *connLimiter) recordState(conn net.Conn, state http.ConnState) (evicted net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.byConn[conn]
	switch {
	case state == http.StateNew:
		return c.add(conn)
	case v == nil: // The connection is already being closed.
	case state != http.StateIdle && state != http.StateActive:
		c.remove(v)
	case v.rank == rankUnauthenticated:
		v.busy = state == http.StateActive
	case state == http.StateActive:
		if v.element != nil {
			c.idle.Remove(v.element)
		}
		v.element, v.authorized = nil, false
	case v.authorized:
		v.element = c.idle.PushBack(v)
	default:
		c.demote(v)
	}
	return nil
}

// add registers a new connection. At a limit, it returns the connection to evict, which is conn itself if no other
// connection can be evicted.
func (c *connLimiter) add(conn net.Conn) (evicted net.Conn) {
	from := c.sourceOf(conn)
	var victim *clientConn
	switch {
	case from.unauthenticated >= c.maxPerSource:
		victim = c.oldestUnauthenticated(from)
	case len(c.byConn) >= c.maxConns:
		if victim = c.oldestUnauthenticated(nil); victim == nil {
			victim = c.longestIdle(rankOperator)
		}
		if victim == nil {
			return conn
		}
	}
	if victim != nil {
		evicted = victim.conn
		c.remove(victim)
	}
	v := &clientConn{conn: conn}
	c.markUnauthenticated(v)
	c.byConn[conn] = v
	return evicted
}

// markUnauthenticated adds v to the unauthenticated connections.
func (c *connLimiter) markUnauthenticated(v *clientConn) {
	v.rank, v.from = rankUnauthenticated, c.sourceOf(v.conn)
	v.element = c.unauthenticated.PushBack(v)
	v.from.unauthenticated++
	c.sources[v.from.prefix] = v.from
}

// demote makes the idle connection v unauthenticated again.
func (c *connLimiter) demote(v *clientConn) {
	c.adjustCounts(v.rank, -1)
	if v.release != nil {
		v.release()
	}
	v.busy, v.release = false, nil
	c.markUnauthenticated(v)
}

// promote raises conn to the rank to. It returns the connection to evict, if any, and false if there is no capacity.
func (c *connLimiter) promote(conn net.Conn, to rank) (evicted net.Conn, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.byConn[conn]
	if v == nil {
		return nil, false // The connection was closed.
	}
	if v.rank >= to {
		v.authorized = true
		return nil, true
	}
	if c.isFull(v.rank, to) {
		victim := c.longestIdle(to)
		if victim == nil {
			return nil, false
		}
		evicted = victim.conn
		c.remove(victim)
	}
	if v.rank == rankUnauthenticated {
		c.markAuthenticated(v)
	}
	c.adjustCounts(v.rank, -1)
	v.rank, v.authorized = to, true
	c.adjustCounts(v.rank, 1)
	return evicted, true
}

// isFull reports whether promoting a connection requires an eviction. Browser clients get at most half of all
// connections.
func (c *connLimiter) isFull(from, to rank) bool {
	if from != rankUnauthenticated || to == rankOperator {
		return false
	}
	return c.services >= c.maxServices || to == rankBrowser && c.browsers >= c.maxConns/2
}

// markAuthenticated removes v, which has a request in flight, from the unauthenticated connections, and starts watching
// its client certificate.
func (c *connLimiter) markAuthenticated(v *clientConn) {
	c.unauthenticated.Remove(v.element)
	v.element = nil
	c.releaseSource(v.from)
	t, ok := v.conn.(*tls.Conn)
	if !ok || c.watchCert == nil {
		return
	}
	if peer := t.ConnectionState().PeerCertificates; len(peer) > 0 {
		v.release = c.watchCert(t.NetConn(), peer)
	}
}

func (c *connLimiter) remove(v *clientConn) {
	switch {
	case v.rank == rankUnauthenticated:
		c.unauthenticated.Remove(v.element)
		c.releaseSource(v.from)
	case v.element != nil:
		c.idle.Remove(v.element)
	}
	c.adjustCounts(v.rank, -1)
	delete(c.byConn, v.conn)
	if v.release != nil {
		v.release()
	}
}

func (c *connLimiter) adjustCounts(r rank, delta int) {
	if r == rankBrowser {
		c.browsers += delta
	}
	if r == rankService || r == rankBrowser {
		c.services += delta
	}
}

// oldestUnauthenticated returns the oldest unauthenticated connection of from or, if from is nil, of the source that
// has the most.
func (c *connLimiter) oldestUnauthenticated(from *source) (first *clientConn) {
	for e := c.unauthenticated.Front(); e != nil; e = e.Next() {
		v := e.Value.(*clientConn) // The list holds only *clientConn.
		if (from == nil || v.from == from) && (first == nil || c.evictsBefore(v, first)) {
			first = v
		}
	}
	return first
}

// evictsBefore reports whether a should be closed before the older connection b.
func (c *connLimiter) evictsBefore(a, b *clientConn) bool {
	if a.from.unauthenticated != b.from.unauthenticated {
		return a.from.unauthenticated > b.from.unauthenticated
	}
	return c.public && b.busy && !a.busy
}

// longestIdle returns the longest-idle browser connection or, if there is none, the longest-idle connection with at
// most maxRank.
func (c *connLimiter) longestIdle(maxRank rank) (first *clientConn) {
	for e := c.idle.Front(); e != nil; e = e.Next() {
		switch v := e.Value.(*clientConn); { // The list holds only *clientConn.
		case v.rank == rankBrowser:
			return v
		case v.rank <= maxRank && first == nil:
			first = v
		}
	}
	return first
}

// sourceOf returns the source of conn, which is new and unregistered if it has no unauthenticated connections.
func (c *connLimiter) sourceOf(conn net.Conn) *source {
	at, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // Connections without an IP address share one source.
	prefix := access.SourceOf(at.Addr().Unmap().WithZone(""))
	if s := c.sources[prefix]; s != nil {
		return s
	}
	return &source{prefix: prefix}
}

// releaseSource uncounts one unauthenticated connection of s, and deletes s after the last one.
func (c *connLimiter) releaseSource(s *source) {
	if s.unauthenticated--; s.unauthenticated == 0 {
		delete(c.sources, s.prefix)
	}
}

// closeAbruptly closes a connection without the TLS close_notify alert, which could block.
func closeAbruptly(conn net.Conn) {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	_ = conn.Close() // The HTTP server notices the closed connection.
}
