package edge_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/api"
	"github.com/xpd-platform/xpd/api/apitest"
	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/edge"
	"github.com/xpd-platform/xpd/experiment"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	shopOrigin  = "https://shop.example"
	testTimeout = 2 * time.Minute // limits every wait
)

var secret = pgcluster.Secret(strings.Repeat("s", 32))

// addToken adds a token to a token file, and returns the token.
func addToken(tb testing.TB, file, name string, roles ...access.Role) string {
	tb.Helper()
	token, hash, err := access.NewToken()
	testkit.NoError(tb, err)
	testkit.NoError(tb, access.Add(tb.Context(), file, access.Entry{Name: name, Roles: roles, Hash: hash}))
	return token
}

// cluster is a node on a real PostgreSQL, with the experiment "button". Edges reach the node through a link that can be cut.
type cluster struct {
	tb    testing.TB
	pool  *pgxpool.Pool
	url   string // of the node itself
	link  string // the URL for edges
	cut   atomic.Bool
	admin *client.Client

	readOnly atomic.Bool // the link fails all requests except the lookups with which an edge probes the cluster

	tokenFile                      string // "" if the node requires no token
	edgeToken, appToken, pageToken string
}

func newCluster(tb testing.TB, withTokens bool) *cluster {
	tb.Helper()
	c := &cluster{tb: tb, pool: apitest.NewDB(tb)}
	guard := access.Options{Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Origins: []string{shopOrigin}}
	guard.IsOwnHostName = func(string) bool { return false }
	var adminToken string
	if withTokens {
		c.tokenFile = filepath.Join(tb.TempDir(), "tokens")
		c.appToken = addToken(tb, c.tokenFile, "app", access.RoleAssign, access.RoleIngest)
		c.edgeToken = addToken(tb, c.tokenFile, "edge", access.RoleAssign, access.RoleIngest)
		c.pageToken = addToken(tb, c.tokenFile, "page", access.RolePage)
		adminToken = addToken(tb, c.tokenFile, "admin", access.RoleExperimenter, access.RoleAssign)
		guard.Tokens, guard.SigningSecret = testkit.Must(access.Open(c.tokenFile, guard.Logger))(tb), secret
		var reloading sync.WaitGroup
		reloading.Go(func() { _ = guard.Tokens.Run(tb.Context()) })
		tb.Cleanup(reloading.Wait)
	}
	node := apitest.Serve(tb, c.pool, func(o *api.Options) { o.Guard = access.New(guard) })
	link := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if err != nil || c.cut.Load() || c.readOnly.Load() && !bytes.Contains(body, []byte(`"probe"`)) {
			panic(http.ErrAbortHandler)
		}
		node.Routes.ServeHTTP(w, r)
	}))
	tb.Cleanup(link.Close)
	c.url, c.link = node.URL, link.URL
	c.admin = testkit.Must(client.NewWith([]string{c.url}, client.Options{Token: adminToken}))(tb)
	c.start("button", "user", nil)
	return c
}

// create creates a draft with the treatments blue and green, in a layer of its own.
func (c *cluster) create(key, unitType string, change func(*client.Definition)) {
	c.tb.Helper()
	testkit.Must(c.admin.CreateLayer(c.tb.Context(), key, unitType))(c.tb)
	d := client.Definition{Key: key, Layer: key, Slots: []experiment.SlotRange{{From: 0, To: 10000}}, Treatments: []client.Arm{
		{Key: "blue", Control: true, Weight: 1, Values: map[string]experiment.Value{key + "_color": experiment.StringValue("blue")}},
		{Key: "green", Weight: 1, Values: map[string]experiment.Value{key + "_color": experiment.StringValue("green")}},
	}}
	if change != nil {
		change(&d)
	}
	testkit.Must(c.admin.CreateExperiment(c.tb.Context(), d))(c.tb)
}

func (c *cluster) start(key, unitType string, change func(*client.Definition)) {
	c.tb.Helper()
	c.create(key, unitType, change)
	testkit.Must(c.admin.MoveExperiment(c.tb.Context(), key, client.Start, 0))(c.tb)
}

func (c *cluster) count(rows string) (n int) {
	c.tb.Helper()
	testkit.NoError(c.tb, c.pool.QueryRow(c.tb.Context(), "SELECT count(*) FROM "+rows).Scan(&n))
	return n
}

// logBuffer collects an edge's log.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) contains(text string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Contains(b.text.String(), text)
}

// edgeOptions returns the options of an edge on a free loopback port.
func (c *cluster) edgeOptions() edge.Options {
	c.tb.Helper()
	flags := clientflags.Flags{Server: []string{c.link}}
	if c.edgeToken != "" {
		flags.TokenFile = filepath.Join(c.tb.TempDir(), "edge.token")
		testkit.NoError(c.tb, os.WriteFile(flags.TokenFile, []byte(c.edgeToken), 0o600))
	}
	return edge.Options{
		Cluster: testkit.Must(flags.Open("XPD_TEST_NO_TOKEN", io.Discard))(c.tb), Listen: []string{"127.0.0.1:0"}, Dir: c.tb.TempDir(),
		Lease: time.Minute, Timeout: testTimeout, Drain: time.Second, CacheUnits: 1000, MaxSpoolBytes: 1 << 30,
		MaxListenDelay: time.Nanosecond, Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	}
}

// runningEdge is an edge in the test's process.
type runningEdge struct {
	caller

	addresses []net.Addr
	log       *logBuffer
	stop      func()
}

// launchEdge starts an edge, and returns once it listens.
func launchEdge(tb testing.TB, o edge.Options) *runningEdge {
	tb.Helper()
	e := &runningEdge{log: new(logBuffer)}
	listening, ended := make(chan []net.Addr, 1), make(chan error, 1)
	o.Listening = func(addresses []net.Addr) { listening <- addresses }
	o.Logger, o.Registry = slog.New(slog.NewTextHandler(io.MultiWriter(e.log, tb.Output()), nil)), prometheus.NewRegistry()
	ctx, cancel := context.WithCancel(context.WithoutCancel(tb.Context()))
	go func() { ended <- edge.Run(ctx, o) }()
	select {
	case e.addresses = <-listening:
	case err := <-ended:
		cancel()
		tb.Fatalf("Run() = %v", err)
	}
	e.caller = newCaller(tb, "http://"+e.addresses[0].String())
	e.stop = sync.OnceFunc(func() {
		e.http.CloseIdleConnections()
		cancel()
		if err := <-ended; err != nil {
			tb.Errorf("Run() = %v, want nil", err)
		}
	})
	tb.Cleanup(e.stop)
	return e
}

// startEdge starts an edge, and returns once it is ready.
func startEdge(tb testing.TB, o edge.Options) *runningEdge {
	tb.Helper()
	e := launchEdge(tb, o)
	e.waitForStatus("/readyz", http.StatusOK)
	return e
}

// caller sends requests to an edge or a node.
type caller struct {
	tb   testing.TB
	url  string
	http *http.Client
}

func newCaller(tb testing.TB, url string) caller {
	tb.Helper()
	transport := client.NewTransport(nil)
	tb.Cleanup(transport.CloseIdleConnections)
	return caller{tb, url, &http.Client{Transport: transport}}
}

type response struct {
	Status int
	Media  string
	Body   string
}

// send sends a request such as "POST /v1/events". Each header has the form "Name: value".
func (c caller) send(request, body string, headers ...string) response {
	c.tb.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := testkit.Must(http.NewRequestWithContext(c.tb.Context(), method, c.url+path, strings.NewReader(body)))(c.tb)
	r.Header.Set("Content-Type", "application/json")
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		if r.Header.Set(name, value); name == "Host" {
			r.Host = value
		}
	}
	resp, err := c.http.Do(r)
	testkit.NoError(c.tb, err)
	defer resp.Body.Close()
	return response{resp.StatusCode, resp.Header.Get("Content-Type"), string(testkit.Must(io.ReadAll(resp.Body))(c.tb))}
}

// want sends a request, and checks its status and that its body contains text.
func (c caller) want(status int, text, request, body string, headers ...string) {
	c.tb.Helper()
	if got := c.send(request, body, headers...); got.Status != status || !strings.Contains(got.Body, text) {
		c.tb.Errorf("%s %.200s with %q = %d %s, want %d with %q", request, body, headers, got.Status, got.Body, status, text)
	}
}

func (c caller) waitForStatus(path string, status int) {
	c.tb.Helper()
	testkit.Await(c.tb, path+" returns "+http.StatusText(status), func() bool { return c.send("GET "+path, "").Status == status })
}

func (c caller) waitUntilLocal() {
	c.tb.Helper()
	testkit.Await(c.tb, "the edge evaluates all layers", func() bool { return strings.Contains(c.send("GET /status", "").Body, `"all_layers_local":true`) })
}

func bearer(token string) string { return "Authorization: Bearer " + token }
