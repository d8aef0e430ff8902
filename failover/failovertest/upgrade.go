package failovertest

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// This file models upgrade.go and generation.go of package agent.
//
// Each major upgrade or rollback creates a new generation of the data. That data starts with the WAL records of the old
// generation, followed by one checkpoint. The old records represent the rows, so a commit keeps its identity and its LSN.
// Each step is an order, which is a command from the Raft leader to the node's agent. The source is the standby that runs
// pg_upgrade.

// upgradeFiles is the upgrade state that survives a restart of xpd.
type upgradeFiles struct {
	generation        pgcluster.Generation
	prepared          uint64    // The last operation for which the node ran a step.
	ready             uint64    // The operation for which nextData is complete.
	nextData          *postgres // The data of the next generation.
	linkedIncarnation int       // The incarnation of the old data whose table files nextData links to.
	rollback          *rollbackServer
}

// attempt is the agent's progress on the current order.
type attempt struct {
	begun   bool
	hangs   bool    // True if the step hangs until another order interrupts it.
	failure string  // The error with which the step failed, or "".
	mark    *record // The last record that the old version must apply before a rollback.
}

func (p *postgres) version() string { return strconv.Itoa(max(p.major, firstMajor)) }

// cloneWithCheckpoint returns a cleanly stopped primary with p's rows and a checkpoint, which the node by writes on the last
// timeline of lineage.
func (p *postgres) cloneWithCheckpoint(by *node, lineage pgcluster.Lineage) *postgres {
	checkpoint := &record{timeline: lineage.Current(), lsn: p.end() + 1, epoch: by.order.Stamp.Epoch, node: by.id}
	return &postgres{
		systemID: p.systemID, major: p.major, wal: slices.Clip(append(slices.Clip(p.wal), checkpoint)),
		lineage: lineage, newest: max(p.newest, lineage.Current()), clean: true, proc: pgcluster.ProcessStopped,
	}
}

// cloneAsStandby returns a stopped standby with the same data as the stopped primary p.
func (p *postgres) cloneAsStandby() *postgres {
	standby := *p
	standby.standby, standby.clean, standby.consistent = true, false, len(p.wal)
	return &standby
}

// takeUpgradeStep works on an order of the kind OrderUpgrade. A step that failed is not tried again.
func (n *node) takeUpgradeStep() {
	o := n.order.Upgrade
	if !n.attempt.begun {
		n.attempt.begun, n.files.prepared = true, o.ID
		n.injectStepFault()
	}
	if n.done || n.attempt.hangs || n.attempt.failure != "" || n.isWALStalled() {
		return
	}
	switch o.Step {
	case pgcluster.StepPrepare:
		n.prepareUpgrade(o)
	case pgcluster.StepConvert:
		n.convertData(o)
	case pgcluster.StepLink:
		n.linkData(o)
	case pgcluster.StepSeal:
		n.sealPrimary()
	case pgcluster.StepDrain:
		n.drainChanges(o)
	case pgcluster.StepHalt:
		n.haltRollbackCopy(o)
	}
}

// injectStepFault lets a step fail or hang for a reason that the model has no other fault for.
func (n *node) injectStepFault() {
	switch {
	case n.c.faultsEnded:
	case n.isDiskFull() || n.lowOnDisk():
		n.failOrder("no space left on device")
	case n.c.chance(60):
		n.failOrder("injected failure")
	case n.c.chance(60) && (n.order.Upgrade.Step != pgcluster.StepPrepare || n.c.chance(4)):
		n.attempt.hangs = true
		n.c.logf("%s: step %s hangs", n.id, n.order.Upgrade.Step)
	}
}

// failOrder makes the current order fail with the given reason, and reports the failure.
func (n *node) failOrder(reason string) {
	if n.attempt.failure != reason {
		n.attempt.failure = reason
		n.c.logf("%s: %s %s fails: %s", n.id, n.order.Kind, n.order.Upgrade.Step, reason)
		n.publishReport()
	}
}

// prepareUpgrade carries out StepPrepare, in which only the source has work to do.
func (n *node) prepareUpgrade(o pgcluster.UpgradeOrder) {
	if o.Source != n.id {
		n.finishOrder()
		return
	}
	n.files.nextData = nil
	n.startTask(50*time.Millisecond, 500*time.Millisecond, func() {
		if !n.pg.running() || n.refusesConnections() {
			n.failOrder("PostgreSQL does not respond")
			return
		}
		n.canConvert = true
		n.finishOrder()
	})
}

// convertData stops a standby at the primary's last checkpoint. The source then runs pg_upgrade.
func (n *node) convertData(o pgcluster.UpgradeOrder) {
	p := &n.pg
	switch {
	case p.running() && p.end() >= o.End.LSN:
		n.stopServer()
	case p.running() && p.receiver != nil: // the last WAL may still arrive
	case p.alive() || !p.stoppedAt(o.End):
		n.failOrder("the standby did not stop at the end of the primary's WAL")
	case o.Source != n.id:
		n.finishOrder()
	case !n.canConvert:
		n.failOrder("xpd was restarted")
	default:
		n.canConvert = false
		n.startTask(100*time.Millisecond, 1200*time.Millisecond, func() {
			newData := p.cloneWithCheckpoint(n, nil)
			newData.systemID, newData.major, newData.newest = fmt.Sprint("system-", o.ID), o.Major, 1
			n.offerData(o, newData)
		})
	}
}

func (p *postgres) stoppedAt(end pgcluster.Position) bool {
	return p.proc == pgcluster.ProcessStopped && p.position() == end
}

// stopServer stops PostgreSQL in any role, without a pledge.
func (n *node) stopServer() {
	if n.isWALStalled() {
		return
	}
	n.pg.hasPassword = false
	n.startTask(10*time.Millisecond, 200*time.Millisecond, func() {
		if n.pg.alive() && !n.pg.dying {
			n.terminate(pgcluster.ProcessStopped)
		}
	})
}

// offerData stores newData as the data of the next generation, and reports it to the controller.
func (n *node) offerData(o pgcluster.UpgradeOrder, newData *postgres) {
	n.upgrade.Made = &pgcluster.MadeData{ID: o.ID, SystemID: newData.systemID, End: newData.position(), Lineage: newData.lineage}
	n.storeData(o, newData)
}

// storeData stores newData as the data of the next generation, and finishes the order.
func (n *node) storeData(o pgcluster.UpgradeOrder, newData *postgres) {
	n.files.ready, n.files.nextData, n.files.linkedIncarnation = o.ID, newData, n.pg.incarnation
	n.c.logf("%s has the data of operation %d, up to %s", n.id, o.ID, newData.position())
	n.finishOrder()
}

// linkData fetches the new catalogs from the source's xpd and links the node's own tables to them.
func (n *node) linkData(o pgcluster.UpgradeOrder) {
	if !n.pg.stoppedAt(o.End) {
		n.failOrder("the standby did not stop at the end of the primary's WAL")
		return
	}
	if n.files.ready == o.ID {
		n.finishOrder()
		return
	}
	n.files.nextData = nil
	source := n.c.nodeOf(o.Source)
	n.startTask(20*time.Millisecond, 500*time.Millisecond, func() {
		files := &source.files
		if !n.reachesXpd(source) || files.ready != o.ID || files.ready <= files.generation.ID || files.nextData == nil {
			n.failOrder("the source did not send its catalogs")
			return
		}
		n.storeData(o, files.nextData.cloneAsStandby())
	})
}

func (n *node) reachesXpd(other *node) bool {
	return other.alive() && other.isAwake() && n.c.canConnect(n, other)
}

// sealPrimary stops all further commits. It gives the primary a sync rule (synchronous_standby_names) that no commit can satisfy,
// locks clients out, and ends their sessions.
func (n *node) sealPrimary() {
	p := &n.pg
	unmet := pgcluster.SyncSet{Members: p.names.Members, K: len(p.names.Members) + 1}
	switch {
	case !p.running() || p.names.K == 0:
		n.failOrder("PostgreSQL is down, or commits wait for no standby")
	case !p.names.Equal(unmet):
		p.open = 0
		n.reloadSyncRule(unmet)
	case p.loaded.Equal(unmet):
		p.locked, p.waiting = true, nil
		for _, client := range n.c.nodes {
			if s := client.sessions[n.i]; s != nil {
				s.closed, client.sessions[n.i] = true, nil
			}
		}
		n.finishOrder()
	}
}

// acceptsSystem reports whether an order is for the node's data, or for the generation that replaces the data.
func (n *node) acceptsSystem(o pgcluster.Order) bool {
	own, g := n.pg.systemID, o.Generation
	return o.SystemID == "" || own == "" || own == o.SystemID || (own == g.Replaces && g.ID > n.files.generation.ID)
}

// changeGeneration moves the node to the generation of its order, and reports whether the order
// must wait for that. The swap of the directories is one step, because the real agent completes an
// interrupted swap before it reports or does anything else.
func (n *node) changeGeneration() bool {
	g := n.order.Generation
	if g.ID <= n.files.generation.ID || n.order.Kind == pgcluster.OrderRest {
		return false
	}
	g.Made = g.Made && n.files.ready == g.ID
	switch {
	case !g.Made && n.pg.systemID == n.order.SystemID:
		n.files.generation = g
		n.c.reachMilestone("a node missed an upgrade and its undo")
		return false
	case n.pg.alive():
		n.stopServer()
	default:
		n.startTask(5*time.Millisecond, 150*time.Millisecond, func() { n.swapData(g) })
	}
	return true
}

// swapData replaces the node's data directory with generation g. g.Made is true if the node has prepared that data
// itself. Otherwise the node is left without data, and must clone. The node g.Keeper keeps its old data for a rollback.
func (n *node) swapData(g pgcluster.Generation) {
	old, files := n.pg, &n.files
	n.c.logf("%s changes to generation %d, with its own data %t", n.id, g.ID, g.Made)
	if g.Made && (files.nextData == nil || (!g.Undoes && files.linkedIncarnation != old.incarnation)) {
		n.c.fail("I9: %s installs data of generation %d that was deleted, or whose linked files were modified", n.id, g.ID)
		return
	}
	n.loseData()
	files.generation, n.recruited, n.upgrade.WayBack = g, 0, nil
	switch {
	case g.Keeper == n.id && old.systemID != "":
		old.wal = slices.Clip(old.wal)
		files.rollback = &rollbackServer{data: old}
	case g.Made && g.Undoes:
		files.rollback = nil
	case files.rollback != nil:
		files.rollback.running = false
	}
	if g.Made {
		n.installData(files.nextData)
		files.nextData = nil
		if n.pg.standby {
			n.followed = g.Epoch
		} else {
			n.led = g.Epoch
		}
	}
	n.publishReport()
}

func (n *node) installData(data *postgres) {
	incarnation := n.pg.incarnation + 1
	n.pg = *data
	n.pg.incarnation = incarnation
}
