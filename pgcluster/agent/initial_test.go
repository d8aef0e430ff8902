package agent_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A new node begins with what suits its host, be its data made or cloned; what people choose
// counts instead, and data that are there already stay as they were.
func TestAgent_usesHostSpecificInitialSettings(t *testing.T) {
	t.Parallel()
	suits := func(data string, chosen map[string]string) (map[string]string, error) { //nolint:unparam // as the option wants it
		if data == "" || chosen["min_wal_size"] != "32MB" {
			t.Errorf("asked for %q with %v chosen", data, chosen)
		}
		return map[string]string{"shared_buffers": "24MB", "work_mem": "5MB", "wal_compression": "of another build", "wal_keep_size": "1GB"}, nil
	}
	nodes := newNodesWith(t, 3, func(o *agent.Options) {
		o.Initial = suits
		switch o.Node {
		case "n1":
			delete(o.Settings, "shared_buffers")
			delete(o.Settings, "wal_keep_size")
		case "n2": // as by an xpd that knew nothing of this
			delete(o.Settings, "shared_buffers")
			o.Initial = nil
		case "n3":
			o.Settings["shared_buffers"] = "20MB"
		}
	})
	initialize(nodes, true)
	check := func(n *node, buffers, work string) {
		t.Helper()
		got := query[string](t, n.admin(), "SELECT concat_ws(' ', current_setting('shared_buffers'), current_setting('work_mem'), current_setting('wal_compression'))")
		if want := buffers + " " + work + " pglz"; got != want {
			t.Errorf("%s runs with %s, want %s", n.m.ID, got, want)
		}
		if refused := n.Report().Refused; len(refused) > 0 {
			t.Errorf("%s tells people of what they did not choose: %q", n.m.ID, refused)
		}
	}
	check(nodes[0], "24MB", "5MB")
	if got := query[string](t, nodes[0].admin(), "SHOW wal_keep_size"); got == "1GB" { // as an earlier xpd has saved it
		t.Errorf("n1 keeps %s of WAL, whatever its disk", got)
	}
	check(nodes[1], "128MB", "4MB")
	check(nodes[2], "20MB", "5MB")

	n2 := nodes[1]
	n2.end(false)
	n2.o.Initial = suits
	n2.start()
	n2.await("the server that runs", pgcluster.Report.Running)
	n2.kill9()
	n2.await("its end", pgcluster.Report.Down)
	n2.do(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 20), Upstream: "n1"})
	check(n2, "128MB", "4MB")
}
