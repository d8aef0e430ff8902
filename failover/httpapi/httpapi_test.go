package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-chi/chi/v5"
	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

const nodeToken = "the nodes' own"

// fakeAgent is an agent without PostgreSQL.
type fakeAgent struct {
	mu      sync.Mutex
	report  pgcluster.Report
	changed chan struct{}
	pledged pgcluster.Stamp
	orders  []pgcluster.Order
}

func (a *fakeAgent) Submit(_ context.Context, o pgcluster.Order) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case o.Stamp.Before(a.pledged):
		return fmt.Errorf("agent: %w", pgcluster.ErrStaleOrder)
	case o.SystemID != "sys":
		return fmt.Errorf("agent: %w", pgcluster.ErrWrongSystem)
	case o.Kind == pgcluster.OrderInit:
		return errors.New("there is a data directory")
	}
	a.pledged = o.Stamp
	a.orders = append(a.orders, o)
	return nil
}

func (a *fakeAgent) Changed(ctx context.Context, after uint64) pgcluster.Report {
	for {
		a.mu.Lock()
		r, changed := a.report, a.changed
		a.mu.Unlock()
		if r.Seq > after {
			return r
		}
		select {
		case <-ctx.Done():
			return r
		case <-changed:
		}
	}
}

func (a *fakeAgent) publishReport() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.report.Seq++
	close(a.changed)
	a.changed = make(chan struct{})
}

// cluster is three HTTP servers that share one state in place of Raft.
type cluster struct {
	members []pgcluster.Member
	agents  map[pgcluster.NodeID]*fakeAgent
	servers map[pgcluster.NodeID]*httptest.Server

	mu              sync.Mutex
	knownLeader     pgcluster.NodeID // The node that all nodes consider the leader.
	actualLeader    pgcluster.NodeID // The node that can save changes.
	state           failover.State
	changeCalls     []pgcluster.NodeID // The nodes whose Change was called.
	err             error
	newcomer        pgcluster.Identity // The identity that responds at every address.
	extraServers    []failover.Server  // Raft servers in addition to n1 and n3.
	leaseLeft       time.Duration      // The remaining time of every lease.
	editView        func(*failover.View)
	settingsVersion uint64 // The settings version in the reports of healthyView.
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{
		agents: map[pgcluster.NodeID]*fakeAgent{}, servers: map[pgcluster.NodeID]*httptest.Server{},
		knownLeader: "n2", actualLeader: "n2", leaseLeft: time.Second,
	}
	for _, id := range []pgcluster.NodeID{"n1", "n2", "n3"} {
		srv := httptest.NewUnstartedServer(nil)
		c.servers[id] = srv
		port := srv.Listener.Addr().(*net.TCPAddr).Port
		c.members = append(c.members, pgcluster.Member{ID: id, Host: "127.0.0.1", HTTPPort: port, RaftPort: 1 + len(c.members), PGPort: 5432 + len(c.members)})
		c.agents[id] = &fakeAgent{report: pgcluster.Report{Node: id, Seq: 1, Role: pgcluster.RoleStandby}, changed: make(chan struct{})}
	}
	c.state = failover.State{
		Members: c.members, SystemID: "sys",
		Primary: failover.Primary{Node: "n1", Epoch: 4, Access: failover.AccessOpen},
		Epochs:  []failover.Epoch{{Epoch: 4, Node: "n1", Timeline: 1}},
		Sync:    failover.Sync{Durable: pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2", "n3"}, K: 1}},
	}
	for i := range 80 {
		c.state.History = append(c.state.History, failover.Event{Epoch: uint64(i), Kind: "grow"})
	}
	for _, m := range c.members {
		r := chi.NewRouter()
		r.Group(c.routes(m.ID))
		c.servers[m.ID].Config.Handler = r
		c.servers[m.ID].Start()
		t.Cleanup(c.servers[m.ID].Close)
	}
	return c
}

func (c *cluster) routes(self pgcluster.NodeID) func(chi.Router) {
	return httpapi.Table(httpapi.Options{
		Self: self, Members: c.members, Policy: failover.DefaultPolicy(), Agent: c.agents[self], SiteLink: quietLink{},
		Guard: newGuard(access.Options{NodeToken: nodeToken}), Logger: slog.New(slog.DiscardHandler),
		State:  func() (failover.State, uint64) { return c.state, 9 },
		View:   c.view,
		Leader: func() pgcluster.NodeID { c.mu.Lock(); defer c.mu.Unlock(); return c.knownLeader },
		Lost: func() map[pgcluster.NodeID]time.Duration {
			return map[pgcluster.NodeID]time.Duration{"n1": 0, "n2": 0, "n3": 7 * time.Second}
		},
		Lease: nodeLease{c, self},
		Ready: func() error { c.mu.Lock(); defer c.mu.Unlock(); return c.err },
		Servers: func() []failover.Server {
			return append([]failover.Server{{ID: "n1", Voter: true}, {ID: "n3"}}, c.extraServers...)
		},
		Change: func(_ context.Context, f func(failover.State, failover.View) (failover.State, error)) (failover.State, error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.changeCalls = append(c.changeCalls, self)
			switch {
			case self != c.actualLeader:
				return failover.State{}, failover.ErrNotLeader
			case c.err != nil:
				return failover.State{}, c.err
			}
			next, err := f(c.state, c.healthyView())
			if err == nil && next.Op == nil {
				c.state = next
			}
			return next, err
		},
		Identify: func(context.Context, pgcluster.Member) (pgcluster.Identity, error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.newcomer.Node == "" {
				return pgcluster.Identity{}, errors.New("connection refused")
			}
			return c.newcomer, nil
		},
	}).Mount
}

// newGuard returns a Guard that logs nothing.
func newGuard(o access.Options) *access.Guard {
	o.Logger, o.Registry = slog.New(slog.DiscardHandler), prometheus.NewRegistry()
	return access.New(o)
}

// healthyView returns the leader's view of a cluster in which n2 and n3 stream from n1.
func (c *cluster) healthyView() failover.View {
	v := failover.View{
		Now: time.Hour, Wall: time.Date(2026, 11, 21, 0, 0, 0, 0, time.UTC), Reports: map[pgcluster.NodeID]failover.Observation{},
	}
	primary := pgcluster.Report{Node: "n1", Process: pgcluster.ProcessRunning, Role: pgcluster.RolePrimary, Open: 4, Tries: true, Config: c.settingsVersion}
	for _, id := range []pgcluster.NodeID{"n2", "n3"} {
		primary.Senders = append(primary.Senders, pgcluster.Sender{Node: id, Streaming: true, SyncPriority: 1})
		v.Reports[id] = failover.Observation{At: v.Now, Report: pgcluster.Report{
			Node: id, Process: pgcluster.ProcessRunning, Role: pgcluster.RoleStandby, Followed: 4, Tries: true, Config: c.settingsVersion,
			Receiver: pgcluster.Receiver{Upstream: "n1", Streaming: true},
		}}
	}
	v.Reports["n1"] = failover.Observation{At: v.Now, Report: primary}
	for id, o := range v.Reports {
		o.Report.SystemID, o.Report.Site.Supported = "sys", true
		v.Reports[id] = o
	}
	return v
}

// view returns a view with current reports of n1 and n2 and a stale report of n3, modified by editView.
func (c *cluster) view() failover.View {
	v := failover.View{Now: time.Hour, Reports: map[pgcluster.NodeID]failover.Observation{}}
	for _, m := range c.members {
		v.Reports[m.ID] = failover.Observation{Report: pgcluster.Report{Node: m.ID, Process: pgcluster.ProcessRunning}, At: v.Now}
	}
	v.Reports["n3"] = failover.Observation{Report: pgcluster.Report{Node: "n3"}, At: v.Now - time.Minute}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.editView != nil {
		c.editView(&v)
	}
	return v
}

func (c *cluster) client(t *testing.T, nodes ...pgcluster.NodeID) *client.Client {
	t.Helper()
	var urls []string
	for _, id := range nodes {
		urls = append(urls, c.servers[id].URL)
	}
	cl, err := client.New(urls, nil)
	if err != nil {
		t.Fatal(err)
	}
	return cl
}

func TestCluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	tests := []struct {
		name        string
		knownLeader pgcluster.NodeID
		open        uint64 // The epoch in which n1 reports that it is open.
		confirmed   bool
	}{
		{"the leader is there", "n2", c.state.Primary.Epoch, true},
		{"the leader was not heard for long", "n3", 0, false},
		{"no leader is known", "", 0, false},
		{"an epoch is open of which this node does not know", "n2", c.state.Primary.Epoch + 1, false},
	}
	for _, tt := range tests {
		c.mu.Lock()
		c.knownLeader = tt.knownLeader
		c.editView = func(v *failover.View) {
			o := v.Reports["n1"]
			o.Report.Open = tt.open
			v.Reports["n1"] = o
		}
		c.mu.Unlock()
		got, err := c.client(t, "n3").Cluster(t.Context())
		if err != nil {
			t.Fatalf("%s: Cluster() = %v", tt.name, err)
		}
		if diff := cmp.Diff(failover.Explain(c.state, c.view(), failover.DefaultPolicy()), got.Status); diff != "" {
			t.Errorf("%s: status (-explained +got):\n%s", tt.name, diff)
		}
		if got.Leader != tt.knownLeader || got.SeenBy != "n3" || got.Confirmed != tt.confirmed {
			t.Errorf("%s: leader %q, seen by %q, confirmed %v", tt.name, got.Leader, got.SeenBy, got.Confirmed)
		}
		if want := (client.ClusterMember{ID: "n1", HTTP: c.members[0].HTTPAddr(), Postgres: c.members[0].PGAddr(), Raft: c.members[0].RaftAddr(), Voter: true}); len(got.Members) != 3 || got.Members[0] != want {
			t.Errorf("%s: members = %+v, want %+v first", tt.name, got.Members, want)
		}
	}
}

func TestSwitchover_isForwardedToLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, id := range []pgcluster.NodeID{"n1", "n2", "n3"} {
		got, err := c.client(t, id).Switchover(t.Context(), "n3", "maintenance")
		if err != nil {
			t.Fatalf("Switchover() at %s = %v", id, err)
		}
		if got.Kind != failover.KindSwitchover || got.To != "n3" || got.Reason != "maintenance" {
			t.Errorf("Switchover() at %s = %+v", id, got)
		}
	}
	if !slices.Equal(c.changeCalls, []pgcluster.NodeID{"n2", "n2", "n2"}) {
		t.Errorf("the request reached %v, want only the leader", c.changeCalls)
	}

	_, err := c.client(t, "n3").Switchover(t.Context(), "n1", "")
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusConflict || p.Detail != "n1 is already the primary" {
		t.Errorf("Switchover() to the primary = %v, want a 409 with the reason", err)
	}
}

func TestSwitchover_needsNoBody(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, id := range []pgcluster.NodeID{"n1", "n2"} { // n1 forwards the request, and n2 is the leader.
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.servers[id].URL+"/v1/cluster/switchover", nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := sendRequest(t, req); got.StatusCode != http.StatusAccepted {
			t.Errorf("at %s: status %d %s, want 202", id, got.StatusCode, got.body)
		}
	}
}

// If the nodes disagree about the leader, a request must not be forwarded in a loop.
func TestSwitchover_isForwardedOnce(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.actualLeader = "n3"
	resp := postJSON(t, c.servers["n1"].URL+"/v1/cluster/switchover", "", `{}`)
	if resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "" {
		t.Errorf("status %d, Retry-After %q, want 503 and a time", resp.StatusCode, resp.Header.Get("Retry-After"))
	}
	if !slices.Equal(c.changeCalls, []pgcluster.NodeID{"n2"}) {
		t.Errorf("the request reached %v, want n2 once", c.changeCalls)
	}
}

func TestSwitchover_reportsUncertainOutcome(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.servers["n1"].Close() // The request never arrives, so the client tries the next node.
	if _, err := c.client(t, "n1", "n3").Switchover(t.Context(), "n3", ""); err != nil {
		t.Errorf("Switchover() with a dead node = %v", err)
	}

	c.mu.Lock()
	c.knownLeader, c.actualLeader = "", ""
	c.changeCalls = nil
	c.mu.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() {
		_, err := c.client(t, "n2", "n3").Switchover(ctx, "n3", "")
		done <- err
	}()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for rounds := 0; rounds < 2; <-tick.C { // The client retries until its context is canceled.
		c.mu.Lock()
		rounds = len(c.changeCalls) / 2
		c.mu.Unlock()
	}
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("Switchover() without a leader = %v, want context.Canceled", err)
	}
	c.mu.Lock()
	c.knownLeader, c.actualLeader, c.err, c.changeCalls = "n2", "n2", fmt.Errorf("save: %w", failover.ErrUncertain), nil
	c.mu.Unlock()
	if _, err := c.client(t, "n2", "n3").Switchover(t.Context(), "n3", ""); !errors.Is(err, failover.ErrUncertain) {
		t.Errorf("Switchover() = %v, want ErrUncertain", err)
	}
	if len(c.changeCalls) != 1 {
		t.Errorf("an uncertain switchover was requested %d times, want once", len(c.changeCalls))
	}
}

func TestProblems(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	tests := []struct {
		name, path, body string
		status           int
		kind, field      string
	}{
		{"broken JSON", "/v1/cluster/switchover", `{"to":`, 400, "bad-json", ""},
		{"unknown field", "/v1/cluster/switchover", `{"too":"n1"}`, 400, "unknown-field", "too"},
		{"two values", "/v1/cluster/switchover", `{} {}`, 400, "bad-json", ""},
		{"wrong type", "/v1/cluster/switchover", `{"to":1}`, 422, "invalid", "to"},
		{"long reason", "/v1/cluster/switchover", `{"reason":"` + strings.Repeat("x", 201) + `"}`, 422, "invalid", "reason"},
		{"large body", "/v1/cluster/switchover", `{"reason":"` + strings.Repeat("x", 1<<17) + `"}`, 413, "too-large", ""},
		{"half understood order", "/v1/node/orders", `{"node":"n1","kind":"stop","gently":true}`, 400, "unknown-field", "gently"},
	}
	for _, tt := range tests {
		resp := postJSON(t, c.servers["n2"].URL+tt.path, "Bearer "+nodeToken, tt.body)
		var p client.Problem
		if err := json.Unmarshal([]byte(resp.body), &p); err != nil {
			t.Errorf("%s: %v: %s", tt.name, err, resp.body)
			continue
		}
		if resp.StatusCode != tt.status || p.Status != tt.status || p.Type != "/problems/"+tt.kind || p.Field != tt.field || p.Title == "" {
			t.Errorf("%s: status %d, problem %+v", tt.name, resp.StatusCode, p)
		}
		if got := resp.Header.Get("Content-Type"); got != "application/problem+json" {
			t.Errorf("%s: Content-Type %q", tt.name, got)
		}
	}
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, c.servers["n2"].URL+"/v1/cluster/switchover", strings.NewReader("to=n3"))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if got := sendRequest(t, req).StatusCode; got != http.StatusUnsupportedMediaType {
		t.Errorf("a form: status %d, want 415", got)
	}
	for _, query := range []string{"after=-1", "after=x", "wait_ms=1001"} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, c.servers["n1"].URL+"/v1/node/report?"+query, nil)
		req.Header.Set("Authorization", "Bearer "+nodeToken)
		if got := sendRequest(t, req).StatusCode; got != http.StatusUnprocessableEntity {
			t.Errorf("%s: status %d, want 422", query, got)
		}
	}
}

type response struct {
	*http.Response
	body string
}

func postJSON(t *testing.T, url, auth, body string) response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if auth != "" {
		req.Header.Set("Authorization", auth)
	}
	return sendRequest(t, req)
}

func sendRequest(t *testing.T, req *http.Request) response {
	t.Helper()
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	if n, _ := strconv.Atoi(resp.Header.Get("Content-Length")); resp.StatusCode != http.StatusNoContent && n != len(raw) {
		t.Errorf("Content-Length %d for %d bytes", n, len(raw))
	}
	return response{resp, string(raw)}
}
