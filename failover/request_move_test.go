package failover_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestMoveMember(t *testing.T) {
	t.Parallel()
	s := steadyState()
	s.Members = slices.Clone(s.Members)
	s.Members[1].Zone, s.Folders, s.Paused = "b", map[pgcluster.NodeID]string{"n2": "f2"}, &failover.Pause{}
	to := pgcluster.Member{ID: "n2", Host: "10.1.0.2", HTTPPort: 1, RaftPort: 2, PGPort: 3}
	for want, who := range map[string]pgcluster.Identity{
		"n3 responds at":             {Node: "n3", Folder: "f2"},
		"another PostgreSQL cluster": {Node: "n2", Folder: "f2", SystemID: "other"},
		"with node directory f2":     {Node: "n2", Folder: "older"},
	} {
		if _, err := failover.MoveMember(s, newView(), to, who); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("MoveMember() to %+v = %v, want a refusal with %q", who, err, want)
		}
	}
	who := pgcluster.Identity{Node: "n2", Folder: "f2", SystemID: s.SystemID}
	next, err := failover.MoveMember(s, newView(), to, who)
	if m, _ := next.Member("n2"); err != nil || m.String() != "n2=10.1.0.2:1:2:3/zone=b" || next.Settings.Version <= s.Settings.Version {
		t.Fatalf("MoveMember() = %v in version %d, %v; want the new addresses and the old tags in a new version", m, next.Settings.Version, err)
	}
	if again, _ := failover.MoveMember(next, newView(), to, who); len(again.History) != 1 || again.History[0].Kind != "moved" {
		t.Errorf("history after a repeated request: %+v", again.History)
	}
}

// Raft rejects two servers with the same address, so no intermediate step may create a duplicate.
func TestNextGroupChange_hostsSwapAddresses(t *testing.T) {
	t.Parallel()
	servers := []failover.Server{{ID: "n1", Addr: "a:1", Voter: true}, {ID: "n2", Addr: "b:1", Voter: true}, {ID: "n3", Addr: "c:1"}}
	members := []pgcluster.Member{{ID: "n1", Host: "b", RaftPort: 1}, {ID: "n2", Host: "c", RaftPort: 1}, {ID: "n3", Host: "a", RaftPort: 1}}
	no := func(pgcluster.NodeID) bool { return false }
	for range 10 {
		c, found := failover.NextGroupChange(servers, members, "n1", no, no, no)
		if !found {
			break
		}
		if c.Step != failover.GroupMove || slices.ContainsFunc(servers, func(s failover.Server) bool { return s.Addr == c.Server.Addr }) {
			t.Fatalf("step %+v of %+v", c, servers)
		}
		servers[slices.IndexFunc(servers, func(s failover.Server) bool { return s.ID == c.Server.ID })] = c.Server
	}
	if want := []failover.Server{{ID: "n1", Addr: "b:1", Voter: true}, {ID: "n2", Addr: "c:1", Voter: true}, {ID: "n3", Addr: "a:1"}}; !slices.Equal(servers, want) {
		t.Errorf("the group ends as %+v, want %+v", servers, want)
	}
}
