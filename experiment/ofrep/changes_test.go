package ofrep_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/experiment/ofrep"
	"github.com/xpd-platform/xpd/internal/access"
)

// setBanner replaces the definitions with the given version, in which the root domain sets the value banner.
func (m *memStore) setBanner(t *testing.T, version int64, banner string) {
	t.Helper()
	d, err := experiment.Definitions{
		Version: version, Domains: []experiment.Domain{{Key: experiment.EveryoneDomain, Values: values{"banner": experiment.StringValue(banner)}}},
	}.Snapshot()
	if err != nil {
		t.Error(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.definitions = d
}

func streamURI(t *testing.T, answer string) string {
	t.Helper()
	var all struct {
		EventStreams []struct{ Endpoint struct{ RequestURI string } }
	}
	if err := json.Unmarshal([]byte(answer), &all); err != nil || len(all.EventStreams) != 1 {
		t.Fatalf("%s contains no event stream, %v", answer, err)
	}
	return all.EventStreams[0].Endpoint.RequestURI
}

func refetchEvent(mark string) string {
	return "id: " + mark + "\nevent: message\n" + `data: {"type":"refetchEvaluation","etag":"` + mark + `"}` + "\n\n"
}

func TestChanges(t *testing.T) {
	t.Parallel()
	s := serve(t)
	_, answer, _ := s.post(t, "", annContext)
	s.store.setBanner(t, 2, "before the page listens")
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+streamURI(t, answer), nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Origin", shopOrigin)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if h := resp.Header; h.Get("Content-Type") != "text/event-stream" || h.Get("Access-Control-Allow-Origin") != shopOrigin {
		t.Fatalf("%s with %v, want a stream that the allowed origin can read", resp.Status, h)
	}
	lines := bufio.NewReader(resp.Body)
	waitForEvent := func(want string) {
		t.Helper()
		for got := ""; !strings.HasSuffix(got, want); {
			line, err := lines.ReadString('\n')
			if got += line; err != nil {
				t.Fatalf("received %q and %v, want %q", got, err, want)
			}
		}
	}
	waitForEvent(refetchEvent("2-0"))
	s.store.setBanner(t, 3, "while it does")
	waitForEvent(refetchEvent("3-0"))

	if err := s.server.Shutdown(t.Context()); err != nil { // Shutdown waits for all requests, so the stream must end.
		t.Fatal(err)
	}
	if _, err := io.ReadAll(lines); err != nil {
		t.Errorf("the stream ended with %v", err)
	}
}

func TestChanges_behindAProxy(t *testing.T) {
	t.Parallel()
	s := serve(t)
	for prefix, want := range map[string]string{"/xpd/": "/xpd", "/a/b.c": "/a/b.c", "//other.example": "", `/\other.example`: "", "/..": "", "xpd": ""} {
		_, answer, _ := s.post(t, "", annContext, "X-Forwarded-Prefix", prefix)
		if got := streamURI(t, answer); !strings.HasPrefix(got, want+"/ofrep/v1/changes?since=1-0&token=") {
			t.Errorf("with the prefix %s, the stream's URI is %s", prefix, got)
		}
	}
}

// newOpenHandler returns a store and a function that calls its routes directly, without a network or tokens.
func newOpenHandler(t *testing.T) (*memStore, func(ctx context.Context, method, path string, header ...string) string) {
	t.Helper()
	store, logger, registry := newStore(t), slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	routes := chi.NewRouter()
	guard := access.New(access.Options{Logger: logger, Registry: registry, Origins: []string{shopOrigin}})
	routes.Group(ofrep.New(ofrep.Options{Store: store, Guard: guard, Now: time.Now, Logger: logger, Registry: registry}).Routes)
	return store, func(ctx context.Context, method, path string, header ...string) string {
		r, w := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(annContext)), httptest.NewRecorder()
		r.Header.Set("Origin", shopOrigin)
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		routes.ServeHTTP(w, r)
		return w.Body.String()
	}
}

func TestChanges_nothingNew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, call := newOpenHandler(t)
		ctx, leave := context.WithTimeout(t.Context(), time.Minute)
		defer leave()
		if got := call(ctx, http.MethodGet, "/ofrep/v1/changes?since=0-0", "Last-Event-ID", "1-0"); got != "retry: 2000\n\n:\n\n:\n\n" {
			t.Errorf("an idle minute returns %q, want two keepalive comments", got)
		}
	})
}

func TestChanges_manyPages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, call := newOpenHandler(t)
		ctx, leave := context.WithCancel(t.Context())
		var browsers sync.WaitGroup
		for range 1000 {
			browsers.Go(func() {
				if got := call(ctx, http.MethodGet, "/ofrep/v1/changes?since=1-0"); got != "retry: 2000\n\n"+refetchEvent("2-0") {
					t.Errorf("a browser received %q", got)
				}
			})
			synctest.Wait()
		}
		store.setBanner(t, 2, "new")
		if got := call(ctx, http.MethodGet, "/ofrep/v1/changes?since=1-0"); got != "retry: 20000\n\n"+refetchEvent("2-0") {
			t.Errorf("the browser over the limit received %q, want the change and a longer retry delay", got)
		}
		if got := call(ctx, http.MethodPost, "/ofrep/v1/evaluate/flags"); !strings.Contains(got, `"value":"new"`) {
			t.Errorf("while the streams are open, an evaluation returns %s", got)
		}
		<-time.After(time.Second)
		leave()
		browsers.Wait()
	})
}

// A load balancer may route an evaluation to a node that has not yet loaded the announced change. That node waits for
// the change.
func TestEvaluateAll_catchesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, call := newOpenHandler(t)
		time.AfterFunc(time.Second, func() { store.setBanner(t, 2, "new") })
		for _, heard := range []string{"2-0", "99-0", "nonsense"} {
			if got := call(t.Context(), http.MethodPost, "/ofrep/v1/evaluate/flags?flagConfigEtag="+heard); !strings.Contains(got, `"value":"new"`) {
				t.Errorf("with flagConfigEtag %s: %s", heard, got)
			}
		}
	})
}
