package failover

import (
	"fmt"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// rollingRestart runs the restart phase, which restarts one node at a time. In the operation, From is the primary, To is the node
// that is restarting, and Todo lists the nodes that have not finished restarting. The primary keeps accepting clients and is
// reconciled as usual. If the primary is lost, the restart is aborted in favor of the failover.
func (d *decision) rollingRestart() {
	if f, lost := d.primaryLost(); lost && (d.s.Paused != nil || d.cooldown(f) == 0) {
		d.abort("the restart was aborted: " + f.reason)
	}
	if d.s.Paused != nil {
		d.reconcilePaused()
	} else {
		d.reconcileOpen()
	}
	op := d.s.Op
	if op == nil || op.Phase != PhaseRestart {
		return // The restart was aborted.
	}
	r, ok := d.v.report(op.From, d.p)
	if !ok || !r.Running() {
		return
	}
	f, running := d.v.standby(op.To, d.p)
	restarted := op.To != "" && running && f.Restarted == op.ID
	switch {
	case restarted && (d.isCaughtUp(r, op.To) || f.Delaying):
		d.nextRestart(r, false)
	case d.v.Now-d.v.PhaseSince >= d.p.RestartWait:
		d.abort(d.restartTimeoutReason())
	case op.To != "":
		d.orderRestart()
	default:
		d.nextRestart(r, d.v.Now-d.v.PhaseSince >= d.p.PromoteWait)
	}
}

// orderRestart orders the current node to restart, replacing any other order for that node.
func (d *decision) orderRestart() {
	op := d.s.Op
	d.orders = slices.DeleteFunc(d.orders, func(o pgcluster.Order) bool { return o.Node == op.To })
	d.order(pgcluster.Order{Node: op.To, Kind: pgcluster.OrderRestart, Upstream: op.From, Restart: op.ID})
}

func (d *snapshot) restartTimeoutReason() string {
	if to := d.s.Op.To; to != "" {
		return fmt.Sprintf("%s did not resume streaming within %s of the restart order", to, d.p.RestartWait)
	}
	return fmt.Sprintf("%s was not restarted, because too few other standbys are streaming", d.s.Op.Todo[0])
}

// nextRestart moves on to the next node, unless too few other standbys stream. It skips a node that is down, which
// restarts anyway when it returns. It skips a running standby that does not stream, as after a change of primary, only
// if timedOut is true. The argument r is the primary's report.
func (d *decision) nextRestart(r pgcluster.Report, timedOut bool) {
	op := d.s.Op
	last := op.To
	if last != "" {
		op.Todo, op.To = op.Todo[1:], ""
	}
	for len(op.Todo) > 0 {
		next := op.Todo[0]
		if next == op.From {
			d.restartPrimary(r)
			return
		}
		if f, runs := d.v.standby(next, d.p); d.isCaughtUp(r, next) || (runs && f.Delaying) {
			if d.canSpare(r, next) {
				op.To = next
				op.enterPhase(PhaseRestart, d.v)
				d.orderRestart()
			}
			return
		}
		if _, runs := d.v.standby(next, d.p); runs && !timedOut {
			return
		}
		op.Todo, last = op.Todo[1:], next
	}
	d.finishRestart(last)
}

// finishRestart ends a restart operation whose last node was last.
func (d *decision) finishRestart(last pgcluster.NodeID) {
	op := d.s.Op
	if op.All {
		last = op.From // The event for a restart of all nodes names the primary.
	}
	d.s.Op = nil
	d.record(Event{
		At: d.v.Wall, Epoch: d.s.Primary.Epoch, Kind: string(KindRestart), Node: last,
		Reason: op.Reason, Took: max(0, d.v.Wall.Sub(op.Began)).Round(time.Millisecond), Steps: op.Steps,
	})
}

// canSpare reports whether the primary, whose report is r, can acknowledge commits without node id. It also returns true
// if the cluster is so small that commits always need the node.
func (d *snapshot) canSpare(r pgcluster.Report, id pgcluster.NodeID) bool {
	sync := d.s.Sync.target()
	others := 0
	for _, m := range d.s.Members {
		if m.ID != id && m.ID != r.Node && d.s.mayJoinSyncSet(m.ID) {
			others++
		}
	}
	return !sync.Has(id) || countStreaming(r, sync.Without(id)) >= sync.K || others < sync.K
}

// restartPrimary starts a switchover to an already restarted standby. It restarts the primary in place (without a
// switchover) if standbys must restart afterwards, if no standby can take over, if a switchover would empty unlogged tables,
// and in single-node mode.
func (d *decision) restartPrimary(r pgcluster.Report) {
	op := d.s.Op
	op.Todo = op.Todo[1:]
	if len(op.Todo) == 0 && len(r.Lower) == 0 && len(r.Unlogged) == 0 && !d.s.SingleNode {
		op.To, _ = d.switchoverTarget(r, "", flawMinor)
	}
	op.InPlace = op.To == ""
	op.enterPhase(PhaseCheckpoint, d.v)
	d.v.PhaseSince = d.v.Now // Time the new phase from now, not from the previous node's restart.
	d.advanceOperation()
}

// stopInPlace waits for the primary to stop and then restarts the same node in the next epoch, as
// docs/internals/decisions/restart-in-place.md describes. From the recruit phase on, in which the stopped node durably promises
// to reject older epochs, the operation runs like a failover that promotes the old primary again.
func (d *decision) stopInPlace() {
	op := d.s.Op
	r, ok := d.v.report(op.From, d.p)
	switch {
	case ok && r.Down() && r.Recruited == op.Epoch:
		op.enterPhase(PhaseRecruit, d.v)
		d.recruit()
	case d.v.timeSinceReport(op.From) >= d.p.Silence:
		d.recruitInstead(fmt.Sprintf("%s became unreachable during its restart", op.From), false)
	case d.v.Now-d.v.PhaseSince >= d.p.StopWait:
		d.recruitInstead(fmt.Sprintf("%s did not stop within %s", op.From, d.p.StopWait), false)
	default:
		d.order(pgcluster.Order{Node: op.From, Kind: pgcluster.OrderStop})
	}
}

// continueRestarts resumes the rolling restart of the remaining nodes once the primary of op accepts clients. If op has
// turned into a failover, it only records which nodes were not restarted.
func (d *decision) continueRestarts(op Operation) {
	todo := slices.DeleteFunc(slices.Clone(op.Todo), func(id pgcluster.NodeID) bool { return id == op.To })
	switch {
	case len(todo) == 0:
	case op.Kind == KindRestart:
		d.beginOperation(Operation{Kind: KindRestart, From: op.To, Todo: todo, All: op.All, Reason: op.Reason}, PhaseRestart)
	default:
		d.record(Event{
			At: d.v.Wall, Epoch: op.Epoch, Kind: "aborted", Node: op.To, From: op.From,
			Reason: fmt.Sprintf("%s not restarted: %s", explain.List(todo), op.Reason),
		})
	}
}
