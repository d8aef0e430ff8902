// Package edge implements xpd edge, a sidecar that gives applications in any language local evaluation over HTTP.
//
// An edge runs the node's own HTTP handlers on top of package client/local. It evaluates treatments in memory under an SDK lease, and
// acknowledges events and exposures once they are in its spool on disk. It has no database. Requests that only a node can authorize,
// such as those of browsers, pass through unchanged. docs/sdks/edge.md describes how the guarantees differ from a node's.
package edge

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/siteterm"
)

const (
	checkTimeout = 5 * time.Second // of the connection check at startup
	// cachedExposures is below the SDK's default, to save memory. A repeated exposure that has left the cache only costs a request.
	cachedExposures = 8000
	// defaultListenDelay is longer than an edge waits for a node before it starts with its cached definitions.
	defaultListenDelay = 5 * time.Second
	defaultRetireTime  = time.Second
)

// Options configures an edge. The fields match the flags of xpd edge, which have the defaults.
type Options struct {
	Cluster *clientflags.Connection // the nodes, and the edge's own token

	Listen          []string // HOST:PORT or unix:PATH
	HealthListen    string   // optional
	TokenFile       string   // the hashes of the callers' tokens; "" if callers need no token
	TLSCert, TLSKey string   // optional

	Dir           string
	MaxSpoolBytes int64
	Name          string
	Lease         time.Duration
	Timeout       time.Duration
	MergeDelay    time.Duration
	Drain         time.Duration
	CacheUnits    int

	// MaxListenDelay limits how long a starting edge refuses connections, and MaxRetireTime how long a stopping edge waits for requests
	// on idle connections. Neither has a flag. Zero means the default.
	MaxListenDelay, MaxRetireTime time.Duration

	Logger   *slog.Logger
	Registry *prometheus.Registry
	// Listening, if set, is called with the bound addresses of Listen and HealthListen, once all of them are open.
	Listening func([]net.Addr)
}

// edge is the state of Run.
type edge struct {
	Options

	cluster           *client.Client
	tokens            *access.Tokens // nil if callers need no token
	certificate       *certificate   // nil without TLS
	guard             *access.Guard
	guardedMonitoring http.Handler
	forwarder         http.Handler // nil if no request may be forwarded
	forwarded         *prometheus.CounterVec
	incomplete        prometheus.Counter
	service           atomic.Pointer[service] // nil until the definitions are loaded
	isListening       atomic.Bool             // whether the addresses of --listen are open
	isStopping        atomic.Bool
}

// Run serves until ctx ends. It then sends the spool to the cluster and releases the lease, for at most Options.Drain.
func Run(ctx context.Context, o Options) error {
	e, err := newEdge(o)
	if err != nil {
		return err
	}
	if err := e.checkAddresses(ctx); err != nil {
		return err
	}
	g, running := errgroup.WithContext(ctx)
	context.AfterFunc(running, func() { e.isStopping.Store(true) })
	var health []net.Addr
	if o.HealthListen != "" {
		ln, err := listen(ctx, o.HealthListen)
		if err != nil {
			return fmt.Errorf("--health-listen %s: %w", o.HealthListen, err)
		}
		health = append(health, ln.Addr())
		o.Logger.InfoContext(ctx, "listening for health checks", "address", ln.Addr().String())
		g.Go(func() error { return e.serve(running, listener{Listener: ln, handler: e.monitoringHandler()}) })
	}
	ready := make(chan struct{})
	g.Go(func() error { return e.listenWhenReady(running, g, ready, health) })
	if e.tokens != nil {
		g.Go(func() error { return e.tokens.Run(running) })
	}
	if e.certificate != nil {
		g.Go(func() error { return reloadPeriodically(running, o.Logger, "--tls-cert", e.certificate.reload) })
	}
	if o.Cluster.HasToken() {
		g.Go(func() error { return reloadPeriodically(running, o.Logger, "--token-file", e.reloadToken) })
	}
	g.Go(func() error { return e.checkConnection(running) })
	g.Go(func() error { return e.startService(running, ready) })
	err = g.Wait()
	e.stopService(ctx)
	return err
}

// listenWhenReady opens the addresses of --listen, and serves them in g. Until the edge is ready, the addresses stay closed, because
// load balancers and SDKs send a refused connection elsewhere. An edge that cannot get ready opens them after MaxListenDelay, so that
// liveness probes succeed and callers learn the cause.
func (e *edge) listenWhenReady(ctx context.Context, g *errgroup.Group, ready <-chan struct{}, health []net.Addr) error {
	select {
	case <-ready:
	case <-time.After(cmp.Or(e.MaxListenDelay, defaultListenDelay)):
	case <-ctx.Done():
		return nil
	}
	listeners, err := e.openListeners(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	e.isListening.Store(true)
	var addresses []net.Addr
	for _, l := range listeners {
		addresses = append(addresses, l.Addr())
		e.Logger.InfoContext(ctx, "listening", "address", l.Addr().String())
		if l.isPublic && l.tls == nil {
			e.Logger.WarnContext(ctx, "callers send their tokens unencrypted; set --tls-cert and --tls-key unless a proxy encrypts the traffic",
				"address", l.Addr().String())
		}
		g.Go(func() error { return e.serve(ctx, l) })
	}
	if e.Listening != nil {
		e.Listening(append(addresses, health...))
	}
	return nil
}

func newEdge(o Options) (_ *edge, err error) {
	e := &edge{Options: o}
	// The forwarder shares the transport, because forwarded requests must also avoid a replaced site.
	transport := siteterm.NewTransport(o.Cluster.Transport(), filepath.Join(o.Dir, "site-term"), o.Logger)
	clientOptions := client.Options{HTTP: &http.Client{Transport: transport}, Exposures: cachedExposures}
	if e.cluster, err = o.Cluster.ClientWith(o.Cluster.Servers, clientOptions); err != nil {
		return nil, o.Cluster.Explain(err)
	}
	if o.TokenFile != "" {
		if e.tokens, err = access.Open(o.TokenFile, o.Logger); err != nil {
			return nil, fmt.Errorf("--tokens: %w", err)
		}
	}
	if o.TLSCert != "" {
		e.certificate = &certificate{certFile: o.TLSCert, keyFile: o.TLSKey}
		if err := e.certificate.reload(); err != nil {
			return nil, err
		}
	}
	// An edge without a token of its own belongs to a cluster that checks no tokens. Forwarding would then bypass --tokens.
	if e.tokens == nil || o.Cluster.HasToken() {
		if e.forwarder, err = newForwarder(o.Cluster.Servers, transport, e.tokens == nil, o.Logger); err != nil {
			return nil, err
		}
	}
	e.guard = access.New(access.Options{Tokens: e.tokens, Logger: o.Logger, Registry: o.Registry})
	e.guardedMonitoring = e.guard.Require(access.RoleMetrics, access.RoleDBA)(e.monitoringHandler())
	e.registerMetrics()
	return e, nil
}

// reloadToken makes the edge use the current content of its token file.
func (e *edge) reloadToken() error {
	token, err := e.Cluster.ReadToken()
	if err != nil {
		return err
	}
	return e.cluster.SetToken(token)
}

// checkConnection logs why the cluster does not serve the edge, because the SDK retries for a long time before it reports
// anything. The edge keeps running, since it may have cached definitions, and since a token can be replaced.
func (e *edge) checkConnection(ctx context.Context) error {
	check, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	// Neither request stores anything. The first needs the role assign, and the second needs ingest.
	_, err := e.cluster.Ask(check, client.Question{Unit: client.Unit{Type: "probe", ID: "edge"}, Experiments: []string{""}})
	if err == nil {
		_, err = e.cluster.Record(check, []client.Event{{}})
	}
	if err != nil && ctx.Err() == nil {
		e.Logger.ErrorContext(ctx, "the cluster does not serve this edge", "error", e.Cluster.Explain(err))
	}
	return nil
}

// startService waits for the definitions, makes the API available, and then closes ready.
func (e *edge) startService(ctx context.Context, ready chan<- struct{}) error {
	sdk, err := local.NewWith(ctx, e.cluster, local.Options{
		Name: e.Name, Lease: e.Lease, Folder: e.Dir, Units: e.CacheUnits, Timeout: e.Timeout, MergeDelay: e.MergeDelay, Logger: e.Logger,
		Recorder: client.RecorderOptions{MaxSpoolBytes: e.MaxSpoolBytes},
	})
	if err != nil {
		if ctx.Err() != nil {
			return nil //nolint:nilerr // A shutdown during the start is not a failure.
		}
		return e.Cluster.Explain(err)
	}
	e.service.Store(e.newService(sdk)) //nolint:contextcheck // The handlers take their contexts from the requests.
	e.Logger.InfoContext(ctx, "ready", "definitions_version", sdk.Status().Version)
	close(ready)
	return nil
}

// stopService sends the spool and releases the lease. A failure is not an error of Run, because the next start sends the rest.
func (e *edge) stopService(ctx context.Context) {
	s := e.service.Load()
	if s == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), e.Drain)
	defer cancel()
	if err := s.sdk.Close(ctx); err != nil {
		e.Logger.WarnContext(ctx, "some data was not stored; the next start sends what remains in the spool", "error", err)
	}
}
