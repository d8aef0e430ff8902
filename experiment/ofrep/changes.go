package ofrep

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
)

const changesPath = "/ofrep/v1/changes"

// Limits and intervals of event streams.
const (
	maxStreams = 1000 // half of the connections that a node allows browsers

	// Each stream polls on its own timer, which spreads out the requests that follow a change.
	streamPollInterval = 500 * time.Millisecond
	keepAliveInterval  = 25 * time.Second // proxies close a stream that is idle for a minute
	writeTimeout       = 10 * time.Second
	reconnectDelay     = 2 * time.Second       // reconnection delay after a stream breaks
	fullReconnectDelay = 20 * time.Second      // reconnection delay at maxStreams; OpenFeature's web provider gives up after 30 s
	catchUpTimeout     = 2 * time.Second       // how long a request waits for this node to get the definitions that the client expects
	catchUpInterval    = 20 * time.Millisecond // the polling interval during that wait
)

// revision identifies the effective definitions. It changes with every edit, and whenever an experiment's scheduled start,
// end or ramp step is reached.
type revision struct {
	version    int64 // the version of the definitions
	generation int   // the number of scheduled starts, ends and ramp steps that have passed
}

func revisionOf(s *experiment.Snapshot, now time.Time) revision {
	return revision{s.Version(), s.Generation(now)}
}

// parseRevision parses a revision. Invalid text gives the zero revision, which precedes all others.
func parseRevision(text string) (m revision) {
	if _, err := fmt.Sscanf(text, "%d-%d", &m.version, &m.generation); err != nil {
		return revision{}
	}
	return m
}

func (m revision) String() string { return fmt.Sprintf("%d-%d", m.version, m.generation) }

func (m revision) before(o revision) bool {
	return m.version < o.version || m.version == o.version && m.generation < o.generation
}

// eventStream tells a browser client where to subscribe to changes.
//
//openapi:name FlagStream
type eventStream struct {
	Type     string `json:"type" jsonschema:"enum=sse"`
	Endpoint struct {
		RequestURI string `json:"requestUri"`
	} `json:"endpoint"`
}

// plainPath matches a path prefix that cannot redirect to another host.
var plainPath = regexp.MustCompile(`^(/[\w~-][\w.~-]*)+$`)

// streamsFor returns the event stream on which the caller can follow changes after since. A browser cannot set headers
// on that request, so its token goes into the URL. A server's token must not appear in a URL, so servers get no stream.
func streamsFor(r *http.Request, since revision) []eventStream {
	query := url.Values{"since": {since.String()}}
	switch p, _ := access.PrincipalOf(r.Context()); {
	case p.Name == "": // The request has no token, so the stream needs none.
	case p.Browser == nil: // The token is a server's token, not a browser's.
		return nil
	default:
		_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		query.Set("token", token)
	}
	s := eventStream{Type: "sse"}
	s.Endpoint.RequestURI = changesPath + "?" + query.Encode()
	// Providers use only the origin of their base URL, so the path prefix must be added here.
	if prefix := strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/"); plainPath.MatchString(prefix) {
		s.Endpoint.RequestURI = prefix + s.Endpoint.RequestURI
	}
	return []eventStream{s}
}

// definitionsFor returns definitions that are at least as new as the revision in flagConfigEtag, which may come from
// another node. After catchUpTimeout, it returns the current definitions instead.
func (s *Server) definitionsFor(r *http.Request) (*experiment.Snapshot, error) {
	wanted := parseRevision(r.URL.Query().Get("flagConfigEtag"))
	for waited := time.Duration(0); ; waited += catchUpInterval {
		definitions, err := s.Store.Definitions(r.Context())
		if err != nil || waited >= catchUpTimeout || !revisionOf(definitions, s.Now()).before(wanted) {
			return definitions, err
		}
		select {
		case <-r.Context().Done():
			return nil, r.Context().Err()
		case <-time.After(catchUpInterval):
		}
	}
}

// streams tracks the open event streams.
type streams struct {
	slots chan struct{} // a semaphore with one element for each open stream

	mu      sync.Mutex
	closing map[*http.Server]chan struct{} // each channel is closed when its server shuts down
}

func newStreams(reg prometheus.Registerer) *streams {
	s := &streams{slots: make(chan struct{}, maxStreams), closing: map[*http.Server]chan struct{}{}}
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_ofrep_streams",
		Help: "Open event streams on which OpenFeature clients wait for flag changes.",
	}, func() float64 { return float64(len(s.slots)) })
	return s
}

// shutdownSignal returns a channel that is closed when the request's HTTP server shuts down. Without it, the shutdown
// would wait for open streams.
func (s *streams) shutdownSignal(ctx context.Context) <-chan struct{} {
	server, ok := ctx.Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing[server] == nil {
		closing := make(chan struct{})
		s.closing[server] = closing
		server.RegisterOnShutdown(sync.OnceFunc(func() { close(closing) }))
	}
	return s.closing[server]
}

// serveChanges serves an event stream. The stream starts after the guard (the access check) has returned, so that it does
// not count against the limit on concurrent browser requests.
func (s *Server) serveChanges(w http.ResponseWriter, r *http.Request) {
	var tokenValid func() bool
	guard := s.Guard.AllowQueryToken(s.Guard.Require(access.RoleAssign, access.RolePage))
	acceptAPIKey(guard(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		tokenValid = s.Guard.Revalidator(r, access.RoleAssign, access.RolePage)
	}))).ServeHTTP(w, r)
	if tokenValid == nil {
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store, no-transform")
	w.Header().Set("X-Accel-Buffering", "no")                      // for nginx
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // The deadline for a browser's request body would end the stream.
	if r.Method == http.MethodHead {
		return
	}
	known := r.Header.Get("Last-Event-ID")
	if known == "" {
		known = r.URL.Query().Get("since")
	}
	l := listener{w: w, known: parseRevision(known)}
	select {
	case s.streams.slots <- struct{}{}:
		defer func() { <-s.streams.slots }()
		s.stream(r.Context(), &l, tokenValid)
	default: // An error status would stop the browser from reconnecting, so let it poll instead.
		l.send(retryField(fullReconnectDelay) + s.nextEvent(r.Context(), &l))
	}
}

// stream sends events until the client leaves, the server shuts down, or the token is revoked or expires.
func (s *Server) stream(ctx context.Context, l *listener, tokenValid func() bool) {
	shutdown := s.streams.shutdownSignal(ctx)
	ticker := time.NewTicker(streamPollInterval)
	defer ticker.Stop()
	for connected := l.send(retryField(reconnectDelay) + s.nextEvent(ctx, l)); connected; {
		select {
		case <-ctx.Done():
			return
		case <-shutdown:
			return
		case <-ticker.C:
		}
		if !tokenValid() {
			return
		}
		if event := s.nextEvent(ctx, l); event != "" {
			connected = l.send(event)
		} else if time.Since(l.lastWrite) >= keepAliveInterval {
			connected = l.send(":\n\n")
		}
	}
}

// nextEvent returns the event that l has not received yet, or "". It sets l.known to the event's revision, so the caller
// must send the event.
func (s *Server) nextEvent(ctx context.Context, l *listener) string {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	definitions, err := s.Store.Definitions(ctx)
	if err != nil {
		return "" // The node has no definitions yet. The next poll tries again.
	}
	// An older revision counts as a change too. An extra request costs less than a client that misses all later
	// changes.
	current := revisionOf(definitions, s.Now())
	if current == l.known {
		return ""
	}
	l.known = current
	return fmt.Sprintf("id: %s\nevent: message\ndata: {\"type\":\"refetchEvaluation\",\"etag\":%q}\n\n", current, current)
}

// retryField returns the server-sent events field that tells the client how long to wait before it reconnects.
func retryField(delay time.Duration) string {
	return fmt.Sprintf("retry: %d\n\n", delay.Milliseconds())
}

// listener is the client of an event stream.
type listener struct {
	w         http.ResponseWriter
	known     revision // the last revision that the client has received
	lastWrite time.Time
}

// send writes and flushes text, and reports whether the client is still connected.
func (l *listener) send(text string) bool {
	l.lastWrite = time.Now()
	c := http.NewResponseController(l.w)
	_ = c.SetWriteDeadline(l.lastWrite.Add(writeTimeout)) // On a closed connection, the write fails too.
	_, err := io.WriteString(l.w, text)
	err = errors.Join(err, c.Flush())
	_ = c.SetWriteDeadline(l.lastWrite.Add(keepAliveInterval + writeTimeout)) // This deadline covers the end of the stream.
	return err == nil
}
