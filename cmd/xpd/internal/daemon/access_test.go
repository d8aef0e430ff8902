package daemon

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/pgcluster"
)

// operation holds a route's security requirements from the OpenAPI document.
type operation struct {
	Security *[]map[string][]string `json:"security"`
}

// allowsRole reports whether the document allows a role. A route without requirements is public.
func (o operation) allowsRole(role access.Role) bool {
	if len(*o.Security) == 0 {
		return true
	}
	return slices.ContainsFunc(*o.Security, func(s map[string][]string) bool {
		if _, node := s["node"]; node {
			return role == access.RoleNode
		}
		return slices.Contains(s["token"], string(role))
	})
}

// Every route of the daemon accepts exactly the roles that the OpenAPI document names.
func TestHandler_roles(t *testing.T) {
	t.Parallel()
	tokens := make(map[access.Role]string)
	tokens[""] = "" // a caller without a token
	var file strings.Builder
	for _, role := range access.TokenRoles() {
		token, hash, err := access.NewToken()
		if err != nil {
			t.Fatal(err)
		}
		tokens[role] = token
		fmt.Fprintf(&file, "%s-s %s %s\n", role, role, hash)
	}
	path := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(file.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	d := newDaemon(t, func(o *Options) { o.TokenFile, o.Timeout = path, 10*time.Millisecond })
	tokens[access.RoleNode] = d.Secret.Password(pgcluster.PasswordNode)
	h := d.handler()

	asked := httptest.NewRecorder()
	h.ServeHTTP(asked, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/openapi.json", nil))
	var doc struct {
		Paths map[string]map[string]operation `json:"paths"`
	}
	if err := json.Unmarshal(asked.Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // Some handlers wait for the database, which this test lacks.
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	n := 0
	for pattern, methods := range doc.Paths {
		for method, op := range methods {
			if op.Security == nil {
				t.Errorf("%s %s: the OpenAPI document lists no roles", method, pattern)
				continue
			}
			for role, token := range tokens {
				if role == access.RolePage && strings.HasSuffix(pattern, "/recommendations") {
					continue // The route accepts only signed user tokens, which its own tests cover.
				}
				if pattern == "/v1/node/identity" && role == access.RoleNode {
					token = pgcluster.IdentityToken(token)
				}
				n++ // Each request has its own source address, to avoid the rate limit for wrong tokens.
				r := httptest.NewRequestWithContext(ctx, strings.ToUpper(method), strings.NewReplacer("{", "", "}", "").Replace(pattern), strings.NewReader("?"))
				r.RemoteAddr = fmt.Sprintf("10.0.%d.%d:1", n/256, n%256)
				if token != "" {
					r.Header.Set("Authorization", "Bearer "+token)
				}
				wg.Go(func() { checkRole(t, h, r, role, op.allowsRole(role)) })
			}
		}
	}
}

// checkRole checks whether a role is accepted. The request changes nothing, because its body is invalid for every
// route.
func checkRole(t *testing.T, h http.Handler, r *http.Request, role access.Role, takes bool) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	want := http.StatusForbidden
	switch {
	case takes:
		if w.Code == http.StatusUnauthorized || w.Code == http.StatusForbidden {
			t.Errorf("%s %s with role %q = %d, want access to be granted", r.Method, r.URL, role, w.Code)
		}
		return
	case role == "", strings.HasPrefix(r.URL.Path, "/v1/node/"): // These routes accept only the node token.
		want = http.StatusUnauthorized
	}
	if w.Code != want || w.Header().Get("WWW-Authenticate") == "" {
		t.Errorf("%s %s with role %q = %d %s, want %d", r.Method, r.URL, role, w.Code, w.Body, want)
	}
}

func TestHealthHandler(t *testing.T) {
	t.Parallel()
	h := newDaemon(t).healthHandler()
	for path, want := range map[string]int{
		"/live": 200, "/ready": 503, "/primary": 503, "/replica": 503, "/sync": 503, "/metrics": 200,
		"/healthz": 404, "/openapi.json": 404, "/v1/cluster": 404, "/v1/treatments": 404, "/v1/node/report": 404,
	} {
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, path, nil))
			if w.Code != want {
				t.Errorf("%s %s = %d, want %d", method, path, w.Code, want)
			}
		}
	}
}

// writeDeadlineRecorder records the time that the handler allows for writing the response.
type writeDeadlineRecorder struct {
	*httptest.ResponseRecorder

	timeout time.Duration
}

func (w *writeDeadlineRecorder) SetWriteDeadline(at time.Time) error {
	w.timeout = time.Until(at)
	return nil
}

// A metrics scrape gets a longer write timeout than other unauthenticated requests.
func TestHealthHandler_slowScrape(t *testing.T) {
	t.Parallel()
	h := newDaemon(t).healthHandler()
	for path, want := range map[string]bool{"/live": false, "/metrics": true} {
		w := &writeDeadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		if longer := w.timeout > publicWriteTimeout; longer != want {
			t.Errorf("%s: may take %v, want more than %v: %v", path, w.timeout, publicWriteTimeout, want)
		}
	}
}

// makeCerts creates a certificate for n1 that is valid for host, and returns its directory.
func makeCerts(t *testing.T, host string) string {
	t.Helper()
	dir := t.TempDir()
	_, err := certs.Make(certs.Spec{
		Dir: dir, Cluster: "test", CALife: 48 * time.Hour, NodeLife: 24 * time.Hour,
		Nodes: []certs.Request{{Node: "n1", Hosts: []string{host}, Life: 24 * time.Hour}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, "n1")
}

func TestOpenCerts_refuses(t *testing.T) {
	t.Parallel()
	dir := makeCerts(t, "192.0.2.1")
	tests := map[string]struct {
		dir, node, host, want string
	}{
		"fine":           {dir, "n1", "192.0.2.1", ""},
		"another node's": {dir, "n2", "192.0.2.1", "is for node n1, but this node is n2"},
		"another host's": {dir, "n1", "192.0.2.2", "the other nodes reach this node at 192.0.2.2"},
		"none":           {filepath.Join(dir, "none"), "n1", "192.0.2.1", "--tls-dir"},
	}
	for name, tt := range tests {
		self := pgcluster.Member{ID: pgcluster.NodeID(tt.node), Host: tt.host}
		_, err := openCerts(Options{TLSDir: tt.dir, Logger: slog.New(slog.DiscardHandler)}, self)
		if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: openCerts() = %v, want %q", name, err, tt.want)
		}
	}
}

// startListener serves h on a new listener, and returns its address.
func startListener(t *testing.T, h http.HandlerFunc, conf *tls.Config) string {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d := listener{name: "test", ln: ln, tls: conf, maxConns: 2, handler: func() http.Handler { return h }}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- d.serve(ctx, time.Second, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("serve() = %v", err)
		}
	})
	return ln.Addr().String()
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c
}

func writeText(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
}

func readStatus(t *testing.T, c net.Conn) int {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatalf("read answer: %v", err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func respondUnauthorized(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusUnauthorized)
}

// The server refuses a request without waiting for the rest of its body.
func TestListener_slowBodyOfARefusedRequest(t *testing.T) {
	t.Parallel()
	c := dial(t, startListener(t, respondUnauthorized, nil))
	began := time.Now()
	writeText(t, c, "POST /x HTTP/1.1\r\nHost: x\r\nContent-Length: 1000\r\n\r\nslow")
	if got := readStatus(t, c); got != http.StatusUnauthorized {
		t.Errorf("status %d, want 401", got)
	}
	if took := time.Since(began); took >= readTimeout {
		t.Errorf("it took %v", took)
	}
}

// readDeadlineCounter counts the calls to SetReadDeadline.
type readDeadlineCounter struct {
	http.ResponseWriter

	deadlines int
}

func (w *readDeadlineCounter) SetReadDeadline(time.Time) error {
	w.deadlines++
	return nil
}

// Only an unread body gets a read deadline. After the body, the server reads only to detect a disconnect, and would
// mistake an expired deadline for one.
func TestLimitUnreadBody(t *testing.T) {
	t.Parallel()
	readAll := func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body) }
	tests := []struct {
		name, body string
		h          http.HandlerFunc
		want       int
	}{
		{"no body", "", respondUnauthorized, 0},
		{"a body that was read", "text", readAll, 0},
		{"a body that was not", "text", respondUnauthorized, 1},
		{"a body that was read in part", "text", func(_ http.ResponseWriter, r *http.Request) { _, _ = r.Body.Read(make([]byte, 2)) }, 1},
	}
	for _, tt := range tests {
		w := &readDeadlineCounter{ResponseWriter: httptest.NewRecorder()}
		limitUnreadBody(tt.h).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/x", strings.NewReader(tt.body)))
		if w.deadlines != tt.want {
			t.Errorf("%s: %d deadlines, want %d", tt.name, w.deadlines, tt.want)
		}
	}
}

// Connections that send nothing do not block other clients.
func TestListener_full(t *testing.T) {
	t.Parallel()
	addr := startListener(t, respondUnauthorized, nil)
	silent := []net.Conn{dial(t, addr), dial(t, addr)}
	asking := dial(t, addr)
	writeText(t, asking, "GET /x HTTP/1.1\r\nHost: x\r\n\r\n")
	if got := readStatus(t, asking); got != http.StatusUnauthorized {
		t.Errorf("status %d, want 401", got)
	}
	if n, err := silent[0].Read(make([]byte, 1)); err == nil {
		t.Errorf("the longest-idle connection: Read() = %d bytes, want a closed connection", n)
	}
}

// A client that requests a public resource and never reads the response blocks no other client, and soon times out.
func TestListener_neverReads(t *testing.T) {
	t.Parallel()
	unread := make(chan error, 8) // buffered, so that no handler waits for the test
	served := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/big" {
			var err error
			for piece := make([]byte, 1<<20); err == nil; {
				_, err = w.Write(piece)
			}
			unread <- err
			return
		}
		if !admit(r.Context(), access.Principal{Roles: []access.Role{access.RoleDBA}}) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}
	const big, small = "GET /big HTTP/1.1\r\nHost: x\r\n\r\n", "GET /x HTTP/1.1\r\nHost: x\r\n\r\n"
	writeText(t, dial(t, startListener(t, served, nil)), big)
	select {
	case err := <-unread:
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the response ended with %v, want a timeout", err)
		}
	case <-time.After(writeTimeout / 2):
		t.Error("the server is still writing a response that the client does not read")
	}

	addr := startListener(t, served, nil)
	for range 3 {
		writeText(t, dial(t, addr), big)
	}
	asking := dial(t, addr)
	for range 3 { // After its first request, the connection is authenticated and is not evicted.
		writeText(t, asking, small)
		if got := readStatus(t, asking); got != http.StatusOK {
			t.Errorf("status %d, want 200", got)
		}
		writeText(t, dial(t, addr), big)
	}
}

func TestListener_tls(t *testing.T) {
	t.Parallel()
	store, err := certs.Open(makeCerts(t, "127.0.0.1"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	addr := startListener(t, func(w http.ResponseWriter, r *http.Request) {
		if _, node := certs.NodeOf(r.TLS); node {
			w.WriteHeader(http.StatusNoContent)
		}
	}, store.ServerConfig())
	for name, tt := range map[string]struct {
		conf *tls.Config
		want int
	}{
		"somebody": {store.ClientConfig(), http.StatusOK},
		"a node":   {store.NodeClientConfig(), http.StatusNoContent},
	} {
		c := &http.Client{Transport: &http.Transport{TLSClientConfig: tt.conf, ForceAttemptHTTP2: true}}
		resp, err := c.Get("https://" + addr)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != tt.want || resp.ProtoMajor != 1 {
			t.Errorf("%s: status %d with HTTP/%d, want %d with HTTP/1", name, resp.StatusCode, resp.ProtoMajor, tt.want)
		}
		c.CloseIdleConnections()
	}
	plain := dial(t, addr)
	writeText(t, plain, "GET /x HTTP/1.1\r\nHost: x\r\n\r\n")
	if got := readStatus(t, plain); got != http.StatusBadRequest {
		t.Errorf("plain HTTP: status %d, want 400", got)
	}
}
