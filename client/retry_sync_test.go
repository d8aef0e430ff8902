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

// network is a transport to nodes that take their time, each as its function says; one
// without a function answers at once. A node that hangs lets callers wait for ever.
type network struct {
	nodes map[string]func(path string) time.Duration

	mu    sync.Mutex
	asked []string // host and path of every request, but for /healthz
}

const forEver = 1000 * time.Hour

func hangs(string) time.Duration { return forEver }

// alive answers /healthz at once and takes d for the rest.
func alive(d time.Duration) func(string) time.Duration {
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
	return answer(req, http.StatusOK, `{"operation":{"id":7}}`), nil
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

// pages returns how long each of n calls took that had 300 ms.
func pages(t *testing.T, n int, page func(context.Context) error) []time.Duration {
	t.Helper()
	var took []time.Duration
	for i := range n {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		began := time.Now()
		if err := page(ctx); err != nil {
			t.Errorf("page %d after %s: %v", i, time.Since(began), err)
		}
		cancel()
		took = append(took, time.Since(began))
	}
	return took
}

func treatments(c *client.Client) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := c.Treatments(ctx, client.Unit{Type: "user", ID: "u1"})
		return err
	}
}

// A node that hangs costs one page a moment, and no page its treatments.
func TestCall_avoidsHungNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]func(string) time.Duration{"a": hangs}}
		took := pages(t, 5, treatments(n.client(t, client.Options{})))
		if want := []time.Duration{100 * time.Millisecond, 0, 0, 0, 0}; !slices.Equal(took, want) {
			t.Errorf("pages took %v, want %v", took, want)
		}
	})
}

// Where two hang, the page that met both is lost, and no other.
func TestCall_penalizesSlowNodesWhenContextEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]func(string) time.Duration{"a": hangs, "b": hangs}}
		c := n.client(t, client.Options{})
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		err := treatments(c)(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "http://a, http://b") {
			t.Errorf("error = %v, want the deadline and who did not answer", err)
		}
		if took := pages(t, 3, treatments(c)); slices.Max(took) > 0 {
			t.Errorf("pages took %v, want nothing", took)
		}
	})
}

// In a failover every node waits for the new primary. The calls wait, too: none is given
// up and sent again, and few go to a second node.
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
				if err := treatments(c)(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
		if took := time.Until(open); took < 0 {
			t.Errorf("answered %s after the new primary", -took)
		}
		if sent := len(n.asked); sent > 600 {
			t.Errorf("%d requests for 500 calls, want few that are sent twice", sent)
		}
	})
}

// What changes something is under way at one node only, unless that does not even say that
// it is there.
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
	slow := map[string]func(string) time.Duration{"a": alive(9 * time.Second)}
	hung := map[string]func(string) time.Duration{"a": hangs}
	tests := map[string]struct {
		nodes map[string]func(string) time.Duration
		call  func(*testing.T, *client.Client)
		asked string
		most  time.Duration
	}{
		"a node takes long": {slow, create, "a/v1/layers", 9 * time.Second},
		"a node hangs":      {hung, create, "a/v1/layers b/v1/layers", 4 * time.Second},
		"a report takes as long as it may": {
			map[string]func(string) time.Duration{"a": alive(39 * time.Second)}, report, "a/v1/experiments/button/report", 39 * time.Second,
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
					t.Errorf("asked %s for %s, want %s within %s", asked, time.Since(began), tt.asked, tt.most)
				}
			})
		})
	}
}

// Nobody knows what became of a change of the cluster that was sent to a node which hangs:
// it is not sent there.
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
			t.Errorf("asked %q, want %q", n.asked, want)
		}
	})
}

// A client that asks one node at a time still leaves one that hangs.
func TestCall_withoutHedges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := &network{nodes: map[string]func(string) time.Duration{"a": alive(5 * time.Second)}}
		if err := treatments(n.client(t, client.Options{HedgeAfter: -1}))(t.Context()); err != nil || len(n.asked) != 1 {
			t.Errorf("error = %v after asking %q, want one node asked", err, n.asked)
		}
	})
}

// Thousands who wait for a primary must not all ask their nodes each second if they are there.
func TestCall_waitsWithoutHealthChecks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var greeted atomic.Int64
		n := &network{nodes: map[string]func(string) time.Duration{"a": func(path string) time.Duration {
			if path == "/healthz" {
				greeted.Add(1)
				return 0
			}
			return 14 * time.Second
		}}}
		if err := treatments(n.client(t, client.Options{HedgeAfter: -1}))(t.Context()); err != nil || greeted.Load() > 0 || len(n.asked) != 1 {
			t.Errorf("%v after %d greetings and the requests %v, want an answer to the first", err, greeted.Load(), n.asked)
		}
	})
}
