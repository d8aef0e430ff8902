package main

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// withoutGoldenFile lists the situations whose status output is too similar to that of another situation to need a
// golden file.
var withoutGoldenFile = []string{
	"standby_never_seen", "standby_outside_the_sync_set", "failover_promotes", "paused_and_primary_crashed", "no_leader", "leader_silent",
}

// situations maps the name of a golden file to a cluster state and its expected exit code.
var situations = map[string]struct {
	change func(*node)
	code   int
}{
	"ok": {func(*node) {}, exitcode.OK},
	"standby_lost": {func(n *node) {
		n.markUnreachable("n3", 3*time.Hour)
		n.editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[:1] })
		n.state.Sync.Durable = n.state.Sync.Durable.Without("n3")
	}, exitcode.Degraded},
	"standby_never_seen": {func(n *node) {
		delete(n.view.Reports, "n3")
		n.editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[:1] })
	}, exitcode.Degraded},
	"standby_outside_the_sync_set": {func(n *node) {
		n.state.Sync.Durable = n.state.Sync.Durable.Without("n3")
	}, exitcode.Degraded},
	"long_notes": {func(n *node) {
		n.editReport("n3", func(r *pgcluster.Report) {
			r.Process, r.Role, r.Position = pgcluster.ProcessCrashed, pgcluster.RolePrimary, pgcluster.Position{Timeline: 2}
			r.PositionKnown, r.Receiver = false, pgcluster.Receiver{}
			r.LastError = `FATAL:  could not write lock file "postmaster.pid": No space left on device; the folder of the data is /var/lib/xpd/n3/pg/data`
			r.Order = pgcluster.OrderStatus{Kind: pgcluster.OrderFollow, Step: "rewinding to n1", Error: "pg_rewind: exit status 1"}
			r.Stopping = true
		})
		n.editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[:1] })
	}, exitcode.Degraded},
	"long_names": {useLongNames, exitcode.Degraded},
	"failover_recruits": {func(n *node) {
		// n1 and n3 are gone: n2 alone may not have every acknowledged commit.
		n.markUnreachable("n1", 4200*time.Millisecond)
		n.markUnreachable("n3", 51*time.Hour)
		n.editReport("n2", func(r *pgcluster.Report) { r.Receiver, r.Recruited = pgcluster.Receiver{}, 5 })
		n.state.Primary.Access = failover.AccessClosed
		n.state.Op = &failover.Operation{
			ID: 7, Kind: failover.KindFailover, Epoch: 5, Phase: failover.PhaseRecruit, From: "n1",
			Reason: "n1 silent for 1.6s and no standby hears its PostgreSQL", Began: wallTime,
			Steps: []failover.PhaseTime{{Phase: failover.PhaseRecruit, Epoch: 5, At: wallTime}},
		}
	}, exitcode.NoWrites},
	"failover_promotes": {func(n *node) {
		n.editReport("n1", func(r *pgcluster.Report) {
			r.Process, r.PositionKnown, r.Senders = pgcluster.ProcessCrashed, false, nil
		})
		n.editReport("n2", func(r *pgcluster.Report) { r.Role, r.Receiver = pgcluster.RolePrimary, pgcluster.Receiver{} })
		n.state.Primary.Access = failover.AccessClosed
		n.state.Op = &failover.Operation{
			ID: 7, Kind: failover.KindFailover, Epoch: 5, Phase: failover.PhasePromote, From: "n1", To: "n2",
			Reason: "PostgreSQL on n1 crashed", Began: wallTime,
		}
	}, exitcode.NoWrites},
	"sync_standbys_stopped": {func(n *node) {
		for _, id := range []pgcluster.NodeID{"n2", "n3"} {
			n.editReport(id, func(r *pgcluster.Report) { r.Process, r.Receiver = pgcluster.ProcessStopped, pgcluster.Receiver{} })
		}
		n.editReport("n1", func(r *pgcluster.Report) { r.Senders = nil })
	}, exitcode.NoWrites},
	"not_started": {func(n *node) {
		n.state = failover.State{Members: n.state.Members}
		n.view.Reports = map[pgcluster.NodeID]failover.Observation{
			"n2": {Report: pgcluster.Report{Node: "n2", Process: pgcluster.ProcessStopped, Role: pgcluster.RoleNone}, At: now},
		}
	}, exitcode.NoWrites},
	"paused": {func(n *node) {
		n.state.Paused = &failover.Pause{Until: wallTime.Add(time.Hour), Reason: "the cables of the second rack are moved to another switch (by alice@example)"}
	}, exitcode.Degraded},
	"paused_and_primary_crashed": {func(n *node) {
		n.state.Paused = &failover.Pause{Until: wallTime.Add(time.Hour), Reason: "moving cables"}
		n.editReport("n1", func(r *pgcluster.Report) {
			r.Process, r.PositionKnown, r.Senders, r.Open = pgcluster.ProcessCrashed, false, nil, 0
		})
	}, exitcode.NoWrites},
	"witness": {func(n *node) {
		n.state.Members[2].Witness = true
		n.editReport("n3", func(r *pgcluster.Report) {
			*r = pgcluster.Report{Node: "n3", Process: pgcluster.ProcessStopped, Role: pgcluster.RoleNone}
		})
		n.editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[:1] })
		n.state.Sync.Durable = n.state.Sync.Durable.Without("n3")
	}, exitcode.Degraded},
	"no_leader_others_silent": {func(n *node) {
		n.self, n.leader = "n1", ""
		n.markUnreachable("n2", 95*time.Second)
		n.markUnreachable("n3", 12*time.Minute)
		n.editReport("n1", func(r *pgcluster.Report) { r.Senders = nil })
	}, exitcode.Unknown},
	"no_leader": {func(n *node) { n.leader = "" }, exitcode.Unknown},
	"leader_silent": {func(n *node) {
		n.self, n.leader = "n3", "n2"
		n.markUnreachable("n2", 1800*time.Millisecond)
	}, exitcode.Unknown},
}

// useLongNames gives the nodes names of the maximum length, and makes n3 crash.
func useLongNames(n *node) {
	n.editReport("n3", func(r *pgcluster.Report) {
		r.Process, r.Role, r.Receiver = pgcluster.ProcessCrashed, pgcluster.RolePrimary, pgcluster.Receiver{}
	})
	names := strings.NewReplacer("n1", "database_of_rack_a_in_berlin_01", "n2", "database_of_rack_b_in_berlin_02", "n3", "database_of_rack_a_in_prague_03")
	renameNodes(names, &n.self)
	renameNodes(names, &n.leader)
	renameNodes(names, &n.state)
	renameNodes(names, &n.view.Reports)
}

func renameNodes(names *strings.Replacer, v any) {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	if m, ok := v.(*map[pgcluster.NodeID]failover.Observation); ok {
		*m = nil // Otherwise Unmarshal would keep the old keys.
	}
	if err := json.Unmarshal([]byte(names.Replace(string(text))), v); err != nil {
		panic(err)
	}
}

func TestStatus(t *testing.T) {
	t.Parallel()
	for name, tt := range situations {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newHealthyNode(t)
			tt.change(n)
			got := pgctl(t.Context(), serveNode(t, n), nil, "status")
			if got.code != tt.code {
				t.Errorf("exit code = %d, want %d", got.code, tt.code)
			}
			if !slices.Contains(withoutGoldenFile, name) {
				checkGolden(t, "status_"+name+".txt", got.transcript("status"))
			}
		})
	}
}

// A cluster can be degraded by a problem that no node's state shows.
func TestStatus_refusesConnections(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.editReport("n1", func(r *pgcluster.Report) { r.ConnectStalled = 2 * time.Second })
	got := pgctl(t.Context(), serveNode(t, n), nil, "status")
	if got.code != exitcode.Degraded || !strings.HasPrefix(got.out, "degraded: writes are open; n1: PostgreSQL on n1 has accepted no connections for\n  2s\n") {
		t.Errorf("status = %d\n%s", got.code, got.out)
	}
}

func TestStatus_json(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	situations["long_notes"].change(n)
	url := serveNode(t, n)
	got := pgctl(t.Context(), url, nil, "status", "--json")
	if got.code != exitcode.Degraded || got.err != "" {
		t.Errorf("exit code %d, stderr %q", got.code, got.err)
	}
	var printed client.Cluster
	if err := json.Unmarshal([]byte(got.out), &printed); err != nil {
		t.Fatalf("output is not JSON: %v\n%s", err, got.out)
	}
	want := client.Cluster{
		Status: failover.Explain(n.state, n.view, failover.DefaultPolicy()), Leader: "n2", SeenBy: "n2", Confirmed: true, Findings: n.findings(), Voters: 3,
		Members: []client.ClusterMember{
			{ID: "n1", HTTP: "127.0.0.1:1", Postgres: "127.0.0.1:5432", Raft: "127.0.0.1:2", Voter: true},
			{ID: "n2", HTTP: "127.0.0.1:3", Postgres: "127.0.0.1:5433", Raft: "127.0.0.1:4", Voter: true},
			{ID: "n3", HTTP: "[::1]:1", Postgres: "[::1]:5432", Raft: "[::1]:2", Voter: true},
		},
	}
	if diff := cmp.Diff(want, printed); diff != "" {
		t.Errorf("status --json (-want +printed):\n%s", diff)
	}
}

// If the first node is partitioned from the majority, pgctl shows the status from a node that reaches the Raft leader.
func TestStatus_prefersConfirmedNode(t *testing.T) {
	t.Parallel()
	majority := newHealthyNode(t)
	alone := newHealthyNode(t)
	alone.self, alone.leader = "n1", ""
	alone.markUnreachable("n2", time.Minute)
	alone.markUnreachable("n3", time.Minute)
	host, port, err := net.SplitHostPort(strings.TrimPrefix(serveNode(t, majority), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	alone.state.Members, err = pgcluster.ParseMembers("n1=127.0.0.1:1:2:5432,n2=" + host + ":" + port + ":4:5433,n3=127.0.0.1:5:6:7")
	if err != nil {
		t.Fatal(err)
	}
	got := pgctl(t.Context(), serveNode(t, alone), nil, "status")
	if got.code != exitcode.OK || !strings.Contains(got.out, "seen by n2; Raft leader n2\n") {
		t.Errorf("status = %d\n%s, want the view of n2", got.code, got.out)
	}
}

func TestHistory_prefersConfirmedServer(t *testing.T) {
	t.Parallel()
	current, outdated := newHealthyNode(t), newHealthyNode(t)
	outdated.leader = ""
	current.state.History = append(current.state.History, failover.Event{At: wallTime, Epoch: 4, Kind: "switchover", Node: "n1", Reason: "latest"})
	if got := pgctl(t.Context(), serveNode(t, outdated)+","+serveNode(t, current), nil, "history"); !strings.Contains(got.out, "latest") {
		t.Errorf("the history lacks the latest event:\n%s%s", got.out, got.err)
	}
}

func TestExplainReadError(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"status"}, {"history"}, {"dsn"}, {"switchover"}} {
		got := pgctl(t.Context(), "127.0.0.1:1,[::1]:1", strings.NewReader("y\n"), append(args, "--timeout", "100ms")...)
		if got.code != exitcode.Unknown || got.out != "" ||
			!strings.HasPrefix(got.err, "pgctl: no xpd node responded at http://127.0.0.1:1, http://[::1]:1:") ||
			!strings.HasSuffix(got.err, "\nStart xpd there, or use --server to try other nodes\n") {
			t.Errorf("pgctl %v = %d, out %q, stderr %q", args, got.code, got.out, got.err)
		}
	}
}

// If another web server listens on the port, the status is unknown. pgctl must not report a write outage.
func TestStatus_notAnXpd(t *testing.T) {
	t.Parallel()
	srv := httptest.NewServer(http.NotFoundHandler())
	defer srv.Close()
	got := pgctl(t.Context(), srv.URL, nil, "status")
	if got.code != exitcode.Unknown || !strings.Contains(got.err, "responded, but not as an xpd node") || !strings.HasSuffix(got.err, "\nUse --server to give the address of an xpd node\n") {
		t.Errorf("exit code %d, stderr %q", got.code, got.err)
	}
}

func TestFormatDuration(t *testing.T) {
	t.Parallel()
	tests := []struct {
		d    time.Duration
		want string
	}{
		{-1, "?"},
		{0, "0.0s"},
		{1250 * time.Millisecond, "1.2s"},
		{99 * time.Second, "99.0s"},
		{100 * time.Second, "1m"},
		{99 * time.Minute, "99m"},
		{100 * time.Minute, "1h"},
		{47 * time.Hour, "47h"},
		{1000 * time.Hour, "41d"},
	}
	for _, tt := range tests {
		if got := display.FormatDuration(tt.d); got != tt.want {
			t.Errorf("formatDuration(%v) = %q, want %q", tt.d, got, tt.want)
		}
	}
}

func TestFormatBytes(t *testing.T) {
	t.Parallel()
	for n, want := range map[int64]string{
		-1: "?", 0: "0 B", 1023: "1023 B", 1024: "1 kB", 1<<20 - 1: "1023 kB", 16 << 20: "16 MB", 3 << 40: "3072 GB",
	} {
		if got := display.FormatBytes(n); got != want {
			t.Errorf("formatBytes(%d) = %q, want %q", n, got, want)
		}
	}
}

type brokenWriter struct{}

var errBroken = errors.New("broken pipe")

func (brokenWriter) Write([]byte) (int, error) { return 0, errBroken }

// pgctl fails if it cannot write its output.
func TestStatus_outputFails(t *testing.T) {
	t.Parallel()
	url := serveNode(t, newHealthyNode(t))
	for _, args := range [][]string{{"status"}, {"status", "--json"}, {"dsn"}} {
		err := run(t.Context(), append([]string{"--server", url}, args...), nil, brokenWriter{}, brokenWriter{})
		if !errors.Is(err, errBroken) {
			t.Errorf("pgctl %v = %v, want %v", args, err, errBroken)
		}
	}
}

func TestPlannedPause_isNotCritical(t *testing.T) {
	t.Parallel()
	n := newHealthyNode(t)
	n.state.Primary.Access = failover.AccessClosed
	n.state.Op = &failover.Operation{Kind: failover.KindRestore, Phase: failover.PhaseClose, From: "n1", To: "n2", Began: n.view.Wall}
	url := serveNode(t, n)
	for _, command := range []string{"status", "why"} {
		got := pgctl(t.Context(), url, nil, command)
		if got.code != exitcode.NoWrites || !strings.Contains(got.out, "planned pause: writes wait for the restore") || strings.Contains(got.out, "critical") {
			t.Errorf("%s = %d\n%s", command, got.code, got.out)
		}
	}
}
