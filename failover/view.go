package failover

import (
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// View is one node's observations of all members at one moment, by its own monotonic clock. All times in a View are
// durations since the same arbitrary origin.
type View struct {
	Now     time.Duration
	Wall    time.Time     // For the history, schedules and expiry times. No safety property depends on it.
	Since   time.Duration // When this node started to observe.
	Reports map[pgcluster.NodeID]Observation
	// PhaseSince is when this node first saw the operation in its current phase.
	PhaseSince time.Duration
	// Streamed holds, for each node, when the primary last reported streaming to that node.
	Streamed map[pgcluster.NodeID]time.Duration
	// Opened holds the times at which the primaries of recent failovers started to accept clients, oldest first. The cooldown
	// needs only the last thirty.
	Opened []time.Duration
	// Moved is when this node last transferred leadership as MoveLeadership advised, or 0 if it never has.
	Moved time.Duration
	// Voters lists the voters in this node's Raft configuration. Only Decide needs the list, and only in single-node mode.
	Voters []pgcluster.NodeID

	// Site is the observation of the other site. In a standby site, Streamed also holds when the relay last received WAL or had no
	// primary to receive it from.
	Site SiteView
}

// Observation is a node's report and its arrival time.
type Observation struct {
	Report pgcluster.Report
	At     time.Duration
}

// Policy holds the timeouts and thresholds that decisions use.
type Policy struct {
	Silence     time.Duration // A node without a report for this long is unreachable ("silent" in the status).
	Heard       time.Duration // A standby that received from the primary within this time confirms that the primary is alive.
	Hung        time.Duration // PostgreSQL or its disk counts as hung after not responding for this long.
	Refused     time.Duration // PostgreSQL counts as hung after accepting no connection for this long, even if existing sessions work.
	Unwritable  time.Duration // A primary whose disk has refused writes for this long switches over to a standby with free space.
	CutOff      time.Duration // Standbys replace a primary that cannot acknowledge commits after not streaming from it for this long.
	LinkBad     time.Duration // The leader's link counts as bad if only the leader cannot reach the primary for this long.
	Settled     time.Duration // The wait after an operation before leadership leaves the primary's host and stopped nodes rejoin.
	Lease       time.Duration // How long a node may trust its knowledge of the primary.
	Cooldown    time.Duration // The wait between two failovers, which doubles with each consecutive failover.
	CooldownMax time.Duration // The upper limit of the cooldown.
	StandbyLost time.Duration // A standby that has not streamed for this long leaves the sync set.
	RecruitWait time.Duration // How long a failover waits for running standbys before it also uses the old primary or stopped nodes.
	PromoteWait time.Duration // The timeout of a promotion, and of the wait for standbys to connect to the new primary.
	ReadyWait   time.Duration // How long a switchover waits for the candidate to prepare, while clients are still served.
	StopWait    time.Duration // The timeout for stopping the primary or catching up in a switchover.
	RestartWait time.Duration // The timeout for a standby's restart, a restore's close phase, and an upgrade's prepare and checkpoint phases.
	MaxGap      pgcluster.LSN // The maximum WAL lag for joining the sync set, and the maximum replay backlog for a switchover.

	MaxReplayLag time.Duration // The maximum replay lag of a switchover target.

	// An operator's request can set the remaining fields for itself.
	ForceSwitchover bool          // True if a switchover may choose a node that has a full disk or cannot archive WAL.
	MaxReplay       time.Duration // How long a forced failover or promotion replays WAL from the backup repositories. The value 0 skips the replay.
}

// DefaultPolicy returns the policy for hosts in one region.
func DefaultPolicy() Policy {
	return Policy{
		Silence:     1500 * time.Millisecond,
		Heard:       1500 * time.Millisecond, // An idle primary responds to a ping every second.
		Hung:        5 * time.Second,
		Refused:     2 * time.Second,
		Unwritable:  1500 * time.Millisecond,
		CutOff:      3 * time.Second,
		LinkBad:     5 * time.Second,
		Settled:     time.Second,
		Lease:       3 * time.Second,
		Cooldown:    time.Second,
		CooldownMax: 8 * time.Second, // Requests may wait this long plus the duration of the failover.
		StandbyLost: 2 * time.Second,
		RecruitWait: time.Second,
		PromoteWait: 15 * time.Second,
		ReadyWait:   time.Second,
		StopWait:    10 * time.Second,
		RestartWait: time.Minute,
		MaxGap:      16 << 20,

		MaxReplayLag: 5 * time.Second,
		MaxReplay:    2 * time.Minute,
	}
}

// report returns the last report of node id, or false if the node is unreachable.
func (v View) report(id pgcluster.NodeID, p Policy) (pgcluster.Report, bool) {
	o, seen := v.Reports[id]
	if !seen || v.Now-o.At >= p.Silence {
		return pgcluster.Report{}, false
	}
	return o.Report, true
}

// timeSinceReport returns the time since the last report of node id, or since the start of observation if that is later.
func (v View) timeSinceReport(id pgcluster.NodeID) time.Duration {
	o, seen := v.Reports[id]
	if !seen {
		return v.Now - v.Since
	}
	return v.Now - max(o.At, v.Since)
}

// standby returns the report of node id, and whether the node is a reachable standby that responds to queries.
func (v View) standby(id pgcluster.NodeID, p Policy) (pgcluster.Report, bool) {
	r, ok := v.report(id, p)
	return r, ok && r.Running() && r.Role == pgcluster.RoleStandby
}
