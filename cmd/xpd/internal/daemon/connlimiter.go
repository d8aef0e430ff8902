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

// connLimiter bounds the connections of a server. One is unauthenticated until a request on
// it was authorised. When there are too many, those are closed first, however busy they
// look: the oldest of the source that has the most of them. Then the authenticated one that
// has waited longest for its next request; a request that is authorised and under way is
// never cut off. A connection whose last request was not authorised is unauthenticated
// again: tokens are revoked, and end.
type connLimiter struct {
	most        int
	open        bool // no request is authorised here: of a source, connections with a request under way go last
	share       int  // most unauthenticated connections of one source
	maxServices int  // most authenticated ones that are neither a node's nor a person's: the rest is kept for those, and for new ones to authenticate
	hold        func(conn net.Conn, peer []*x509.Certificate) (release func())

	mu              sync.Mutex
	all             map[net.Conn]*clientConn
	unauthenticated list.List // of *clientConn, oldest first
	idle            list.List // of *clientConn, authenticated and without a request under way, longest first
	services        int       // pages among them
	pages           int
	sources         map[netip.Prefix]*source
}

// clientConn is a connection that counts.
type clientConn struct {
	conn    net.Conn
	rank    rank
	from    *source
	at      *list.Element // in unauthenticated or in idle; nil: an authorised request is under way
	busy    bool          // a request is under way, and not authorised
	shown   bool          // the last request was authorised
	release func()        // of what holds it to its certificate; may be nil
}

type rank uint8

// Ranks of connections. One keeps its highest until a request is refused.
const (
	rankUnauthenticated rank = iota + 1
	rankPage                 // a token that every visitor can read
	rankService              // some other token was right
	rankOperator             // a node or a DBA
)

// source is where unauthenticated connections come from.
type source struct {
	prefix          netip.Prefix
	unauthenticated int
}

// newConnLimiter returns a limiter to most connections. Those that show a certificate as they
// are authorised are passed to hold, which may be nil.
func newConnLimiter(most int, hold func(net.Conn, []*x509.Certificate) func()) *connLimiter {
	return &connLimiter{
		most: most, share: max(1, most/4), maxServices: most - most/8, hold: hold,
		all: make(map[net.Conn]*clientConn), sources: make(map[netip.Prefix]*source),
	}
}

// place is where a request came in.
type place struct {
	limiter *connLimiter
	conn    net.Conn
}

type placeKey struct{}

// context is for http.Server.ConnContext.
func (c *connLimiter) context(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, placeKey{}, place{c, conn})
}

// admit is for access.Options.Admit: the connection is authenticated, and its client has
// all of writeTimeout to read the answer.
func admit(ctx context.Context, p access.Principal) bool {
	at, ok := ctx.Value(placeKey{}).(place)
	if !ok {
		return true // it came in by no listener
	}
	to := rankService
	if slices.Contains(p.Roles, access.RoleNode) || slices.Contains(p.Roles, access.RoleDBA) {
		to = rankOperator
	}
	if p.Page != nil {
		to = rankPage
		_ = at.conn.SetReadDeadline(time.Now().Add(pageTimeout)) // the server lifts it at the end of the body
	}
	gone, ok := at.limiter.promote(at.conn, to)
	if gone != nil {
		hangUp(gone)
	}
	if ok {
		_ = at.conn.SetWriteDeadline(time.Now().Add(writeTimeout)) // on a closed connection it changes nothing
	}
	return ok
}

// changed is for http.Server.ConnState.
func (c *connLimiter) changed(conn net.Conn, state http.ConnState) {
	if gone := c.enter(conn, state); gone != nil {
		hangUp(gone)
	}
}

// enter returns the connection that has to be closed, or nil.
func (c *connLimiter) enter(conn net.Conn, state http.ConnState) (gone net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.all[conn]
	switch {
	case state == http.StateNew:
		return c.add(conn)
	case v == nil: // it is being closed
	case state != http.StateIdle && state != http.StateActive:
		c.remove(v)
	case v.rank == rankUnauthenticated:
		v.busy = state == http.StateActive
	case state == http.StateActive:
		if v.at != nil {
			c.idle.Remove(v.at)
		}
		v.at, v.shown = nil, false
	case v.shown:
		v.at = c.idle.PushBack(v)
	default:
		c.demote(v)
	}
	return nil
}

// add counts a new connection, and returns the one that has to be closed for it: itself, if
// no other can.
func (c *connLimiter) add(conn net.Conn) (gone net.Conn) {
	from := c.source(conn)
	var leaves *clientConn
	switch {
	case from.unauthenticated >= c.share:
		leaves = c.oldest(from)
	case len(c.all) >= c.most:
		if leaves = c.oldest(nil); leaves == nil {
			leaves = c.idlest(rankOperator)
		}
		if leaves == nil {
			return conn
		}
	}
	if leaves != nil {
		gone = leaves.conn
		c.remove(leaves)
	}
	v := &clientConn{conn: conn}
	c.unknown(v)
	c.all[conn] = v
	return gone
}

// unknown puts v among the unauthenticated.
func (c *connLimiter) unknown(v *clientConn) {
	v.rank, v.from = rankUnauthenticated, c.source(v.conn)
	v.at = c.unauthenticated.PushBack(v)
	v.from.unauthenticated++
	c.sources[v.from.prefix] = v.from
}

// demote makes v, which has no request under way, unauthenticated again.
func (c *connLimiter) demote(v *clientConn) {
	c.count(v.rank, -1)
	if v.release != nil {
		v.release()
	}
	v.busy, v.release = false, nil
	c.unknown(v)
}

// promote makes conn one of rank to, and returns the one that has to be closed for it. It
// returns false if there is no room.
func (c *connLimiter) promote(conn net.Conn, to rank) (gone net.Conn, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.all[conn]
	if v == nil {
		return nil, false // it was closed
	}
	if v.rank >= to {
		v.shown = true
		return nil, true
	}
	if c.isFull(v.rank, to) {
		leaves := c.idlest(to)
		if leaves == nil {
			return nil, false
		}
		gone = leaves.conn
		c.remove(leaves)
	}
	if v.rank == rankUnauthenticated {
		c.known(v)
	}
	c.count(v.rank, -1)
	v.rank, v.shown = to, true
	c.count(v.rank, 1)
	return gone, true
}

// isFull reports whether a connection that rises in rank needs the place of another. Pages
// get half of all places at most.
func (c *connLimiter) isFull(from, to rank) bool {
	if from != rankUnauthenticated || to == rankOperator {
		return false
	}
	return c.services >= c.maxServices || to == rankPage && c.pages >= c.most/2
}

// known takes v, which has a request under way, from the unauthenticated.
func (c *connLimiter) known(v *clientConn) {
	c.unauthenticated.Remove(v.at)
	v.at = nil
	c.forget(v.from)
	t, ok := v.conn.(*tls.Conn)
	if !ok || c.hold == nil {
		return
	}
	if peer := t.ConnectionState().PeerCertificates; len(peer) > 0 {
		v.release = c.hold(t.NetConn(), peer)
	}
}

func (c *connLimiter) remove(v *clientConn) {
	switch {
	case v.rank == rankUnauthenticated:
		c.unauthenticated.Remove(v.at)
		c.forget(v.from)
	case v.at != nil:
		c.idle.Remove(v.at)
	}
	c.count(v.rank, -1)
	delete(c.all, v.conn)
	if v.release != nil {
		v.release()
	}
}

func (c *connLimiter) count(of rank, by int) {
	if of == rankPage {
		c.pages += by
	}
	if of == rankService || of == rankPage {
		c.services += by
	}
}

// oldest returns the oldest unauthenticated connection of from or, if that is nil, of the
// source with the most.
func (c *connLimiter) oldest(from *source) (first *clientConn) {
	for e := c.unauthenticated.Front(); e != nil; e = e.Next() {
		v := e.Value.(*clientConn) // nothing else is in it
		if (from == nil || v.from == from) && (first == nil || c.before(v, first)) {
			first = v
		}
	}
	return first
}

// before reports whether a is closed rather than b, which is older.
func (c *connLimiter) before(a, b *clientConn) bool {
	if a.from.unauthenticated != b.from.unauthenticated {
		return a.from.unauthenticated > b.from.unauthenticated
	}
	return c.open && b.busy && !a.busy
}

// idlest returns the connection that has waited longest of those up to rank most; a page's,
// if there is one.
func (c *connLimiter) idlest(most rank) (first *clientConn) {
	for e := c.idle.Front(); e != nil; e = e.Next() {
		switch v := e.Value.(*clientConn); { // nothing else is in it
		case v.rank == rankPage:
			return v
		case v.rank <= most && first == nil:
			first = v
		}
	}
	return first
}

// source returns where conn comes from.
func (c *connLimiter) source(conn net.Conn) *source {
	at, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // those without an address count as one
	prefix := access.SourceOf(at.Addr().Unmap().WithZone(""))
	if s := c.sources[prefix]; s != nil {
		return s
	}
	return &source{prefix: prefix}
}

// forget is called for each connection of s that is not unauthenticated any more.
func (c *connLimiter) forget(s *source) {
	if s.unauthenticated--; s.unauthenticated == 0 {
		delete(c.sources, s.prefix)
	}
}

// hangUp closes a connection without the farewell of TLS, which may wait.
func hangUp(conn net.Conn) {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	_ = conn.Close() // its server learns of it
}
