package edge_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/edge"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const (
	postTreatments = "POST /v1/treatments"
	annRequest     = `{"unit":{"type":"user","id":"ann"},"experiments":["button"]}`
	bobRequest     = `{"unit":{"type":"user","id":"bob"},"experiments":["button"]}`
	viewEvent      = `{"events":[{"id":"7f1c0c3e-0000-4000-8000-000000000001","unit":{"type":"user","id":"ann"},"type":"view"}]}`
)

// signUser returns a signed user token of the application.
func (c *cluster) signUser(id string) string {
	c.tb.Helper()
	key := testkit.Must(access.SigningKey(secret, testkit.Must(access.ReadFile(c.tokenFile))(c.tb)[0]))(c.tb)
	return testkit.Must(client.SignUnit(key, time.Now().Add(time.Hour), client.Unit{Type: "user", ID: id}))(c.tb)
}

// A browser gets the rights of its own token, and never those of the edge's token.
func TestEdge_forwardsBrowsersWithTheirOwnTokens(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	o := c.edgeOptions()
	dead := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer dead.Close()
	o.Cluster.Servers = []string{dead.URL, c.link}
	e := startEdge(t, o)
	ann, origin := c.signUser("ann"), "Origin: "+shopOrigin

	e.want(200, `"assigned"`, postTreatments, annRequest, bearer(ann))
	e.want(403, "not covered by the browser's signed user token", postTreatments, bobRequest, bearer(ann))
	e.want(403, "not covered", "POST /ofrep/v1/evaluate/flags", `{"context":{"targetingKey":"bob"}}`, "X-API-Key: "+ann)
	e.want(403, "requires one of these roles", "POST /v1/aliases", `{}`, bearer(c.pageToken), origin)
	e.want(401, "no token", postTreatments, annRequest, origin)
	e.want(401, "no token", postTreatments, annRequest, "X-Forwarded-For: 192.0.2.1")
	e.want(401, "no token", postTreatments, annRequest, "Host: shop.example")
	e.want(200, "", "OPTIONS /v1/events", "", origin, "Access-Control-Request-Method: POST")
	e.want(413, "too-large", "POST /v1/events", strings.Repeat(" ", 2<<20), origin)
	e.want(200, `"accepted":1`, "POST /v1/events?token="+c.pageToken, viewEvent, origin, "Content-Type: text/plain")
	if history := testkit.Must(c.admin.UnitHistory(t.Context(), client.Unit{Type: "user", ID: "ann"}))(t); len(history.PageEvents) != 1 {
		t.Errorf("the history is %+v, want an event that is marked as sent by a browser", history)
	}
	e.want(404, "an edge does not serve", "GET /v1/experiments", "")
	e.want(200, `xpd_edge_forwarded_requests_total{reason="not_local"} 2`, "GET /metrics", "")

	stream, err := e.http.Do(testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, e.url+"/ofrep/v1/changes?token="+ann, nil))(t))
	testkit.NoError(t, err)
	defer stream.Body.Close()
	for lines := bufio.NewReader(stream.Body); !strings.Contains(testkit.Must(lines.ReadString('\n'))(t), "refetchEvaluation"); {
		continue
	}

	c.cut.Store(true)
	e.want(503, "no node responded", postTreatments, annRequest, bearer(ann))
}

// Without tokens, the node's protection against DNS rebinding and cross-origin requests still applies.
func TestEdge_keepsOtherSitesOut(t *testing.T) {
	t.Parallel()
	e := startEdge(t, newCluster(t, false).edgeOptions())
	e.want(200, `"assigned"`, postTreatments, annRequest, "Origin: "+shopOrigin)
	e.want(403, "cross-origin", postTreatments, annRequest, "Origin: https://other.example")
	e.want(403, "host name", postTreatments, annRequest, "Host: other.example", "Origin: http://other.example", "Sec-Fetch-Site: same-origin")
}

func TestEdge_withTokens(t *testing.T) {
	t.Parallel()
	c := newCluster(t, true)
	o := c.edgeOptions()
	o.TokenFile, o.HealthListen = filepath.Join(t.TempDir(), "tokens"), "127.0.0.1:0"
	assign := addToken(t, o.TokenFile, "web", access.RoleAssign)
	scraper := addToken(t, o.TokenFile, "prometheus", access.RoleMetrics)
	e := startEdge(t, o)

	e.want(401, "no token", postTreatments, annRequest)
	e.want(401, "unknown token", postTreatments, annRequest, bearer("xpd_wrong"))
	e.want(200, `"assigned"`, postTreatments, annRequest, bearer(assign), "X-Forwarded-For: 192.0.2.1")
	e.want(200, "SPLIT", "POST /ofrep/v1/evaluate/flags/button", `{"context":{"targetingKey":"ann"}}`, "X-API-Key: "+assign)
	e.want(403, "ingest", "POST /v1/events", viewEvent, bearer(assign))
	e.want(200, `"assigned"`, postTreatments, bobRequest, bearer(c.appToken))
	e.want(403, "requires one of these roles", "POST /v1/aliases", `{}`, bearer(c.pageToken))
	e.want(401, "no token", "GET /metrics", "")
	e.want(200, `xpd_edge_forwarded_requests_total{reason="unknown_token"} 3`, "GET /metrics", "", bearer(scraper))

	health := newCaller(t, "http://"+e.addresses[1].String())
	health.want(200, "xpd_http_request_duration_seconds", "GET /metrics", "")
	health.want(200, "online", "GET /online", "")
	health.want(404, "does not serve", postTreatments, annRequest, bearer(assign))

	testkit.Must(access.Revoke(t.Context(), o.TokenFile, "web"))(t)
	testkit.Await(t, "the revoked token is refused", func() bool { return e.send(postTreatments, annRequest, bearer(assign)).Status != 200 })
}

// If the cluster checks no tokens, forwarding would let anyone past the edge's token file.
func TestEdge_withTokens_forwardsNothingToOpenCluster(t *testing.T) {
	t.Parallel()
	o := newCluster(t, false).edgeOptions()
	o.TokenFile = filepath.Join(t.TempDir(), "tokens")
	addToken(t, o.TokenFile, "web", access.RoleAssign)
	e := startEdge(t, o)
	e.want(401, "unknown token", postTreatments, annRequest, bearer("xpd_wrong"))
	e.want(401, "signature", postTreatments, annRequest, bearer("a:1:user:00:00"))
	e.want(401, "unknown token", "POST /v1/events?token=x", viewEvent)
}

func TestRun_refusesBadAddresses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	file := filepath.Join(t.TempDir(), "file")
	testkit.NoError(t, os.WriteFile(file, nil, 0o600))
	for address, want := range map[string]string{
		"0.0.0.0:0":    "pass it with --tokens",
		":0":           "pass it with --tokens",
		"8310":         "expected HOST:PORT or unix:PATH",
		"unix:":        "expected the path of a socket file",
		"unix:" + file: "address already in use",
	} {
		o := c.edgeOptions()
		o.Listen = append(o.Listen, address)
		if err := edge.Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Run() with --listen %s = %v, want an error with %q", address, err, want)
		}
	}
}

func TestEdge_unixSocket(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	path := filepath.Join(t.TempDir(), "edge.sock")
	stale := testkit.Must(net.ListenUnix("unix", &net.UnixAddr{Name: path}))(t)
	stale.SetUnlinkOnClose(false) // as after kill -9
	testkit.NoError(t, stale.Close())
	o := c.edgeOptions()
	o.Listen = append(o.Listen, "unix:"+path)
	e := startEdge(t, o)

	socket := newCaller(t, "http://any-name")
	socket.http.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
	socket.want(200, `"assigned"`, postTreatments, annRequest)
	if mode := testkit.Must(os.Stat(path))(t).Mode().Perm(); mode != 0o660 {
		t.Errorf("the socket has the mode %v, want 0660", mode)
	}
	if err := edge.Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), "already in use") {
		t.Errorf("Run() on the socket of a running edge = %v, want an error", err)
	}
	socket.want(200, "ok", "GET /healthz", "")
	e.stop()
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the socket remains after the edge has stopped: %v", err)
	}
}

func TestEdge_reloadsCertificate(t *testing.T) {
	t.Parallel()
	o, dir := newCluster(t, false).edgeOptions(), t.TempDir()
	o.TLSCert, o.TLSKey = filepath.Join(dir, "edge.crt"), filepath.Join(dir, "edge.key")
	// issue writes a certificate from a new CA, and returns a client that trusts only that CA.
	issue := func() *http.Client {
		caCert, caKey, err := certs.NewCA("test", time.Hour)
		testkit.NoError(t, err)
		cert, key, err := testkit.Must(certs.ParseCA(caCert, caKey))(t).Issue(certs.Request{Node: "edge", Hosts: []string{"127.0.0.1"}, Life: time.Hour})
		testkit.NoError(t, err)
		caFile := filepath.Join(dir, "ca.crt")
		for file, text := range map[string][]byte{caFile: caCert, o.TLSCert: cert, o.TLSKey: key} {
			testkit.NoError(t, os.WriteFile(file, text, 0o600))
		}
		return &http.Client{Transport: &http.Transport{TLSClientConfig: testkit.Must(certs.LoadCA(caFile))(t), DisableKeepAlives: true}}
	}
	first := issue()
	e := launchEdge(t, o)
	secure := caller{t, "https://" + e.addresses[0].String(), first}
	secure.waitForStatus("/readyz", 200)
	secure.want(200, `"assigned"`, postTreatments, annRequest)
	second := issue()
	testkit.Await(t, "the edge presents the new certificate", func() bool {
		resp, err := second.Get(secure.url + "/healthz")
		if err == nil {
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
		return err == nil
	})
}
