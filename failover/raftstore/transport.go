package raftstore

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// streamLayer implements raft.StreamLayer. It listens on the bind address but advertises the member's address, which
// may be a host name. Close also closes all dialed and accepted connections, because Raft's transport leaves inbound
// connections open until the peer closes them.
type streamLayer struct {
	net.Listener
	name       memberAddr // The advertised address.
	tls        *TLS       // Nil means plain TCP.
	handshakes handshakes
	held       atomic.Bool // While true, all connections are refused; see Options.Held.

	mu     sync.Mutex
	conns  map[*trackedConn]struct{}
	closed bool
}

func newStreamLayer(l net.Listener, name string, t *TLS, logger *slog.Logger) *streamLayer {
	return &streamLayer{
		Listener: l, name: memberAddr(name), tls: t, handshakes: handshakes{logger: logger},
		conns: make(map[*trackedConn]struct{}),
	}
}

// Addr returns the advertised address, not the bind address.
func (s *streamLayer) Addr() net.Addr { return s.name }

// Accept implements net.Listener.
func (s *streamLayer) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	for err == nil && s.held.Load() {
		_ = c.Close() // The peer will retry.
		c, err = s.Listener.Accept()
	}
	if err != nil {
		return nil, err
	}
	k, err := s.track(c)
	if err != nil || s.tls == nil {
		return k, err
	}
	return s.handshakes.add(k, s.tls), nil
}

// Dial implements raft.StreamLayer.
func (s *streamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if s.held.Load() {
		return nil, errHeld
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", string(address))
	if err != nil {
		return nil, err
	}
	k, err := s.track(c)
	if err != nil || s.tls == nil {
		return k, err
	}
	return s.tls.dial(ctx, k, string(address))
}

// Close implements net.Listener.
func (s *streamLayer) Close() error {
	err := s.Listener.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for k := range s.conns {
		_ = k.Conn.Close() // The connection's user sees the error.
	}
	clear(s.conns)
	return err
}

// track registers c so that Close closes it. If the streamLayer is already closed, track closes c and fails.
func (s *streamLayer) track(c net.Conn) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, errors.Join(net.ErrClosed, c.Close())
	}
	k := &trackedConn{Conn: c, owner: s}
	s.conns[k] = struct{}{}
	return k, nil
}

// trackedConn is a connection that its streamLayer closes on shutdown.
type trackedConn struct {
	net.Conn
	owner *streamLayer
}

// Close implements net.Conn.
func (k *trackedConn) Close() error {
	k.owner.mu.Lock()
	delete(k.owner.conns, k)
	k.owner.mu.Unlock()
	return k.Conn.Close()
}

// memberAddr is a net.Addr whose host name stays unresolved until it is dialed.
type memberAddr string

func (memberAddr) Network() string  { return "tcp" }
func (a memberAddr) String() string { return string(a) }

// newTransport returns a Raft transport over s with pipelining disabled. With pipelining, a response with a newer term
// ends the reader, the sender then blocks forever on the full pipeline, and Shutdown hangs. Pipelining gains nothing
// for one small state at a time.
func newTransport(s raft.StreamLayer, logger hclog.Logger) *raft.NetworkTransport {
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: s, MaxPool: connsPerPeer, MaxRPCsInFlight: 1, Timeout: rpcTimeout, Logger: logger,
	})
}
