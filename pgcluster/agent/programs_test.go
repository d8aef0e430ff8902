package agent_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// A host that joins does as the cluster began, until its own configuration says otherwise.
func TestAgent_forbidsProgramsOfTheCluster(t *testing.T) {
	t.Parallel()
	for name, began := range map[string]bool{"a new cluster": true, "an older one": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := newNodesWith(t, 2, func(o *agent.Options) {
				o.BeginForbidding = (o.Node == "n1") == began
				o.Settings["archive_cleanup_command"] = "true host"
			})
			initialize(nodes, false)
			check := func(n *node, version uint64, forbids bool) {
				t.Helper()
				r := n.configured(version, n.o.Members, map[string]string{"archive_cleanup_command": "true api", "work_mem": "9MB"})
				if r.ForbidsPrograms != forbids || refusal(r, "archive_cleanup_command") != forbids {
					t.Errorf("%s forbids programs: %t, and refuses %q; want %t", n.m.ID, r.ForbidsPrograms, r.Refused, forbids)
				}
				n.awaitShow("work_mem", "9MB")
				n.awaitShow("archive_cleanup_command", map[bool]string{true: "true host", false: "true api"}[forbids])
			}
			for _, n := range nodes {
				check(n, 2, began)
			}
			n := nodes[1]
			n.end(false)
			n.o.ForbidPrograms = new(!began)
			n.start()
			check(n, 3, !began)
		})
	}
}
