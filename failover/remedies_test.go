package failover_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
)

func TestExamine_remedyFitsTheCause(t *testing.T) {
	t.Parallel()
	noLeader := threeVoterGroup()
	noLeader.Leader, noLeader.Confirmed = "", false
	for _, tt := range []struct {
		name         string
		state        failover.State
		view         failover.View
		group        failover.Group
		want, absent string
	}{
		{
			"standbys crash during a pause", pausedUntil(noon.Add(time.Hour), steadyState()),
			atNoon(newView(primary(withoutSenders("n2"), withoutSenders("n3")), standby("n2", crashed), standby("n3", crashed))), threeVoterGroup(),
			"run pgctl resume, because", "restarts PostgreSQL automatically",
		},
		{
			"the primary has no free connection", steadyState(), newView(primary(outOfConnections), standby("n2", cannotConnect), standby("n3")), threeVoterGroup(),
			"max_connections", "fix the network",
		},
		{"one node starts after a full stop", failover.State{}, newView(primary(crashed)), noLeader, "loads the cluster's state", "watch pgctl status"},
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
