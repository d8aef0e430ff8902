package edge_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/edge"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

const (
	haproxyPath  = "/usr/sbin/haproxy"
	noOnlineEdge = "backend 'online' has no server available"
)

func reserveAddress(t *testing.T) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", pgtest.FreePorts(t, 1)[0])
}

// balancedEdges are two edges behind the shipped HAProxy configuration. The caller sends each request to HAProxy only once.
type balancedEdges struct {
	caller

	options [2]edge.Options
	edges   [2]*runningEdge
	log     *logBuffer // of HAProxy
}

// startBalancedEdges starts an edge for each cluster. The clusters can be the same.
func startBalancedEdges(t *testing.T, clusters ...*cluster) *balancedEdges {
	t.Helper()
	b := &balancedEdges{log: new(logBuffer)}
	for i, c := range clusters {
		o := c.edgeOptions()
		o.Listen, o.Lease, o.Timeout, o.Drain, o.MaxListenDelay = []string{reserveAddress(t)}, time.Second, 100*time.Millisecond, 2*time.Second, 0
		b.options[i], b.edges[i] = o, startEdge(t, o)
		b.edges[i].waitForStatus("/online", http.StatusOK)
	}
	b.caller = startHAProxy(t, b.log, b.options[0].Listen[0], b.options[1].Listen[0])
	return b
}

func startHAProxy(t *testing.T, log io.Writer, edge1, edge2 string) caller {
	t.Helper()
	if _, err := os.Stat(haproxyPath); err != nil {
		t.Skip("haproxy is not installed: make test installs it")
	}
	address := reserveAddress(t)
	haproxy := exec.CommandContext(t.Context(), haproxyPath, "-db", "-f", "../../../../examples/haproxy/haproxy.cfg")
	haproxy.Env, haproxy.Stderr = []string{"XPD_BALANCER=" + address, "XPD_EDGE1=" + edge1, "XPD_EDGE2=" + edge2}, io.MultiWriter(log, t.Output())
	testkit.NoError(t, haproxy.Start())
	t.Cleanup(func() { _ = haproxy.Wait() }) // The end of the test kills HAProxy.
	testkit.AwaitSuccess(t, "HAProxy listens", func(ctx context.Context) error { return probeAddress(ctx, address) })
	return newCaller(t, "http://"+address)
}

func probeAddress(ctx context.Context, address string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (b *balancedEdges) restart(t *testing.T, i int) {
	t.Helper()
	b.edges[i].stop()
	b.edges[i] = startEdge(t, b.options[i])
}

// visitDuring evaluates the flag "live" and sends events while fault runs. It returns the number of events.
func (b *balancedEdges) visitDuring(t *testing.T, fault func()) int {
	t.Helper()
	var visitors sync.WaitGroup
	var events atomic.Int64
	var ended atomic.Bool
	for range 2 {
		visitors.Go(func() {
			pace := time.Tick(5 * time.Millisecond)
			for isLast := false; !isLast && !t.Failed(); <-pace {
				isLast = ended.Load()
				b.want(200, `"live":"on"`, postTreatments, `{"unit":{"type":"user","id":"ann"},"flags":["live"]}`)
				b.want(200, `"accepted":1`, postEvents, newEvent())
				events.Add(1)
			}
		})
	}
	stop := func() {
		ended.Store(true)
		visitors.Wait()
	}
	defer stop() // A fault can end the test.
	fault()
	stop()
	return int(events.Load())
}

// No request fails in a rolling restart, in an outage of the cluster, or in a restart during that outage.
func TestHAProxy_servesThroughRestartsAndOutage(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	c.putFlag("live", "on")
	b := startBalancedEdges(t, c, c)
	events := b.visitDuring(t, func() {
		b.restart(t, 0)
		b.restart(t, 1)
		c.cut.Store(true)
		b.waitForStatus("/online", http.StatusServiceUnavailable)
		testkit.Await(t, "HAProxy has no online edge", func() bool { return b.log.contains(noOnlineEdge) || t.Failed() })
		b.want(200, "connect", "GET /xpd.js", "")
		b.restart(t, 0)
		c.cut.Store(false)
		b.waitForStatus("/online", http.StatusOK)
	})
	if !t.Failed() {
		testkit.Await(t, fmt.Sprint(events, " events are stored"), func() bool { return c.count("event") == events })
	}
}

// startFakeEdge returns the address of a server that passes the health checks, apart from /online while isOffline is set.
func startFakeEdge(t *testing.T, isOffline *atomic.Bool, serve http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			_, _ = io.Copy(io.Discard, r.Body)
			serve(w, r)
		} else if r.URL.Path == "/online" && isOffline.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func respondWith(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, text) }
}

// An offline edge knows only the units that it has served, so a unit must keep its edge when the edges go offline.
func TestHAProxy_keepsUnitsOnTheirEdge(t *testing.T) {
	t.Parallel()
	var isOffline atomic.Bool
	log := new(logBuffer)
	c := startHAProxy(t, log, startFakeEdge(t, &isOffline, respondWith("1")), startFakeEdge(t, &isOffline, respondWith("2")))
	listEdges := func(request, body string) (edges string) {
		for n := range 31 {
			edges += c.send(request, strings.Replace(body, "UNIT", fmt.Sprintf(`{"type":"user","id":"user%d"}`, n), 1)).Body
		}
		return edges
	}
	want := listEdges(postTreatments, `{"unit":UNIT}`)
	if !strings.Contains(want, "1") || !strings.Contains(want, "2") {
		t.Errorf("the units reached the edges %s, want both edges", want)
	}
	isOffline.Store(true)
	testkit.Await(t, "HAProxy has no online edge", func() bool { return log.contains(noOnlineEdge) })
	for request, body := range map[string]string{
		postTreatments: `{"unit":UNIT}`, "POST /v1/treatments/batch": `{"requests":[{"unit":UNIT}]}`, "POST /v1/aliases": `{"from":UNIT}`,
	} {
		if got := listEdges(request, body); got != want {
			t.Errorf("offline, %s reached the edges %s, want %s", request, got, want)
		}
	}
}

func TestHAProxy_avoidsHangingEdge(t *testing.T) {
	t.Parallel()
	var hung atomic.Int64
	hanging := startFakeEdge(t, new(atomic.Bool), func(_ http.ResponseWriter, r *http.Request) {
		hung.Add(1)
		<-r.Context().Done()
	})
	c := startHAProxy(t, io.Discard, hanging, startFakeEdge(t, new(atomic.Bool), respondWith("served")))
	for n := 0; hung.Load() < 2 && !t.Failed(); n++ {
		c.want(200, "served", postTreatments, fmt.Sprintf(`{"unit":{"type":"user","id":"user%d"}}`, n))
	}
}

func TestHAProxy_prefersOnlineEdge(t *testing.T) {
	t.Parallel()
	cutOff, reachable := newCluster(t, false), newCluster(t, false)
	b := startBalancedEdges(t, cutOff, reachable)
	cutOff.cut.Store(true)
	b.edges[0].waitForStatus("/online", http.StatusServiceUnavailable)
	enrolledInARow := 0
	testkit.Await(t, "the online edge gets every request", func() bool {
		enrolledInARow++
		if !strings.Contains(b.send(postTreatments, strings.Replace(bobRequest, "bob", uuid.NewString(), 1)).Body, `"assigned"`) {
			enrolledInARow = 0
		}
		return enrolledInARow == 6
	})
}

// A starting edge refuses connections until it has definitions. Its health port responds from the start.
func TestEdge_listensOnceReady(t *testing.T) {
	t.Parallel()
	c := newCluster(t, false)
	c.cut.Store(true)
	o := c.edgeOptions()
	o.Listen, o.HealthListen, o.MaxListenDelay = []string{reserveAddress(t)}, reserveAddress(t), testTimeout
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		if err := edge.Run(t.Context(), o); err != nil {
			t.Errorf("Run() = %v, want nil", err)
		}
	})
	testkit.AwaitSuccess(t, "the health port is open", func(ctx context.Context) error { return probeAddress(ctx, o.HealthListen) })
	health := newCaller(t, "http://"+o.HealthListen)
	health.want(200, "ok", "GET /healthz", "")
	health.want(503, "has not loaded", "GET /readyz", "")
	if err := probeAddress(t.Context(), o.Listen[0]); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a connection to the starting edge = %v, want a refusal", err)
	}
	c.cut.Store(false)
	health.waitForStatus("/readyz", http.StatusOK)
	newCaller(t, "http://"+o.Listen[0]).want(200, `"assigned"`, postTreatments, annRequest)
}

// A stopping edge serves one more request on each open connection, and asks the caller to close the connection.
func TestEdge_retiresConnections(t *testing.T) {
	t.Parallel()
	o := newCluster(t, false).edgeOptions()
	o.Drain, o.MaxRetireTime = testTimeout, testTimeout
	e := startEdge(t, o)
	conn := testkit.Must(new(net.Dialer).DialContext(t.Context(), "tcp", e.addresses[0].String()))(t)
	defer conn.Close()
	responses := bufio.NewReader(conn)
	sendEvent := func() (closes bool) {
		r := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, e.url+"/v1/events", strings.NewReader(newEvent())))(t)
		r.Header.Set("Content-Type", "application/json")
		testkit.NoError(t, r.Write(conn))
		resp, err := http.ReadResponse(responses, r)
		testkit.NoError(t, err)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			t.Errorf("an event got %s, want 200", resp.Status)
		}
		return resp.Close
	}
	if sendEvent() {
		t.Error("a running edge closed the connection")
	}
	go e.stop() // The test's cleanup waits for this call.
	e.waitForStatus("/readyz", http.StatusServiceUnavailable)
	e.want(503, "is stopping", "GET /online", "")
	if !sendEvent() {
		t.Error("a stopping edge kept the connection open")
	}
}
