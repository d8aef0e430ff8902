package raftstore

import (
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"testing"
)

// connFrom is a connection with a fake remote address.
type connFrom struct {
	net.Conn
	from string
}

func (a connFrom) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(a.from))
}

func TestHandshakes_areBounded(t *testing.T) {
	t.Parallel()
	l := handshakes{logger: slog.New(slog.DiscardHandler)}
	enter := func(from string) (outside net.Conn, inside *pendingConn) {
		outside, server := net.Pipe()
		t.Cleanup(func() { _ = outside.Close() })
		return outside, l.add(connFrom{server, from}, &TLS{Server: &tls.Config{}})
	}
	_, node := enter("192.0.2.1:1") // This connection is the oldest, but the only one from its source.
	inside := []*pendingConn{node}
	var first net.Conn
	for i := range maxHandshakes {
		from := "192.0.2.2:1"
		if i%3 == 0 {
			from = "[2001:db8::1]:1"
		}
		outside, g := enter(from)
		if i == 1 {
			first = outside
		}
		inside = append(inside, g)
	}
	if _, err := first.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the oldest connection of the source with the most: Read() = %v, want EOF", err)
	}
	if len(l.waiting) != maxHandshakes || l.waiting[0] != node {
		t.Errorf("%d connections wait, want %d, including the only connection from 192.0.2.1", len(l.waiting), maxHandshakes)
	}
	for _, g := range inside {
		_ = g.Close()
	}
	if len(l.waiting) != 0 {
		t.Errorf("%d connections wait after all were closed", len(l.waiting))
	}
}

func TestSourceOf(t *testing.T) {
	t.Parallel()
	for from, want := range map[string]string{
		"192.0.2.1:9": "192.0.2.1", "[::ffff:192.0.2.1]:9": "192.0.2.1", "[2001:db8::1]:9": "2001:db8::/64", "[2001:db8::2%eth0]:9": "2001:db8::/64",
	} {
		if got := sourceOf(connFrom{from: from}); got != want {
			t.Errorf("sourceOf(%s) = %q, want %q", from, got, want)
		}
	}
}
