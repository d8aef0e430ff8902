package failover_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// newSingleNodeCluster returns a cluster in single-node mode. n1 is the primary, all nodes report, and the standbys stream
// unless their name is "cloning".
func newSingleNodeCluster(t *testing.T, members string) (failover.State, failover.View) {
	t.Helper()
	parsed, err := pgcluster.ParseMembers(members)
	if err != nil {
		t.Fatal(err)
	}
	s := failover.State{Members: parsed, SingleNode: true, SystemID: "1", Primary: failover.Primary{Node: "n1", Epoch: 1, Access: failover.AccessOpen}}
	v := failover.View{Reports: map[pgcluster.NodeID]failover.Observation{}}
	primary := pgcluster.Report{Node: "n1", SystemID: "1", Role: pgcluster.RolePrimary, Process: pgcluster.ProcessRunning, Led: 1, Open: 1}
	for _, m := range parsed {
		r := pgcluster.Report{Node: m.ID, Role: pgcluster.RoleNone}
		if m.Data() && m.ID != "n1" && m.ID != "cloning" {
			r.SystemID, r.Role, r.Process, r.Followed = "1", pgcluster.RoleStandby, pgcluster.ProcessRunning, 1
			r.Receiver = pgcluster.Receiver{Streaming: true, Upstream: "n1"}
			primary.Senders = append(primary.Senders, pgcluster.Sender{Node: m.ID, Streaming: true})
		}
		v.Reports[m.ID] = failover.Observation{Report: r}
	}
	v.Reports["n1"] = failover.Observation{Report: primary}
	return s, v
}

func TestSingleNode_endsWithThreeReadyNodes(t *testing.T) {
	t.Parallel()
	for members, ends := range map[string]bool{
		"n1=a": false, "n1=a,n2=b": false, "n1=a,n2=b,cloning=c": false, "n1=a,n2=b,n3=c/nosync": false, "n1=a,w1=b/witness,w2=c/witness": false,
		"n1=a,n2=b,n3=c": true, "n1=a,n2=b,w1=c/witness": true,
	} {
		s, v := newSingleNodeCluster(t, members)
		if s, _ = failover.Decide(s, v, failover.DefaultPolicy()); s.SingleNode == ends || (s.K() > 0) != ends {
			t.Errorf("%s: single-node mode is %t, and the desired k is %d", members, s.SingleNode, s.K())
		}
	}
}

func TestSingleNode_needsAnExplicitRequest(t *testing.T) {
	t.Parallel()
	p := failover.DefaultPolicy()
	s, v := newSingleNodeCluster(t, "n1=a,n2=b")
	s.SingleNode = false
	if _, err := failover.RemoveMember(s, v, p, "n2"); err == nil || !strings.Contains(err.Error(), "--single-node") {
		t.Errorf("RemoveMember() of the last standby = %v, want a refusal that names the flag", err)
	}
	if next, err := failover.ShrinkToSingleNode(s, v, p, "n1"); err == nil || next.SingleNode {
		t.Errorf("ShrinkToSingleNode() without the primary = %t, %v", next.SingleNode, err)
	}
	if next, err := failover.ShrinkToSingleNode(s, v, p, "n2"); err != nil || !next.SingleNode {
		t.Errorf("ShrinkToSingleNode() = %t, %v", next.SingleNode, err)
	}
	s, v = newSingleNodeCluster(t, "n1=a,n2=b,n3=c,n4=d")
	s.SingleNode = false
	if next, err := failover.ShrinkToSingleNode(s, v, p, "n4"); err == nil || next.SingleNode {
		t.Errorf("ShrinkToSingleNode() to three nodes = %t, %v", next.SingleNode, err)
	}
}
