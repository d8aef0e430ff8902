package agent_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A joining node inherits the cluster's initial choice of whether to forbid settings that run programs. The node's own
// ForbidPrograms option overrides that choice.
func TestAgent_forbidsProgramsOfTheCluster(t *testing.T) {
	t.Parallel()
	for name, began := range map[string]bool{"a new cluster": true, "an older one": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := newNodesWith(t, 2, func(o *agent.Options) {
				o.BeginForbidding = (o.Node == "n1") == began
				o.Settings["archive_cleanup_command"] = "true host"
			})
			initCluster(nodes, false)
			check := func(n *node, version uint64, forbids bool) {
				t.Helper()
				r := n.applyConfig(version, n.opts.Members, map[string]string{"archive_cleanup_command": "true api", "work_mem": "9MB"})
				if r.ForbidsPrograms != forbids || refusesSetting(r, "archive_cleanup_command") != forbids {
					t.Errorf("%s forbids programs: %t, and refuses %q; want %t", n.member.ID, r.ForbidsPrograms, r.Refused, forbids)
				}
				n.awaitSetting("work_mem", "9MB")
				n.awaitSetting("archive_cleanup_command", map[bool]string{true: "true host", false: "true api"}[forbids])
			}
			for _, n := range nodes {
				check(n, 2, began)
			}
			n := nodes[1]
			n.stopAgent(false)
			n.opts.ForbidPrograms = new(!began)
			n.startAgent()
			check(n, 3, !began)
		})
	}
}
