package shop

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// deployment is the shop under Gunicorn, with two edges behind HAProxy, and with its database on a cluster.
type deployment struct {
	cluster  *localcluster.Cluster
	network  *network
	edges    []*edge
	shell    shell // runs in a copy of the shop
	gunicorn server
	url      string
	dsn      string
}

// deploy starts the shop's release from before the column rename.
func deploy(t *testing.T) *deployment {
	t.Helper()
	const password = "example"
	d := &deployment{cluster: clustertest.Start(t, localcluster.Options{}, "shop.password = "+password)}
	xpd, pgctl := clustertest.Program(t, "xpd"), clustertest.Program(t, "pgctl")
	var addresses []string
	for _, port := range pgtest.FreePorts(t, 4) {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", port))
	}
	shop, balancer, edges := addresses[0], addresses[1], addresses[2:]

	admin := newShell(exampleDir, d.cluster.Env()...)
	admin.run(t, pgctl, "apply", "--file", "cluster.yaml", "--yes")
	admin.run(t, xpd, "apply", "--file", "definitions.yaml", "--yes", "--server", d.cluster.URLs()[0])
	d.dsn = strings.TrimSpace(admin.run(t, pgctl, "dsn", "--user", "shop", "--database", "shop")) + "&password=" + password

	d.network = newNetwork(t, d.cluster.URLs())
	for _, address := range edges {
		e := &edge{options: edgeproc.Options{
			Program: xpd, Servers: d.network.urls, Dir: t.TempDir(), Flags: []string{"--listen=" + address}, Log: createLog(t, "edge"),
		}}
		e.start(t)
		t.Cleanup(func() { e.Kill() })
		d.edges = append(d.edges, e)
	}
	newShell(checkoutDir, "XPD_BALANCER="+balancer, "XPD_EDGE1="+edges[0], "XPD_EDGE2="+edges[1]).
		serve(t, balancer, "/usr/sbin/haproxy", "-db", "-f", "examples/haproxy/haproxy.cfg")

	sdk := testkit.Must(filepath.Abs(checkoutDir + "/sdk/python"))(t)
	d.shell = newShell(t.TempDir(), "DATABASE_URL="+d.dsn, "XPD_URLS=http://"+balancer, "PYTHONPATH="+sdk, "DEBUG=false")
	testkit.NoError(t, os.CopyFS(d.shell.dir, os.DirFS(exampleDir)))
	// Real password hashes would take the CPU time that the cluster needs.
	d.install(t, "shop/settings.py", "USE_TZ = True", "USE_TZ = True\nPASSWORD_HASHERS = ['django.contrib.auth.hashers.MD5PasswordHasher']")
	d.install(t, "shop/models.py", "auto_now_add=True", "auto_now_add=True, db_column='created_at'")
	d.shell.run(t, "./manage.py", "migrate", "auth")
	d.shell.run(t, "./manage.py", "migrate", "shop", "0003_track_orders")
	d.gunicorn = d.shell.serve(t, shop, "gunicorn", "--workers=3", "--bind="+shop, "shop.wsgi")
	d.url = "http://" + shop
	return d
}

// install copies a file of the shop into the deployment, and replaces one text in the file.
func (d *deployment) install(t *testing.T, file, text, replacement string) {
	t.Helper()
	source := string(testkit.Must(os.ReadFile(filepath.Join(exampleDir, file)))(t))
	if !strings.Contains(source, text) {
		t.Fatalf("%s no longer has %q", file, text)
	}
	testkit.NoError(t, os.WriteFile(filepath.Join(d.shell.dir, file), []byte(strings.Replace(source, text, replacement, 1)), 0o600))
}

// releaseRename migrates the database, and reloads Gunicorn with the current models. As with every RenameField, the old workers
// cannot write the table in between.
func (d *deployment) releaseRename(t *testing.T) {
	t.Helper()
	d.install(t, "shop/models.py", "", "") // unchanged
	if output := d.shell.run(t, "./manage.py", "migrate"); !strings.Contains(output, "0004_rename_created_at... OK") {
		t.Fatalf("the migration did not rename the column:\n%s", output)
	}
	testkit.NoError(t, d.gunicorn.process.Signal(syscall.SIGHUP))
}

// awaitEdges waits until each edge has a status that ok accepts.
func (d *deployment) awaitEdges(t *testing.T, ok func(edgeproc.Status) bool) {
	t.Helper()
	for _, e := range d.edges {
		testkit.Must(e.Await(newContext(t), ok))(t)
	}
}

// edge keeps its address and its spool through restarts.
type edge struct {
	*edgeproc.Process

	options edgeproc.Options
}

// start returns when the edge has definitions.
func (e *edge) start(t *testing.T) {
	t.Helper()
	e.Process = testkit.Must(edgeproc.Start(newContext(t), e.options))(t)
	testkit.Must(e.Status(newContext(t)))(t)
}

func (e *edge) restart(t *testing.T) {
	t.Helper()
	testkit.NoError(t, e.Stop(newContext(t)))
	e.start(t)
}

// network carries the requests from the edges to the nodes, so that a test can cut off the edges while the shop's database works.
type network struct {
	urls    []string
	proxies []*httptest.Server
	isCut   atomic.Bool
}

func newNetwork(t *testing.T, nodes []string) *network {
	t.Helper()
	n := &network{}
	for _, node := range nodes {
		target := testkit.Must(url.Parse(node))(t)
		forward := &httputil.ReverseProxy{
			Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(target) },
			ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
			ErrorLog:     slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
		}
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if n.isCut.Load() {
				panic(http.ErrAbortHandler)
			}
			forward.ServeHTTP(w, r)
		}))
		t.Cleanup(proxy.Close)
		n.urls, n.proxies = append(n.urls, proxy.URL), append(n.proxies, proxy)
	}
	return n
}

func (n *network) cut() {
	n.isCut.Store(true)
	for _, proxy := range n.proxies {
		proxy.CloseClientConnections()
	}
}

func (n *network) restore() { n.isCut.Store(false) }

func newContext(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), faulttest.Patience)
	t.Cleanup(cancel)
	return ctx
}
