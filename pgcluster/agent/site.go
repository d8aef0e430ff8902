package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

// This file has the steps that only a cluster with two sites needs. The relay is the node of the standby site that streams
// from the active site. See docs/internals/decisions/standby-site.md.

// cascades reports whether the upstream of the follow order o is a relay, which is a standby itself.
func cascades(o pgcluster.Order) bool { return o.Site.Source != "" && !o.IsForRelay() }

// serveCascade lets the other nodes stream from a relay. It does nothing on any other node.
func (j *joiner) serveCascade(ctx context.Context) error {
	s := j.state.get().Settings
	if !s.IsRelay() {
		return nil
	}
	conn, err := j.work.connection(ctx)
	if err != nil {
		return err
	}
	if err := j.slotManager.slots.Prepare(ctx, conn, s.Stream); err != nil || s.Serving {
		return err
	}
	return j.conf.apply(func(s *settings) { s.Serving = true })
}

// slotInUse is part of the error with which an upstream refuses a second session on a replication slot.
const slotInUse = "is active for PID"

// evictFormerRelay ends the session of an earlier epoch's relay, whose PostgreSQL can outlive its xpd and keep the slot.
func (j *joiner) evictFormerRelay(ctx context.Context, o pgcluster.Order) {
	if !o.IsForRelay() {
		return
	}
	err := j.dialer.withMember(ctx, o.Upstream, func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `
SELECT pg_terminate_backend(pid) FROM pg_stat_replication JOIN pg_replication_slots ON active_pid = pid
WHERE slot_name = $1 AND application_name COLLATE "C" < $2`, o.UpstreamSlot(), pgcluster.RelayName(o.Stamp.Epoch, ""))
		return err
	})
	if err != nil {
		j.log.WarnContext(ctx, "cannot end the replication session of the former relay", "error", err)
	}
}

// prepareRewindSource makes the upstream's control file show its current timeline, which pg_rewind reads from there. A relay
// must first replay a checkpoint of that timeline.
func (j *joiner) prepareRewindSource(ctx context.Context, o pgcluster.Order) error {
	if !cascades(o) {
		return j.checkpointOn(ctx, o.Upstream)
	}
	conn, err := j.dialer.connectTo(ctx, o.Upstream)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	requested := false
	return pollUntil(ctx, retryInterval, func(ctx context.Context) (bool, error) {
		if _, err := conn.Exec(ctx, "CHECKPOINT"); err != nil {
			return false, fmt.Errorf("restartpoint on %s: %w", o.Upstream, err)
		}
		ready, err := queryBool(ctx, conn, "SELECT timeline_id >= $1 FROM pg_control_checkpoint()", int64(o.Lineage.Current()))
		if !ready && !requested {
			requested = j.checkpointOn(ctx, o.Site.Source) == nil
		}
		return ready, err
	})
}

// disconnectOtherSite ends the walsender of the standby site, so that a shutdown does not wait for the link. It does
// nothing if the stop order o hands over to that site.
func (rc *recruiter) disconnectOtherSite(ctx context.Context, o pgcluster.Order) error {
	if o.Site.HandOver || rc.publisher.Report().Site.Sender == nil {
		return nil
	}
	var ended int
	slot := pgcluster.SlotName(rc.state.get().Led, pgcluster.OtherSite)
	return rc.work.queryRow(ctx, "SELECT count(pg_terminate_backend(active_pid)) FROM pg_replication_slots WHERE slot_name = "+quoteLiteral(slot), &ended)
}

// describeSite moves the walsender of the standby site out of r.Senders, and adds the time of the last replayed commit.
func describeSite(r *pgcluster.Report, lastCommit *time.Time) {
	r.Site.Sender, r.Site.LastCommit = nil, time.Time{}
	if s, ok := r.Sender(pgcluster.OtherSite); ok {
		// A walsender also has the state streaming at the end of an earlier timeline, and then returns to the state catchup.
		if n := len(r.Lineage); n > 0 && s.Flushed <= r.Lineage[n-1].At {
			s.Streaming = false
		}
		r.Site.Sender = &s
		r.Senders = slices.DeleteFunc(slices.Clone(r.Senders), func(s pgcluster.Sender) bool { return s.Node == pgcluster.OtherSite })
	}
	if lastCommit != nil && r.Role == pgcluster.RoleStandby {
		r.Site.LastCommit = lastCommit.UTC()
	}
}

// copiesSlots reports whether this standby keeps copies of the primary's logical slots. They do not cross to a standby site.
func (k *slotManager) copiesSlots() bool {
	return k.userSettings.Node().CopiesSlots() && k.state.get().Settings.Source == ""
}
