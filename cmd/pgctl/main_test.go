package main

import (
	stdbytes "bytes"
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/go-chi/chi/v5"
	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/httpapi"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/tuning/activity"
	tuningapi "github.com/xpd-platform/xpd/tuning/httpapi"
)

var update = flag.Bool("update", false, "write the golden files")

// node is a fake xpd node. It serves the real HTTP routes from a cluster state and a view that the test provides.
type node struct {
	self   pgcluster.NodeID
	leader pgcluster.NodeID
	view   failover.View
	lost   map[pgcluster.NodeID]time.Duration // how long each node's PostgreSQL has been unreachable

	running []pgcluster.RunningSetting // the settings in effect in the node's PostgreSQL
	secure  bool                       // whether PostgreSQL requires TLS

	declarative httpapi.Declarative

	// editActivity, if set, modifies the requests and sessions that the node reports.
	editActivity func(*activity.Node)
	// overrideChange, if set, supplies the result of every change request instead of the rules of package failover.
	overrideChange func() error
	// advanceOperation, if set, updates the state each time the state is read during an operation.
	advanceOperation func(*failover.State)
	// onRead, if set, updates the state each time the state is read.
	onRead func(*failover.State)

	mu    sync.Mutex
	state failover.State
}

// serveNode starts an HTTP server for n and returns its URL.
func serveNode(t *testing.T, n *node) string {
	t.Helper()
	srv := httptest.NewServer(n.newRouter())
	t.Cleanup(srv.Close)
	return srv.URL
}

// newRouter returns xpd's real cluster and tuning routes, backed by n.
func (n *node) newRouter() http.Handler {
	r := chi.NewRouter()
	r.Group(httpapi.Table(httpapi.Options{
		Self: n.self, Secure: n.secure, Members: n.state.Members, Policy: failover.DefaultPolicy(),
		Guard:  access.New(access.Options{Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()}), // requires no token
		Logger: slog.New(slog.DiscardHandler),
		State: func() (failover.State, uint64) {
			n.mu.Lock()
			defer n.mu.Unlock()
			if n.advanceOperation != nil && n.state.Op != nil {
				op := *n.state.Op
				n.state.Op = &op // Copy the operation, so that earlier responses do not change.
				n.advanceOperation(&n.state)
			}
			if n.onRead != nil {
				n.onRead(&n.state)
			}
			return n.state, 1
		},
		Agent:           fakeAgent{n},
		RunningSettings: func(context.Context) ([]pgcluster.RunningSetting, error) { return n.running, nil },
		Identify: func(_ context.Context, m pgcluster.Member) (pgcluster.Identity, error) {
			return pgcluster.Identity{Node: m.ID}, nil
		},
		View:    n.currentView,
		Leader:  func() pgcluster.NodeID { return n.leader },
		Servers: n.raftServers,
		Lost:    func() map[pgcluster.NodeID]time.Duration { return n.lost },
		Change:  n.applyChange,

		Declarative: withDefaultPeers(n.declarative),
	}).Mount)
	guard := access.New(access.Options{Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()})
	r.Group(tuningapi.Table(tuningapi.Options{
		Facts: n.readFacts, Statistics: n.readStatistics, Queries: n.readQueries, Activity: n.readActivity, Guard: guard, Logger: slog.New(slog.DiscardHandler),
	}).Mount)
	return r
}

// currentView returns the node's view. While the server runs, a hook must replace the map of reports instead of
// modifying the map.
func (n *node) currentView() failover.View {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.view
}

// raftServers returns every member as a Raft voter.
func (n *node) raftServers() []failover.Server {
	n.mu.Lock()
	defer n.mu.Unlock()
	var out []failover.Server
	for _, m := range n.state.Members {
		out = append(out, failover.Server{ID: m.ID, Addr: m.RaftAddr(), Voter: true})
	}
	return out
}

// findings returns the problems that n detects in the cluster.
func (n *node) findings() []failover.Finding {
	g := failover.Group{Leader: n.leader, Confirmed: n.leader != "", Servers: n.raftServers()}
	return append([]failover.Finding{}, failover.Examine(n.state, n.view, failover.DefaultPolicy(), g)...)
}

// applyChange applies f to the state, as the Raft leader does.
func (n *node) applyChange(_ context.Context, f func(failover.State, failover.View) (failover.State, error)) (failover.State, error) {
	if n.overrideChange != nil {
		return failover.State{}, n.overrideChange()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	s, err := f(n.state, n.view)
	if err == nil {
		n.state = s
	}
	return s, err
}

var (
	wallTime = time.Date(2026, 11, 21, 3, 14, 15, 926e6, time.UTC)
	now      = time.Hour // the monotonic time of every view
)

// newHealthyNode returns node n2 of a healthy cluster. n1 is the primary, n2 and n3 are standbys, and n2 is the Raft
// leader.
func newHealthyNode(t *testing.T) *node {
	t.Helper()
	// No server listens on these ports. pgctl tries them when the first node cannot reach a Raft leader.
	members, err := pgcluster.ParseMembers("n1=127.0.0.1:1:2:5432,n2=127.0.0.1:3:4:5433,n3=[::1]:1:2:5432")
	if err != nil {
		t.Fatal(err)
	}
	primary := pgcluster.Report{
		Node: "n1", Process: pgcluster.ProcessRunning, Role: pgcluster.RolePrimary, PositionKnown: true,
		Position: pgcluster.Position{Timeline: 3, LSN: 0x16_B374D848}, Open: 4, Led: 4, Pledged: pgcluster.Stamp{Epoch: 4},
		SyncNames: "ANY 1 (n2, n3)", Barrier: 4, LeaseLeft: 3 * time.Second,
		Senders: []pgcluster.Sender{
			{Node: "n2", Streaming: true, SyncPriority: 1, Flushed: 0x16_B374D848, Replayed: 0x16_B374D848, ReplayLag: 312 * time.Microsecond},
			{Node: "n3", Streaming: true, SyncPriority: 1, Flushed: 0x16_B374C048, Replayed: 0x16_B374C048, ReplayLag: 1250 * time.Millisecond},
		},
	}
	standby := func(id pgcluster.NodeID, lsn pgcluster.LSN) pgcluster.Report {
		return pgcluster.Report{
			Node: id, Process: pgcluster.ProcessRunning, Role: pgcluster.RoleStandby, PositionKnown: true,
			Position: pgcluster.Position{Timeline: 3, LSN: lsn}, Followed: 4,
			Receiver: pgcluster.Receiver{Upstream: "n1", Streaming: true}, LeaseLeft: 3 * time.Second,
		}
	}
	return &node{
		self: "n2", leader: "n2",
		state: failover.State{
			Members: members, SystemID: "7312345678901234567",
			Primary: failover.Primary{Node: "n1", Epoch: 4, Access: failover.AccessOpen},
			Sync:    failover.Sync{Durable: pgcluster.SyncSet{Members: []pgcluster.NodeID{"n2", "n3"}, K: 1}},
		},
		view: failover.View{Now: now, Wall: wallTime, Reports: map[pgcluster.NodeID]failover.Observation{
			"n1": {Report: primary, At: now - 120*time.Millisecond},
			"n2": {Report: standby("n2", 0x16_B374D848), At: now - 10*time.Millisecond},
			"n3": {Report: standby("n3", 0x16_B374C048), At: now - 200*time.Millisecond},
		}},
	}
}

// markUnreachable sets the age of the last report from id to d.
func (n *node) markUnreachable(id pgcluster.NodeID, d time.Duration) {
	o := n.view.Reports[id]
	o.At = now - d
	n.view.Reports[id] = o
}

// editReport modifies the report of the node id.
func (n *node) editReport(id pgcluster.NodeID, edit func(*pgcluster.Report)) {
	o := n.view.Reports[id]
	edit(&o.Report)
	n.view.Reports[id] = o
}

// result holds the output and the exit code of one pgctl run.
type result struct {
	out, err string
	code     int
}

func pgctl(ctx context.Context, url string, in io.Reader, args ...string) result {
	var out, errOut stdbytes.Buffer
	err := run(ctx, append([]string{"--server", url, "--operator", "dba"}, args...), in, &out, &errOut)
	code := exitCode(err, &errOut)
	return result{out.String(), errOut.String(), code}
}

// transcript formats the command line, stdout, stderr and the exit code for a golden file.
func (r result) transcript(args ...string) string {
	var b strings.Builder
	b.WriteString("$ pgctl " + strings.Join(args, " ") + "\n" + r.out)
	if r.err != "" {
		b.WriteString("--- stderr\n" + r.err)
	}
	b.WriteString("--- exit code " + string(rune('0'+r.code)) + "\n")
	return b.String()
}

// checkGolden compares got with testdata/name, or writes it with -update.
func checkGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	got = regexp.MustCompile(`127\.0\.0\.1:\d+/docs/`).ReplaceAllString(got, "10.0.0.2:8300/docs/") // The test servers have random ports.
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s (-want +got); go test ./cmd/pgctl -update accepts it:\n%s", name, diff)
	}
}

// goldenSet compares the output of a table test with golden files. Each case has its own file, except that the cases
// that exit with exitcode.Failed share one file, because their output is short.
type goldenSet struct {
	name     string
	expected int // the number of cases that should exit with exitcode.Failed

	mu      sync.Mutex
	refused []string
}

// newGoldenSet returns a goldenSet for the subtests of t. The shared file is compared only if all of its cases have
// run.
func newGoldenSet(t *testing.T, name string) *goldenSet {
	t.Helper()
	b := &goldenSet{name: name}
	t.Cleanup(func() {
		if slices.Sort(b.refused); len(b.refused) == b.expected && b.expected > 0 {
			checkGolden(t, name+"_refused.txt", strings.Join(b.refused, "\n"))
		}
	})
	return b
}

// registerCase records the expected exit code of a case. Call it for every case, before the subtest runs.
func (b *goldenSet) registerCase(code int) {
	if code == exitcode.Failed {
		b.expected++
	}
}

func (b *goldenSet) checkCase(t *testing.T, name string, got result, args ...string) {
	t.Helper()
	if got.code != exitcode.Failed {
		checkGolden(t, b.name+"_"+name+".txt", got.transcript(args...))
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refused = append(b.refused, got.transcript(args...))
}

// Every line of the golden files fits a terminal. Text that users must copy unchanged is exempt: connection strings,
// JSON, and single long words such as paths.
func TestGoldens_fitATerminal(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(filepath.Join("testdata", "*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatalf("golden files: %v, %v", files, err)
	}
	// In a terminal, the user's input ends the line of a prompt.
	prompt := regexp.MustCompile(`(\[y/N\]|Name of the \w+:) `)
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		shown := prompt.ReplaceAllString(string(text), "$1\n")
		for i, line := range strings.Split(shown, "\n") {
			words := strings.TrimSpace(line)
			copied := strings.Contains(line, "postgresql://") || strings.HasPrefix(line, "$ ") || strings.HasPrefix(words, `"`) || !strings.Contains(words, " ")
			if n := utf8.RuneCountInString(line); n > display.Width && !copied {
				t.Errorf("%s:%d: %d columns, at most %d: %s", f, i+1, n, display.Width, line)
			}
			if strings.TrimRight(line, " ") != line {
				t.Errorf("%s:%d: blanks at the end", f, i+1)
			}
		}
	}
}

func TestExitCode(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		err    error
		code   int
		stderr string
	}{
		{"no error", nil, 0, ""},
		{"an exit code without a message", exitcode.Error{Code: exitcode.NoWrites}, 2, ""},
		{"an exit code with a message", exitcode.Error{Code: exitcode.Unknown, Err: errors.New("no xpd answered")}, 3, "pgctl: no xpd answered\n"},
		{"any other error", io.ErrUnexpectedEOF, 4, "pgctl: unexpected EOF\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var stderr strings.Builder
			if code := exitCode(tt.err, &stderr); code != tt.code || stderr.String() != tt.stderr {
				t.Errorf("exitCode() = %d, %q; want %d, %q", code, stderr.String(), tt.code, tt.stderr)
			}
		})
	}
}

func TestRun_usage(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{nil, {"statsu"}, {"status", "--nonsense"}, {"history", "--limit", "many"}} {
		got := pgctl(t.Context(), "127.0.0.1:1", nil, args...)
		if got.code != exitcode.Failed || got.out != "" || !strings.Contains(got.err, "pgctl --help") {
			t.Errorf("pgctl %v = %+v, want exit code 4 and a hint", args, got)
		}
	}
}
