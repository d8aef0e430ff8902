package failover_test

import (
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// A removed node may be switched off while it still counts as reachable. Demoting n2 would then cost Raft its majority.
func TestNextGroupChange_removesFormerMembersBeforeDemoting(t *testing.T) {
	t.Parallel()
	s := failover.State{SingleNode: true, Members: []pgcluster.Member{{ID: "n1", Host: "a"}, {ID: "n2", Host: "b", Leaving: true}}}
	s.Primary.Node = "n1"
	servers := []failover.Server{
		{ID: "n1", Addr: s.Members[0].RaftAddr(), Voter: true}, {ID: "n2", Addr: s.Members[1].RaftAddr(), Voter: true}, {ID: "n3", Addr: "c:1", Voter: true},
	}
	all, none := func(pgcluster.NodeID) bool { return true }, func(pgcluster.NodeID) bool { return false }
	if c, found := s.NextGroupChange(servers, "n1", all, none, all); found {
		t.Errorf("before n3 has learned of its removal, the change is %+v, want none", c)
	}
	if c, _ := s.NextGroupChange(servers, "n1", all, all, all); c.Step != failover.GroupRemove || c.Server.ID != "n3" {
		t.Errorf("the first change is %+v, want the removal of n3", c)
	}
	if c, _ := s.NextGroupChange(servers[:2], "n1", all, all, all); c.Step != failover.GroupDemote || c.Server.ID != "n2" {
		t.Errorf("the second change is %+v, want the demotion of n2", c)
	}
}
