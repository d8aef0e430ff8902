package agent_test

import (
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

// RunningSettings lists the configured and effective values, the settings that are pending a restart, and the values
// from ALTER SYSTEM. It omits the settings that xpd manages.
func TestAgent_runningSettings(t *testing.T) {
	t.Parallel()
	n := startCluster(t, 1, false)[0]
	n.applyConfig(1, n.opts.Members, map[string]string{"work_mem": "7168kB", "max_connections": "60", "xpd.copy_logical_slots": "on"})
	admin := n.connectAdmin()
	exec(t, admin, "ALTER SYSTEM SET random_page_cost = 1.5")
	exec(t, admin, "SELECT pg_reload_conf()")
	n.awaitSetting("random_page_cost", "1.5")

	all, err := n.RunningSettings(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]pgcluster.RunningSetting{}
	for _, s := range all {
		s.File = filepath.Base(s.File)
		found[s.Name] = s
		if pgcluster.OwnedSetting(s.Name) {
			t.Errorf("%s is the agent's own", s.Name)
		}
	}
	const file = "postgresql.conf"
	for _, want := range []pgcluster.RunningSetting{
		{Name: "work_mem", Value: "7MB", Written: "7168kB", File: file},
		{Name: "xpd.copy_logical_slots", Value: "on", Written: "on", File: file},
		{Name: "shared_buffers", Value: "16MB", Written: "16MB", File: file},
		{Name: "random_page_cost", Value: "1.5", Written: "1.5", File: "postgresql.auto.conf"},
	} {
		if got := found[want.Name]; got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
	if s := found["max_connections"]; s.Written != "60" || s.Value == "60" || !s.Pending {
		t.Errorf("%+v: want 60 configured, another value in effect, and a pending restart", s)
	}
	if _, listed := found["enable_seqscan"]; listed {
		t.Error("a setting with its default value is listed")
	}
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	if _, err := n.RunningSettings(t.Context()); err == nil {
		t.Error("a server that was stopped has answered")
	}
}
