package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// fakeSites serves the sites east, with the nodes e1 and e2, and west, with w1 and w2. A change takes effect immediately.
type fakeSites struct {
	addresses map[string]string // by node

	mu          sync.Mutex
	active      string
	term        uint64 // 0 until west is added
	unfenced    bool
	unreachable bool   // the sites have no link
	dead        string // a node that drops its connections
	history     []failover.Event
	changes     []string                           // the sites that received change requests
	onChange    func(node string) (refusal string) // applies a change
}

func newFakeSites(t *testing.T) *fakeSites {
	t.Helper()
	f := &fakeSites{addresses: map[string]string{}, active: "east", term: 1, history: []failover.Event{{At: wallTime, Kind: "aborted", Reason: "an earlier attempt"}}}
	f.onChange = func(string) string { f.active, f.term = "west", 2; return "" }
	for node, names := range map[string][2]string{"e1": {"east", "west"}, "e2": {"east", "west"}, "w1": {"west", "east"}, "w2": {"west", "east"}} {
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			f.mu.Lock()
			defer f.mu.Unlock()
			status, body := f.respond(r, node, names[0], names[1])
			if f.dead == node {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(status)
			if err := json.NewEncoder(w).Encode(body); err != nil {
				panic(http.ErrAbortHandler)
			}
		}))
		t.Cleanup(srv.Close)
		f.addresses[node] = srv.Listener.Addr().String()
	}
	return f
}

func (f *fakeSites) respond(r *http.Request, node, name, peer string) (status int, body any) {
	switch {
	case r.Method != http.MethodGet:
		f.changes = append(f.changes, name)
		if refusal := f.onChange(node); refusal != "" {
			return http.StatusConflict, client.Problem{Type: client.ProblemRefused, Title: "Refused", Status: http.StatusConflict, Detail: refusal}
		}
		return http.StatusOK, wire.SiteAnswer{Site: f.describe(node, name, peer).Site}
	case r.URL.Path == "/v1/cluster":
		return http.StatusOK, f.describe(node, name, peer)
	case r.URL.Path == "/v1/cluster/history":
		return http.StatusOK, wire.ClusterHistory{Events: f.history}
	case strings.HasPrefix(r.URL.Path, "/v1/cluster/site/"):
		return http.StatusOK, failover.SitePlan{From: "east", To: "west", Warnings: []string{"a slot would be lost"}}
	}
	return http.StatusOK, struct{}{}
}

func (f *fakeSites) describe(node, name, peer string) client.Cluster {
	c := client.Cluster{SeenBy: pgcluster.NodeID(node), Confirmed: true, Status: failover.Status{Level: failover.LevelOK, Writes: "open"}}
	s := &failover.SiteStatus{
		Name: name, Peer: peer, Role: "standby", Term: f.term, Reachable: !f.unreachable, Open: true, Streaming: true, Unfenced: f.unfenced,
		Primary: pgcluster.NodeID(f.active[:1] + "1"), Relay: "w1", Lag: 200 * time.Millisecond, LagBytes: 6144,
	}
	if name == f.active {
		s.Role, c.Primary = "active", s.Primary
	}
	for _, n := range []string{"1", "2"} {
		own, other := name[:1]+n, peer[:1]+n
		c.Members = append(c.Members, client.ClusterMember{ID: pgcluster.NodeID(own), HTTP: f.addresses[own], Voter: true})
		c.Nodes = append(c.Nodes, failover.NodeStatus{ID: pgcluster.NodeID(own), State: failover.StateStreaming})
		s.PeerNodes = append(s.PeerNodes, explain.SiteAddress{ID: pgcluster.NodeID(other), HTTP: f.addresses[other]})
	}
	if f.term > 0 {
		c.Site = s
	}
	return c
}

// siteCase is one run of pgctl against fakeSites.
type siteCase struct {
	servers, command, input string
	prepare                 func(*fakeSites)

	code    int
	want    string // part of the output, with normalized spaces
	changes string
}

func (c siteCase) check(t *testing.T) {
	t.Helper()
	f := newFakeSites(t)
	if c.prepare != nil {
		c.prepare(f)
	}
	var servers []string
	for node := range strings.FieldsSeq(c.servers) {
		servers = append(servers, f.addresses[node])
	}
	got := pgctl(t.Context(), strings.Join(servers, ","), strings.NewReader(c.input), strings.Fields(c.command)...)
	f.mu.Lock()
	defer f.mu.Unlock()
	if text := strings.Join(strings.Fields(got.err+got.out), " "); got.code != c.code || !strings.Contains(text, c.want) || strings.Join(f.changes, " ") != c.changes {
		t.Errorf("%schanges in %q; want exit code %d, %q and changes in %q", got.transcript(c.command), f.changes, c.code, c.want, c.changes)
	}
}

func TestSite_changes(t *testing.T) {
	t.Parallel()
	const switched = "site west is active and accepts writes; the primary is w1"
	dieAfterCommit := func(f *fakeSites) {
		f.onChange = func(node string) string { f.active, f.term, f.dead = "west", 2, node; return "" }
	}
	dieAndRollBack := func(f *fakeSites) {
		f.onChange = func(node string) string {
			f.dead, f.history = node, append(f.history, failover.Event{At: wallTime.Add(time.Hour), Kind: "aborted", Reason: "e1 became unreachable"})
			return ""
		}
	}
	refuseOnce := func(refusal string) func(*fakeSites) {
		return func(f *fakeSites) {
			f.term, f.onChange = 0, func(string) string {
				f.onChange = func(string) string { f.term = 1; return "" }
				return refusal
			}
		}
	}
	for name, c := range map[string]siteCase{
		"switchover from the standby site": {servers: "w2", command: "site switchover", input: "y\n", want: switched, changes: "east"},
		"switchover with a lost response":  {servers: "w1 e1", command: "site switchover -y", prepare: dieAfterCommit, want: switched, changes: "east"},
		"rollback":                         {servers: "e1", command: "site switchover -y", prepare: dieAndRollBack, code: exitcode.Failed, want: "rolled back: e1 became unreachable", changes: "east"},
		"switchover declined":              {servers: "e1", command: "site switchover", input: "n\n", code: exitcode.Failed, want: "warning: a slot would be lost"},
		"switchover dry run":               {servers: "w1", command: "site switchover --dry-run", want: "warning: a slot would be lost"},
		"switchover to the active site":    {servers: "w1", command: "site switchover --to east --json", want: `"changed": false`},
		"switchover to an unknown site":    {servers: "e1", command: "site switchover --to north -y", code: exitcode.Failed, want: "its sites are east and west"},
		"promote with both sites listed":   {servers: "e1 e2 w1", command: "site promote", input: "east\n", want: "site east was fenced", changes: "west"},
		"promote without a fence":          {servers: "e1 w1", command: "site promote -y", prepare: func(f *fakeSites) { f.dead, f.unfenced = "e1", true }, want: "NOT fenced", changes: "west"},
		"promote with a lost response":     {servers: "w1", command: "site promote -y", prepare: dieAfterCommit, want: switched, changes: "west"},
		"promote needs the name":           {servers: "w1", command: "site promote", input: "y\n", code: exitcode.Failed, want: "not confirmed"},
		"promote dry run":                  {servers: "w1", command: "site promote --dry-run -y", want: "would take over"},
		"promote the active site":          {servers: "e1 w1", command: "site promote --to east -y", want: "already active"},
		"promote a named site":             {servers: "e1 w1", command: "site promote --to west -y", want: switched, changes: "west"},
		"add a site that is starting":      {servers: "e1", command: "site add w1=127.0.0.1", prepare: refuseOnce(wire.StartSiteAdvice), want: "west was added", changes: "east east"},
		"add refused":                      {servers: "e1", command: "site add w1=127.0.0.1", prepare: refuseOnce("no"), code: exitcode.Failed, want: "refused: no", changes: "east"},
		"add again":                        {servers: "e1", command: "site add w2=127.0.0.1", want: "already part of the cluster"},
		"remove":                           {servers: "w1 e1", command: "site remove -y", want: "west was removed", changes: "east"},
		"no wait for the sync set":         {servers: "w1", command: "unfence w2", prepare: func(f *fakeSites) { f.onChange = func(string) string { return "" } }, want: "back in service", changes: "west"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.check(t)
		})
	}
}

func TestSite_lagIsShownInBothSites(t *testing.T) {
	t.Parallel()
	for _, node := range []string{"e1", "w1"} {
		for _, command := range []string{"site status", "status", "why"} {
			t.Run(node+" "+command, func(t *testing.T) {
				t.Parallel()
				siteCase{servers: node, command: command, want: "streaming, relay w1, lag 0.2s (6 kB)"}.check(t)
			})
		}
	}
}

func TestSite_restrictions(t *testing.T) {
	t.Parallel()
	for _, command := range []string{
		"switchover", "failover --accept-data-loss", "backup create --dry-run", "tune apply", "settings set work_mem=8MB", "export", "hba list", "site remove", "upgrade --to 18",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			siteCase{servers: "w1", command: command, code: exitcode.Failed, want: "west is a standby site: run this command in the active site east"}.check(t)
		})
	}
	for _, command := range []string{"upgrade --to 18 --dry-run", "restore --cluster --dry-run"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			siteCase{servers: "e1", command: command, code: exitcode.Failed, want: "run pgctl site remove first"}.check(t)
		})
	}
}
