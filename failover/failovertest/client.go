package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// session is a pool's connection to a PostgreSQL server. It lasts as long as the server runs, and survives a promotion.
type session struct {
	incarnation int                // The server's count of starts and stops when the session was opened.
	timeline    pgcluster.Timeline // The server's timeline as a primary, or 0 before the first check.
	closed      bool               // True once the pool has switched to another primary.
}

// onCurrentTimeline reports whether the session's server p is on the timeline of state st. The session remembers the timeline
// on which it first sees p as a primary. This models the check that the real pool makes before it uses a session.
func (s *session) onCurrentTimeline(st failover.State, p *postgres) bool {
	if s.timeline == 0 && !p.standby {
		s.timeline = p.lineage.Current()
	}
	return s.timeline == st.Lineage.Current()
}

// runClient runs one client transaction. The client picks a random node, and reads and writes through that node's pool
// on the primary that the node's possibly stale state names. PostgreSQL itself does not refuse, because pooled sessions
// can write as soon as the server is a primary.
func (c *cluster) runClient() {
	from := c.randomNode()
	st := from.replica
	writer, open := st.Writer()
	if !from.alive() || !from.isAwake() || !open {
		return
	}
	n := c.nodeOf(writer)
	if n != from && !c.canConnect(from, n) {
		return
	}
	s := from.sessionTo(n)
	if s == nil {
		return
	}
	p := &n.pg
	if !s.onCurrentTimeline(st, p) {
		return
	}
	if p.standby || p.stopping > 0 || n.isWALStalled() || n.lowOnDisk() {
		return
	}
	if c.replacing == nil && c.chance(2) { // The models of the WAL archive and of logical decoding have no partial records.
		n.beginLongRecord()
	}
	c.commits++
	epoch, incarnation, lsn, seen := n.led, p.incarnation, p.end()+1, p.visibleUnacked()
	n.commit(c.commits, func() {
		if p.incarnation != incarnation || s.closed {
			return
		}
		for _, r := range seen {
			if !r.acked {
				c.result.Shown++
				n.c.recordAck(n, epoch, r)
			}
		}
		n.c.recordAck(n, epoch, p.wal[lsn-1])
	})
}

// visibleUnacked returns the recent commits that queries can see although no client got an acknowledgement. Their wait
// ended because the server crashed or the wait was cancelled. Such a commit counts as acknowledged once a reader has
// seen it and a later commit of that reader is acknowledged.
func (p *postgres) visibleUnacked() []*record {
	var rows []*record
	for _, r := range p.wal[max(0, len(p.wal)-30):] {
		if r.commit != 0 && !r.acked && !slices.ContainsFunc(p.waiting, func(w waiter) bool { return w.lsn == r.lsn }) {
			rows = append(rows, r)
		}
	}
	return rows
}

// sessionTo returns the open session of n's pool to node to. It opens a session if necessary, and returns nil if it cannot
// connect.
func (n *node) sessionTo(to *node) *session {
	i := to.i
	if to.c != n.c {
		i += len(n.c.nodes)
	}
	s := n.sessions[i]
	if s != nil && s.incarnation == to.pg.incarnation {
		return s
	}
	n.sessions[i] = nil
	p := &to.pg
	reachable := n == to || n.c.canConnect(n, to)
	acceptsLogins := !to.refusesConnections() && p.running() && p.stopping == 0 && !p.locked
	if !reachable || !acceptsLogins {
		return nil
	}
	s = &session{incarnation: p.incarnation}
	n.sessions[i] = s
	return s
}

// maintainPool keeps a session open to every node, including standbys, and occasionally reconnects.
func (n *node) maintainPool() {
	for _, to := range n.c.nodes {
		if !n.alive() || !n.isAwake() {
			continue
		}
		if n.c.chance(20) {
			n.sessions[to.i] = nil
		}
		n.sessionTo(to)
	}
}

// retargetPool closes the pool's session to the old primary when the primary or its epoch changes.
func (n *node) retargetPool(old, current failover.Primary) {
	if oldPrimary := n.c.nodeOf(old.Node); oldPrimary != nil && (old.Node != current.Node || old.Epoch != current.Epoch) {
		if s := n.sessions[oldPrimary.i]; s != nil {
			s.closed = true
			n.sessions[oldPrimary.i] = nil
		}
	}
}

// closePool closes all sessions of n's pool. Waiting clients never get a response.
func (n *node) closePool() {
	for i, s := range n.sessions {
		if s != nil {
			s.closed = true
		}
		n.sessions[i] = nil
	}
}

// extraDelay returns the extra network delay for WAL that is sent to n and for n's replies.
func (n *node) extraDelay() time.Duration {
	if n.c.now >= n.lagUntil {
		return 0
	}
	return n.c.randomDuration(0, n.maxLag)
}
