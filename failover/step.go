package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Decide returns the state that follows s under v, and the orders (commands to the nodes' agents) to send once that state is
// durable. Orders describe a desired state, and Decide repeats them until a report shows that they took effect. Their stamps
// (sequence numbers) contain only the epoch. The sender adds the Raft term and the index of the state.
func Decide(s State, v View, p Policy) (State, []pgcluster.Order) {
	d := newDecision(s.clone(), v, p)
	d.expirePause()
	d.expireAbsences()
	d.recordDivergedWAL()
	recordEndedSessions(&d.draft)
	d.recordDataDirs()
	d.recordLeaderOutage()
	recordLogicalSlots(&d.draft)
	d.raiseSettingsVersion()
	switch {
	case d.reconcileSites():
	case d.s.Op == nil && s.SystemID == "":
		d.beginBootstrap()
	case d.s.Op == nil && d.holdFencedPrimary():
	case d.s.Op == nil && d.s.Paused != nil:
		d.reconcilePaused()
	case d.s.Op == nil:
		d.reconcileOpen()
		upgrader{&d}.reconcile()
	default:
		d.advanceOperation()
	}
	return d.s, d.orders
}

// Step calls [Decide] and then [AdvanceTrial]. It exists for drivers that predate AdvanceTrial, whose trials would
// otherwise never be reverted.
func Step(s State, v View, p Policy) (State, []pgcluster.Order) {
	next, orders := Decide(s, v, p)
	return AdvanceTrial(next, v, p), orders
}

func (d *decision) advanceOperation() {
	if d.s.isConverting() {
		upgrader{d}.step()
		return
	}
	switch d.s.Op.Phase { //nolint:exhaustive // upgrader.step handles the other phases.
	case PhaseInit:
		d.initPrimary()
	case PhaseCheckpoint:
		d.checkpoint()
	case PhaseRepoint:
		d.repoint()
	case PhaseStop:
		d.stopPrimary()
	case PhaseFence:
		d.awaitFence()
	case PhaseRecruit:
		d.recruit()
	case PhasePromote:
		d.promote()
	case PhaseBarrier:
		d.barrier()
	case PhaseRestart:
		d.rollingRestart()
	case PhaseAdopt:
		d.adopt()
	case PhaseClose:
		closeAll(d)
	case PhaseRestore:
		replaceData(d)
	default:
		panic(fmt.Sprintf("failover: invalid phase %q", d.s.Op.Phase))
	}
}

// order appends an order, stamped with the current epoch or with the epoch of the primary that is being started.
func (d *draft) order(o pgcluster.Order) {
	o.Stamp.Epoch = d.epoch()
	o.SystemID, o.Generation = d.s.SystemID, d.s.generationFor(o.Node)
	d.orders = append(d.orders, d.completeSiteOrder(o))
}

// beginOperation makes op the running operation, in phase ph. It gives op a new ID, its start time and the next epoch.
func (d *draft) beginOperation(op Operation, ph Phase) {
	op.ID = d.nextID()
	op.Epoch = d.s.Primary.Epoch + 1
	op.Began = d.v.Wall
	d.s.Op = &op
	d.s.Op.enterPhase(ph, d.v)
}

// nextID allocates an ID that no earlier order has used. After Raft is recovered from a lagging node, other nodes may
// have carried out orders that the state does not know. They would treat a new order with the same ID as done, so the
// reported IDs are skipped too.
func (d *draft) nextID() uint64 {
	for _, o := range d.v.Reports {
		d.s.Ops = max(d.s.Ops, o.Report.Cloned, o.Report.Order.Clone, o.Report.Restarted, o.Report.Upgrade.Last)
		if b := o.Report.Backups; b != nil {
			d.s.Ops = max(d.s.Ops, b.Job, b.Tried)
		}
	}
	d.s.Ops++
	return d.s.Ops
}

// highestConfigVersion returns the highest configuration version in the state or in any report. After Raft is recovered
// from a lagging node, other nodes may have a higher version than the state, and they ignore lower versions.
func (d *snapshot) highestConfigVersion() uint64 {
	version := d.s.Settings.Version
	for _, o := range d.v.Reports {
		version = max(version, o.Report.Config)
	}
	return version
}

// raiseSettingsVersion moves the state's version above any higher version that a node reports, so that the node applies
// the replicated configuration. Such a node may return long after a recovery.
func (d *draft) raiseSettingsVersion() {
	version := d.highestConfigVersion()
	if version == d.s.Settings.Version {
		return
	}
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: "settings",
		Reason: fmt.Sprintf("a node has settings version %d, which the cluster state lost: version %d now has the settings of version %d",
			version, version+1, d.s.Settings.Version),
	})
	d.s.Settings.Version = version + 1
}

// recruit collects pledges (durable promises to reject older epochs) until a candidate is certain to have every
// acknowledged commit and no older epoch can acknowledge another commit.
func (d *decision) recruit() {
	op := d.s.Op
	if op.InPlace && (d.v.timeSinceReport(op.From) >= d.p.Silence || d.v.Now-d.v.PhaseSince >= d.p.PromoteWait) {
		op.InPlace = false // Stop waiting for the old primary alone, and recruit the standbys too.
	}
	if d.replayArchive() {
		d.orderPledges()
		return
	}
	if to, ok := d.chooseOrForce(); ok && (op.Forced != nil || d.v.Now-d.v.PhaseSince >= d.p.promotionBackoff(op.failedPromotions())) {
		d.orders = slices.DeleteFunc(d.orders, func(o pgcluster.Order) bool { return o.Node == to }) // The order that ends a replay must not race the lead order.
		d.promoteTo(to)
		d.promote()
		return
	}
	if d.s.isTakingOver() && d.v.Now-d.v.PhaseSince >= d.p.PromoteWait {
		d.recruitAfterCancelledReclones()
	}
	d.orderPledges()
}

// orderPledges sends a recruit order to each node that has yet to pledge, unless the node already gets an order.
func (d *decision) orderPledges() {
	for _, m := range d.s.dataMembers() {
		if !d.takesPartInRecruiting(m.ID) || slices.ContainsFunc(d.orders, func(o pgcluster.Order) bool { return o.Node == m.ID && o.Kind == pgcluster.OrderRecruit }) {
			continue
		}
		if r, ok := d.v.report(m.ID, d.p); ok && d.needsRecruitOrder(r) {
			d.order(pgcluster.Order{Node: m.ID, Kind: pgcluster.OrderRecruit})
		}
	}
}

// takesPartInRecruiting reports whether the operation asks node id for a pledge. An in-place restart asks only the old
// primary. A node that is out of service is asked only if it is in the sync set, is the old primary, or was named by the
// operator of a forced failover.
func (d *snapshot) takesPartInRecruiting(id pgcluster.NodeID) bool {
	op := d.s.Op
	if op.InPlace {
		return id == op.From
	}
	named := op.Forced != nil && op.Forced.To == id
	return !d.s.isAbsent(id) || d.s.Sync.Durable.Has(id) || id == op.From || named
}

// needsRecruitOrder reports whether the node of report r can pledge to the operation's epoch and has yet to do so.
func (d *snapshot) needsRecruitOrder(r pgcluster.Report) bool {
	epoch := d.s.Op.Epoch
	if r.Role == pgcluster.RoleNone {
		// A node without a data directory cannot pledge, unless the order makes the node install an upgrade's data.
		accepted := r.Order.Kind == pgcluster.OrderRecruit && r.Order.Stamp.Epoch == epoch
		return d.s.mayInstallNewData(r) && !accepted
	}
	return r.Recruited != epoch || (r.Role == pgcluster.RoleStandby && r.Down()) || d.needsDemotion(r)
}

// promoteTo records the chosen candidate and its sync rule, and enters the promote phase. It raises the floor (the lowest
// position to promote) to include every acknowledged commit. The floor may be below the candidate's own position, because the
// remaining WAL is not needed if the candidate fails.
func (d *decision) promoteTo(to pgcluster.NodeID) {
	op := d.s.Op
	op.To, op.Replay = to, nil
	if least, ok := d.safePosition(d.pledgedReports()); ok {
		d.s.Floor = maxPosition(d.s.Floor, least)
	} else if r, ok := d.v.report(to, d.p); ok && r.PositionKnown {
		d.s.Floor = maxPosition(d.s.Floor, endOfCompleteRecords(r))
	}
	op.Base = d.baseOf(to)
	d.recordFork(d.v.Reports[to].Report)
	d.setSync(d.nextSync(to))
	op.Alone = op.Sync.K == 0
	op.enterPhase(PhasePromote, d.v)
	d.v.PhaseSince = d.v.Now // The promotion's timeout does not include the time spent recruiting.
}

// nextSync returns the sync rule, ANY k (sync set), that the new primary starts with: the running members of the recorded sync set,
// without the new primary. If those members are fewer than K, it uses all other data nodes. barrier corrects the set once standbys stream.
func (d *snapshot) nextSync(to pgcluster.NodeID) pgcluster.SyncSet {
	next := pgcluster.SyncSet{K: d.nextK()}
	for _, id := range d.s.Sync.Durable.Members {
		if _, ok := d.v.standby(id, d.p); ok && id != to && d.s.mayJoinSyncSet(id) {
			next = next.With(id)
		}
	}
	if len(next.Members) >= next.K {
		return next
	}
	// Accept whichever nodes connect first. Exclude absent nodes if the others suffice.
	for _, present := range []bool{true, false} {
		next.Members = nil
		for _, m := range d.s.dataMembers() {
			if m.ID != to && (!present || !d.s.isAbsent(m.ID)) {
				next = next.With(m.ID)
			}
		}
		if len(next.Members) >= next.K {
			break
		}
	}
	return next
}

// nextK returns k, the number of standbys that must confirm a commit, for a new epoch. A change of primary never raises
// k. The result also never exceeds a k that this operation ordered earlier, because a walsender may still apply that value.
func (d *snapshot) nextK() int {
	k := d.s.K()
	if len(d.s.Epochs) > 0 {
		k = min(k, max(d.s.Sync.Durable.K, d.s.minK()))
	}
	if op := d.s.Op; op != nil && (op.Alone || op.Sync.Members != nil) {
		k = min(k, max(op.Sync.K, d.s.minK()))
	}
	return k
}

// promote runs the promote phase: it orders the chosen node to become primary, and chooses again if that fails.
func (d *decision) promote() {
	op := d.s.Op
	r, ok := d.v.report(op.To, d.p)
	switch {
	case ok && r.Running() && r.Role == pgcluster.RolePrimary && r.Led == op.Epoch:
		op.enterPhase(PhaseBarrier, d.v)
		d.barrier()
		return
	case d.v.timeSinceReport(op.To) >= d.p.Silence:
		d.retryPromotion(fmt.Sprintf("%s became unreachable during its promotion", op.To))
		return
	case ok && promotionFailed(r, op.Epoch):
		d.retryPromotion(fmt.Sprintf("PostgreSQL on %s was not promoted: %s", op.To, r.Order.Error))
		return
	case ok && r.Role == pgcluster.RoleStandby && d.v.Now-d.v.PhaseSince >= d.p.PromoteWait:
		d.retryPromotion(fmt.Sprintf("%s was not promoted within %s", op.To, d.p.PromoteWait))
		return
	case ok && !r.Running() && d.v.Now-d.v.PhaseSince >= d.p.PromoteWait && d.hasRunningQuorumWithout(op.To):
		d.retryPromotion(fmt.Sprintf("%s did not start within %s", op.To, d.p.PromoteWait))
		return
	}
	d.orderLead(op.To, op.Sync, true, false)
	upgrader{d}.startHolders()
	if !ok || r.Role != pgcluster.RoleStandby || r.Led != op.Epoch {
		return
	}
	// A standby that is ordered to follow during the promotion acknowledges the barrier sooner. With an earlier order,
	// its connection would be refused and retried after a delay. In a switchover or a restart, the standbys have not
	// pledged, but their old primary has stopped permanently.
	for _, id := range op.Sync.Members {
		f, ok := d.v.standby(id, d.p)
		detached := f.Recruited == op.Epoch || op.Kind == KindSwitchover || op.Kind == KindRestart
		if ok && detached && f.Position.Compare(r.Position) <= 0 && !d.isRepointed(f, r) {
			d.follow(f, r)
		}
	}
}

// promotionFailed reports whether r shows that PostgreSQL could not be started as the primary of epoch. Report.Led, the last
// epoch in which the node became primary, does not alone show a failure, because the agent stores Led before the start.
func promotionFailed(r pgcluster.Report, epoch uint64) bool {
	return r.Led == epoch && r.Down() && r.Order.Kind == pgcluster.OrderLead && r.Order.Error != ""
}

// hasRunningQuorumWithout reports whether the running members of the sync set form a failover quorum without node id.
func (d *snapshot) hasRunningQuorumWithout(id pgcluster.NodeID) bool {
	running := 0
	for _, m := range d.s.Sync.Durable.Members {
		if _, ok := d.v.standby(m, d.p); ok && m != id {
			running++
		}
	}
	return running >= d.s.Sync.Durable.Quorum()
}

// retryPromotion abandons the chosen node and recruits again in the next epoch.
func (d *decision) retryPromotion(reason string) {
	op := d.s.Op
	if op.To != op.From && !slices.Contains(op.Tried, op.To) {
		op.Tried = append(op.Tried, op.To)
	}
	op.Failed = op.To
	op.To, op.InPlace, op.Alone = "", false, false
	if op.Kind != KindTakeover { // The history must still show why the site became active.
		op.Kind, op.Reason = KindFailover, reason
	}
	op.Epoch++
	op.enterPhase(PhaseRecruit, d.v)
	d.recruit()
}

// barrier waits until the sync set has acknowledged a first commit of the new primary (the barrier), and meanwhile orders
// the other nodes to follow that primary.
func (d *decision) barrier() {
	op := d.s.Op
	r, ok := d.v.report(op.To, d.p)
	switch {
	case op.opensFirstEpoch() && ok && r.Down():
		d.restartFirstPrimary(r)
	case op.opensFirstEpoch() && !ok:
		return
	case d.v.timeSinceReport(op.To) >= d.p.Silence:
		d.retryPromotion(fmt.Sprintf("%s became unreachable before its barrier commit", op.To))
		return
	case ok && r.Down():
		d.retryPromotion(fmt.Sprintf("PostgreSQL on %s went down before its barrier commit", op.To))
		return
	case !ok:
		return
	case op.opensFirstEpoch():
	case r.AnsweredAgo >= d.p.Hung:
		d.retryPromotion(fmt.Sprintf("PostgreSQL on %s stopped responding before its barrier commit", op.To))
		return
	case d.v.Now-d.v.PhaseSince >= d.p.PromoteWait && d.standbysCannotConnect(r):
		d.retryPromotion(fmt.Sprintf("no standby connected to %s within %s", op.To, d.p.PromoteWait))
		return
	}
	if next, changed := d.syncFromSenders(r); changed {
		d.setSync(next)
	}
	runBarrier := op.Sync.K > 0 || op.Alone
	if runBarrier && r.Running() && d.isBarrierAcknowledged(r) {
		d.openPrimary(r)
		return
	}
	d.orderLead(op.To, op.Sync, runBarrier, false)
	d.followNewPrimary(r)
	d.finishReclones(r) // The barrier may need a recloned node as its synchronous standby.
}

// isBarrierAcknowledged reports whether the new primary, whose report is r, has committed this epoch's barrier under the
// operation's sync rule, and enough standbys have flushed that commit.
func (d *snapshot) isBarrierAcknowledged(r pgcluster.Report) bool {
	op := d.s.Op
	return r.Barrier == op.Epoch && d.isSyncApplied(r, op.Sync) && countFlushed(r, op.Sync, r.BarrierAt) >= op.Sync.K
}

// standbysCannotConnect reports whether enough standbys run for the barrier, but too few have connected to the new
// primary, whose report is r. The primary then hangs or has no network. A standby that is still catching up counts as
// connected.
func (d *snapshot) standbysCannotConnect(r pgcluster.Report) bool {
	running, connected := 0, 0
	for _, m := range d.s.dataMembers() {
		if _, ok := d.v.standby(m.ID, d.p); ok && m.ID != r.Node && !d.s.isAbsent(m.ID) {
			running++
		}
		if _, ok := r.Sender(m.ID); ok {
			connected++
		}
	}
	k := d.nextK()
	return connected < k && running >= k
}

// setSync changes the sync rule for the primary that the running operation starts.
func (d *draft) setSync(sync pgcluster.SyncSet) {
	d.s.Op.Sync = sync
	d.s.Sync.Seq++
}

// syncFromSenders returns a replacement for the operation's sync rule if too few of its members stream, and reports whether the
// rule changes. The replacement consists of the standbys that stream from the new primary, whose report is r. If
// mayOpenWithFewer allows that, it lowers k to the number of those standbys after Policy.StandbyLost. It also updates Operation.Alone,
// which is true if the primary may start without a standby.
func (d *decision) syncFromSenders(r pgcluster.Report) (pgcluster.SyncSet, bool) {
	op, fewer := d.s.Op, d.s.mayOpenWithFewer()
	op.Alone = op.Alone && fewer
	if op.Alone || (op.Sync.K > 0 && countStreaming(r, op.Sync) >= op.Sync.K) {
		return pgcluster.SyncSet{}, false
	}
	next := pgcluster.SyncSet{K: d.nextK()}
	for _, m := range d.s.Members {
		if s, ok := r.Sender(m.ID); ok && s.Streaming && d.s.mayJoinSyncSet(m.ID) {
			next = next.With(m.ID)
		}
	}
	if d.s.SingleNode || (fewer && d.v.Now-d.v.PhaseSince >= d.p.StandbyLost) {
		next.K = min(next.K, len(next.Members))
		op.Alone = next.K == 0
	}
	if len(next.Members) < next.K {
		return pgcluster.SyncSet{}, false
	}
	return next, !next.Equal(op.Sync) || op.Alone
}

// mayOpenWithFewer reports whether the running operation may open its primary with fewer than k standbys. A primary that has accepted
// writes without a standby, as after a forced failover, also does so after a restart.
func (s State) mayOpenWithFewer() bool {
	wasAlone := len(s.Epochs) > 0 && s.Sync.Durable.K == 0 && s.Op.To == s.Primary.Node
	return s.minK() == 0 || s.Op.Forced != nil || wasAlone
}

// openPrimary ends the operation: it records the new primary, whose report is r, and orders it to accept clients.
func (d *decision) openPrimary(r pgcluster.Report) {
	op := d.s.Op
	d.s.Primary = Primary{Node: op.To, Epoch: op.Epoch, Access: AccessOpen, Base: op.Base}
	d.s.Sync = Sync{Durable: op.Sync, Seq: d.s.Sync.Seq}
	d.s.Lineage = r.Lineage
	d.s.Floor = pgcluster.Position{Timeline: r.Lineage.Current(), LSN: r.BarrierAt}
	d.recordEpoch(op.To)
	d.completeForks()
	if site := d.s.Site; site != nil {
		site.Relay, site.MinTimeline = "", 0
	}
	d.reinstate(op.To)
	op.Steps = append(op.Steps, PhaseTime{Phase: PhaseOpen, Epoch: op.Epoch, At: d.v.Wall})
	d.record(Event{
		At: d.v.Wall, Epoch: op.Epoch, Kind: string(op.Kind), Node: op.To, From: op.From,
		Reason: op.reasonWithLoss(), Took: max(0, d.v.Wall.Sub(op.Began)).Round(time.Millisecond), Steps: op.Steps,
		Evidence: op.Evidence, Lost: op.dataLoss(), Unwell: op.Unwell,
	})
	d.s.Op = nil
	upgrader{d}.recordReopened()
	d.continueRestarts(*op)
	d.orderLead(d.s.Primary.Node, op.Sync, true, true)
}

// orderLead orders node id to run as primary. If barrier is true, the node commits the barrier. If open is true, the
// node accepts clients.
func (d *draft) orderLead(id pgcluster.NodeID, sync pgcluster.SyncSet, barrier, open bool) {
	o := pgcluster.Order{Node: id, Kind: pgcluster.OrderLead, Sync: sync, SyncSeq: d.s.Sync.Seq, Barrier: barrier, Open: open}
	if d.s.mayLoseCommits() {
		last, seen := d.v.Reports[id]
		if !seen {
			return // Only a report shows whether the node's release accepts the field.
		}
		o.Lossy = last.Report.HoldsSubscriptions
		if forced := d.s.Op.Forced; forced != nil && (o.Lossy || d.s.Site != nil) { // A release without sites would reject this field too.
			o.Site.MinTimeline = forced.Timeline
		}
	}
	d.order(o)
}

// record appends e to the history and drops the oldest events beyond maxHistory.
func (d *draft) record(e Event) {
	d.s.History = append(d.s.History, e)
	if over := len(d.s.History) - maxHistory; over > 0 {
		d.s.History = slices.Delete(d.s.History, 0, over)
	}
}

// recordEpoch records that the current epoch has opened with node id as the upstream of the other nodes.
func (d *draft) recordEpoch(id pgcluster.NodeID) {
	d.s.Epochs = append(d.s.Epochs, Epoch{Epoch: d.s.Primary.Epoch, Node: id, Timeline: d.s.Lineage.Current()})
	d.s.Epochs = d.s.Epochs[max(0, len(d.s.Epochs)-maxEpochs):]
}
