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

// Bounds of event streams.
const (
	maxStreams = 1000 // half of the connections that a node leaves to pages

	// Each stream looks by its own clock, which spreads the questions that follow a change.
	lookEvery    = 500 * time.Millisecond
	hushFor      = 25 * time.Second // at most: proxies end a stream that is silent for a minute
	writeFor     = 10 * time.Second
	comeBackIn   = 2 * time.Second  // after a stream broke
	whenFullIn   = 20 * time.Second // OpenFeature's web provider gives a stream up after 30 s
	catchUpFor   = 2 * time.Second
	catchUpEvery = 20 * time.Millisecond
)

// mark names the definitions that are in force: an edit makes a new one, and so does a date of a schedule.
type mark struct {
	version    int64
	generation int
}

func markOf(s *experiment.Snapshot, now time.Time) mark { return mark{s.Version(), s.Generation(now)} }

// parseMark returns the mark before all others for what is none.
func parseMark(text string) (m mark) {
	if _, err := fmt.Sscanf(text, "%d-%d", &m.version, &m.generation); err != nil {
		return mark{}
	}
	return m
}

func (m mark) String() string { return fmt.Sprintf("%d-%d", m.version, m.generation) }

func (m mark) before(o mark) bool {
	return m.version < o.version || m.version == o.version && m.generation < o.generation
}

// eventStream tells a provider where it hears of changes.
type eventStream struct {
	Type     string `json:"type"`
	Endpoint struct {
		RequestURI string `json:"requestUri"`
	} `json:"endpoint"`
}

// plainPath is a prefix that leads to no other host.
var plainPath = regexp.MustCompile(`^(/[\w~-][\w.~-]*)+$`)

// streamsFor returns where the caller of r hears of what changes after since. A browser sets no
// header there, so its token stands in the address. A server's must not, and is offered nothing.
func streamsFor(r *http.Request, since mark) []eventStream {
	query := url.Values{"since": {since.String()}}
	switch p, _ := access.PrincipalOf(r.Context()); {
	case p.Name == "":
	case p.Page == nil:
		return nil
	default:
		_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		query.Set("token", token)
	}
	s := eventStream{Type: "sse"}
	s.Endpoint.RequestURI = changesPath + "?" + query.Encode()
	// Providers take the origin of their address only, not its path.
	if prefix := strings.TrimSuffix(r.Header.Get("X-Forwarded-Prefix"), "/"); plainPath.MatchString(prefix) {
		s.Endpoint.RequestURI = prefix + s.Endpoint.RequestURI
	}
	return []eventStream{s}
}

// definitionsFor returns definitions as new as those that the caller heard of, perhaps from
// another node, or else after a while those that there are.
func (s *Server) definitionsFor(r *http.Request) (*experiment.Snapshot, error) {
	heard := parseMark(r.URL.Query().Get("flagConfigEtag"))
	for waited := time.Duration(0); ; waited += catchUpEvery {
		definitions, err := s.Store.Definitions(r.Context())
		if err != nil || waited >= catchUpFor || !markOf(definitions, s.Now()).before(heard) {
			return definitions, err
		}
		select {
		case <-r.Context().Done():
			return nil, r.Context().Err()
		case <-time.After(catchUpEvery):
		}
	}
}

// streams are those of open pages.
type streams struct {
	places chan struct{}

	mu      sync.Mutex
	closing map[*http.Server]chan struct{}
}

func newStreams(reg prometheus.Registerer) *streams {
	all := &streams{places: make(chan struct{}, maxStreams), closing: map[*http.Server]chan struct{}{}}
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "xpd_ofrep_streams",
		Help: "Open pages that wait to hear of changes.",
	}, func() float64 { return float64(len(all.places)) })
	return all
}

// ending returns what is closed when the server of a request shuts down, which would else wait for streams.
func (all *streams) ending(ctx context.Context) <-chan struct{} {
	server, ok := ctx.Value(http.ServerContextKey).(*http.Server)
	if !ok {
		return nil
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closing[server] == nil {
		closing := make(chan struct{})
		all.closing[server] = closing
		server.RegisterOnShutdown(sync.OnceFunc(func() { close(closing) }))
	}
	return all.closing[server]
}

// changes serves an event stream. It begins after the guard has returned, so that it holds none
// of the places that pages have for their requests.
func (s *Server) changes(w http.ResponseWriter, r *http.Request) {
	allowed := false
	guard := s.Guard.OrByAddress(s.Guard.Require(access.RoleAssign, access.RolePage))
	keyAsToken(guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { allowed = true }))).ServeHTTP(w, r)
	if !allowed {
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store, no-transform")
	w.Header().Set("X-Accel-Buffering", "no")                      // for nginx
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // that for a page's body would end the stream
	if r.Method == http.MethodHead {
		return
	}
	known := r.Header.Get("Last-Event-ID")
	if known == "" {
		known = r.URL.Query().Get("since")
	}
	l := listener{w: w, known: parseMark(known)}
	select {
	case s.streams.places <- struct{}{}:
		defer func() { <-s.streams.places }()
		s.stream(r.Context(), &l)
	default: // an error would end the browser's tries for good; so it asks now and then
		l.say(retry(whenFullIn) + s.news(r.Context(), &l))
	}
}

func (s *Server) stream(ctx context.Context, l *listener) {
	ending := s.streams.ending(ctx)
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	for heard := l.say(retry(comeBackIn) + s.news(ctx, l)); heard; {
		select {
		case <-ctx.Done():
			return
		case <-ending:
			return
		case <-look.C:
		}
		if news := s.news(ctx, l); news != "" {
			heard = l.say(news)
		} else if time.Since(l.told) >= hushFor {
			heard = l.say(":\n\n")
		}
	}
}

// news returns the event that l has yet to get, if any.
func (s *Server) news(ctx context.Context, l *listener) string {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	definitions, err := s.Store.Definitions(ctx)
	if err != nil {
		return "" // a node that has none yet; the next look tells
	}
	// Also an earlier mark: a question too many costs less than a page that never hears again.
	now := markOf(definitions, s.Now())
	if now == l.known {
		return ""
	}
	l.known = now
	return fmt.Sprintf("id: %s\nevent: message\ndata: {\"type\":\"refetchEvaluation\",\"etag\":%q}\n\n", now, now)
}

func retry(in time.Duration) string { return fmt.Sprintf("retry: %d\n\n", in.Milliseconds()) }

// listener is a page at the other end of a stream.
type listener struct {
	w     http.ResponseWriter
	known mark
	told  time.Time
}

// say reports whether the page is still there.
func (l *listener) say(text string) bool {
	l.told = time.Now()
	c := http.NewResponseController(l.w)
	_ = c.SetWriteDeadline(l.told.Add(writeFor)) // on a closed connection the write fails as well
	_, err := io.WriteString(l.w, text)
	err = errors.Join(err, c.Flush())
	_ = c.SetWriteDeadline(l.told.Add(hushFor + writeFor)) // for the stream's end
	return err == nil
}
