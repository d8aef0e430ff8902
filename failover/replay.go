package failover

import (
	"fmt"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Before a forced failover or a forced promotion chooses its node, the candidates replay the newer WAL in the backup repositories.
// The replay is part of the recruit phase, because a leader from an older release would not know another phase. See
// docs/internals/decisions/accept-data-loss.md.

// EventReplay is the kind of the event that records the outcome of a replay.
const EventReplay = "WAL replay"

// Replay is the step of a forced operation in which standbys replay archived WAL. The step is removed when it ends.
//
//openapi:inline
type Replay struct {
	Limit time.Duration `json:"limit_ns"`       // How long the nodes may fetch WAL.
	Began time.Time     `json:"began,omitzero"` // Absent until a node could be promoted.
	From  pgcluster.LSN `json:"from,omitempty"` // The end of the candidates' WAL when the replay began.
}

// IsRunning reports whether the replay has begun. The receiver may be nil.
func (r *Replay) IsRunning() bool { return r != nil && !r.Began.IsZero() }

// limitReplay applies the limit Policy.MaxReplay of a repeated request to the pending replay.
func (d *request) limitReplay() {
	replay := *d.s.Op.Replay
	replay.Limit = d.p.MaxReplay
	d.s.Op.Replay = &replay
}

// changesReplay reports whether a request only changes the limit of a pending replay.
func (d *snapshot) changesReplay() bool {
	op := d.s.Op
	return op != nil && op.Replay != nil && op.Replay.Limit != d.p.MaxReplay
}

// replayArchive advances the operation's replay, and reports whether the choice of a node must wait for it.
func (d *decision) replayArchive() bool {
	op := d.s.Op
	if op.Replay == nil {
		return false
	}
	_, canChoose := d.chooseCandidate()
	isLossless := canChoose && !d.s.isForcingTakeover()
	if !canChoose && op.Forced != nil {
		_, canChoose = d.bestForcedCandidate(*op.Forced)
	}
	nodes := d.listReplayingNodes()
	if !op.Replay.IsRunning() {
		switch {
		case !canChoose:
			return false
		case isLossless || len(nodes) == 0 || op.Replay.Limit <= 0:
			op.Replay = nil
			return false
		}
		op.Replay = &Replay{Limit: op.Replay.Limit, Began: d.v.Wall, From: furthestLSN(nodes)}
	}
	overdue := d.v.Wall.Sub(op.Replay.Began) - op.Replay.Limit
	stop := overdue >= 0 || isLossless
	// After the limit, the nodes get some time to replay what they have already fetched.
	if busy := d.orderReplay(nodes, stop); (busy && overdue < d.p.PromoteWait && !isLossless) || (!canChoose && !stop) {
		return true
	}
	d.endReplay(nodes, overdue >= 0)
	return false
}

// listReplayingNodes returns the reports of the candidates that replay or could replay. Archived WAL continues a node's WAL only
// if that WAL is a part of the last known lineage.
func (d *snapshot) listReplayingNodes() (out []pgcluster.Report) {
	op := d.s.Op
	for _, m := range d.s.dataMembers() {
		r, ok := d.v.report(m.ID, d.p)
		isCandidate := !d.s.notPromotable(m.ID)
		if op.Forced != nil && op.Forced.To != "" {
			isCandidate = op.Forced.To == m.ID
		}
		switch {
		case !ok || !r.ReplaysArchive || r.Recruited != op.Epoch || r.SystemID != d.s.SystemID:
		case r.Order.Replay && r.Order.Stamp.Epoch == op.Epoch && !r.Order.Done: // Its PostgreSQL may be restarting.
			out = append(out, r)
		case isCandidate && m.Delay == 0 && isPositionedStandby(r) && d.s.Lineage.Holds(r.Position) && !d.hasUnopenedWAL(r) && !predatesRestore(d.s, r):
			out = append(out, r)
		}
	}
	return out
}

// orderReplay orders the nodes to replay, or to stop fetching if stop is true. It reports whether a node has yet to report the
// final end of its WAL.
func (d *draft) orderReplay(nodes []pgcluster.Report, stop bool) (busy bool) {
	for _, r := range nodes {
		isDone := r.Order.Kind == pgcluster.OrderRecruit && r.Order.Stamp.Epoch == d.s.Op.Epoch && r.Order.Done
		if isDone && (stop || r.Order.Replay) {
			continue
		}
		o := pgcluster.Order{Node: r.Node, Kind: pgcluster.OrderRecruit}
		if !stop {
			o.Replay, o.Lineage = true, d.s.Lineage
		}
		d.order(o)
		busy = true
	}
	return busy
}

// endReplay records the outcome of the replay, and removes the step.
func (d *draft) endReplay(nodes []pgcluster.Report, isOverdue bool) {
	replay := d.s.Op.Replay
	parts := []string{"no newer WAL was replayed from the backup repository"}
	if end := furthestLSN(nodes); end > replay.From {
		parts[0] = fmt.Sprintf("the WAL from %s to %s was replayed from the backup repository", replay.From, end)
	}
	if isOverdue {
		parts = append(parts, fmt.Sprintf("the replay stopped at its limit of %s, so the repository may have later commits", explain.Lasted(replay.Limit)))
	}
	for _, r := range nodes {
		if r.Order.ReplayProblem != "" {
			parts = append(parts, fmt.Sprintf("on %s: %s", r.Node, r.Order.ReplayProblem))
		}
	}
	d.record(Event{At: d.v.Wall, Epoch: d.s.Op.Epoch, Kind: EventReplay, Reason: strings.Join(parts, "; ")})
	d.s.Op.Replay = nil
}

func furthestLSN(nodes []pgcluster.Report) (end pgcluster.LSN) {
	for _, r := range nodes {
		end = max(end, r.Position.LSN)
	}
	return end
}

// describeReplay returns the reason why writes wait during a replay.
func (d *assessment) describeReplay() explain.Replaying {
	replay := d.s.Op.Replay
	out := explain.Replaying{Until: replay.Began.Add(replay.Limit), Command: "pgctl site promote"}
	if forced := d.s.Op.Forced; forced != nil {
		out.Command = Plan{Asked: forced.To}.ForceCommand()
	}
	return out
}
