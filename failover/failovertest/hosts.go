package failovertest

import (
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// grayFailures holds the end times of the faults that leave a host neither healthy nor dead.
type grayFailures struct {
	suspended  time.Duration // Nothing on the host runs.
	stopped    time.Duration // PostgreSQL neither responds nor sends.
	refusing   time.Duration // The postmaster is stopped, but existing sessions continue.
	walStalled time.Duration // WAL writes hang.
	diskFull   time.Duration // The disk is full, so PostgreSQL panics when it writes WAL.

	lowOnDisk time.Duration // The disk has space for WAL but not for data, so client writes fail.
	refused   bool          // True if a client write has failed during the current lowOnDisk fault.

	since time.Duration // The start of the latest fault.
}

// clock returns n's monotonic time, which drifts from the other nodes' clocks.
func (n *node) clock() time.Duration { return n.c.now + time.Duration(float64(n.c.now)*n.drift) }

func (n *node) suspended() bool { return n.c.now < n.gray.suspended }

// isFrozen reports whether PostgreSQL makes no progress at all.
func (n *node) isFrozen() bool { return n.suspended() || n.c.now < n.gray.stopped }

// refusesConnections reports whether PostgreSQL accepts no new connections.
func (n *node) refusesConnections() bool { return n.isFrozen() || n.c.now < n.gray.refusing }

// isWALStalled reports whether WAL cannot be flushed.
func (n *node) isWALStalled() bool { return n.isFrozen() || n.c.now < n.gray.walStalled }

// isDiskFull reports whether the next WAL write crashes PostgreSQL.
func (n *node) isDiskFull() bool { return n.c.now < n.gray.diskFull }

// lowOnDisk reports whether client writes fail for lack of disk space.
func (n *node) lowOnDisk() bool { return n.c.now < n.gray.lowOnDisk }

// isAwake reports whether the host is up and not suspended. Every loop of xpd checks this first.
func (n *node) isAwake() bool { return n.up && !n.suspended() }

func (n *node) injectGrayFailure() {
	d := n.c.randomDuration(500*time.Millisecond, 12*time.Second)
	n.gray.since = n.c.now
	description := "host is suspended"
	switch n.c.rng.IntN(6) {
	case 0:
		n.gray.suspended = n.c.now + d
		n.c.after(d, n.resume)
	case 1:
		description = "PostgreSQL is stopped by a signal"
		n.gray.stopped = n.c.now + d
	case 2:
		description = "the postmaster is stopped by a signal"
		n.gray.refusing = n.c.now + d
	case 3:
		description = "WAL writes hang"
		n.gray.walStalled = n.c.now + d
	case 4:
		description = "the disk is full"
		n.gray.diskFull = n.c.now + d
		if !n.pg.standby {
			n.killPostgres()
		}
	case 5:
		description = "the disk has no space for data"
		n.gray.lowOnDisk = n.c.now + d
	}
	n.c.logf("%s: %s for %s", n.id, description, d.Round(time.Millisecond))
}

// resume models how xpd, which tracks the other nodes' reports, detects a clock jump after a suspension. The missed time does not
// count as time in which the other nodes were unreachable.
func (n *node) resume() {
	if n.alive() && !n.suspended() {
		n.view.Since = n.clock()
		n.forgetReports()
	}
}

// clearGrayFailures ends all gray failures of n.
func (n *node) clearGrayFailures() {
	if n.suspended() {
		n.gray.suspended = n.c.now
		n.resume()
	}
	n.gray = grayFailures{}
}

// reportHealth adds the agent's observations of PostgreSQL's health to r.
func (n *node) reportHealth(r *pgcluster.Report) {
	switch {
	case n.pg.dying:
		r.Process, r.Ending = pgcluster.ProcessCrashed, true
	case n.pg.stopping > 0 && n.recruited != 0:
		r.Process, r.Ending = pgcluster.ProcessStopped, true
	}
	ago := n.c.now - n.gray.since
	n.gray.refused = n.lowOnDisk() && (n.gray.refused || n.pg.open != 0)
	if n.gray.refused {
		r.WriteRefused = &pgcluster.Refusal{For: ago, Error: "no space left on device", Disk: true}
	}
	if n.lowOnDisk() {
		r.Disks = []pgcluster.Disk{{Use: "data", Total: 1 << 30}}
	}
	if !n.pg.running() {
		return
	}
	if n.isFrozen() {
		r.AnsweredAgo = ago
	}
	if n.refusesConnections() {
		r.ConnectStalled = ago
	}
	if n.isWALStalled() {
		r.WriteStalled = ago
	}
}

// asMember returns the member entry for n.
func (n *node) asMember() pgcluster.Member {
	return pgcluster.Member{ID: n.id, Host: string(n.id), HTTPPort: 1, RaftPort: 2, PGPort: 3}
}

// addHost adds a host that is neither a member nor a Raft voter.
func (c *cluster) addHost() *node {
	n := c.newNode(len(c.nodes))
	c.nodes = append(c.nodes, n)
	for i := range c.cut {
		c.cut[i] = append(c.cut[i], 0)
		c.nodes[i].sessions = append(c.nodes[i].sessions, nil)
		c.nodes[i].received = append(c.nodes[i].received, receivedReport{})
	}
	c.cut = append(c.cut, make([]int, len(c.nodes)))
	n.sessions, n.received = make([]*session, len(c.nodes)), make([]receivedReport, len(c.nodes))
	return n
}
