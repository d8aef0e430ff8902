package failovertest

import (
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The model has one PostgreSQL setting. It requires a restart, and one of its values prevents PostgreSQL from starting.
// A trial is a change of settings that xpd reverts unless an operator confirms it.
const (
	buffersSetting   = "shared_buffers"
	oversizedBuffers = "too much"
)

// configuredBuffers returns the setting's value in the node's configuration files.
func configuredBuffers(n *node) string {
	if n.replica.Trial == nil && n.replica.Settings.Postgres == nil {
		return "" // Fast path: every report calls this function, and the setting is rarely set.
	}
	return n.replica.ConfigOf(n.id).Settings[buffersSetting]
}

// loadBuffers applies the configured value at a start, unless PostgreSQL cannot start with that value.
func loadBuffers(n *node) {
	n.pg.requestedBuffers = configuredBuffers(n)
	if n.pg.requestedBuffers != oversizedBuffers {
		n.pg.buffers = n.pg.requestedBuffers
	}
}

// reportConfig adds the node's configuration version and its refused or pending settings to r.
func reportConfig(n *node, r *pgcluster.Report) {
	r.Tries, r.Config = true, n.replica.Settings.Version
	want := configuredBuffers(n)
	switch {
	case !n.pg.running():
	case want == oversizedBuffers && n.pg.requestedBuffers == oversizedBuffers:
		r.Refused = []string{buffersSetting + "=" + oversizedBuffers + ": out of memory"}
	case want != n.pg.buffers:
		r.Pending = []string{buffersSetting}
	}
}

// requestTrial makes the operator start, confirm or revert a trial.
func requestTrial(c *cluster) {
	switch {
	case c.raft.state.Trial == nil && !c.chance(4):
		w := failover.Wish{
			Set:   map[string]string{buffersSetting: []string{"1GB", "2GB", oversizedBuffers}[c.rng.IntN(3)]},
			Watch: c.randomDuration(0, 2*time.Second), Within: c.randomDuration(time.Second, 8*time.Second),
		}
		c.submitRequest("trial of "+w.Set[buffersSetting], func(s failover.State, v failover.View) (failover.State, error) {
			return failover.Try(s, v, c.policy, w)
		})
	case c.chance(3):
		c.submitRequest("revert of the trial", func(s failover.State, v failover.View) (failover.State, error) {
			return failover.UndoTrial(s, v, c.policy, "operator request")
		})
	default:
		c.submitRequest("confirmation of the trial", func(s failover.State, v failover.View) (failover.State, error) {
			return failover.ConfirmTrial(s, v, c.policy, "operator request")
		})
	}
}

// describeTrialMismatch describes a running trial, or a setting that differs from the last confirmed value. It returns
// "" if there is neither.
func describeTrialMismatch(s failover.State) string {
	if s.Trial != nil {
		return fmt.Sprintf("a trial of settings is still running: %v", s.Trial)
	}
	if s.Site != nil {
		return "" // The value may come from a trial in the other site.
	}
	confirmed := ""
	for _, e := range s.History {
		switch {
		case e.Trial == nil:
		case e.Kind == failover.EventConfirmed:
			confirmed = e.Trial.Set[buffersSetting]
		case e.Kind == failover.EventTakenBack && e.Trial.Undo != 0:
			confirmed = e.Trial.Was[buffersSetting]
		}
	}
	if current := s.Settings.Postgres[buffersSetting]; current != confirmed || current == oversizedBuffers {
		return fmt.Sprintf("%s is %q, but the last confirmed value is %q", buffersSetting, current, confirmed)
	}
	return ""
}
