package daemon

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/console"
	clusterapi "github.com/xpd-platform/xpd/failover/httpapi"
)

// Connection limits. A client keeps up to 256 connections to a node (see package client), so maxClients has room for
// many clients. Each TLS connection costs about 50 kB.
const (
	maxClients = 4096
	maxProbes  = 256 // for load balancers and Prometheus
)

// Timeouts and size limits of the HTTP servers. The slowest responses, reports and imports, take at most 30 s, and all
// responses are small. Refusals and public responses are produced immediately, so a client that does not read them
// cannot hold a connection for long.
const (
	headerTimeout      = 5 * time.Second // also limits the TLS handshake
	readTimeout        = 30 * time.Second
	browserBodyTimeout = 5 * time.Second  // for a browser client's body, which anyone can send slowly
	writeTimeout       = 90 * time.Second // after a request is authorized
	publicWriteTimeout = 5 * time.Second  // before a request is authorized
	idleTimeout        = 2 * time.Minute
	unreadBodyTimeout  = time.Second // for the part of a body that no handler read
	scrapeTimeout      = 30 * time.Second
	maxHeader          = 64 << 10 // bytes
	maxScrapes         = 8        // concurrent requests for /metrics
)

// listener is a net.Listener with its handler and limits.
type listener struct {
	name      string
	ln        net.Listener
	tls       *tls.Config // nil for plain HTTP
	maxConns  int
	public    bool // no token is required
	watchCert func(conn net.Conn, peer []*x509.Certificate) (release func())
	handler   func() http.Handler
}

type listeners []listener

func (ls listeners) close() error {
	var errs []error
	for _, l := range ls {
		errs = append(errs, l.ln.Close())
	}
	return errors.Join(errs...)
}

// listen binds the listeners. They accept no connections until the stages from serverStages run.
func (d *daemon) listen(ctx context.Context) (listeners, error) {
	addr := d.self.HTTPAddr()
	if d.ListenAll {
		addr = fmt.Sprint(":", d.self.HTTPPort)
	}
	wanted := []struct {
		listener

		addr string
	}{
		{listener{name: "http", tls: d.serverTLS(), watchCert: d.revocationWatch(), maxConns: maxClients, handler: d.rootHandler}, addr},
		{listener{name: "health", maxConns: maxProbes, public: true, handler: d.healthHandler}, d.HealthListen},
	}
	var opened listeners
	for _, w := range wanted {
		if w.addr == "" {
			continue
		}
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", w.addr)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("open the %s listener: %w", w.name, err), opened.close())
		}
		w.ln = ln
		opened = append(opened, w.listener)
	}
	return opened, nil
}

// serverStages returns a stage for each HTTP server, preceded by the stage that collects PostgreSQL's metrics.
func (d *daemon) serverStages(ls listeners) []stage {
	stages := d.pgMetrics.stages()
	for _, listener := range ls {
		stages = append(stages, stage{listener.name, func(ctx context.Context) error { return listener.serve(ctx, d.Drain, d.Logger) }})
	}
	return stages
}

// rootHandler serves the API and the web console, which uses only that API.
func (d *daemon) rootHandler() http.Handler {
	environment := d.NotifyAs
	if environment == "xpd" { // The default name does not tell clusters apart.
		environment = ""
	}
	return console.Beside(d.rejectIfRemoved(d.requireVerifiedDir(d.requestStats.trackInFlight(d.forwardToActiveSite(d.handler())))), console.Options{
		Tokens: d.tokens, Sessions: d.sessions, Proxy: d.Proxy, Forward: d.guard.Forward,
		OIDC: d.OIDC.Client, GroupRoles: d.OIDC.GroupRoles, ExternalOrigin: d.OIDC.ConsoleOrigin,
		Transport: client.NodeTransport(d.clientTLS()), Secure: d.certs != nil, Logger: d.Logger, Environment: environment,
	})
}

// healthHandler serves the health checks and metrics for load balancers and Prometheus.
func (d *daemon) healthHandler() http.Handler {
	r := chi.NewRouter()
	r.Use(middleware.GetHead)
	r.Group(clusterapi.Health(d.clusterOptions()))
	r.Method(http.MethodGet, "/metrics", withScrapeDeadline(newScrapeHandler(withoutNamedMetrics(d.pgMetrics.mergeWith(d.Registry)))))
	return r
}

// withScrapeDeadline gives next more time than publicWriteTimeout. A host that is short of CPU needs seconds to gather
// the metrics that would reveal the shortage.
func withScrapeDeadline(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(scrapeTimeout)) // Fails only on a closed connection.
		next.ServeHTTP(w, r)
	})
}

func (d *daemon) metricsHandler() http.Handler {
	return newScrapeHandler(d.pgMetrics.mergeWith(d.Registry))
}

// serve serves until ctx ends, then lets requests in flight finish for at most drain.
func (lis listener) serve(ctx context.Context, drain time.Duration, logger *slog.Logger) error {
	// HTTP/2 is disabled because one lost packet would block all requests on a connection, and because the limits here
	// assume HTTP/1.
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	limiter := newConnLimiter(lis.maxConns, lis.watchCert)
	limiter.public = lis.public
	srv := &http.Server{
		Handler:           limitUnreadBody(clusterapi.AcceptOptions(lis.handler())),
		Protocols:         &protocols,
		TLSConfig:         lis.tls,
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      publicWriteTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeader,
		ConnState:         limiter.onStateChange,
		ConnContext:       limiter.connContext,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelDebug), // failed handshakes
		BaseContext:       func(net.Listener) context.Context { return context.WithoutCancel(ctx) },
	}
	stopped := make(chan error, 1)
	stop := context.AfterFunc(ctx, func() {
		drainCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), drain)
		defer cancel()
		err := srv.Shutdown(drainCtx)
		if err != nil {
			err = errors.Join(err, srv.Close())
		}
		stopped <- err
	})
	serve := srv.Serve
	if lis.tls != nil {
		serve = func(l net.Listener) error { return srv.ServeTLS(l, "", "") }
	}
	if err := serve(lis.ln); !errors.Is(err, http.ErrServerClosed) {
		stop()
		return fmt.Errorf("serve HTTP: %w", err)
	}
	if err := <-stopped; err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("drain HTTP: %w", err)
	}
	return nil
}

// limitUnreadBody limits how long the server waits for the part of a request body that next did not read, for example
// after a refusal. Otherwise an unauthenticated client could hold connections by sending slowly.
func limitUnreadBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 {
			next.ServeHTTP(w, r)
			return
		}
		b := &trackedBody{ReadCloser: r.Body}
		r.Body = b
		next.ServeHTTP(w, r)
		// Set no deadline after the end of the body. The server then reads in the background to detect disconnects, and
		// would mistake the timeout for one.
		if !b.ended {
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(unreadBodyTimeout)) // The server sets the next deadline itself.
		}
	})
}

// trackedBody records whether a request body was read to EOF.
type trackedBody struct {
	io.ReadCloser

	ended bool
}

func (b *trackedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.ended = b.ended || errors.Is(err, io.EOF)
	return n, err
}
