package api_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// These are the tokens of an application's server and of its browser client.
const (
	server = "xpd_server"
	public = "xpd_public"
)

var secret = pgcluster.Secret(strings.Repeat("s", 32))

// testNode is a node that requires tokens. The clock of its rate limiter is frozen.
type testNode struct {
	apitest.Server

	t      *testing.T
	pool   *pgxpool.Pool
	tokens string // The path of the token file.
}

func newTestNode(t *testing.T, change ...func(*api.Options)) testNode {
	t.Helper()
	return newTestNodeWithOrigins(t, nil, change...)
}

// newTestNodeWithOrigins is like newTestNode, but allows browser requests from the given origins.
func newTestNodeWithOrigins(t *testing.T, origins []string, change ...func(*api.Options)) testNode {
	t.Helper()
	s := testNode{t: t, pool: apitest.NewDB(t), tokens: filepath.Join(t.TempDir(), "tokens")}
	testkit.NoError(t, os.WriteFile(s.tokens, fmt.Appendf(nil, "shop assign,ingest,experimenter,page sha256:%x\nweb page sha256:%x\n",
		sha256.Sum256([]byte(server)), sha256.Sum256([]byte(public))), 0o600))
	now := time.Now()
	s.Server = apitest.Serve(t, s.pool, append(change, func(o *api.Options) {
		tokens, err := access.Open(s.tokens, o.Logger)
		testkit.NoError(t, err)
		o.Guard = access.New(access.Options{
			Tokens: tokens, SigningSecret: secret, Origins: origins, Logger: o.Logger, Registry: o.Registry, Now: func() time.Time { return now },
		})
	})...)
	return s
}

// sendRequest posts body to path. If body is empty, it sends a GET request.
func (s testNode) sendRequest(token, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(s.t.Context(), http.MethodPost, path, strings.NewReader(body))
	if body == "" {
		r.Method = http.MethodGet
	}
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	s.Routes.ServeHTTP(w, r)
	return w
}

// want sends a request and checks that the response has the given status and contains text.
func (s testNode) want(token, path, body string, status int, text string) {
	s.t.Helper()
	if w := s.sendRequest(token, path, body); w.Code != status || !strings.Contains(w.Body.String(), text) {
		s.t.Errorf("%s %.200s = %d %.600s, want %d with %s", path, body, w.Code, w.Body, status, text)
	}
}

func (s testNode) wantStored(sql, want string) {
	s.t.Helper()
	var got string
	testkit.NoError(s.t, s.pool.QueryRow(s.t.Context(), `SELECT coalesce(string_agg(r::text, ' '), '') FROM (`+sql+`) r`).Scan(&got))
	if got != want {
		s.t.Errorf("%s = %s, want %s", sql, got, want)
	}
}

func eventID(n int) string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", n) }

const view = `"type":"view"`

func event(n int, user, rest string) string {
	return fmt.Sprintf(`{"id":%q,"unit":{"type":"user","id":%q},%s}`, eventID(n), user, rest)
}

func events(each ...string) string { return `{"events":[` + strings.Join(each, ",") + `]}` }

// purchaseRequests returns a request body for each ingestion endpoint, keyed by path. Each body holds one purchase by
// ann, and the event IDs start at n.
func purchaseRequests(n int, value, total, discounts string) map[string]string {
	rest := fmt.Sprintf(`"type":"purchase","currency":"IDR","value":%s,"items_total":%s,"discounts":%s`, value, total, discounts)
	part := "/v1/import/events/part?unit_type=user&part=1&import=" + eventID(n)
	return map[string]string{
		"/v1/events":        events(event(n, "ann", rest)),
		"/v1/import/events": fmt.Sprintf(`{"unit_type":"user","rows":[{"id":%q,"unit":"ann",%s}]}`, eventID(n+1), rest),
		part:                strings.Join([]string{"ann", eventID(n + 2), "purchase", "", value, total, discounts, "IDR", ""}, "\t"),
	}
}

func TestEvents_bounds(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	for i, n := range [][3]string{
		{"1e200", "1", "0"},
		{"-1.1e19", "1", "0"},
		{"1", "100000000000001", "0"},
		{"1", "-9223372036854775808", "0"},
		{"1", "1", "9223372036854775807"},
		{"1", "-1", "-100000000000001"},
	} {
		for path, body := range purchaseRequests(10*i+10, n[0], n[1], n[2]) {
			s.want(server, path, body, 200, "must be between")
		}
	}
	for path, body := range purchaseRequests(1, "1e19", "100000000000000", "100000000000000") {
		s.want(server, path, body, 200, "")
	}
	s.wantStored(`SELECT count(*) FROM event`, "(3)")
}

func TestEvents_sender(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	for path, body := range purchaseRequests(1, "1", "1", "0") {
		s.want(server, path, body, 200, "")
	}
	s.want(public, "/v1/events", events(event(4, "ann", view)), 200, `"accepted":1`)
	s.want(public, "/v1/events", events(event(5, "ann", view+`,"sender":"server"`)), 200, `"rejected":1`)
	s.wantStored(`SELECT sender FROM event ORDER BY id`, "(1) (1) (1) (3)")
	s.want(server, "/v1/export/events?type=view", "", 200, `"sender":"unsigned_page"`)
}

// Applications derive event IDs from order numbers, so a visitor can predict an ID. A server's event must therefore
// replace a browser's event with the same ID.
func TestEvents_browserCannotClaimAnID(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	early := events(event(1, "eve", view), event(2, "eve", view), event(3, "eve", view))
	s.want(public, "/v1/events", early, 200, `"accepted":3`)
	for path, body := range purchaseRequests(1, "1", "500", "0") {
		s.want(server, path, body, 200, `ted":1`) // This matches both "accepted" and "inserted".
	}
	s.want(public, "/v1/events", early, 200, `"duplicate":3`)
	s.want(server, "/v1/events", early, 200, `"duplicate":3`)
	s.wantStored(`SELECT u.id, e.type, items_total, sender, count(*) FROM event e JOIN unit u ON key = unit_key GROUP BY 1, 2, 3, 4`, "(ann,purchase,500,1,3)")

	// A voided event stays voided, even if a server sends the same ID.
	s.want(public, "/v1/events", events(event(4, "eve", view)), 200, `"accepted":1`)
	id, err := experiment.ParseEventID(eventID(4))
	testkit.NoError(t, err)
	testkit.NoError(t, s.Store.VoidEvent(t.Context(), id))
	s.want(server, "/v1/events", events(event(4, "eve", view)), 200, `"duplicate":1`)
}

func TestEvents_browsersLeaveCapacityForServers(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	batch := func(n int) string {
		each := make([]string, 1000)
		for i := range each {
			each[i] = event(1000*n+i+1, "eve", view)
		}
		return events(each...)
	}
	for n := range 5 {
		s.want(public, "/v1/events", batch(n), 200, `"accepted":1000`)
	}
	if w := s.sendRequest(public, "/v1/events", batch(5)); w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") != "1" {
		t.Errorf("request over the browsers' rate limit: %d, %v", w.Code, w.Header())
	}
	s.want(server, "/v1/events", batch(5), 200, `"accepted":1000`)
}

func TestResponses_nosniff(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	for _, path := range []string{"/v1/layers", "/v1/export/events?format=csv", "/metrics", "/nothing"} {
		if got := s.sendRequest(server, path, "").Header().Get("X-Content-Type-Options"); got != "nosniff" {
			t.Errorf("%s: X-Content-Type-Options = %q", path, got)
		}
	}
}

func TestLog_omitsUnitIDs(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	t.Cleanup(func() { // This cleanup runs after the node has stopped logging.
		if got := log.String(); strings.Contains(got, "ann@") || !strings.Contains(got, "/v1/units/{type}/{id}") {
			t.Errorf("log = %s, want the route without the id", got)
		}
	})
	s := newTestNode(t, func(o *api.Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	_, err := s.pool.Exec(t.Context(), `ALTER TABLE event RENAME TO gone`)
	testkit.NoError(t, err)
	s.want(server, "/v1/units/user/ann@shop.example", "", 500, "")
}
