package failover

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
)

// Upgrade is a major version upgrade of PostgreSQL, from the request until the old version is deleted or the upgrade is
// rolled back. docs/internals/decisions/major-upgrade.md describes the procedure.
type Upgrade struct {
	ID   uint64 `json:"id"`   // The ID of the upgrade's operation.
	From int    `json:"from"` // The old major version.
	To   int    `json:"to"`   // The new major version.
	// One of upgrading, given up, upgraded, undoing, undone, finishing and finished. It is empty if there has been no upgrade.
	Stage    UpgradeStage     `json:"stage"`
	Since    time.Time        `json:"since"`            // The start of the current stage.
	Reason   string           `json:"reason,omitempty"` // The reason why the upgrade or the rollback was aborted.
	Keeper   pgcluster.NodeID `json:"keeper,omitempty"` // The node that keeps the old version. A single node keeps none.
	MaxPause time.Duration    `json:"max_pause_ns"`     // The maximum pause of writes before the switch to the new data. A longer pause aborts the operation.
	Paused   time.Duration    `json:"paused_ns"`        // The duration of the last pause of writes.

	Undo    uint64             `json:"undo,omitempty"`             // The ID of the rollback, from the same sequence as operation IDs.
	Closed  time.Time          `json:"closed,omitzero"`            // The time at which writes were paused.
	End     pgcluster.Position `json:"end,omitzero"`               // The end of the WAL of the primary whose data is used.
	Holders []pgcluster.NodeID `json:"holders,omitempty"`          // The nodes that had built the new data when the cluster switched to that data.
	Rough   bool               `json:"rough_statistics,omitempty"` // True while PostgreSQL's query planner has only rough statistics.
	// The cluster's earlier wal_level, if rollback replication has changed the setting.
	Level *string `json:"wal_level_before,omitempty"`
	// True if a failover lost data while the old version was kept. A rollback is then impossible.
	Diverged bool `json:"diverged,omitempty"`
}

// UpgradeStage is the overall progress of an upgrade.
type UpgradeStage string

// Stages of an upgrade. An aborted rollback returns to StageUpgraded.
const (
	StageUpgrading UpgradeStage = "upgrading"
	StageGivenUp   UpgradeStage = "given up"  // The upgrade was aborted.
	StageUpgraded  UpgradeStage = "upgraded"  // The old version is kept for a rollback.
	StageUndoing   UpgradeStage = "undoing"   // A rollback is being prepared or is running.
	StageUndone    UpgradeStage = "undone"    // The upgrade was rolled back.
	StageFinishing UpgradeStage = "finishing" // The old version is being deleted.
	StageFinished  UpgradeStage = "finished"
)

// isUnfinished reports whether u is not nil and has not reached a final stage.
func (u *Upgrade) isUnfinished() bool {
	return u != nil && u.Stage != StageGivenUp && u.Stage != StageUndone && u.Stage != StageFinished
}

// isConverting reports whether an upgrade or a rollback is running and has not been committed yet, that is, the cluster
// has not switched to the new data.
func (s State) isConverting() bool {
	return s.Op != nil && (s.Op.Kind == KindUpgrade || s.Op.Kind == KindUndo) && s.Generation.ID != s.Op.ID
}

// PlannedPause returns how long the running upgrade or rollback may block writes, or 0 if none is running.
func (s State) PlannedPause() time.Duration {
	if u := s.Upgrade; u != nil && (u.Stage == StageUpgrading || u.Stage == StageUndoing || !u.Closed.IsZero()) {
		return u.MaxPause
	}
	return 0
}

// generationFor returns the generation (the data that the last upgrade or rollback created) to put in orders for node
// id. Generation.Made is true if the node has built that data itself.
func (s State) generationFor(id pgcluster.NodeID) pgcluster.Generation {
	g := s.Generation
	g.Made = s.Upgrade != nil && slices.Contains(s.Upgrade.Holders, id)
	return g
}

// mayInstallNewData reports whether the node of report r has built the data of an upgrade or a rollback that is committed but
// has not accepted clients yet (Generation.Fresh), and does not report that data yet. The node installs the data when it
// receives its next order.
func (s State) mayInstallNewData(r pgcluster.Report) bool {
	return s.Generation.Fresh && s.generationFor(r.Node).Made && r.SystemID != s.SystemID
}

// UpgradeGoal returns the upgrade work that nodes do in the background, without an order.
func (s State) UpgradeGoal() pgcluster.UpgradeGoal {
	g := pgcluster.UpgradeGoal{Ops: s.Ops, Generation: s.Generation.ID, Keeper: s.Generation.Keeper}
	u := s.Upgrade
	if u == nil {
		return g
	}
	if s.Op != nil && (s.isConverting() || s.Generation.Fresh) {
		g.Op = s.Op.ID
	}
	if s.Primary.Access == AccessOpen {
		g.Primary = s.Primary.Node
	}
	if u.Stage == StageUndoing {
		g.Undo = u.Undo
	}
	g.Major, g.Analyze, g.Unpublish = u.From, u.Rough, u.Stage == StageFinishing
	return g
}

// upgrader advances an upgrade or its rollback (undo) through these phases:
//
//	upgrade  prepare ─► checkpoint ─► stop ─► convert ─► link ─┬► promote ─► barrier ─► open
//	undo                             seal ─► drain ───► link ─┘
//	                                                        commit
//
// Before the commit, no node has changed the cluster's current data, and any failure returns to that data. After the
// commit, the state describes a cluster whose primary and sync set have the new data and are all stopped. The normal
// failover rules then handle any failure. The barrier is the new primary's first commit, and "open" admits clients.
type upgrader struct{ d *decision }

// step runs the current phase. Each phase's method returns the reason to abort the operation, or "".
func (u upgrader) step() {
	d, op := u.d, u.d.s.Op
	if up := d.s.Upgrade; !up.Closed.IsZero() && max(d.v.Wall.Sub(up.Closed), d.v.Now-d.v.PhaseSince) >= up.MaxPause {
		u.abort(fmt.Sprintf("writes were paused for the maximum of %s, and the operation had only reached phase %s", up.MaxPause, op.Phase))
		return
	}
	phases := map[Phase]func() string{ //nolint:exhaustive // The other phases do not belong to an upgrade.
		PhasePrepare: u.prepare, PhaseCheckpoint: u.checkpoint, PhaseStop: u.stopPrimary, PhaseConvert: u.convert,
		PhaseLink: u.link, PhaseSeal: u.seal, PhaseDrain: u.drain,
	}
	if trouble := phases[op.Phase](); trouble != "" {
		u.abort(trouble)
	}
}

// enterPhase moves the operation to phase ph, restarts the phase's timer, and immediately runs that phase.
func (u upgrader) enterPhase(ph Phase) {
	u.d.s.Op.enterPhase(ph, u.d.v)
	u.d.v.PhaseSince = u.d.v.Now
	u.step()
}

// runStep orders node id to run step until the node has accepted the order. It reports whether the step is done. The result
// trouble is the reason why the step failed, or "".
func (u upgrader) runStep(id pgcluster.NodeID, step pgcluster.UpgradeStep) (done bool, trouble string) {
	d, op, up := u.d, u.d.s.Op, u.d.s.Upgrade
	o := pgcluster.UpgradeOrder{ID: op.ID, Step: step, Major: up.To, Source: op.To, End: up.End}
	if op.Kind == KindUndo {
		o.Major = up.From
	}
	if step == pgcluster.StepDrain {
		o.Source = op.From
	}
	r, ok := d.v.report(id, d.p)
	switch {
	case d.v.timeSinceReport(id) >= d.p.Silence:
		return false, fmt.Sprintf("%s became unreachable", id)
	case !ok:
	case r.Order.Upgrade != o:
		d.order(pgcluster.Order{Node: id, Kind: pgcluster.OrderUpgrade, Upgrade: o})
	case r.Order.Error != "":
		return false, fmt.Sprintf("on %s: %s", id, r.Order.Error)
	default:
		return r.Order.Done, ""
	}
	return false, ""
}

// runStepOnStandbys runs step on the nodes in Operation.Todo, which build the same data as the chosen node. A node that
// fails is dropped and recloned later, as long as enough synchronous standbys remain. The results are as for runStep.
func (u upgrader) runStepOnStandbys(step pgcluster.UpgradeStep) (done bool, trouble string) {
	op := u.d.s.Op
	done = true
	var rest []pgcluster.NodeID
	for _, id := range op.Todo {
		if stepDone, why := u.runStep(id, step); why != "" {
			trouble = why
		} else {
			rest, done = append(rest, id), done && stepDone
		}
	}
	if op.Todo = rest; trouble != "" && !u.hasEnoughStandbys(rest) {
		return false, trouble
	}
	return done, ""
}

// syncRuleFor returns the sync rule for a primary whose standbys are ids.
func (u upgrader) syncRuleFor(ids []pgcluster.NodeID) pgcluster.SyncSet {
	if u.d.s.SingleNode {
		return pgcluster.SyncSet{}
	}
	sync := pgcluster.SyncSet{K: max(1, u.d.nextK())}
	for _, id := range ids {
		if u.d.s.mayJoinSyncSet(id) {
			sync = sync.With(id)
		}
	}
	return sync
}

// hasEnoughStandbys reports whether enough of the nodes ids can be synchronous to acknowledge the commits of the new primary.
func (u upgrader) hasEnoughStandbys(ids []pgcluster.NodeID) bool {
	sync := u.syncRuleFor(ids)
	return len(sync.Members) >= sync.K
}

// abortReason returns the reason to abort the upgrade while the primary still accepts clients, or "".
func (u upgrader) abortReason() string {
	d, op := u.d, u.d.s.Op
	r, ok := d.v.report(op.From, d.p)
	switch {
	case d.v.timeSinceReport(op.From) >= d.p.Silence || (ok && !r.Running()):
		return fmt.Sprintf("%s was lost before it was stopped", op.From)
	case d.v.Now-d.v.PhaseSince >= d.p.RestartWait:
		return fmt.Sprintf("phase %s took more than %s", op.Phase, d.p.RestartWait)
	case !ok:
		return ""
	}
	for _, id := range append([]pgcluster.NodeID{op.To}, op.Todo...) {
		if s, _ := r.Sender(id); !s.Streaming && id != op.From {
			return fmt.Sprintf("%s is no longer streaming", id)
		}
	}
	return ""
}

// prepare makes every node locate the new binaries and write the settings for the new version.
func (u upgrader) prepare() string {
	d, ready := u.d, true
	if why := u.abortReason(); why != "" {
		return why
	}
	for _, m := range d.s.dataMembers() {
		done, trouble := u.runStep(m.ID, pgcluster.StepPrepare)
		if trouble != "" {
			return trouble
		}
		ready = ready && done && d.v.Reports[m.ID].Report.Config >= d.s.Settings.Version
	}
	if ready {
		u.enterPhase(PhaseCheckpoint)
	}
	return ""
}

// checkpoint runs checkpoints so that all shutdowns are short. The primary goes first, because a standby's restartpoint
// needs a checkpoint from the primary.
func (u upgrader) checkpoint() string {
	d, op := u.d, u.d.s.Op
	if why := u.abortReason(); why != "" {
		return why
	}
	for _, group := range [][]pgcluster.NodeID{{op.From}, append([]pgcluster.NodeID{op.To}, op.Todo...)} {
		done := true
		for _, id := range group {
			r, ok := d.v.report(id, d.p)
			if ok && r.Order.Kind != pgcluster.OrderCheckpoint {
				d.order(pgcluster.Order{Node: id, Kind: pgcluster.OrderCheckpoint})
			}
			done = done && ok && r.Order.Kind == pgcluster.OrderCheckpoint && r.Order.Done
		}
		if !done {
			return ""
		}
	}
	u.closePrimary()
	u.enterPhase(PhaseStop)
	return ""
}

// closePrimary records that the primary accepts no clients, which starts the pause of writes that Upgrade.MaxPause limits.
func (u upgrader) closePrimary() {
	u.d.s.Primary.Access, u.d.s.Upgrade.Closed = AccessClosed, u.d.v.Wall.UTC()
}

// stopPrimary waits for the primary's shutdown checkpoint. After that, the upgrade no longer needs the primary.
func (u upgrader) stopPrimary() string {
	d, op := u.d, u.d.s.Op
	from, ok := d.v.report(op.From, d.p)
	switch stopped := ok && from.Shut() && from.Recruited == op.Epoch; {
	case stopped && from.PositionKnown:
		d.s.Upgrade.End = from.Position
		u.enterPhase(PhaseConvert)
	case stopped:
		return fmt.Sprintf("%s did not shut down cleanly", op.From)
	case d.v.timeSinceReport(op.From) >= d.p.Silence:
		return fmt.Sprintf("%s became unreachable while it was being stopped", op.From)
	default:
		d.order(pgcluster.Order{Node: op.From, Kind: pgcluster.OrderStop})
	}
	return ""
}

// convert runs pg_upgrade on the chosen node, while the other standbys stop at the same WAL position.
func (u upgrader) convert() string {
	converted, trouble := u.runStep(u.d.s.Op.To, pgcluster.StepConvert)
	if trouble != "" {
		return trouble
	}
	stopped, trouble := u.runStepOnStandbys(pgcluster.StepConvert)
	if converted && stopped {
		u.enterPhase(PhaseLink)
	}
	return trouble
}

// seal makes the primary reject clients but keep running, so that it can send its last writes to the old version.
func (u upgrader) seal() string {
	sealed, trouble := u.runStep(u.d.s.Op.From, pgcluster.StepSeal)
	if sealed {
		u.enterPhase(PhaseDrain)
	}
	return trouble
}

// drain waits until the old version has applied the last writes of the primary, which rejects clients since the seal phase.
func (u upgrader) drain() string {
	d, op := u.d, u.d.s.Op
	drained, trouble := u.runStep(op.To, pgcluster.StepDrain)
	made := d.v.Reports[op.To].Report.Upgrade.Made
	switch from, ok := d.v.report(op.From, d.p); {
	case drained && made != nil && made.ID == op.ID:
		d.s.Upgrade.End = made.End
		u.enterPhase(PhaseLink)
	case d.v.timeSinceReport(op.From) >= d.p.Silence || (ok && !from.Running()):
		return fmt.Sprintf("%s was lost before the old version had received its last writes", op.From)
	case ok && countStreaming(from, d.s.Sync.Durable) < len(d.s.Sync.Durable.Members):
		return "a standby was lost, and rollback replication sends only the writes that all standbys have"
	}
	return trouble
}

// link runs the link phase, in which the other standbys get the same data as the chosen node. It commits the operation once
// enough nodes have that data.
func (u upgrader) link() string {
	d, op := u.d, u.d.s.Op
	r, ok := d.v.report(op.To, d.p)
	made := r.Upgrade.Made
	if d.v.timeSinceReport(op.To) >= d.p.Silence || (ok && (made == nil || made.ID != op.ID)) {
		return fmt.Sprintf("%s was lost together with the new data that it had built", op.To)
	}
	step := pgcluster.StepLink
	if op.Kind == KindUndo {
		step = pgcluster.StepHalt
	}
	done, trouble := u.runStepOnStandbys(step)
	if done && ok {
		u.commit(*made)
	}
	return trouble
}

// commit makes the new data the cluster's data. The operation's epoch is recorded as the epoch that wrote the data,
// although it accepted no clients. The primary accepts clients in the next epoch.
func (u upgrader) commit(made pgcluster.MadeData) {
	d, s, op, up := u.d, &u.d.s, u.d.s.Op, u.d.s.Upgrade
	requireFullBackup(&d.draft, up.Closed)
	s.Origin = s.Cluster()
	s.Generation = pgcluster.Generation{ID: op.ID, Major: up.To, Epoch: op.Epoch, Replaces: s.SystemID, Keeper: up.Keeper, Fresh: true}
	if op.Kind == KindUndo {
		s.Generation.Major, s.Generation.Keeper, s.Generation.Undoes = up.From, "", true
		u.restoreWALLevel()
	}
	up.Holders, up.Rough = append([]pgcluster.NodeID{op.To}, op.Todo...), op.Kind == KindUpgrade
	s.SystemID, s.Lineage, s.Floor = made.SystemID, made.Lineage, made.End
	s.Forks = nil // The new data has its own timeline numbers.
	s.Primary = Primary{Node: op.To, Epoch: op.Epoch, Access: AccessClosed}
	s.Epochs = append(s.Epochs, Epoch{Epoch: op.Epoch, Node: op.To, Timeline: made.End.Timeline})
	s.Epochs = s.Epochs[max(0, len(s.Epochs)-maxEpochs):]
	s.Sync = Sync{Durable: u.syncRuleFor(op.Todo), Seq: s.Sync.Seq}
	d.record(Event{
		At: d.v.Wall, Epoch: op.Epoch, Kind: "committed", Node: op.To, From: op.From,
		Reason: fmt.Sprintf("the cluster now uses the data of PostgreSQL %d, with system identifier %s", s.Generation.Major, made.SystemID),
	})
	op.From, op.Todo, op.Base = op.To, nil, Base{Epoch: op.Epoch, Timeline: math.MaxUint32}
	op.Epoch++
	d.setSync(s.Sync.Durable)
	op.Alone = op.Sync.K == 0
	op.enterPhase(PhasePromote, d.v)
	d.v.PhaseSince = d.v.Now
	d.promote()
}

// startHolders starts the standbys that have the new data (Upgrade.Holders), in parallel with their primary.
func (u upgrader) startHolders() {
	d, op := u.d, u.d.s.Op
	if !d.s.Generation.Fresh || op.Epoch != d.s.Generation.Epoch+1 {
		return
	}
	for _, id := range op.Sync.Members {
		if r, ok := d.v.report(id, d.p); ok {
			d.follow(r, pgcluster.Report{Node: op.To, Lineage: d.s.Lineage})
		}
	}
}

// shouldDeferClone reports whether the clone of node id should wait until the first primary on the new data accepts
// clients. That is the case if the node lacks the new data and the primary has enough other standbys for its first commit.
func shouldDeferClone(d *snapshot, id pgcluster.NodeID) bool {
	op := d.s.Op
	if !d.s.Generation.Fresh || d.s.generationFor(id).Made || d.v.Now-d.v.PhaseSince >= d.p.PromoteWait {
		return false
	}
	available := 0
	for _, holder := range d.s.Upgrade.Holders {
		if holder != op.To && d.s.mayJoinSyncSet(holder) && d.v.timeSinceReport(holder) < d.p.Silence {
			available++
		}
	}
	return available >= op.Sync.K
}

// recordReopened records the duration of the write pause and the new stage, once clients are accepted again.
func (u upgrader) recordReopened() {
	s, up := &u.d.s, u.d.s.Upgrade
	if up == nil || up.Closed.IsZero() {
		return
	}
	up.Paused, up.Closed = max(0, u.d.v.Wall.Sub(up.Closed)).Round(time.Millisecond), time.Time{}
	switch {
	case !s.Generation.Fresh:
	case s.Generation.Undoes:
		u.setStage(StageUndone)
	case up.Keeper == "":
		u.setStage(StageFinished)
	default:
		u.setStage(StageUpgraded)
	}
	s.Generation.Fresh = false
}

func (u upgrader) setStage(stage UpgradeStage) {
	u.d.s.Upgrade.Stage, u.d.s.Upgrade.Since = stage, u.d.v.Wall.UTC()
}

// abort abandons the upgrade or the rollback and returns to the current data, which no step has changed.
func (u upgrader) abort(why string) {
	d, up := u.d, u.d.s.Upgrade
	kind, name, stage := KindUndo, "rollback", StageUpgraded
	if up.Stage == StageUpgrading {
		kind, name, stage = KindUpgrade, "upgrade", StageGivenUp
		u.restoreWALLevel()
	}
	u.setStage(stage)
	up.Reason = why
	d.record(Event{At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: string(kind) + " given up", Reason: why})
	if !d.s.isConverting() {
		return
	}
	d.orders, d.s.Op.Todo = nil, nil
	if why = fmt.Sprintf("the %s was aborted: %s", name, why); d.s.Primary.Access == AccessOpen {
		d.abort(why)
		return
	}
	d.v.PhaseSince = d.v.Now
	d.recruitInstead(why, true)
}

const walLevel = "wal_level"

// setWALLevel changes the cluster's wal_level. The value "" restores the default.
func (u upgrader) setWALLevel(level string) {
	set := &u.d.s.Settings
	set.Postgres, set.Version = mergeSettings(set.Postgres, map[string]string{walLevel: level}), u.d.highestConfigVersion()+1
	maps.DeleteFunc(set.Postgres, func(name, value string) bool { return name == walLevel && value == "" })
	if len(set.Postgres) == 0 {
		set.Postgres = nil
	}
}

// restoreWALLevel restores the wal_level from before the upgrade (Upgrade.Level), if the upgrade has changed the setting.
func (u upgrader) restoreWALLevel() {
	if up := u.d.s.Upgrade; up.Level != nil {
		u.setWALLevel(*up.Level)
		up.Level = nil
	}
}
