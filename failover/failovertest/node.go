package failovertest

import (
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// node is a simulated host: PostgreSQL, and an xpd with its Raft member. In xpd, the observer collects the reports of all nodes,
// the leader's controller sends orders (commands), and the agent carries out the orders on the local PostgreSQL.
type node struct {
	c  *cluster
	i  int // The node's index in c.nodes.
	id pgcluster.NodeID
	up bool // True while the host is powered on.

	voter      bool          // True if the node votes in Raft.
	wallOffset time.Duration // The error of the node's wall clock.
	drift      float64       // The relative drift of the node's clock.
	gray       grayFailures
	site       siteLink

	pg           postgres
	slowUntil    time.Duration // Configuration reloads are slow until this time.
	hang         bool          // True if the next promotion hangs.
	lagUntil     time.Duration // WAL arrives late until this time.
	maxLag       time.Duration // The maximum extra delay of WAL.
	raftLagUntil time.Duration // As a follower, the node receives no Raft entries until this time.

	// Durable state of the agent.
	pledged   pgcluster.Stamp // The highest epoch, Raft term and index of any accepted order. The agent rejects older orders.
	led       uint64          // The last epoch in which the node was the primary.
	followed  uint64          // The last epoch whose primary the node was configured to stream from.
	restarted uint64          // The ID of the last restart order that was carried out.
	cloned    uint64          // The ID of the last reclone that was completed or cancelled.
	files     upgradeFiles    // The state of major upgrades.
	copies    []*restoredCopy // The directories that restore jobs have written.

	// Volatile state of the agent, which is lost when xpd dies.
	xpd                  bool          // True while the xpd process exists.
	incarnation          int           // Increases whenever xpd dies, so that callbacks of the dead process are dropped.
	died                 time.Duration // When xpd last died.
	order                pgcluster.Order
	accepted             int                // Counts the accepted orders, so that tasks of older orders are dropped.
	busy                 bool               // True while a task is running.
	done                 bool               // True once the current order is carried out.
	recloned             bool               // True once the current order has discarded the data.
	refused              bool               // True if the agent refused to start a primary twice in one epoch.
	heldDown             bool               // True if PostgreSQL crashed and stays down until the next order.
	recruited            uint64             // The epoch for which the node has detached from the old primary, or 0.
	barrier              uint64             // The epoch whose barrier (the first synchronous commit of a new primary) is acknowledged.
	barrierAt            pgcluster.LSN      // The end of the WAL when the barrier was acknowledged.
	barrierPending       uint64             // The epoch of the running barrier commit.
	seq                  uint64             // The sequence number of the last report.
	reportPool           []pgcluster.Report // Preallocated reports.
	lastResponsiveReport *pgcluster.Report  // The last report from while PostgreSQL responded.

	partial pgcluster.PartialRecord // The partial record at the end of the WAL when the node last pledged.

	attempt    attempt // The progress on the current upgrade or restore order.
	canConvert bool    // True if an upgrade's prepare step ran in this incarnation of xpd.
	upgrade    pgcluster.UpgradeReport
	backups    *pgcluster.BackupReport // Replaced on every change, never modified.

	detached uint64 // The highest epoch for which the node has ever reported a pledge.

	// State of the observer and the controller.
	view     failover.View    // The reports and clock readings on which the controller decides.
	received []receivedReport // The last report of each node, which refreshView copies into view.
	phase    phaseKey
	replica  failover.State // The node's copy of the cluster state, which may be stale.
	index    uint64         // The Raft index of replica.
	leading  uint64         // The term in which this node believes that it leads, or 0.
	saving   bool           // True while the node waits for Raft to commit a state.

	// The pool's sessions, indexed by the number of the target node. The nodes of the other site come last.
	sessions []*session
}

// receivedReport is a report with its arrival time.
type receivedReport struct {
	report *pgcluster.Report
	at     time.Duration
	fresh  bool // True until refreshView has copied the report.
}

// phaseKey identifies one phase of one operation.
type phaseKey struct {
	op, epoch uint64
	phase     failover.Phase
	to        pgcluster.NodeID // Distinguishes the nodes of a rolling restart.
}

// alive reports whether xpd runs.
func (n *node) alive() bool { return n.up && n.xpd }

// killXpd kills xpd and leaves PostgreSQL running.
func (n *node) killXpd() {
	if !n.xpd {
		return
	}
	n.c.logf("%s: xpd dies", n.id)
	n.xpd = false
	n.resetVolatileState()
}

// resetVolatileState discards everything that dies with xpd, including the pool's sessions. An interrupted rewind also loses
// the data directory.
func (n *node) resetVolatileState() {
	if n.busy && n.pg.broken {
		n.loseData()
	}
	n.incarnation++
	n.died = n.c.now
	n.accepted++
	n.closePool()
	n.order, n.busy, n.done, n.recloned, n.refused, n.heldDown = pgcluster.Order{}, false, false, false, false, false
	n.recruited, n.barrier, n.barrierAt, n.barrierPending, n.leading, n.saving = 0, 0, 0, 0, 0, false
	n.partial = pgcluster.PartialRecord{}
	n.attempt, n.canConvert, n.upgrade, n.backups = attempt{}, false, pgcluster.UpgradeReport{}, nil
	if s := n.files.rollback; s != nil {
		s.running = false
	}
}

func (n *node) startXpd() {
	if n.xpd || !n.up {
		return
	}
	n.c.logf("%s: xpd starts", n.id)
	n.xpd = true
	n.loadSnapshot()
	n.view.Since = n.clock()
	n.forgetReports()
	n.view.Streamed = map[pgcluster.NodeID]time.Duration{}
	n.view.Opened = nil
	n.resetSiteLink()
	n.phase = phaseKey{}
}

// killHost kills everything on the host. Flushed data survives.
func (n *node) killHost() {
	if !n.up {
		return
	}
	n.c.logf("%s: host lost", n.id)
	n.xpd = false
	n.up = false
	n.resetVolatileState()
	if n.pg.alive() {
		n.terminate(pgcluster.ProcessCrashed)
	}
}

func (n *node) startHost() {
	if n.up {
		return
	}
	n.c.logf("%s: host returns", n.id)
	n.up = true
	n.startXpd()
}

// killPostgres models kill -9 of the postmaster. The backends and walsenders keep working for a moment, while the agent
// already reports the death.
func (n *node) killPostgres() {
	if !n.pg.alive() || n.pg.dying {
		return
	}
	incarnation := n.pg.incarnation
	n.pg.dying = true
	n.c.logf("%s: the postmaster dies", n.id)
	n.publishReport()
	n.c.after(n.c.randomDuration(0, 100*time.Millisecond), func() {
		if n.pg.incarnation == incarnation {
			n.terminate(pgcluster.ProcessCrashed)
			n.advanceOrder()
		}
	})
}

// loseData leaves the node without a data directory.
func (n *node) loseData() {
	n.c.logf("%s has no data directory", n.id)
	if p := n.c.raft.state.Primary; p.Node == n.id && p.Access == failover.AccessOpen {
		n.c.fail("I7: the data of %s is replaced while it is primary", n.id)
	}
	n.pg = postgres{proc: pgcluster.ProcessStopped, incarnation: n.pg.incarnation + 1}
	n.led, n.followed = 0, 0
}

// writeHeartbeat writes a WAL record on a primary, so that WAL flows even without client writes.
func (n *node) writeHeartbeat() {
	if n.pg.running() && !n.pg.standby && n.pg.stopping == 0 && !n.isWALStalled() {
		n.appendRecord(0)
	}
}

func (n *node) orderStatus() pgcluster.OrderStatus {
	s := pgcluster.OrderStatus{
		Kind: n.order.Kind, Stamp: n.order.Stamp, Upstream: n.order.Upstream,
		Timeline: n.order.Lineage.Current(), Reclone: n.order.Reclone, Clone: n.order.Clone, Done: n.done, Replay: n.order.Replay,
	}
	if n.order.Kind == pgcluster.OrderFollow {
		s.Sync = n.order.Sync.Names()
	}
	return s
}

// buildReport returns the agent's current report.
func (n *node) buildReport() *pgcluster.Report {
	p := &n.pg
	n.seq++
	if len(n.reportPool) == 0 {
		n.reportPool = make([]pgcluster.Report, 32) // Allocate in batches, because single allocations dominate the run time.
	}
	r := &n.reportPool[0]
	n.reportPool = n.reportPool[1:]
	r.Node, r.Seq, r.SystemID, r.Process, r.Role = n.id, n.seq, p.systemID, p.proc, pgcluster.RoleNone
	r.Pledged, r.Led, r.Followed, r.Restarted, r.Cloned = n.pledged, n.led, n.followed, n.restarted, n.cloned
	r.Order, r.Partial = n.orderStatus(), n.partial
	r.HoldsSubscriptions, r.ReplaysArchive = true, n.c.hasArchive()
	n.reportPendingSettings(r)
	reportConfig(n, r)
	n.reportReplacements(r)
	n.reportSite(r)
	if n.refused {
		r.Order.Error = "the node has already been primary in this epoch"
	}
	if p.systemID == "" || p.broken {
		r.SystemID = ""
		return r
	}
	r.Role = pgcluster.RolePrimary
	if p.standby {
		r.Role = pgcluster.RoleStandby
	}
	if p.running() || (!p.alive() && p.clean) {
		r.Position, r.PositionKnown, r.Lineage = p.position(), true, p.lineage
	}
	isDetached := p.receiver == nil && (!p.alive() || p.standby || p.stopping > 0)
	if n.recruited != 0 && isDetached {
		r.Recruited = n.recruited
		n.detached = max(n.detached, n.recruited)
	}
	if p.running() {
		r.SyncNames, r.Open = p.shown, p.open
		if p.loaded.Equal(n.order.Sync) && p.syncRequired == (p.loaded.K > 0) {
			r.Order.SyncSeq = n.order.SyncSeq
		}
		r.Barrier, r.BarrierAt = n.barrier, n.barrierAt
		r.Replayed = p.end()
	}
	n.reportReplication(r)
	n.reportHealth(r)
	return r
}

// reportReplication adds the state of the WAL receiver and the WAL senders to r.
func (n *node) reportReplication(r *pgcluster.Report) {
	p := &n.pg
	r.Receiver.Upstream = p.upstream
	if p.receiver != nil {
		r.Receiver.Streaming, r.Receiver.HeardAgo = true, n.c.now-p.receiver.heard
	}
	for _, l := range p.senders {
		s := pgcluster.Sender{Node: l.down.id, Streaming: l.streaming, Flushed: l.flushed, Replayed: l.flushed}
		if l.crossesSites() {
			r.Site.Sender = new(s)
			continue
		}
		if l.rule.Has(l.down.id) && l.rule.K > 0 {
			s.SyncPriority = 1
		}
		r.Senders = append(r.Senders, s)
	}
}

// publishReport sends a report to every observer, subject to network faults.
func (n *node) publishReport() {
	if !n.alive() || !n.isAwake() {
		return
	}
	r := n.lastReport()
	for _, o := range n.c.nodes {
		d := n.c.randomDuration(time.Millisecond, 15*time.Millisecond)
		if o == n {
			d = time.Millisecond
		} else if n.c.chance(30) {
			d += n.c.randomDuration(0, 400*time.Millisecond)
		}
		n.c.after(d, func() { o.receiveReport(n, r) })
	}
}

// lastReport builds the report to publish. If PostgreSQL is unresponsive, PostgreSQL's part of the report dates from its last
// response.
func (n *node) lastReport() *pgcluster.Report {
	r := n.buildReport()
	// The position of a server that is ending comes from the shutdown checkpoint on disk.
	isUnresponsive := n.isFrozen() && n.pg.running() && !r.Ending
	if isUnresponsive && n.lastResponsiveReport != nil && n.lastResponsiveReport.Process == pgcluster.ProcessRunning {
		last := *n.lastResponsiveReport
		last.Seq, last.Pledged, last.Led, last.Followed, last.Order = r.Seq, r.Pledged, r.Led, r.Followed, r.Order
		last.Order.SyncSeq = n.lastResponsiveReport.Order.SyncSeq
		last.Recruited, last.Backups, last.Upgrade = r.Recruited, r.Backups, r.Upgrade
		n.reportHealth(&last)
		return &last
	}
	n.lastResponsiveReport = r
	return r
}

func (n *node) forgetReports() {
	clear(n.view.Reports)
	clear(n.received)
}

// receiveReport stores a received report, unless a newer report is already known.
func (n *node) receiveReport(from *node, r *pgcluster.Report) {
	if !n.alive() || !n.isAwake() {
		return
	}
	if from != n && (!n.c.canConnect(from, n) || n.c.dropsMessage()) {
		return
	}
	if last := n.received[from.i].report; last != nil && last.Seq > r.Seq {
		return
	}
	n.trackRelayProgress(n.received[from.i].report, r)
	n.received[from.i] = receivedReport{report: r, at: n.clock(), fresh: true}
	if r.Node == n.replica.Primary.Node {
		for _, s := range r.Senders {
			if s.Streaming {
				n.view.Streamed[s.Node] = n.clock()
			}
		}
	}
}
