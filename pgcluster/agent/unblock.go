package agent

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	// unblockInterval is the polling interval. A conflict that ends within one interval is ignored.
	unblockInterval = 50 * time.Millisecond
	// unblockRecheckInterval is the polling interval while the primary does not need this standby.
	unblockRecheckInterval = 250 * time.Millisecond
	// maxListedSessions limits the length of an entry in the cluster's history.
	maxListedSessions = 10
)

// replayUnblocker terminates queries on a standby when they block replay and writes are waiting for that replay. Replay
// would otherwise wait for up to max_standby_streaming_delay, and PostgreSQL neither promotes a standby nor requests
// more WAL until the standby has replayed all of its local WAL.
type replayUnblocker struct {
	publisher *publisher
	orders    *orders
	members   *memberList
	dialer    *dialer
	work      *workSession // not shared with the reconcile loop
	log       *slog.Logger
}

// run terminates blocking queries whenever necessary, until ctx ends.
func (w *replayUnblocker) run(ctx context.Context) {
	defer w.work.disconnect(ctx)
	var ended pgcluster.Ended // the sessions terminated during the current wait for replay
	// polls counts the polls of the current wait for replay. wasBlocking is the result of the previous check.
	pause, polls, wasBlocking := unblockInterval, 0, false
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		pause = unblockInterval
		o, awaitsReplay := w.orderAwaitingReplay()
		if !awaitsReplay {
			pause = w.publisher.checkInterval(unblockInterval)
			w.work.disconnect(ctx)
			ended, polls, wasBlocking = pgcluster.Ended{}, 0, false
			continue
		}
		if polls++; polls == 1 {
			continue // a normal promotion finishes within one interval, and opening a session would delay it
		}
		blocking, err := w.blocksWrites(ctx, o)
		if blocking && wasBlocking {
			ended, err = w.terminateBlockers(ctx, ended)
		}
		if err != nil && ctx.Err() == nil {
			w.log.DebugContext(ctx, "cannot check for or terminate standby queries that block WAL replay, will retry", "error", err)
		}
		if wasBlocking = blocking; !blocking && o.Kind == pgcluster.OrderFollow {
			pause = unblockRecheckInterval
		}
	}
}

// orderAwaitingReplay returns the controller's current order, and whether this node is a standby that must finish replay
// before it can complete the order.
func (w *replayUnblocker) orderAwaitingReplay() (pgcluster.Order, bool) {
	w.publisher.mu.Lock()
	defer w.publisher.mu.Unlock()
	o, r := w.orders.order, &w.publisher.report
	if !r.Running() || r.Role != pgcluster.RoleStandby {
		return o, false
	}
	if o.Kind == pgcluster.OrderFollow {
		return o, !r.Receiver.Streaming
	}
	return o, !r.Order.Done && (o.Kind == pgcluster.OrderLead || o.Kind == pgcluster.OrderRecruit && (o.Replay || r.Order.Step == stepEndOfWAL))
}

// replayBlockedSQL is a condition that is true while the startup process, which replays WAL, waits for another session.
const replayBlockedSQL = `EXISTS (
	SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
		AND (wait_event LIKE 'RecoveryConflict%' OR wait_event_type IN ('BufferPin', 'Lock')))`

// standbysSQL returns the upstream's recovery status, its synchronous_standby_names and its number of synchronous standbys.
const standbysSQL = `
SELECT pg_is_in_recovery(), current_setting('synchronous_standby_names'),
       (SELECT count(*) FROM pg_stat_replication WHERE sync_priority > 0)`

// blocksWrites reports whether a query blocks replay and thereby blocks writes. Under a follow order, which makes the node a
// standby, it returns false as long as the primary has enough other synchronous standbys.
func (w *replayUnblocker) blocksWrites(ctx context.Context, o pgcluster.Order) (bool, error) {
	var blocked bool
	if err := w.work.queryRow(ctx, "SELECT "+replayBlockedSQL, &blocked); err != nil || !blocked || o.Kind != pgcluster.OrderFollow {
		return blocked, err
	}
	if self, _ := w.members.member(w.members.self); self.NoSync {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var recovering bool
	var rule string
	var standbys int
	err := w.dialer.withMember(ctx, o.Upstream, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, standbysSQL).Scan(&recovering, &rule, &standbys)
	})
	sync, _ := pgcluster.ParseSyncSet(rule)
	return err == nil && !recovering && standbys < sync.K, err
}

// terminateBlockersSQL terminates every transaction except the agent's own, because PostgreSQL does not show which
// transaction blocks replay. The sessions are listed before the first one is terminated. PostgreSQL 18 also shows a
// transaction for a client that is still logging in. That client has no database yet, and may be an agent.
const terminateBlockersSQL = `
WITH found AS MATERIALIZED (
	SELECT pid, usename, datname, application_name, xact_start FROM pg_stat_activity
	WHERE backend_type = 'client backend' AND xact_start IS NOT NULL AND datid IS NOT NULL
	  AND (usename, application_name) IS DISTINCT FROM ($1, 'xpd_agent') AND ` + replayBlockedSQL + `)
SELECT pid, coalesce(usename, ''), coalesce(datname, ''), application_name, extract(epoch FROM now() - xact_start)::int
FROM found WHERE pg_terminate_backend(pid) ORDER BY xact_start`

// terminateBlockers terminates the sessions that may block replay. It adds them to ended, and publishes and returns the
// result.
func (w *replayUnblocker) terminateBlockers(ctx context.Context, ended pgcluster.Ended) (pgcluster.Ended, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := w.work.connection(ctx)
	if err != nil {
		return ended, err
	}
	rows, _ := conn.Query(ctx, terminateBlockersSQL, AdminRole) // CollectRows returns the error
	sessions, err := pgx.CollectRows(rows, describeSession)
	if err != nil || len(sessions) == 0 {
		return ended, err
	}
	w.log.InfoContext(ctx, "terminated sessions on this standby, because a query blocked WAL replay and writes were waiting for the replay", "sessions", sessions)
	terminated := slices.Concat(ended.Sessions, sessions)
	listed := min(len(terminated), maxListedSessions)
	next := pgcluster.Ended{At: time.Now().UTC(), Sessions: terminated[:listed], More: ended.More + len(terminated) - listed}
	w.publisher.publish(func(r *pgcluster.Report) { r.Ended = &next })
	return next, nil
}

func describeSession(row pgx.CollectableRow) (string, error) {
	var pid, seconds int
	var role, database, application string
	if err := row.Scan(&pid, &role, &database, &application, &seconds); err != nil {
		return "", err
	}
	if application != "" {
		application = " (" + application + ")"
	}
	return fmt.Sprintf("session %d of %q in %q%s after %v", pid, role, database, application, time.Duration(seconds)*time.Second), nil
}
