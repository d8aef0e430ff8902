package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/logical"
	"github.com/xpd-platform/xpd/pgcluster/internal/major"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
)

const (
	rollbackStreamName = "back" // names the logical replication from the new version to the old version (rollback replication)
	rollbackSlotPrefix = logical.SlotPrefix

	rollbackIdleInterval = 10 * time.Second // the polling interval while rollback replication is healthy
	rollbackBusyInterval = 500 * time.Millisecond

	rollbackProgressTimeout = 20 * time.Second // long enough for a change that cannot be applied to fail several times
)

// rollbackManager does the background work after a major upgrade, driven by the cluster's UpgradeGoal. One node, the
// keeper, retains the old data. There, rollbackManager runs the rollback server: the old PostgreSQL version, which
// subscribes to the new primary. When a rollback is requested (UpgradeGoal.Undo is not 0), it runs a standby of the
// rollback server on each other node. It also deletes files that are no longer needed.
type rollbackManager struct {
	self         pgcluster.NodeID
	password     string
	binarySearch installed.Criteria
	dirs         upgradePaths
	state        *stateFile
	publisher    *publisher
	dialer       *dialer
	userSettings *pgconf.UserSettings
	peer         Peer
	log          *slog.Logger

	goalMu    sync.Mutex
	goal      pgcluster.UpgradeGoal
	interrupt context.CancelFunc // cancels the running reconcile call
	changed   chan struct{}      // wakes run after a change of goal

	mu           sync.Mutex            // held during reconcile, and during a step of an upgrade order
	server       *major.RollbackServer // the rollback server or its standby; nil until initServer has run
	serverDialer *dialer               // connects to the rollback server
	pg           installed.PostgreSQL  // the installation of the old version
	source       pgcluster.NodeID      // the primary to which the rollback server is known to subscribe
	closeTunnel  func()                // set by openTunnel; nil without a tunnel
	cleanedEpoch uint64                // the epoch (term as primary) in which this node last checked for leftovers of rollback replication
}

// Upgrading passes the cluster's current upgrade state to the agent. It returns immediately.
func (a *Agent) Upgrading(g pgcluster.UpgradeGoal) {
	w := a.upgrader.rollback
	w.goalMu.Lock()
	defer w.goalMu.Unlock()
	w.goal.Ops = g.Ops // a change of only the highest operation ID does not trigger a reconcile
	if w.goal == g {
		return
	}
	if w.goal = g; w.interrupt != nil {
		w.interrupt()
	}
	select {
	case w.changed <- struct{}{}:
	default: // a reconcile is already pending
	}
}

// run calls reconcile periodically and whenever the goal changes, until ctx ends. It then stops the rollback server.
func (rm *rollbackManager) run(ctx context.Context) {
	defer func() { _ = rm.stop(context.WithoutCancel(ctx)) }() // if this fails, the next xpd process stops the server
	var yielding sync.WaitGroup
	defer yielding.Wait()
	yielding.Go(func() { rm.yieldDatabases(ctx) })
	var lastError string
	for ctx.Err() == nil {
		roundCtx, cancel := context.WithCancel(ctx)
		rm.goalMu.Lock()
		g := rm.goal
		rm.interrupt = cancel
		rm.goalMu.Unlock()
		idle, err := rm.reconcile(roundCtx, g)
		if err != nil && roundCtx.Err() == nil && err.Error() != lastError {
			lastError = err.Error()
			rm.log.WarnContext(ctx, "background work after a major upgrade failed, will retry", "error", err)
		}
		cancel()
		pause := rollbackBusyInterval
		if idle && err == nil {
			pause = rollbackIdleInterval
		}
		select {
		case <-ctx.Done():
		case <-rm.changed:
		case <-time.After(pause):
		}
	}
}

// reconcile runs one round of the background work, and reports whether the next round can wait for the idle interval.
func (rm *rollbackManager) reconcile(ctx context.Context, g pgcluster.UpgradeGoal) (bool, error) {
	rm.mu.Lock()
	defer rm.mu.Unlock()
	// The goal may be stale. Act only on a goal from after the end of the last operation in which this node took part,
	// and only if the node's data is already of the goal's generation, that is, from the same upgrade or rollback.
	st := rm.state.get()
	if g.Op != 0 || st.Prepared > g.Ops || st.Generation.ID != g.Generation || st.Changing != "" {
		return false, nil
	}
	if err := rm.removeUnusedFiles(ctx, g); err != nil {
		return false, err
	}
	var status *pgcluster.WayBack
	switch {
	case g.Keeper == rm.self:
		status = rm.reconcileKeeper(ctx, g)
	case g.Undo != 0:
		status = rm.reconcileReplica(ctx, g)
	}
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	rm.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.WayBack, r.Upgrade.Made = status, nil })
	idle := g.Undo == 0 && (status == nil || status.Follows || status.Broken != "")
	if g.Primary == rm.self {
		return idle, rm.reconcilePrimary(ctx, g)
	}
	return rm.reconcileStandby(ctx, g) && idle, nil
}

// reconcileStandby publishes whether this standby has synchronized the slots of rollback replication, and returns true
// if nothing is left to do. PostgreSQL persists a synchronized slot only after the primary's slot has passed a snapshot
// taken after the first attempt. The primary logs a snapshot only every 15 seconds, so this function requests one.
func (rm *rollbackManager) reconcileStandby(ctx context.Context, g pgcluster.UpgradeGoal) bool {
	const sql = `SELECT count(*) FROM pg_replication_slots WHERE starts_with(slot_name, '` + rollbackSlotPrefix + `') AND NOT temporary AND wal_status <> 'lost'`
	if g.Keeper == "" || g.Primary == "" {
		return true
	}
	var localSlots, primarySlots int
	err := rm.dialer.withLocal(ctx, func(ctx context.Context, conn *pgx.Conn) error { return conn.QueryRow(ctx, sql).Scan(&localSlots) })
	if err == nil {
		err = rm.dialer.withMember(ctx, g.Primary, func(ctx context.Context, conn *pgx.Conn) error {
			err := conn.QueryRow(ctx, sql).Scan(&primarySlots)
			if err == nil && localSlots < primarySlots {
				_, err = conn.Exec(ctx, "SELECT pg_log_standby_snapshot()")
			}
			return err
		})
	}
	synced := err == nil && localSlots >= primarySlots
	rm.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.Synced = map[bool]uint64{true: g.Generation}[synced] })
	return synced
}

// removeUnusedFiles deletes the temporary directories of the last upgrade or rollback, and the rollback server's data if
// this node no longer needs it. It first clears savedState.Ready, because the data that the node built is among these files.
func (rm *rollbackManager) removeUnusedFiles(ctx context.Context, g pgcluster.UpgradeGoal) error {
	if _, err := rm.state.update(func(s *savedState) error { s.Ready = 0; return nil }); err != nil {
		return err
	}
	dirs := []string{rm.dirs.workingCopyData(), rm.dirs.newData(), rm.dirs.oldData(), rm.dirs.upgradeSockets()}
	if g.Primary == rm.self { // a standby deletes the replaced data once it streams
		dirs = append(dirs, rm.dirs.replaced(g.Generation))
	}
	if g.Keeper != rm.self && g.Undo == 0 {
		if err := rm.stopLocked(ctx, 0); err != nil {
			return err
		}
		if exists(rm.dirs.rollbackData()) { // rename first, so that partly deleted data is not mistaken for complete data
			owner, temp := rm.dirs.data.Owner, rm.dirs.rollbackTemp()
			if err := errors.Join(major.Remove(ctx, owner, temp), owner.RenameDurably(rm.dirs.rollbackData(), temp)); err != nil {
				return err
			}
		}
		dirs = append(dirs, rm.dirs.rollbackTemp(), rm.dirs.rollbackSockets(), rm.dirs.tunnelSockets())
	}
	return major.Remove(ctx, rm.dirs.data.Owner, dirs...)
}

// reconcilePrimary removes the publications of rollback replication and runs ANALYZE, as far as the goal asks for it.
func (rm *rollbackManager) reconcilePrimary(ctx context.Context, g pgcluster.UpgradeGoal) error {
	done := rm.publisher.Report().Upgrade // the generations for which these tasks have been completed
	if g.Unpublish && done.Unpublished != g.Generation {
		if err := (logical.Stream{Name: rollbackStreamName, From: rm.dialer.connector("")}).Unpublish(ctx); err != nil {
			return err
		}
		rm.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.Unpublished = g.Generation })
	}
	rm.removeLeftovers(ctx, g)
	if g.Analyze && g.Undo == 0 && done.Analyzed != g.Generation {
		if err := major.Analyze(ctx, rm.dialer.withDatabase, Database, false); errors.Is(err, major.ErrTables) {
			rm.log.WarnContext(ctx, "ANALYZE failed for some tables, which therefore lack planner statistics", "error", err)
		} else if err != nil {
			return err
		}
		rm.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.Analyzed = g.Generation })
	}
	return nil
}

// stop stops the rollback server on this node.
func (rm *rollbackManager) stop(ctx context.Context) error {
	rm.mu.Lock()
	defer rm.mu.Unlock()
	return rm.stopLocked(ctx, fastStopTimeout)
}

// stopLocked is like stop, with the given timeout for the shutdown. It also closes the tunnel to the keeper's rollback server.
// The caller must hold rm.mu.
func (rm *rollbackManager) stopLocked(ctx context.Context, timeout time.Duration) (err error) {
	switch {
	case !exists(rm.dirs.rollbackData()) && (rm.server == nil || !rm.server.IsRunning()):
	case rm.server != nil:
		err = rm.server.Stop(ctx, timeout)
	default: // the previous xpd process may have left a rollback server running
		err = major.KillIn(ctx, rm.dirs.rollbackData())
	}
	if rm.closeTunnel != nil {
		rm.closeTunnel()
		rm.closeTunnel = nil
	}
	return err
}

// initServer prepares rm.server to run the given major version.
func (rm *rollbackManager) initServer(version int) (err error) {
	if rm.server != nil && rm.pg.Major == version {
		return nil
	}
	if rm.pg, err = findMajor(rm.binarySearch, version); err != nil {
		return err
	}
	pg := rm.pg
	rm.server = &major.RollbackServer{Workspace: major.Workspace{Owner: rm.dirs.data.Owner, Dir: rm.dirs.rollbackSockets(), Env: rm.userSettings.Adopted().Variables()}, Data: rm.dirs.rollbackData()}
	rm.serverDialer = &dialer{sockets: rm.dirs.rollbackSockets(), port: major.Port, version: func() pgcluster.Version { return pg.Version }}
	return nil
}

// start starts the rollback server if necessary, and returns once it responds.
func (rm *rollbackManager) start(ctx context.Context, settings map[string]string) error {
	if !rm.server.IsRunning() {
		rm.source = ""
		if err := rm.server.Start(ctx, rm.pg, settings); err != nil {
			return err
		}
	}
	return pollUntil(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		if !rm.server.IsRunning() {
			return false, fmt.Errorf("the rollback server (PostgreSQL %d) has exited: %s", rm.pg.Major, rm.server.LogTail())
		}
		return rm.serverDialer.withDatabase(ctx, Database, func(*pgx.Conn) error { return nil }) == nil, nil
	})
}

// subscribe starts the rollback server, which runs the given major version, and subscribes it to primary. It returns the
// stream of rollback replication.
func (rm *rollbackManager) subscribe(ctx context.Context, version int, primary pgcluster.NodeID) (logical.Stream, error) {
	owner, passfile := rm.dirs.data.Owner, filepath.Join(rm.dirs.rollbackSockets(), "source.pgpass")
	m, _ := rm.dialer.findMember(primary) // for an unknown member, connecting fails later
	stream := logical.Stream{Name: rollbackStreamName, From: rm.dialer.connector(primary), Failover: true, Source: func(database string) string {
		return rm.userSettings.Node().SubscriberSource(m, database, passfile)
	}}
	if !exists(rm.dirs.rollbackData()) {
		return stream, fmt.Errorf("%w: the rollback server's data directory %s no longer exists", logical.ErrBroken, rm.dirs.rollbackData())
	}
	databases, err := owner.ReadDir(filepath.Join(rm.dirs.rollbackData(), "base"))
	if err = errors.Join(err, rm.initServer(version)); err == nil {
		err = rm.start(ctx, logical.Settings(len(databases)))
	}
	if err != nil {
		return stream, err
	}
	if stream.To = rm.serverDialer.connector(""); rm.source != primary {
		if err = owner.ReplaceUnsynced(passfile, pgconf.Passfile(AdminRole, rm.password)); err == nil {
			err = stream.Subscribe(ctx, 0)
		}
		if err == nil {
			rm.source = primary
		}
	}
	return stream, err
}

// reconcileKeeper keeps rollback replication running on the keeper node, and returns its status (a WayBack). In the status, Follows
// means that replication works, Trouble is a possibly temporary problem, and Broken is the reason why a rollback would lose writes.
func (rm *rollbackManager) reconcileKeeper(ctx context.Context, g pgcluster.UpgradeGoal) *pgcluster.WayBack {
	out := &pgcluster.WayBack{Undo: g.Undo}
	if g.Primary == "" {
		out.Trouble = "no primary accepts writes"
		return out
	}
	stream, err := rm.subscribe(ctx, g.Major, g.Primary)
	var status logical.Status
	if err == nil {
		status, err = stream.Check(ctx)
	}
	// A gap is a change on the primary that logical replication cannot carry to the rollback server.
	if err == nil && len(status.Gaps) > 0 {
		err = &logical.GapError{Gaps: status.Gaps}
		if g.Undo == 0 { // The stream must keep moving, because the gap may be reverted. The gap is the problem to report.
			_ = rm.checkProgress(ctx, stream, false)
		}
	}
	if err == nil {
		err = rm.checkProgress(ctx, stream, g.Undo != 0)
	}
	_, gap := errors.AsType[*logical.GapError](err)
	switch {
	case gap || errors.Is(err, logical.ErrBroken) || errors.Is(err, logical.ErrStuck):
		out.Broken, out.Lost = err.Error(), -1 // -1 means that the number of rows that a rollback would lose is unknown
		if g.Undo != 0 {                       // only for a rollback, because counting reads every table
			if rows, err := stream.CountWrittenRows(ctx); err == nil {
				out.Lost = rows
			}
		}
	case err != nil:
		out.Trouble = err.Error()
	default:
		out.Follows, out.Behind = true, status.LagBytes
	}
	return out
}

// checkProgress checks that the rollback server applies changes. It waits for all changes only if rollingBack is true,
// which means that a rollback is requested.
func (rm *rollbackManager) checkProgress(ctx context.Context, stream logical.Stream, rollingBack bool) error {
	watch, cancel := ctx, context.CancelFunc(func() {})
	if !rollingBack {
		watch, cancel = context.WithTimeout(ctx, rollbackProgressTimeout)
	}
	defer cancel()
	switch err := stream.CatchUp(watch); {
	case errors.Is(err, logical.ErrStuck):
		return fmt.Errorf("%w: %s", err, rm.server.LastError())
	case err != nil && watch.Err() != nil:
		return ctx.Err() // the subscriber is only lagging
	case err != nil || !rollingBack:
		return err
	}
	return rm.serverDialer.withDatabase(ctx, Database, func(conn *pgx.Conn) error { // a checkpoint shortens the coming shutdown
		_, err := conn.Exec(ctx, "CHECKPOINT")
		return err
	})
}

// reconcileReplica keeps a standby of the rollback server running on this node, and returns its status.
func (rm *rollbackManager) reconcileReplica(ctx context.Context, g pgcluster.UpgradeGoal) *pgcluster.WayBack {
	const sql = `SELECT count(*) = 1, coalesce(max(greatest(latest_end_lsn - pg_last_wal_replay_lsn(), 0)), 0)::bigint
FROM pg_stat_wal_receiver WHERE status = 'streaming'`
	out := &pgcluster.WayBack{Undo: g.Undo}
	source := pgconf.Conninfo(map[string]string{"host": rm.dirs.tunnelSockets(), "port": fmt.Sprint(major.Port), "user": AdminRole})
	err := errors.Join(rm.initServer(g.Major), rm.openTunnel(ctx, g.Keeper))
	if err == nil && !exists(rm.dirs.rollbackData()) {
		err = rm.server.Copy(ctx, rm.pg, source, rm.dirs.rollbackTemp())
	}
	if err == nil {
		err = rm.start(ctx, map[string]string{"primary_conninfo": source, "primary_slot_name": "", "hot_standby": "on"})
	}
	if err == nil {
		err = rm.serverDialer.withDatabase(ctx, Database, func(conn *pgx.Conn) error { return conn.QueryRow(ctx, sql).Scan(&out.Follows, &out.Behind) })
	}
	if err == nil && !out.Follows && slices.ContainsFunc(rm.pg.WALGone, func(s string) bool { return strings.Contains(rm.server.LogTail(), s) }) {
		err = errors.Join(errors.New("this node's standby of the rollback server fell too far behind, and will be cloned again"),
			rm.server.Stop(ctx, 0), rm.dirs.data.Owner.RenameDurably(rm.dirs.rollbackData(), rm.dirs.rollbackTemp()))
	}
	if err != nil {
		out.Trouble = err.Error()
	}
	return out
}

// openTunnel creates a local socket that forwards connections to the keeper's rollback server. That server has no TCP
// port, because firewalls would block an additional port.
func (rm *rollbackManager) openTunnel(ctx context.Context, keeper pgcluster.NodeID) error {
	if rm.closeTunnel != nil {
		return nil
	}
	owner := rm.dirs.data.Owner
	if err := errors.Join(owner.RemoveAll(rm.dirs.tunnelSockets()), owner.Mkdir(rm.dirs.tunnelSockets())); err != nil {
		return err
	}
	l, err := owner.Listen(major.Socket(rm.dirs.tunnelSockets()))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var goroutines sync.WaitGroup
	goroutines.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			goroutines.Go(func() {
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				defer conn.Close()
				_ = rm.peer(ctx, keeper, rollbackResource, io.NopCloser(conn), conn) // PostgreSQL logs the failure and reconnects
			})
		}
	})
	rm.closeTunnel = func() {
		cancel()
		_ = l.Close() // Accept fails afterwards in any case
		goroutines.Wait()
	}
	return nil
}

// proxySocket copies bytes in both directions between a Unix socket and in and out, until either side closes.
func proxySocket(ctx context.Context, socket string, in io.Reader, out io.Writer) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	go func() { // exits when the caller closes in
		_, _ = io.Copy(conn, in)
		_ = conn.Close()
	}()
	if _, err := io.Copy(out, conn); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// drain applies all remaining changes from the order's source, a primary that no longer admits clients, to the rollback
// server, and then shuts that server down.
func (rm *rollbackManager) drain(ctx context.Context, o pgcluster.UpgradeOrder) error {
	rm.publisher.setStep(fmt.Sprintf("applying the last writes to the rollback server (PostgreSQL %d)", o.Major))
	stream, err := rm.subscribe(ctx, o.Major, o.Source)
	if err == nil {
		err = stream.Finalize(ctx)
	}
	if err != nil {
		return err
	}
	return rm.server.Stop(ctx, fastStopTimeout)
}

// halt stops this node's standby of the rollback server at the rollback server's shutdown position.
func (rm *rollbackManager) halt(ctx context.Context, o pgcluster.UpgradeOrder) error {
	if rm.server == nil || !rm.server.IsRunning() {
		return errors.New("this node's standby of the rollback server is not running")
	}
	if err := rm.serverDialer.withDatabase(ctx, Database, func(conn *pgx.Conn) error { return awaitReplay(ctx, conn, o.End.LSN) }); err != nil {
		return err
	}
	if err := rm.stopLocked(ctx, fastStopTimeout); err != nil {
		return err
	}
	_, err := checkStoppedAt(ctx, rm.dirs.data, rm.pg.Dir, rm.dirs.rollbackData(), o.End)
	return err
}
