package raftstore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// TLS configures mutual TLS between Raft members. Both sides require a node certificate, and each handshake uses the
// current certificates.
type TLS struct {
	Server *tls.Config
	Client func() *tls.Config // Returns a new config for each connection. The dialer sets its ServerName.
	// Hold closes an accepted connection as soon as the peer's certificates would no longer be accepted, until release
	// is called. If Hold is nil, established connections are not checked again.
	Hold func(conn net.Conn, peer []*x509.Certificate) (release func())
}

// Limits for connections that have not presented a certificate yet.
const (
	handshakeTimeout   = 2 * time.Second
	maxHandshakes      = 256
	refusalLogInterval = time.Second // The minimum time between log lines about refused connections.
)

// dial performs the client handshake on the connection k to address.
func (t *TLS) dial(ctx context.Context, k net.Conn, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("dial %s: %w", address, err), k.Close())
	}
	conf := t.Client()
	conf.ServerName = host
	c := tls.Client(k, conf)
	if err := c.HandshakeContext(ctx); err != nil {
		_ = k.Close() // A handshake that timed out has closed the connection already.
		return nil, fmt.Errorf("dial %s: %w", address, err)
	}
	return c, nil
}

// handshakes tracks accepted connections until their TLS handshake ends. Above maxHandshakes, it closes the oldest
// connection of the source that has the most. A handshake between nodes takes milliseconds, so other clients cannot
// lock nodes out by stalling or by opening many connections.
type handshakes struct {
	logger *slog.Logger

	mu         sync.Mutex
	waiting    []*pendingConn // Oldest first.
	logged     time.Time      // When a refused connection was last logged.
	suppressed int            // The number of refusals since then that were not logged.
}

// pendingConn is an accepted connection that performs its handshake on the first Read. The handshake thus runs in the
// connection's own goroutine and never blocks Accept.
type pendingConn struct {
	*tls.Conn
	tls           *TLS
	raw           net.Conn
	from          string // The source under which the connection is counted; see sourceOf.
	handshakes    *handshakes
	handshakeOnce func() error

	mu      sync.Mutex
	release func() // Ends TLS.Hold. It is nil if Hold was not called.
	closed  bool
}

// add wraps the accepted connection raw in TLS and tracks it until its handshake ends. Above maxHandshakes, add closes one of the
// tracked connections.
func (h *handshakes) add(raw net.Conn, t *TLS) *pendingConn {
	g := &pendingConn{Conn: tls.Server(raw, t.Server), tls: t, raw: raw, from: sourceOf(raw), handshakes: h}
	g.handshakeOnce = sync.OnceValue(g.handshake)
	h.mu.Lock()
	h.waiting = append(h.waiting, g)
	var evicted *pendingConn
	if len(h.waiting) > maxHandshakes {
		i := h.evictionIndex()
		evicted = h.waiting[i]
		h.waiting = slices.Delete(h.waiting, i, i+1)
	}
	h.mu.Unlock()
	if evicted != nil {
		_ = evicted.raw.Close() // The goroutine that serves the connection sees the error.
	}
	return g
}

// evictionIndex returns the index of the oldest connection from the source with the most connections.
func (h *handshakes) evictionIndex() (first int) {
	from := make(map[string]int)
	for _, g := range h.waiting {
		from[g.from]++
	}
	for i, g := range h.waiting {
		if from[g.from] > from[h.waiting[first].from] {
			first = i
		}
	}
	return first
}

// sourceOf returns the key under which a connection is counted: its IPv4 address, or its IPv6 /64 network, because one
// IPv6 host can use 2^64 addresses.
func sourceOf(conn net.Conn) string {
	at, err := netip.ParseAddrPort(conn.RemoteAddr().String())
	if err != nil {
		return "" // All connections without an IP address count as one source.
	}
	a := at.Addr().Unmap().WithZone("")
	if a.Is4() {
		return a.String()
	}
	return netip.PrefixFrom(a, 64).Masked().String()
}

func (h *handshakes) remove(g *pendingConn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := slices.Index(h.waiting, g); i >= 0 {
		h.waiting = slices.Delete(h.waiting, i, i+1)
	}
}

// logRefusal logs a failed handshake, at most once per refusalLogInterval.
func (h *handshakes) logRefusal(from net.Addr, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.logged) < refusalLogInterval {
		h.suppressed++
		return
	}
	h.logger.Warn("connection to the Raft port refused: the peer did not authenticate as a node of this cluster",
		"from", from.String(), "error", err, "more", h.suppressed)
	h.logged, h.suppressed = time.Now(), 0
}

func (c *pendingConn) handshake() error {
	defer c.handshakes.remove(c)
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	if err := c.HandshakeContext(ctx); err != nil {
		c.handshakes.logRefusal(c.RemoteAddr(), err)
		// Return EOF, which Raft's transport does not log.
		return io.EOF
	}
	if c.tls.Hold == nil {
		return nil
	}
	release := c.tls.Hold(c.raw, c.ConnectionState().PeerCertificates)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		release()
		return io.EOF
	}
	c.release = release
	return nil
}

// Read implements net.Conn.
func (c *pendingConn) Read(b []byte) (int, error) {
	if err := c.handshakeOnce(); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

// Close implements net.Conn.
func (c *pendingConn) Close() error {
	c.handshakes.remove(c)
	c.mu.Lock()
	if c.release != nil && !c.closed {
		c.release()
	}
	c.closed = true
	c.mu.Unlock()
	return c.Conn.Close()
}
