package pgcluster_test

import (
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestFindLostHistory(t *testing.T) {
	t.Parallel()
	type snapshot = pgcluster.Snapshot
	forks := []pgcluster.Fork{
		{Timeline: 2, Opened: 103, Replayed: 5000, Snapshot: snapshot{Oldest: 890, Next: 900}},
		{Timeline: 104, Opened: 105, Replayed: 9000, Snapshot: snapshot{Oldest: 1500, Next: 2000}},
		{Timeline: 104, Opened: 105, Replayed: 8000, Snapshot: snapshot{Oldest: 1600, Next: 1900}},
		{Timeline: 106, Replayed: 9900, Snapshot: snapshot{Oldest: 3000, Next: 3000}},
	}
	for name, c := range map[string]struct {
		from pgcluster.Position
		want snapshot
	}{
		"an earlier ordinary failover":            {from: pgcluster.Position{Timeline: 1, LSN: 4000}},
		"a later ordinary failover":               {from: pgcluster.Position{Timeline: 103, LSN: 6000}},
		"the promotion":                           {pgcluster.Position{Timeline: 2, LSN: 5100}, snapshot{Oldest: 890, Next: 900}},
		"the lost site had failed over before":    {pgcluster.Position{Timeline: 2, LSN: 5000 - 24*20}, snapshot{Oldest: 879, Next: 879}},
		"the first candidate failed":              {pgcluster.Position{Timeline: 104, LSN: 9000}, snapshot{Oldest: 1500, Next: 1900}},
		"the promotion has not been finished yet": {pgcluster.Position{Timeline: 106, LSN: 9900}, snapshot{Oldest: 3000, Next: 3000}},
	} {
		if got, found := pgcluster.FindLostHistory(forks, c.from); got.Snapshot != c.want || found != (c.want != snapshot{}) {
			t.Errorf("%s: FindLostHistory() = %+v, %t; want %+v", name, got, found, c.want)
		}
	}
}
