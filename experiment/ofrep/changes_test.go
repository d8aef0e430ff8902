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

// edit gives the store definitions of a version, in which everybody has a banner.
func (m *memStore) edit(t *testing.T, version int64, banner string) {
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

func streamOf(t *testing.T, answer string) string {
	t.Helper()
	var all struct {
		EventStreams []struct{ Endpoint struct{ RequestURI string } }
	}
	if err := json.Unmarshal([]byte(answer), &all); err != nil || len(all.EventStreams) != 1 {
		t.Fatalf("%s names no stream, %v", answer, err)
	}
	return all.EventStreams[0].Endpoint.RequestURI
}

func refetch(mark string) string {
	return "id: " + mark + "\nevent: message\n" + `data: {"type":"refetchEvaluation","etag":"` + mark + `"}` + "\n\n"
}

func TestChanges(t *testing.T) {
	t.Parallel()
	s := serve(t)
	_, answer, _ := s.post(t, "", ann)
	s.store.edit(t, 2, "before the page listens")
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+streamOf(t, answer), nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Origin", shop)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if h := resp.Header; h.Get("Content-Type") != "text/event-stream" || h.Get("Access-Control-Allow-Origin") != shop {
		t.Fatalf("%s with %v, want a stream that the shop may read", resp.Status, h)
	}
	lines := bufio.NewReader(resp.Body)
	hears := func(want string) {
		t.Helper()
		for got := ""; !strings.HasSuffix(got, want); {
			line, err := lines.ReadString('\n')
			if got += line; err != nil {
				t.Fatalf("heard %q and %v, want %q", got, err, want)
			}
		}
	}
	hears(refetch("2-0"))
	s.store.edit(t, 3, "while it does")
	hears(refetch("3-0"))

	if err := s.server.Shutdown(t.Context()); err != nil { // which waits for every request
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
		_, answer, _ := s.post(t, "", ann, "X-Forwarded-Prefix", prefix)
		if got := streamOf(t, answer); !strings.HasPrefix(got, want+"/ofrep/v1/changes?since=1-0&token=") {
			t.Errorf("below %s the stream is %s", prefix, got)
		}
	}
}

// bare serves a store without a network and without tokens.
func bare(t *testing.T) (*memStore, func(ctx context.Context, method, path string, header ...string) string) {
	t.Helper()
	store, logger, registry := newStore(t), slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	routes := chi.NewRouter()
	guard := access.New(access.Options{Logger: logger, Registry: registry, Origins: []string{shop}})
	routes.Group(ofrep.New(ofrep.Options{Store: store, Guard: guard, Now: time.Now, Logger: logger, Registry: registry}).Routes)
	return store, func(ctx context.Context, method, path string, header ...string) string {
		r, w := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(ann)), httptest.NewRecorder()
		r.Header.Set("Origin", shop)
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
		_, call := bare(t)
		ctx, leave := context.WithTimeout(t.Context(), time.Minute)
		defer leave()
		if got := call(ctx, http.MethodGet, "/ofrep/v1/changes?since=0-0", "Last-Event-ID", "1-0"); got != "retry: 2000\n\n:\n\n:\n\n" {
			t.Errorf("a minute brings %q, want two signs of life", got)
		}
	})
}

func TestChanges_manyPages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, call := bare(t)
		ctx, leave := context.WithCancel(t.Context())
		var pages sync.WaitGroup
		for range 1000 {
			pages.Go(func() {
				if got := call(ctx, http.MethodGet, "/ofrep/v1/changes?since=1-0"); got != "retry: 2000\n\n"+refetch("2-0") {
					t.Errorf("a page heard %q", got)
				}
			})
			synctest.Wait()
		}
		store.edit(t, 2, "new")
		if got := call(ctx, http.MethodGet, "/ofrep/v1/changes?since=1-0"); got != "retry: 20000\n\n"+refetch("2-0") {
			t.Errorf("one page too many heard %q, want the news and when to come back", got)
		}
		if got := call(ctx, http.MethodPost, "/ofrep/v1/evaluate/flags"); !strings.Contains(got, `"value":"new"`) {
			t.Errorf("beside them a page is answered %s", got)
		}
		<-time.After(time.Second)
		leave()
		pages.Wait()
	})
}

// A balancer may send the question to another node than the one that told of the change.
func TestEvaluateAll_catchesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, call := bare(t)
		time.AfterFunc(time.Second, func() { store.edit(t, 2, "new") })
		for _, heard := range []string{"2-0", "99-0", "nonsense"} {
			if got := call(t.Context(), http.MethodPost, "/ofrep/v1/evaluate/flags?flagConfigEtag="+heard); !strings.Contains(got, `"value":"new"`) {
				t.Errorf("after hearing of %s: %s", heard, got)
			}
		}
	})
}
