package edge

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
)

const (
	unixPrefix = "unix:"
	socketMode = 0o660 // the edge's user and group may connect

	headerTimeout = 5 * time.Second // also limits the TLS handshake
	readTimeout   = 30 * time.Second
	writeTimeout  = time.Minute
	idleTimeout   = 2 * time.Minute
	maxHeader     = 64 << 10 // bytes

	firstRequestTime = 250 * time.Millisecond // how long a stopping edge waits for the request of a connection that it has just accepted
	drainInterval    = 10 * time.Millisecond
)

// listener is an open address with its handler.
type listener struct {
	net.Listener

	handler  http.Handler
	tls      *tls.Config // nil for plain HTTP
	isPublic bool        // other hosts can reach the address
}

// checkAddresses reports an invalid or occupied address of --listen at once, although the edge opens these addresses later.
func (e *edge) checkAddresses(ctx context.Context) error {
	listeners, err := e.openListeners(ctx)
	return errors.Join(err, closeListeners(listeners))
}

// openListeners opens either all addresses of --listen or none.
func (e *edge) openListeners(ctx context.Context) ([]listener, error) {
	var opened []listener
	for _, address := range e.Listen {
		ln, err := listen(ctx, address)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("--listen %s: %w", address, err), closeListeners(opened))
		}
		// The bound address is checked, because a host name can stand for any address.
		tcp, isTCP := ln.Addr().(*net.TCPAddr)
		l := listener{Listener: ln, handler: e, isPublic: isTCP && !tcp.IP.IsLoopback()}
		if isTCP && e.certificate != nil {
			l.tls = &tls.Config{GetCertificate: e.certificate.get, MinVersion: tls.VersionTLS12}
		}
		opened = append(opened, l)
		if l.isPublic && e.tokens == nil {
			return nil, errors.Join(fmt.Errorf("--listen %s: other hosts can reach this address, so callers must authenticate: "+
				"create a token file with xpd token create --file, and pass it with --tokens", address), closeListeners(opened))
		}
	}
	return opened, nil
}

func closeListeners(listeners []listener) (err error) {
	for _, l := range listeners {
		err = errors.Join(err, l.Close())
	}
	return err
}

// listen opens HOST:PORT or unix:PATH.
func listen(ctx context.Context, address string) (net.Listener, error) {
	path, isUnix := strings.CutPrefix(address, unixPrefix)
	if !isUnix {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return nil, errors.New("expected HOST:PORT or unix:PATH")
		}
		return new(net.ListenConfig).Listen(ctx, "tcp", address)
	}
	if path == "" || strings.HasPrefix(path, "@") { // An abstract socket has no permissions.
		return nil, errors.New("expected the path of a socket file, such as unix:/run/xpd-edge/edge.sock")
	}
	removeStaleSocket(ctx, path)
	ln, err := new(net.ListenConfig).Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, socketMode); err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	return ln, nil
}

// removeStaleSocket removes the socket file of a killed process. It leaves other files, and sockets that are in use.
func removeStaleSocket(ctx context.Context, path string) {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return
	}
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err == nil {
		_ = conn.Close() // The connection was only a probe.
	} else if errors.Is(err, syscall.ECONNREFUSED) {
		_ = os.Remove(path) // After a failure, Listen reports that the address is in use.
	}
}

// serve serves l until ctx ends, and then lets requests finish for at most Options.Drain.
//
// Server.Shutdown would drop a request that is on its way over an open connection. A stopping edge therefore first retires its
// connections: it keeps serving, and each response asks the caller to close the connection.
func (e *edge) serve(ctx context.Context, l listener) error {
	var protocols http.Protocols
	protocols.SetHTTP1(true) // as on a node
	conns := &connections{states: map[net.Conn]http.ConnState{}}
	srv := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if e.isStopping.Load() {
				w.Header().Set("Connection", "close")
			}
			l.handler.ServeHTTP(w, r)
		}),
		Protocols: &protocols, TLSConfig: l.tls, ConnState: conns.setState,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(e.Logger.Handler(), slog.LevelDebug), // failed handshakes
	}
	failed := make(chan error, 1)
	go func() {
		if l.tls != nil {
			failed <- srv.ServeTLS(l.Listener, "", "")
		} else {
			failed <- srv.Serve(l.Listener)
		}
	}()
	select {
	case err := <-failed:
		return fmt.Errorf("serve %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), e.Drain)
	defer cancel()
	// The address stays open meanwhile, so that an application with only this edge has no longer gap in a restart.
	conns.waitUntilNone(ctx, min(cmp.Or(e.MaxRetireTime, defaultRetireTime), e.Drain/2), http.StateNew, http.StateActive, http.StateIdle)
	closeErr := l.Close()
	<-failed //nolint:errcheck // Serve reports only that the listener is closed.
	conns.waitUntilNone(ctx, firstRequestTime, http.StateNew)
	if srv.Shutdown(ctx) != nil {
		_ = srv.Close() // The remaining requests are not acknowledged, so their clients retry.
	}
	if closeErr != nil {
		return fmt.Errorf("close %s: %w", l.Addr(), closeErr)
	}
	return nil
}

// connections tracks the open connections of a server.
type connections struct {
	mu     sync.Mutex
	states map[net.Conn]http.ConnState
}

func (c *connections) setState(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if state == http.StateClosed || state == http.StateHijacked {
		delete(c.states, conn)
	} else {
		c.states[conn] = state
	}
}

// waitUntilNone waits until no connection has one of the states, for at most limit.
func (c *connections) waitUntilNone(ctx context.Context, limit time.Duration, states ...http.ConnState) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_ = poll.Until(ctx, drainInterval, func(context.Context) (bool, error) { // The shutdown also continues after a timeout.
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, state := range c.states {
			if slices.Contains(states, state) {
				return false, nil
			}
		}
		return true, nil
	})
}
