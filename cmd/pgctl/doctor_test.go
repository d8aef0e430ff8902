package main

import (
	"encoding/json"
	"net"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/monitorcmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// serveCluster starts three nodes, stops the nodes in down, and returns the URL of n2.
func serveCluster(t *testing.T, change func(map[pgcluster.NodeID]*node), down ...pgcluster.NodeID) string {
	t.Helper()
	servers := startServers(t, change)
	for _, id := range down {
		servers[id].Close()
	}
	return servers["n2"].URL
}

// startServers starts three nodes, each at the address that the member list gives for that node.
func startServers(t *testing.T, change func(map[pgcluster.NodeID]*node)) map[pgcluster.NodeID]*httptest.Server {
	t.Helper()
	nodes, servers := map[pgcluster.NodeID]*node{}, map[pgcluster.NodeID]*httptest.Server{}
	members := newHealthyNode(t).state.Members
	for i, m := range members {
		srv := httptest.NewUnstartedServer(nil)
		host, port, err := net.SplitHostPort(srv.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		members[i].Host = host
		if members[i].HTTPPort, err = strconv.Atoi(port); err != nil {
			t.Fatal(err)
		}
		n := newHealthyNode(t)
		n.self = m.ID
		n.lost = map[pgcluster.NodeID]time.Duration{"n1": 0, "n2": 0, "n3": 0}
		for id := range n.view.Reports {
			n.editReport(id, func(r *pgcluster.Report) {
				r.LeaseLeft, r.Wall = 2500*time.Millisecond, wallTime
				r.Disks = []pgcluster.Disk{{Use: "data", Path: "/var/lib/xpd/pg/data", Free: 30 << 30, Total: 100 << 30}}
			})
		}
		nodes[m.ID], servers[m.ID] = n, srv
	}
	if change != nil {
		change(nodes)
	}
	for id, srv := range servers {
		nodes[id].state.Members = members
		srv.Config.Handler = nodes[id].newRouter()
		srv.Start()
		t.Cleanup(srv.Close)
	}
	return servers
}

func TestDoctor(t *testing.T) {
	t.Parallel()
	each := func(nodes map[pgcluster.NodeID]*node, f func(*node)) {
		for _, n := range nodes {
			f(n)
		}
	}
	for name, tt := range map[string]struct {
		change func(map[pgcluster.NodeID]*node)
		down   []pgcluster.NodeID
		code   int
	}{
		"ok": {nil, nil, exitcode.OK},
		"notice": {func(nodes map[pgcluster.NodeID]*node) {
			each(nodes, func(n *node) {
				n.editReport("n3", func(r *pgcluster.Report) {
					r.SetAside = []pgcluster.SetAside{{At: wallTime, Bytes: 16 << 20, Path: "/var/lib/xpd/pg/diverged/2-16_0-20261121T031415Z-1"}}
				})
			})
		}, nil, exitcode.OK},
		"warnings": {func(nodes map[pgcluster.NodeID]*node) {
			each(nodes, func(n *node) {
				n.editReport("n1", func(r *pgcluster.Report) {
					r.Pending, r.Weak = []string{"max_connections"}, []string{"role shop", "database archive"}
					r.LogicalSlots = []string{"cdc"}
				})
				n.editReport("n2", func(r *pgcluster.Report) { r.Disks[0].Free = 9 << 30 })
				n.editReport("n3", func(r *pgcluster.Report) { r.Wall = wallTime.Add(-42 * time.Second) })
			})
			// The link between n1 and n3 fails in both directions, and n2 cannot connect to PostgreSQL on n1.
			nodes["n1"].markUnreachable("n3", 12*time.Second)
			nodes["n1"].lost["n3"] = 9 * time.Second
			nodes["n3"].markUnreachable("n1", 12*time.Second)
			nodes["n2"].lost["n1"] = 7 * time.Second
		}, nil, exitcode.Degraded},
		"standby_lost": {func(nodes map[pgcluster.NodeID]*node) {
			for _, id := range []pgcluster.NodeID{"n1", "n2"} {
				nodes[id].markUnreachable("n3", time.Hour)
				nodes[id].lost["n3"] = time.Hour
				nodes[id].editReport("n1", func(r *pgcluster.Report) { r.Senders = r.Senders[:1] })
			}
		}, []pgcluster.NodeID{"n3"}, exitcode.Degraded},
		"no_writes": {func(nodes map[pgcluster.NodeID]*node) {
			n := nodes["n2"]
			n.markUnreachable("n1", time.Minute)
			n.markUnreachable("n3", time.Hour)
			n.lost["n1"], n.lost["n3"] = time.Minute, time.Hour
			n.editReport("n2", func(r *pgcluster.Report) { r.Receiver.Streaming = false })
			n.leader = ""
		}, []pgcluster.NodeID{"n1", "n3"}, exitcode.NoWrites},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := pgctl(t.Context(), serveCluster(t, tt.change, tt.down...), nil, "doctor")
			if got.code != tt.code {
				t.Errorf("exit code %d, want %d", got.code, tt.code)
			}
			checkGolden(t, "doctor_"+name+".txt", got.transcript("doctor"))
		})
	}
}

func TestDoctor_json(t *testing.T) {
	t.Parallel()
	got := pgctl(t.Context(), serveCluster(t, func(nodes map[pgcluster.NodeID]*node) {
		for _, n := range nodes {
			n.editReport("n2", func(r *pgcluster.Report) { r.Disks[0].Free = 1 << 30 })
		}
	}), nil, "doctor", "--json")
	var d monitorcmd.Diagnosis
	if err := json.Unmarshal([]byte(got.out), &d); err != nil || got.code != exitcode.NoWrites {
		t.Fatalf("exit code %d, %v in %s", got.code, err, got.out)
	}
	if d.Verdict != "critical" || len(d.Views) != 3 || len(d.Unanswered) != 0 || !d.Confirmed ||
		len(d.Findings) != 1 || d.Findings[0].Code != failover.CodeDisk || d.Findings[0].Node != "n2" {
		t.Errorf("doctor --json = %+v, want one finding about the disk of n2", d)
	}
	if !strings.Contains(got.out, `"XPD-D012"`) {
		t.Errorf("no code in %s", got.out)
	}
}

// If a different node responds at a member's address, the member counts as unreachable.
func TestDoctor_otherNodeAtAddress(t *testing.T) {
	t.Parallel()
	got := pgctl(t.Context(), serveCluster(t, func(nodes map[pgcluster.NodeID]*node) { nodes["n3"].self = "n1" }), nil, "doctor")
	if got.code != exitcode.Degraded || !strings.Contains(got.out, "XPD-D022 warning n3: the node's xpd does not respond to pgctl") {
		t.Errorf("exit code %d\n%s", got.code, got.out)
	}
}
