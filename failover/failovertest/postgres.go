package failovertest

import (
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// record is one WAL record. Records are compared by pointer, because a timeline and an LSN do not identify a record.
type record struct {
	timeline pgcluster.Timeline
	lsn      pgcluster.LSN // The end of the record.
	commit   uint64        // The ID of a client's commit, or 0 for any other record.
	partial  bool          // True if this is only the first part of a record, which the next entry completes.
	acked    bool          // True once a client has got the acknowledgement or has read the commit.
	epoch    uint64        // The epoch of the primary that wrote the record.
	node     pgcluster.NodeID
}

// postgres is a data directory and, depending on proc, the server that runs on it.
type postgres struct {
	systemID   string // Empty if there is no data directory.
	wal        []*record
	lineage    pgcluster.Lineage  // The timeline history.
	newest     pgcluster.Timeline // The highest timeline in a local history file.
	standby    bool               // True if standby.signal exists.
	clean      bool               // True if the control file records a clean shutdown.
	consistent int                // The WAL length needed to accept queries after a clone or rewind.
	broken     bool               // True if a rewind was interrupted.

	major        int           // The major version, or 0 before the first upgrade.
	rollbackSlot pgcluster.LSN // The LSN at which the rollback's failover slot was created, or 0 without the slot.

	proc             pgcluster.Process
	incarnation      int           // Increases with every start and stop.
	started          time.Duration // When the server was last started.
	buffers          string        // The shared_buffers value in effect.
	requestedBuffers string        // The shared_buffers value in the files at the last start.
	promoting        bool
	minTimeline      pgcluster.Timeline // The lowest timeline that the requested promotion may create.
	dying            bool               // True while backends outlive the dead postmaster.
	stopping         time.Duration      // When a fast shutdown began, or 0.

	names        pgcluster.SyncSet // The sync rule (synchronous_standby_names) in the configuration file.
	loaded       pgcluster.SyncSet // The rule that the postmaster has loaded and new processes inherit.
	shown        string            // The loaded rule, as SHOW synchronous_standby_names prints it.
	syncRequired bool              // True once the checkpointer has told the backends that commits must wait.
	reloads      int               // The number of reloads that the postmaster has signaled.
	open         uint64            // The epoch in which clients are accepted, or 0.
	locked       bool              // True while pools cannot log in, because commits that a crash made visible are not replicated yet.
	upstream     pgcluster.NodeID
	hasPassword  bool   // True if the password for the upstream is configured.
	slot         uint64 // The epoch in the name of the slot to stream through.

	// slots is the epoch in the names of this server's slots, and serving is whether replication connections may log
	// in. Existing slots and their walsenders remain when serving is false.
	slots   uint64
	serving bool

	receiver *link   // The walreceiver's connection, or nil.
	senders  []*link // The walsenders' connections.
	waiting  []waiter
}

// waiter is a commit that waits for its standbys.
type waiter struct {
	lsn      pgcluster.LSN
	released func() // Called when PostgreSQL acknowledges the commit.
}

// alive reports whether the server is starting or running.
func (p *postgres) alive() bool {
	return p.proc == pgcluster.ProcessRunning || p.proc == pgcluster.ProcessStarting
}

func (p *postgres) running() bool { return p.proc == pgcluster.ProcessRunning }

// mayBePrimary reports whether the server is a primary, or has a pending promotion that may still complete.
func (p *postgres) mayBePrimary() bool { return p.alive() && (!p.standby || p.promoting) }

func (p *postgres) end() pgcluster.LSN { return pgcluster.LSN(len(p.wal)) }

// position returns the end of the WAL, on the timeline of the last record.
func (p *postgres) position() pgcluster.Position {
	pos := pgcluster.Position{Timeline: 1, LSN: p.end()}
	if len(p.wal) > 0 {
		pos.Timeline = p.wal[len(p.wal)-1].timeline
	}
	return pos
}

func (p *postgres) has(r *record) bool {
	return r.lsn <= p.end() && p.wal[r.lsn-1] == r
}

// appendRecord writes a record on a primary and wakes the walsenders. commit is the ID of a client's commit, or 0 for any
// other record.
func (n *node) appendRecord(commit uint64) pgcluster.LSN {
	p := &n.pg
	r := &record{timeline: p.lineage.Current(), lsn: p.end() + 1, commit: commit, epoch: n.led, node: n.id}
	p.wal = append(p.wal, r)
	for _, l := range p.senders {
		l.sendWAL()
	}
	return r.lsn
}

// commit writes the record of the commit id, which is 0 for a barrier. It calls released when PostgreSQL would acknowledge the
// commit.
func (n *node) commit(id uint64, released func()) {
	lsn := n.appendRecord(id)
	if !n.pg.syncRequired {
		released()
		return
	}
	n.pg.waiting = append(n.pg.waiting, waiter{lsn: lsn, released: released})
}

// cancelWaits cancels the synchronous wait of some commits. Their clients get an unknown outcome, and all other
// sessions see the rows.
func (n *node) cancelWaits() {
	p := &n.pg
	before := len(p.waiting)
	p.waiting = slices.DeleteFunc(p.waiting, func(w waiter) bool {
		return p.wal[w.lsn-1].commit != 0 && !n.c.chance(4)
	})
	n.c.logf("%s: %d commits are cancelled while they wait", n.id, before-len(p.waiting))
}

// releaseWaiters acknowledges waiting commits as the walsender of l would. It counts all walsenders that have given
// themselves a priority, and takes k from its own copy of the rule.
func (n *node) releaseWaiters(l *link) {
	if !l.isSync() || l.rule.K == 0 {
		return
	}
	flushed := make([]pgcluster.LSN, 0, 8)
	for _, s := range n.pg.senders {
		if s.isSync() {
			flushed = append(flushed, s.flushed)
		}
	}
	if len(flushed) < l.rule.K {
		return
	}
	slices.Sort(flushed)
	upTo := flushed[len(flushed)-l.rule.K]
	waiting := n.pg.waiting
	if !slices.ContainsFunc(waiting, func(w waiter) bool { return w.lsn <= upTo }) {
		return
	}
	n.pg.waiting = nil
	for _, w := range waiting {
		if w.lsn <= upTo {
			w.released()
		} else {
			n.pg.waiting = append(n.pg.waiting, w)
		}
	}
}

// reloadSyncRule writes a sync rule to the configuration file. The postmaster applies the rule first, and then each walsender,
// each after its own delay.
func (n *node) reloadSyncRule(names pgcluster.SyncSet) {
	n.pg.names = names
	n.c.logf("%s writes sync names %q", n.id, names.Names())
	incarnation := n.pg.incarnation
	n.c.after(n.reloadDelay(), func() {
		n.reloadPostmaster(incarnation)
	})
}

// reloadPostmaster models the postmaster's reload. It signals the other processes immediately, and they act after a
// delay. The reload is dropped if the server has restarted since the given incarnation.
func (n *node) reloadPostmaster(incarnation int) {
	switch {
	case n.pg.incarnation != incarnation || !n.pg.alive():
		return
	case n.refusesConnections(): // The postmaster is stopped, so retry later.
		n.c.after(n.c.randomDuration(100*time.Millisecond, 200*time.Millisecond), func() { n.reloadPostmaster(incarnation) })
		return
	}
	n.pg.loadSyncRule()
	n.pg.reloads++
	n.c.checkRules()
	n.c.after(n.reloadDelay(), func() { n.reloadCheckpointer(incarnation) })
	for _, l := range n.pg.senders {
		n.c.after(n.reloadDelay(), func() { l.reload() })
	}
	n.publishReport()
}

// loadSyncRule applies the sync rule from the configuration file.
func (p *postgres) loadSyncRule() { p.loaded, p.shown = p.names, p.names.Names() }

// reloadCheckpointer models the checkpointer's reload. Backends decide whether to wait by the checkpointer's flag and
// not by the rule. If no standby is required any longer, all waiting commits are released.
func (n *node) reloadCheckpointer(incarnation int) {
	p := &n.pg
	if p.incarnation != incarnation || !p.alive() {
		return
	}
	p.syncRequired = p.loaded.K > 0
	n.c.checkRules()
	n.publishReport()
	if p.syncRequired {
		return
	}
	waiting := p.waiting
	p.waiting = nil
	for _, w := range waiting {
		w.released()
	}
}

func (n *node) reloadDelay() time.Duration {
	if n.c.now < n.slowUntil {
		return n.c.randomDuration(0, 4*time.Second)
	}
	return n.c.randomDuration(0, 40*time.Millisecond)
}

// startPostgres starts the server. Once a primary runs, it has finished crash recovery, and all commits that were waiting are
// visible.
func (n *node) startPostgres() {
	p := &n.pg
	p.proc, p.clean, p.promoting, p.stopping, p.open = pgcluster.ProcessStarting, false, false, 0, 0
	p.incarnation++
	p.started = n.c.now
	loadBuffers(n)
	n.heldDown = false
	n.dropPartialRecord()
	p.loadSyncRule()
	p.locked = !p.standby
	p.syncRequired = p.loaded.K > 0
	p.serving = false // Replication stays disabled until the slots belong to the current epoch.
	incarnation := p.incarnation
	n.c.logf("%s starts PostgreSQL at %s, standby %t", n.id, p.position(), p.standby)
	n.c.after(n.c.randomDuration(50*time.Millisecond, 600*time.Millisecond), func() {
		if p.incarnation != incarnation {
			return
		}
		if !p.standby && n.isDiskFull() {
			n.terminate(pgcluster.ProcessCrashed)
			return
		}
		if !p.standby {
			p.proc = pgcluster.ProcessRunning
			n.c.checkRules()
			n.appendRecord(0) // The start has already handled a full disk.
			n.publishReport()
			return
		}
		n.markRunningIfConsistent()
	})
	n.connectLater()
}

func (n *node) markRunningIfConsistent() {
	if n.pg.proc == pgcluster.ProcessStarting && n.pg.standby && len(n.pg.wal) >= n.pg.consistent {
		n.pg.proc = pgcluster.ProcessRunning
		n.publishReport()
	}
}

// terminate stops the server and leaves it in the state proc. Its replication peers notice if the network allows.
func (n *node) terminate(proc pgcluster.Process) {
	p := &n.pg
	if p.alive() {
		n.c.logf("%s: PostgreSQL %s at %s", n.id, proc, p.position())
	}
	p.proc, p.promoting, p.dying, p.stopping, p.open, p.waiting = proc, false, false, 0, 0, nil
	p.incarnation++
	n.heldDown = proc == pgcluster.ProcessCrashed && (n.heldDown || n.done)
	for _, l := range slices.Clone(p.senders) {
		l.loseSender()
	}
	if p.receiver != nil {
		p.receiver.loseReceiver()
	}
	n.publishReport()
}

// promote turns a standby into a primary, on the timeline after the highest that it knows.
func (n *node) promote() {
	p := &n.pg
	p.promoting = true
	incarnation := p.incarnation
	d := n.c.randomDuration(20*time.Millisecond, 300*time.Millisecond)
	if n.hang {
		n.hang = false
		d = n.c.randomDuration(10*time.Second, 30*time.Second)
		n.c.logf("%s: promotion hangs", n.id)
	}
	n.c.after(d, func() {
		if p.incarnation != incarnation || !p.standby || !p.promoting {
			return
		}
		if n.isDiskFull() {
			n.terminate(pgcluster.ProcessCrashed)
			return
		}
		if n.isWALStalled() {
			n.promote()
			return
		}
		if p.receiver != nil {
			p.receiver.loseReceiver()
		}
		n.dropPartialRecord()
		p.hasPassword, p.upstream, p.promoting, p.standby = false, "", false, false
		p.newest = max(p.newest+1, p.position().Timeline+1, p.minTimeline)
		p.lineage = append(slices.Clone(p.lineage), pgcluster.Switch{Parent: p.position().Timeline, At: p.end(), Child: p.newest})
		n.c.logf("%s is promoted to timeline %d at %s", n.id, p.newest, p.end())
		for _, l := range p.senders {
			n.c.checkPrefix(l)
		}
		n.appendRecord(0)
		n.publishReport()
	})
}
