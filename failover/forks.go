package failover

import (
	"slices"

	"github.com/xpd-platform/xpd/pgcluster"
)

// maxForks limits State.Forks. A node that returns after more forks recovers no writes.
const maxForks = 32

// recordFork records the snapshot of the chosen node if the running operation may lose acknowledged commits. The nodes that have these
// commits need the snapshot to find their rows.
func (d *draft) recordFork(chosen pgcluster.Report) {
	mayLoseCommits := d.s.Op.dataLoss() != nil || d.s.isForcingTakeover()
	if mayLoseCommits && chosen.Role == pgcluster.RoleStandby && chosen.Snapshot.Next != 0 {
		d.addForks(pgcluster.Fork{Timeline: chosen.Position.Timeline, Replayed: chosen.Replayed, Snapshot: chosen.Snapshot})
	}
}

// addForks appends the forks that the state lacks.
func (d *draft) addForks(forks ...pgcluster.Fork) {
	for _, f := range forks {
		if !slices.Contains(d.s.Forks, f) {
			d.s.Forks = append(slices.Clip(d.s.Forks), f)
		}
	}
	d.s.Forks = d.s.Forks[max(0, len(d.s.Forks)-maxForks):]
}

// completeForks records that the cluster's current timeline has ended the running operation.
func (d *draft) completeForks() {
	forks := d.s.Forks
	d.s.Forks = nil
	for _, f := range forks {
		if f.Opened == 0 {
			f.Opened = d.s.Lineage.Current()
		}
		if f.Opened > f.Timeline { // Otherwise the old primary has reopened.
			d.addForks(f)
		}
	}
}

// listOpenedForks returns the forks after which a primary has accepted clients.
func (s State) listOpenedForks() (opened []pgcluster.Fork) {
	for _, f := range s.Forks {
		if f.Opened != 0 {
			opened = append(opened, f)
		}
	}
	return opened
}

// listForksFor returns the forks for a follow order to r's node. An earlier release would reject an order with forks.
func (s State) listForksFor(r pgcluster.Report) []pgcluster.Fork {
	if !r.RecoversWrites {
		return nil
	}
	return s.Forks
}
