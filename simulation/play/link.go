package play

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"
)

// link is a TCP relay between an edge and the nodes. While the link is cut, it passes no data and reports no error, like a network
// that drops all packets.
type link struct {
	urls []string     // the relay's URL for each node
	cut  sync.RWMutex // the link is cut while the write lock is held

	stop    context.CancelFunc
	running sync.WaitGroup
}

// openLink starts a relay to each node. The caller must close the link.
func openLink(ctx context.Context, nodes []string) (*link, error) {
	l := new(link)
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx))
	for _, node := range nodes {
		u, err := url.Parse(node)
		var ln net.Listener
		if err == nil { // The relay uses the node's host, for which the node's certificate is valid.
			ln, err = new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(u.Hostname(), "0"))
		}
		if err != nil {
			l.close()
			return nil, fmt.Errorf("open a relay to %s: %w", node, err)
		}
		l.urls = append(l.urls, u.Scheme+"://"+ln.Addr().String())
		context.AfterFunc(ctx, func() { _ = ln.Close() })
		l.running.Go(func() {
			for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
				l.running.Go(func() { l.relay(ctx, conn, u.Host) })
			}
		})
	}
	return l, nil
}

// relay copies data between conn and the node at address, until either side closes its connection.
func (l *link) relay(ctx context.Context, conn net.Conn, address string) {
	defer conn.Close()
	node, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	closeBoth := func() { _, _ = conn.Close(), node.Close() }
	defer context.AfterFunc(ctx, closeBoth)()
	var copying sync.WaitGroup
	for from, to := range map[net.Conn]net.Conn{conn: node, node: conn} {
		copying.Go(func() {
			_, _ = io.Copy(gatedWriter{to, &l.cut}, from) // Both sides notice a failure when their connections close.
			closeBoth()
		})
	}
	copying.Wait()
}

func (l *link) close() {
	l.stop()
	l.running.Wait()
}

// gatedWriter waits before each write while the write lock of gate is held.
type gatedWriter struct {
	to   io.Writer
	gate *sync.RWMutex
}

func (w gatedWriter) Write(p []byte) (int, error) {
	w.gate.RLock()
	w.gate.RUnlock() //nolint:staticcheck // A write to a hung node must not hold the lock.
	return w.to.Write(p)
}
