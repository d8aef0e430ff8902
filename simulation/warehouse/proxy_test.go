package warehouse

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/clickhouse"
	"github.com/xpd-platform/xpd/simulation/clickhousetest"
)

// startProxy returns the address of a database behind a proxy that imitates other deployments of ClickHouse. The
// function intercept returns the statement to forward, or "" if it has answered the request itself.
func startProxy(t *testing.T, s *clickhousetest.Server, database string, intercept func(w http.ResponseWriter, r *http.Request, sql string) string) string {
	t.Helper()
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Endpoint})
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !r.URL.Query().Has("query") { // With that parameter, the body holds rows.
			if body = []byte(intercept(w, r, string(body))); len(body) == 0 {
				return
			}
		}
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), int64(len(body))
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return "clickhouse://" + proxy.Listener.Addr().String() + "/" + database
}

func TestOpen_enablesFsyncWithoutReadingSystemSettings(t *testing.T) {
	t.Parallel()
	s := clickhousetest.Start(t)
	open(t, s.URL("existing"))
	for database, statement := range map[string]string{"fresh": "CREATE TABLE", "existing": "ALTER TABLE"} {
		var synced sync.Map
		open(t, startProxy(t, s, database, func(w http.ResponseWriter, _ *http.Request, sql string) string {
			switch {
			case strings.Contains(sql, "system.merge_tree_settings"):
				http.Error(w, "Code: 497. DB::Exception: Not enough privileges.", http.StatusForbidden)
				return ""
			case !strings.Contains(sql, "fsync_after_insert = 1, fsync_part_directory = 1"):
				return sql
			case strings.HasPrefix(sql, statement):
				synced.Store(strings.Fields(sql[strings.Index(sql, "`.")+2:])[0], true)
			}
			if create, _, ok := strings.Cut(sql, " SETTINGS "); ok { // The server of the test is too old for the settings.
				return create
			}
			return ""
		}))
		for _, table := range []string{"places", "erasures", "events_versions", "units_versions"} {
			if _, ok := synced.Load(table); !ok {
				t.Errorf("no %s has enabled fsync for %s.%s", statement, database, table)
			}
		}
	}
}

func TestHas_outlastsALaggingReplica(t *testing.T) {
	t.Parallel()
	var lags, inconsistent atomic.Bool
	w := open(t, startProxy(t, clickhousetest.Start(t), "xpd", func(w http.ResponseWriter, r *http.Request, sql string) string {
		if r.URL.Query().Get("select_sequential_consistency") != "1" {
			inconsistent.Store(true)
		}
		if strings.Contains(sql, ".places WHERE") && lags.Swap(false) {
			fmt.Fprintln(w, 0)
			return ""
		}
		return sql
	}))
	b := batch(7, 5)
	testkit.NoError(t, w.Write(t.Context(), b))
	lags.Store(true)
	if has, err := pipeline.Has(t.Context(), w, b.Through); err != nil || !has || lags.Load() {
		t.Errorf("after one stale response, Has() = %v, %v", has, err)
	}
	if inconsistent.Load() {
		t.Error("a query did not set select_sequential_consistency")
	}
}

func TestOpen_reportsATruncatedErrorAsAConnectionProblem(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer server.Close()
	_, err := clickhouse.Open(t.Context(), pipeline.Sink{Name: "house", To: "clickhouse://" + server.Listener.Addr().String() + "/xpd"}, key(""))
	if !errors.Is(err, io.ErrUnexpectedEOF) || strings.Contains(err.Error(), "8123") {
		t.Errorf("Open() = %v, want an unexpected EOF and no advice to change the port", err)
	}
}
