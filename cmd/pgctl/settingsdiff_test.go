package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/settingscmd"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// fakeAgent returns the node's own report from the node's view.
type fakeAgent struct{ n *node }

func (a fakeAgent) Changed(context.Context, uint64) pgcluster.Report {
	return a.n.currentView().Reports[a.n.self].Report
}

func (a fakeAgent) Submit(context.Context, pgcluster.Order) error {
	return errors.New("not in this test")
}

// matchSettings makes all three nodes run with the cluster's settings.
func matchSettings(nodes map[pgcluster.NodeID]*node) {
	const conf = "/var/lib/xpd/pg/conf/postgresql.conf"
	for id, n := range nodes {
		n.state.Settings.Postgres = map[string]string{"work_mem": "64MB", "max_connections": "300", "lc_time": "de_DE.utf8"}
		n.state.Settings.Version = 12
		n.editReport(id, func(r *pgcluster.Report) { r.Config = 12 })
		n.running = []pgcluster.RunningSetting{
			{Name: "lc_time", Value: "de_DE.utf8", Written: "de_DE.utf8", File: conf},
			{Name: "max_connections", Value: "300", Written: "300", File: conf},
			{Name: "shared_buffers", Value: "4GB", Written: "4096MB", File: conf},
			{Name: "work_mem", Value: "64MB", Written: "64MB", File: conf},
		}
	}
}

// addSettingsDrift introduces every kind of difference between the cluster's settings and the nodes' settings.
func addSettingsDrift(nodes map[pgcluster.NodeID]*node) {
	matchSettings(nodes)
	nodes["n1"].running[1].Value, nodes["n1"].running[1].Pending = "200", true
	nodes["n1"].running[3] = pgcluster.RunningSetting{
		Name: "work_mem", Value: "32MB", Written: "32MB", File: "/var/lib/xpd/pg/data/postgresql.auto.conf",
	}
	nodes["n1"].editReport("n1", func(r *pgcluster.Report) { r.Overrides = []string{"fsync=off"} })
	nodes["n2"].editReport("n2", func(r *pgcluster.Report) {
		r.Refused = []string{"lc_time=de_DE.utf8: invalid value for parameter"}
	})
	nodes["n2"].running = append(nodes["n2"].running[1:], pgcluster.RunningSetting{
		Name: "random_page_cost", Value: "1.1", Written: "1.1", File: "/var/lib/xpd/pg/data/postgresql.auto.conf",
	})
	nodes["n2"].running[0].Value, nodes["n2"].running[0].Written = "400", "400"
	nodes["n3"].editReport("n3", func(r *pgcluster.Report) { r.Config = 11 })
	nodes["n3"].running = nodes["n3"].running[:3]
}

func TestSettingsDiff(t *testing.T) {
	t.Parallel()
	goldens := newGoldenSet(t, "settings_diff")
	for name, tt := range map[string]struct {
		args   []string
		change func(map[pgcluster.NodeID]*node)
		down   []pgcluster.NodeID
		code   int
	}{
		"none":        {change: matchSettings},
		"all":         {change: addSettingsDrift, code: exitcode.Degraded},
		"one":         {args: []string{"n2"}, change: addSettingsDrift, code: exitcode.Degraded},
		"two":         {args: []string{"n1", "n2"}, change: addSettingsDrift, code: exitcode.Degraded},
		"two_alike":   {args: []string{"n1", "n3"}, change: matchSettings},
		"unknown":     {args: []string{"n9"}, change: matchSettings, code: exitcode.Failed},
		"one_is_down": {change: matchSettings, down: []pgcluster.NodeID{"n3"}, code: exitcode.Unknown},
		"witness": {args: []string{"n3"}, change: func(nodes map[pgcluster.NodeID]*node) {
			matchSettings(nodes)
			for _, n := range nodes {
				n.onRead = func(s *failover.State) { s.Members[2].Witness = true }
			}
		}, code: exitcode.Failed},
	} {
		goldens.registerCase(tt.code)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			args := append([]string{"settings", "diff"}, tt.args...)
			got := pgctl(t.Context(), serveCluster(t, tt.change, tt.down...), nil, args...)
			if got.code != tt.code {
				t.Errorf("exit code %d, want %d", got.code, tt.code)
			}
			goldens.checkCase(t, name, got, args...)
		})
	}
}

func TestSettingsDiff_json(t *testing.T) {
	t.Parallel()
	url := serveCluster(t, addSettingsDrift)
	got := pgctl(t.Context(), url, nil, "settings", "diff", "n1", "--json")
	var d settingscmd.SettingsDiff
	if err := json.Unmarshal([]byte(got.out), &d); err != nil || got.code != exitcode.Degraded || d.Version != 12 {
		t.Fatalf("exit code %d, %v in %s", got.code, err, got.out)
	}
	var what []string
	for _, s := range d.Differences {
		what = append(what, string(s.Node)+" "+s.Name+" "+s.Why)
	}
	if got, want := strings.Join(what, ", "), "n1 max_connections restart, n1 work_mem ALTER SYSTEM, n1 fsync=off taken back"; got != want {
		t.Errorf("differences: %s; want %s", got, want)
	}
	var two settingscmd.NodesDiff
	got = pgctl(t.Context(), url, nil, "settings", "diff", "n1", "n3", "--json")
	if err := json.Unmarshal([]byte(got.out), &two); err != nil || two.Nodes != [2]pgcluster.NodeID{"n1", "n3"} || len(two.Differences) != 2 {
		t.Errorf("%v in %s, want two differences", err, got.out)
	}
}
