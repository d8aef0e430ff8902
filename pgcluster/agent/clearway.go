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
	// wayInterval is between two looks. What is over by the second one held nothing up.
	wayInterval = 50 * time.Millisecond
	// wayAskAgain is between questions to a primary that can do without this node.
	wayAskAgain = 250 * time.Millisecond
	// namedSessions bounds a line of the history.
	namedSessions = 10
)

// wayClearer ends the queries of a standby where writes wait for its replay. That would wait for
// them as long as max_standby_streaming_delay says, and before it has come to the end of what the
// standby has, PostgreSQL neither promotes it nor asks a primary for more.
type wayClearer struct {
	publisher *publisher
	orders    *orders
	roster    *roster
	dialer    *dialer
	work      *work // its own
	log       *slog.Logger
}

// run clears the way whenever that is called for, until ctx ends.
func (w *wayClearer) run(ctx context.Context) {
	defer w.work.closeWork(ctx)
	var ended pgcluster.Ended // since the standby last got on
	pause, looks, waited := wayInterval, 0, false
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		pause = wayInterval
		o, due := w.due()
		if !due {
			w.work.closeWork(ctx)
			ended, looks, waited = pgcluster.Ended{}, 0, false
			continue
		}
		if looks++; looks == 1 {
			continue // an ordinary promotion is over by the next look, and has no time for another session
		}
		waits, err := w.writesWait(ctx, o)
		if waits && waited {
			ended, err = w.clear(ctx, ended)
		}
		if err != nil && ctx.Err() == nil {
			w.log.DebugContext(ctx, "not known whether writes wait for a query, will retry", "error", err)
		}
		if waited = waits; !waits && o.Kind == pgcluster.OrderFollow {
			pause = wayAskAgain
		}
	}
}

// due returns the order of a standby that cannot carry it out before it has replayed what it has.
func (w *wayClearer) due() (pgcluster.Order, bool) {
	w.publisher.mu.Lock()
	defer w.publisher.mu.Unlock()
	o, r := w.orders.order, &w.publisher.report
	if !r.Running() || r.Role != pgcluster.RoleStandby {
		return o, false
	}
	if o.Kind == pgcluster.OrderFollow {
		return o, !r.Receiver.Streaming
	}
	return o, !r.Order.Done && (o.Kind == pgcluster.OrderLead || o.Kind == pgcluster.OrderRecruit && r.Order.Step == stepEndOfWAL)
}

const heldUpSQL = `EXISTS (
	SELECT FROM pg_stat_activity WHERE backend_type = 'startup'
		AND (wait_event LIKE 'RecoveryConflict%' OR wait_event_type IN ('BufferPin', 'Lock')))`

const standbysSQL = `
SELECT pg_is_in_recovery(), current_setting('synchronous_standby_names'),
       (SELECT count(*) FROM pg_stat_replication WHERE sync_priority > 0)`

// writesWait reports whether a query holds up the replay, and with it those who write. A node that
// only follows is left alone while its primary has enough others.
func (w *wayClearer) writesWait(ctx context.Context, o pgcluster.Order) (bool, error) {
	var held bool
	if err := w.work.queryRow(ctx, "SELECT "+heldUpSQL, &held); err != nil || !held || o.Kind != pgcluster.OrderFollow {
		return held, err
	}
	if self, _ := w.roster.member(w.roster.self); self.NoSync {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var recovering bool
	var rule string
	var standbys int
	err := w.dialer.askMember(ctx, o.Upstream, func(ctx context.Context, conn *pgx.Conn) error {
		return conn.QueryRow(ctx, standbysSQL).Scan(&recovering, &rule, &standbys)
	})
	sync, _ := pgcluster.ParseSyncSet(rule)
	return err == nil && !recovering && standbys < sync.K, err
}

// inTheWaySQL ends every transaction but the agent's own: PostgreSQL does not show which one it
// waits for. Sessions are found before the first is ended.
const inTheWaySQL = `
WITH found AS MATERIALIZED (
	SELECT pid, usename, datname, application_name, xact_start FROM pg_stat_activity
	WHERE backend_type = 'client backend' AND xact_start IS NOT NULL
	  AND (usename, application_name) IS DISTINCT FROM ($1, 'xpd_agent') AND ` + heldUpSQL + `)
SELECT pid, coalesce(usename, ''), coalesce(datname, ''), application_name, extract(epoch FROM now() - xact_start)::int
FROM found WHERE pg_terminate_backend(pid) ORDER BY xact_start`

// clear ends the sessions that may be in the way, and reports them together with those of before.
func (w *wayClearer) clear(ctx context.Context, ended pgcluster.Ended) (pgcluster.Ended, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	conn, err := w.work.admin(ctx)
	if err != nil {
		return ended, err
	}
	rows, _ := conn.Query(ctx, inTheWaySQL, AdminRole) // the rows have the error
	sessions, err := pgx.CollectRows(rows, describeSession)
	if err != nil || len(sessions) == 0 {
		return ended, err
	}
	w.log.InfoContext(ctx, "ended sessions, because writes waited for the replay", "sessions", sessions)
	all := slices.Concat(ended.Sessions, sessions)
	named := min(len(all), namedSessions)
	next := pgcluster.Ended{At: time.Now().UTC(), Sessions: all[:named], More: ended.More + len(all) - named}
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
