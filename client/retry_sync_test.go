package client_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
)

// network is a transport that simulates node latency. The function of a node returns the delay for a path. A node
// without a function responds immediately.
type network struct {
	nodes map[string]func(path string) time.Duration

	mu    sync.Mutex
	asked []string // The host and path of every request except /healthz.
}

const forever = 1000 * time.Hour

func hangs(string) time.Duration { return forever }

// respondAfter simulates a node that responds to /healthz immediately and to other requests after d.
func respondAfter(d time.Duration) func(string) time.Duration {
	return func(path string) time.Duration {
		if path == "/healthz" {
			return 0
		}
		return d
	}
}

func (n *network) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Path != "/healthz" {
		n.mu.Lock()
		n.asked = append(n.asked, req.URL.Host+req.URL.Path)
		n.mu.Unlock()
	}
	if takes := n.nodes[req.URL.Host]; takes != nil {
		select {
		case <-time.After(takes(req.URL.Path)):
		case <-req.Context().Done():
			return nil, req.Context().Err()
		}
	}
	return newResponse(req, http.StatusOK, `{"operation":{"id":7}}`), nil
}

func (n *network) client(t *testing.T, o client.Options) *client.Client {
	t.Helper()
	o.HTTP = &http.Client{Transport: n}
	c, err := client.NewWith([]string{"http://a", "http://b", "http://c"}, o)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// timeCalls makes n calls, each with a timeout of 300 ms, and returns their durations.
func timeCalls(t *testing.T, n int, page func(context.Context) error) []time.Duration {
	t.Helper()
	var took []time.Duration
	for i := range n {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		began := time.Now()
		if err := page(ctx); err != nil {
			t.Errorf("call %d after %s: %v", i, time.Since(began), err)
		}
		cancel()
		took = append(took, time.Since(began))
	}
	return took
}

func treatmentsCall(c *client.Client) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := c.Treatments(ctx, client.Unit{Type: "user", ID: "u1"})
		return err
	}
}

// A hung node delays only the first call, and no call fails.
func TestCall_avoidsHungNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]func(string) time.Duration{"a": hangs}}
		took := timeCalls(t, 5, treatmentsCall(n.client(t, client.Options{})))
		if want := []time.Duration{100 * time.Millisecond, 0, 0, 0, 0}; !slices.Equal(took, want) {
			t.Errorf("the calls took %v, want %v", took, want)
		}
	})
}

// When two nodes hang, the call that tries both times out. Later calls avoid both nodes.
func TestCall_penalizesSlowNodesWhenContextEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]func(string) time.Duration{"a": hangs, "b": hangs}}
		c := n.client(t, client.Options{})
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		err := treatmentsCall(c)(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "http://a, http://b") {
			t.Errorf("error = %v, want the deadline error and the nodes that did not respond", err)
		}
		if took := timeCalls(t, 3, treatmentsCall(c)); slices.Max(took) > 0 {
			t.Errorf("the calls took %v, want no delay", took)
		}
	})
}

// During a failover, every node waits for the new primary. Calls wait too instead of being cancelled and retried, and
// only a few are hedged to a second node.
func TestCall_waitsThroughAFailover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		open := time.Now().Add(4 * time.Second)
		until := func(string) time.Duration { return time.Until(open) }
		n := &network{nodes: map[string]func(string) time.Duration{"a": until, "b": until, "c": until}}
		c := n.client(t, client.Options{})
		var calls sync.WaitGroup
		for range 500 {
			calls.Go(func() {
				if err := treatmentsCall(c)(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if took := time.Until(open); took < 0 {
			t.Errorf("the calls returned %s after the failover ended", -took)
		}
		if sent := len(n.asked); sent > 600 {
			t.Errorf("%d requests for 500 calls, want few that are sent twice", sent)
		}
	})
}

// A write or a report request is sent to one node only, unless that node also fails its health check.
func TestCall_asksOneNodeForAChange(t *testing.T) {
	t.Parallel()
	create := func(t *testing.T, c *client.Client) {
		t.Helper()
		if _, err := c.CreateLayer(t.Context(), "checkout", "user"); err != nil {
			t.Error(err)
		}
	}
	report := func(t *testing.T, c *client.Client) {
		t.Helper()
		if _, err := c.Report(t.Context(), "button"); err != nil {
			t.Error(err)
		}
	}
	slow := map[string]func(string) time.Duration{"a": respondAfter(9 * time.Second)}
	hung := map[string]func(string) time.Duration{"a": hangs}
	tests := map[string]struct {
		nodes map[string]func(string) time.Duration
		call  func(*testing.T, *client.Client)
		asked string
		most  time.Duration
	}{
		"a node takes long": {slow, create, "a/v1/layers", 9 * time.Second},
		"a node hangs":      {hung, create, "a/v1/layers b/v1/layers", 4 * time.Second},
		"a report takes almost its whole timeout": {
			map[string]func(string) time.Duration{"a": respondAfter(39 * time.Second)}, report, "a/v1/experiments/button/report", 39 * time.Second,
		},
		"a report of a node that hangs": {hung, report, "a/v1/experiments/button/report b/v1/experiments/button/report", 4 * time.Second},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				n := &network{nodes: maps.Clone(tt.nodes)}
				began := time.Now()
				tt.call(t, n.client(t, client.Options{}))
				if asked := strings.Join(n.asked, " "); asked != tt.asked || time.Since(began) > tt.most {
					t.Errorf("requested %s in %s, want %s within %s", asked, time.Since(began), tt.asked, tt.most)
				}
			})
		})
	}
}

// A cluster change that is sent to a hung node has an uncertain outcome, so the client does not send it to that node.
func TestClient_changeSkipsHungNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]func(string) time.Duration{"a": hangs}}
		c := n.client(t, client.Options{})
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		op, err := c.Switchover(ctx, "n2", "")
		if err != nil || op.ID != 7 || errors.Is(err, failover.ErrUncertain) {
			t.Errorf("Switchover() = %+v, %v, want operation 7", op, err)
		}
		if want := []string{"b/v1/cluster/switchover"}; !slices.Equal(n.asked, want) {
			t.Errorf("requested %q, want %q", n.asked, want)
		}
	})
}

// With hedging disabled, the client waits for a slow node and does not try a second node.
func TestCall_withoutHedges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]func(string) time.Duration{"a": respondAfter(5 * time.Second)}}
		if err := treatmentsCall(n.client(t, client.Options{HedgeAfter: -1}))(t.Context()); err != nil || len(n.asked) != 1 {
			t.Errorf("error = %v after the requests %q, want one request", err, n.asked)
		}
	})
}

// Treatment requests send no health checks while they wait. Otherwise, thousands of requests that wait for a primary
// would each poll a node every second.
func TestCall_waitsWithoutHealthChecks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var healthChecks atomic.Int64
		n := &network{nodes: map[string]func(string) time.Duration{"a": func(path string) time.Duration {
			if path == "/healthz" {
				healthChecks.Add(1)
				return 0
			}
			return 14 * time.Second
		}}}
		if err := treatmentsCall(n.client(t, client.Options{HedgeAfter: -1}))(t.Context()); err != nil || healthChecks.Load() > 0 || len(n.asked) != 1 {
			t.Errorf("%v after %d health checks and the requests %v, want one successful request and no health check", err, healthChecks.Load(), n.asked)
		}
	})
}
