package agent

import (
	"context"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/logical"
)

// yieldDatabases keeps rollback replication, which sends all writes to the old PostgreSQL version after a major upgrade, from
// blocking commands that need a whole database, such as DROP DATABASE. It acts while this node is the primary of an unfinished
// upgrade, until ctx ends.
func (rm *rollbackManager) yieldDatabases(ctx context.Context) {
	stream := logical.Stream{Name: rollbackStreamName, From: rm.dialer.connector("")}
	_ = poll.Until(ctx, rollbackBusyInterval, func(ctx context.Context) (bool, error) { // It fails only when ctx ends.
		if !rm.isRollbackSource() {
			return false, nil
		}
		if err := stream.YieldDatabases(ctx, Database, rm.isRollbackSource); err != nil && ctx.Err() == nil {
			rm.log.DebugContext(ctx, "cannot watch for commands that rollback replication blocks, will retry", "error", err)
		}
		return false, nil
	})
}

// isRollbackSource reports whether this node is the writable primary of a cluster that has a rollback copy: the old version's
// data, which the node goal.Keeper keeps for a rollback.
func (rm *rollbackManager) isRollbackSource() bool {
	rm.goalMu.Lock()
	defer rm.goalMu.Unlock()
	return rm.goal.Keeper != "" && rm.goal.Primary == rm.self
}

// removeLeftovers drops the objects of rollback replication from a primary that has no rollback
// copy. A restored backup can contain them, and pg_upgrade would fail on them. It tries once per epoch (term as primary).
func (rm *rollbackManager) removeLeftovers(ctx context.Context, g pgcluster.UpgradeGoal) {
	epoch := rm.state.get().Led
	if g.Keeper != "" || rm.cleanedEpoch == epoch || !rm.dialer.version().SyncsSlots { // No upgrade leads to a version without SyncsSlots.
		return
	}
	err := logical.Stream{Name: rollbackStreamName, From: rm.dialer.connector("")}.Unpublish(ctx)
	if ctx.Err() != nil {
		return
	}
	if rm.cleanedEpoch = epoch; err != nil {
		rm.log.WarnContext(ctx, "cannot check for leftovers of an earlier major upgrade", "error", err)
	}
}
