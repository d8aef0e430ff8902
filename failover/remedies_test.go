package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
)

func TestExamine_remedyFitsTheCause(t *testing.T) {
	t.Parallel()
	noLeader := threeVote()
	noLeader.Leader, noLeader.Confirmed = "", false
	for _, tt := range []struct {
		name         string
		state        failover.State
		view         failover.View
		group        failover.Group
		want, absent string
	}{
		{
			"standbys crash during a pause", until(noon.Add(time.Hour), steady()),
			clock(see(primary(without("n2"), without("n3")), standby("n2", crashed), standby("n3", crashed))), threeVote(),
			"run pgctl resume, because", "restarts PostgreSQL automatically",
		},
		{
			"the primary has no free connection", steady(), see(primary(outOfConnections), standby("n2", cannotConnect), standby("n3")), threeVote(),
			"max_connections", "fix the network",
		},
		{"one node starts after a full stop", failover.State{}, see(primary(crashed)), noLeader, "loads the cluster's state", "watch pgctl status"},
	} {
		var remedies []string
		for _, f := range failover.Examine(tt.state, tt.view, policy, tt.group) {
			remedies = append(remedies, f.Do)
		}
		if got := strings.Join(remedies, "\n"); !strings.Contains(got, tt.want) || strings.Contains(got, tt.absent) {
			t.Errorf("%s: want %q and not %q in:\n%s", tt.name, tt.want, tt.absent, got)
		}
	}
}
