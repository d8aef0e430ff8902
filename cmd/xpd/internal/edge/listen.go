package edge

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"
)

const (
	unixPrefix = "unix:"
	socketMode = 0o660 // the edge's user and group may connect

	headerTimeout = 5 * time.Second // also limits the TLS handshake
	readTimeout   = 30 * time.Second
	writeTimeout  = time.Minute
	idleTimeout   = 2 * time.Minute
	maxHeader     = 64 << 10 // bytes
)

// listener is an open address with its handler.
type listener struct {
	net.Listener

	handler http.Handler
	tls     *tls.Config // nil for plain HTTP
}

// openListeners opens the addresses of --listen, followed by that of --health-listen. It also returns the opened
// listeners after an error.
func (e *edge) openListeners(ctx context.Context) (opened []listener, _ error) {
	for _, address := range e.Listen {
		ln, err := listen(ctx, address)
		if err != nil {
			return opened, fmt.Errorf("--listen %s: %w", address, err)
		}
		l := listener{Listener: ln, handler: e}
		// The bound address is checked, because a host name can stand for any address.
		tcp, isTCP := ln.Addr().(*net.TCPAddr)
		if isTCP && e.certificate != nil {
			l.tls = &tls.Config{GetCertificate: e.certificate.get, MinVersion: tls.VersionTLS12}
		}
		opened = append(opened, l)
		switch {
		case !isTCP || tcp.IP.IsLoopback():
		case e.tokens == nil:
			return opened, fmt.Errorf("--listen %s: other hosts can reach this address, so callers must authenticate: "+
				"create a token file with xpd token create --file, and pass it with --tokens", address)
		case l.tls == nil:
			e.Logger.WarnContext(ctx, "callers send their tokens unencrypted; set --tls-cert and --tls-key unless a proxy encrypts the traffic",
				"address", address)
		}
	}
	if e.HealthListen != "" {
		ln, err := listen(ctx, e.HealthListen)
		if err != nil {
			return opened, fmt.Errorf("--health-listen %s: %w", e.HealthListen, err)
		}
		opened = append(opened, listener{Listener: ln, handler: e.monitoringHandler()})
	}
	return opened, nil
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

// serve serves until ctx ends, and then lets requests in flight finish for at most drain.
func (l listener) serve(ctx context.Context, drain time.Duration, logger *slog.Logger) error {
	var protocols http.Protocols
	protocols.SetHTTP1(true) // as on a node
	srv := &http.Server{
		Handler: l.handler, Protocols: &protocols, TLSConfig: l.tls,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: maxHeader,
		ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug), // failed handshakes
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
	drainCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drain)
	defer cancel()
	if srv.Shutdown(drainCtx) != nil {
		_ = srv.Close() // The remaining requests are not acknowledged, so their clients retry.
	}
	if err := <-failed; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve %s: %w", l.Addr(), err)
	}
	return nil
}
