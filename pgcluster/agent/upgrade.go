package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/logical"
	"github.com/xpd-platform/xpd/pgcluster/internal/major"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// Peer connects in and out to [Agent.AnswerPeer] on another node, and copies data until either side closes. The
// parameter resource is the ID of an upgrade or the name of the rollback server; see [Agent.AnswerPeer].
type Peer func(ctx context.Context, node pgcluster.NodeID, resource string, in io.Reader, out io.Writer) error

// upgradePaths holds the locations of the files of a major upgrade.
type upgradePaths struct {
	data datadir.Dir
	pg   string
}

func (p upgradePaths) workingCopyData() string { return p.data.SiblingPath("twin") }      // the hard-linked copy of the old data on which pg_upgrade runs
func (p upgradePaths) newData() string         { return p.data.SiblingPath("new") }       // the upgraded data, until it is moved into place
func (p upgradePaths) oldData() string         { return p.data.SiblingPath("left") }      // old data whose table files now belong to the new data
func (p upgradePaths) rollbackData() string    { return p.data.SiblingPath("back") }      // the data of the rollback server, which runs the old version
func (p upgradePaths) rollbackTemp() string    { return p.data.SiblingPath("back-copy") } // rollback data that is being cloned or deleted

// unarchived returns the directory of WAL that the node has saved because it was not archived yet.
func (p upgradePaths) unarchived() string { return filepath.Join(p.pg, "unarchived") }

// replaced returns the directory for data that a generation no longer needs. A generation is the cluster's data between
// two major upgrades or rollbacks. The directory is deleted like the data that a clone replaces.
func (p upgradePaths) replaced(generation uint64) string {
	return p.data.SiblingPath(fmt.Sprint("old-before-", generation))
}

// The following directories hold sockets, so their names are no longer than "run".
func (p upgradePaths) upgradeSockets() string  { return filepath.Join(p.pg, "upg") }
func (p upgradePaths) rollbackSockets() string { return filepath.Join(p.pg, "bak") }
func (p upgradePaths) tunnelSockets() string   { return filepath.Join(p.pg, "tun") }

// upgrader executes the steps of a major upgrade or a rollback. The steps do not modify the node's data directory.
// Their results take effect only when generationSwitcher moves them into place.
type upgrader struct {
	self         pgcluster.NodeID
	binarySearch installed.Criteria
	binaries     *binaries
	dirs         upgradePaths
	state        *stateFile
	publisher    *publisher
	dialer       *dialer
	work         *workSession
	userSettings *pgconf.UserSettings
	conf         *configuration
	server       *server
	recruiter    *recruiter
	peer         Peer
	rollback     *rollbackManager
	switcher     *generationSwitcher

	// The following fields are used only by the reconcile loop.
	conversion *major.Conversion      // set by the prepare step
	failed     pgcluster.UpgradeOrder // the last step that failed
	failure    error                  // the error of that step
}

// executeOrder runs a step only once. After a failure it keeps returning the first error, because the cluster aborts
// the operation and should report the original cause.
func (u *upgrader) executeOrder(ctx context.Context, o pgcluster.UpgradeOrder) error {
	if o == u.failed {
		return u.failure
	}
	u.rollback.mu.Lock()
	defer u.rollback.mu.Unlock()
	_, err := u.state.save(func(s *savedState) { s.Prepared = o.ID })
	if err == nil {
		err = u.runStep(ctx, o)
	}
	if err != nil && ctx.Err() == nil {
		u.failed, u.failure = o, err
	}
	return err
}

func (u *upgrader) runStep(ctx context.Context, o pgcluster.UpgradeOrder) error {
	switch o.Step {
	case pgcluster.StepPrepare:
		return u.prepare(ctx, o)
	case pgcluster.StepConvert:
		return u.convert(ctx, o)
	case pgcluster.StepLink:
		return u.link(ctx, o)
	case pgcluster.StepSeal:
		return u.seal(ctx)
	case pgcluster.StepDrain:
		if err := u.rollback.drain(ctx, o); err != nil {
			return err
		}
		return u.publishBuiltData(ctx, o, u.dirs.rollbackData())
	case pgcluster.StepHalt:
		if err := u.rollback.halt(ctx, o); err != nil {
			return err
		}
		return u.markReady(o)
	}
	return fmt.Errorf("unknown upgrade step %q", o.Step)
}

// prepare checks that the new version is installed. On the source node, which will run pg_upgrade, it also creates an
// empty data directory of the new version.
func (u *upgrader) prepare(ctx context.Context, o pgcluster.UpgradeOrder) error {
	next, err := findMajor(u.binarySearch, o.Major)
	if err != nil || o.Source != u.self {
		return err
	}
	u.publisher.setStep(fmt.Sprint("creating an empty data directory for PostgreSQL ", o.Major))
	u.conversion = &major.Conversion{
		Workspace: major.Workspace{Owner: u.dirs.data.Owner, Dir: u.dirs.upgradeSockets(), Env: u.userSettings.Adopted().Variables()},
		Old:       *u.binaries.Load(), New: next, Data: u.dirs.data.Path, LinkedCopy: u.dirs.workingCopyData(), NewData: u.dirs.newData(),
	}
	return u.conversion.Prepare(ctx, u.dialer.withDatabase, Database)
}

// convert stops the standby at the primary's shutdown position. On the source node, it then builds the new data with
// pg_upgrade.
func (u *upgrader) convert(ctx context.Context, o pgcluster.UpgradeOrder) error {
	u.publisher.setStep("replaying the last WAL")
	if u.server.postmaster.Server() != nil {
		conn, err := u.work.connection(ctx)
		if err == nil {
			err = awaitReplay(ctx, conn, o.End.LSN)
		}
		if err != nil {
			return err
		}
	}
	if err := errors.Join(u.conf.files.RemovePassfile(), u.server.stop(ctx, fastStopTimeout)); err != nil {
		return err
	}
	control, err := checkStoppedAt(ctx, u.dirs.data, u.binaries.dir(), u.dirs.data.Path, o.End)
	if err != nil || o.Source != u.self {
		return err
	}
	c := u.conversion
	if u.conversion = nil; c == nil {
		return errors.New("xpd on this node was restarted after the prepare step of the upgrade")
	}
	u.publisher.setStep("creating a hard-linked copy of the data directory for pg_upgrade")
	if err := c.Convert(ctx, control, o.End.LSN, u.publisher.setStep); err != nil {
		return err
	}
	return u.publishBuiltData(ctx, o, u.dirs.newData())
}

// awaitReplay waits until a standby has replayed the WAL of a primary that was shut down at end.
func awaitReplay(ctx context.Context, conn *pgx.Conn, end pgcluster.LSN) error {
	const sql = `SELECT pg_last_wal_replay_lsn() >= $1::text::pg_lsn,
	EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') OR coalesce(pg_last_wal_receive_lsn() >= $1::text::pg_lsn, false)`
	return pollUntil(ctx, 2*time.Millisecond, func(ctx context.Context) (bool, error) {
		var replayed, willArrive bool
		err := conn.QueryRow(ctx, sql, end.String()).Scan(&replayed, &willArrive)
		if err == nil && !replayed && !willArrive {
			err = errors.New("the standby is not streaming and has not received the end of the primary's WAL")
		}
		return replayed, err
	})
}

// checkStoppedAt verifies that the standby's files in dir match a primary that shut down cleanly at end, and returns
// their control data.
func checkStoppedAt(ctx context.Context, data datadir.Dir, binDir, dir string, end pgcluster.Position) (wal.Control, error) {
	c, err := wal.ReadControl(ctx, data.Owner, binDir, dir)
	if err == nil && !wal.In(dir, data.Owner).StoppedAt(c, end) {
		err = fmt.Errorf("this node's standby was not shut down cleanly at the primary's final WAL position %v", end)
	}
	return c, err
}

// publishBuiltData marks the node as ready (see markReady), and reports the data in dir as the data of the next generation.
func (u *upgrader) publishBuiltData(ctx context.Context, o pgcluster.UpgradeOrder, dir string) error {
	pg, err := findMajor(u.binarySearch, o.Major)
	if err != nil {
		return err
	}
	c, err := wal.ReadControl(ctx, u.dirs.data.Owner, pg.Dir, dir)
	if err != nil {
		return err
	}
	walDir, made := wal.In(dir, u.dirs.data.Owner), pgcluster.MadeData{ID: o.ID, SystemID: c.SystemID}
	var known bool
	if made.End, known, err = walDir.End(c); err == nil && !known {
		err = fmt.Errorf("PostgreSQL %d was not shut down cleanly", o.Major)
	}
	if err == nil {
		made.Lineage, err = walDir.Lineage(c.Timeline)
	}
	if err == nil {
		err = u.markReady(o)
	}
	if err == nil {
		u.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.Made = &made })
	}
	return err
}

// markReady records durably that this node has built complete data for the upgrade or rollback of o.
func (u *upgrader) markReady(o pgcluster.UpgradeOrder) error {
	_, err := u.state.save(func(s *savedState) { s.Ready = o.ID })
	return err
}

// link builds the same data as the source node has, from the source's new catalogs and this node's table files.
func (u *upgrader) link(ctx context.Context, o pgcluster.UpgradeOrder) error {
	u.publisher.setStep("fetching the new catalogs from " + string(o.Source))
	owner := u.dirs.data.Owner
	if _, err := checkStoppedAt(ctx, u.dirs.data, u.binaries.dir(), u.dirs.data.Path, o.End); err != nil {
		return err
	}
	if u.state.get().Ready == o.ID {
		return nil // The order was repeated after a restart of xpd, and the cluster may already rely on the new data.
	}
	if err := major.Remove(ctx, owner, u.dirs.newData()); err != nil {
		return err
	}
	r, w := io.Pipe()
	fetched := make(chan struct{})
	go func() {
		defer close(fetched)
		w.CloseWithError(u.peer(ctx, o.Source, strconv.FormatUint(o.ID, 10), strings.NewReader(""), w))
	}()
	err := major.Unpack(owner, u.dirs.data.Path, u.dirs.newData(), r)
	_ = r.Close() // never fails
	<-fetched
	if err != nil {
		return err
	}
	return u.markReady(o)
}

// rollbackResource is the resource that a peer requests to connect to the rollback server.
const rollbackResource = "way-back"

// AnswerPeer serves a [Peer] call from another node. If resource is the ID of an upgrade, it sends that upgrade's new
// catalogs. If resource names the rollback server, it connects the peer to that server.
func (a *Agent) AnswerPeer(ctx context.Context, resource string, in io.Reader, out io.Writer) error {
	dirs, st := a.upgrader.dirs, a.state.get()
	switch {
	case resource == rollbackResource:
		return proxySocket(ctx, major.Socket(dirs.rollbackSockets()), in, out)
	case resource == strconv.FormatUint(st.Ready, 10) && st.Ready > st.Generation.ID:
		return major.Pack(a.owner, dirs.data.Path, dirs.newData(), out)
	}
	return fmt.Errorf("this node has no upgrade resource named %q", resource)
}

// seal keeps a primary running for the agents only, so that a rollback can apply its last writes. It sets a synchronous_standby_names
// that cannot be satisfied, so that no commit is acknowledged even if a client still manages to connect.
func (u *upgrader) seal(ctx context.Context) error {
	if err := u.recruiter.drain(ctx); err != nil {
		return err
	}
	u.publisher.setStep("terminating client sessions")
	// Keep the same standbys, so that the rollback server receives only WAL that they have, in case the rollback is
	// aborted.
	unmet, ok := pgcluster.ParseSyncSet(u.state.get().Settings.Sync)
	if !ok || len(unmet.Members) == 0 {
		return errors.New("cannot block commits for the rollback: synchronous_standby_names on the primary lists no standby")
	}
	unmet.K = len(unmet.Members) + 1
	if err := u.conf.apply(func(s *settings) { s.Writable, s.Locked, s.Sync = false, true, unmet.Names() }); err != nil {
		return err
	}
	if _, err := u.state.save(func(s *savedState) { s.Open = 0 }); err != nil {
		return err
	}
	if err := u.work.awaitRule(ctx, unmet.Names()); err != nil {
		return err
	}
	return pollUntil(ctx, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		var clients int
		err := u.work.queryRow(ctx, `
SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
WHERE backend_type = 'client backend' AND usename <> '`+AdminRole+`'`, &clients)
		return clients == 0, err
	})
}

// prepareGeneration runs the tasks that the first primary of a generation must finish before clients connect. A failure
// does not keep the cluster closed. It only makes a rollback impossible, which is reported, or causes poor query plans
// for a few seconds.
func (l *leader) prepareGeneration(orderCtx context.Context, o pgcluster.Order) error {
	g := o.Generation
	if !g.Fresh || l.state.get().Barrier == o.Stamp.Epoch { // Fresh means that the generation has not admitted clients yet
		return nil
	}
	ctx, cancel := context.WithTimeout(orderCtx, 30*time.Second)
	defer cancel()
	stream := logical.Stream{Name: rollbackStreamName, From: l.dialer.connector(""), To: l.dialer.connector(""), Failover: true}
	var err error
	if g.Undoes { // the generation results from a rollback
		l.publisher.setStep("dropping the subscriptions of rollback replication")
		err = stream.Unsubscribe(ctx)
	} else {
		err = l.updateStatStatements(ctx)
		if g.Keeper != "" { // a single node keeps no old version
			l.publisher.setStep("creating the publications for rollback replication")
			err = errors.Join(err, publishForRollback(ctx, stream))
			// From the first write on, the rollback server must receive only WAL that a standby has. Recording the failover slots
			// now makes the configuration include synchronized_standby_slots before clients are admitted.
			_, saveErr := l.state.save(func(s *savedState) { s.Feeds = &pgconf.LogicalSlotState{Failover: true} })
			err = errors.Join(err, saveErr)
		}
		if !l.dialer.version().KeepsStatistics {
			l.publisher.setStep("collecting planner statistics")
			err = errors.Join(err, major.Analyze(ctx, l.dialer.withDatabase, Database, true))
		}
	}
	if err != nil && orderCtx.Err() == nil {
		l.log.WarnContext(ctx, "some preparations after the change of PostgreSQL version failed, accepting clients anyway", "error", err)
	}
	return orderCtx.Err()
}

// publishForRollback sets up the publications for rollback replication. It replaces broken publications that an earlier
// primary left when it failed before it admitted clients.
func publishForRollback(ctx context.Context, stream logical.Stream) error {
	_, err := stream.Publish(ctx)
	if errors.Is(err, logical.ErrBroken) {
		if err = stream.Unpublish(ctx); err == nil {
			_, err = stream.Publish(ctx)
		}
	}
	return err
}

// updateStatStatements updates the pg_stat_statements extension to the running PostgreSQL version.
func (l *leader) updateStatStatements(ctx context.Context) error {
	return l.dialer.withDatabase(ctx, Database, func(conn *pgx.Conn) error {
		isInstalled, err := queryBool(ctx, conn, "SELECT EXISTS (SELECT FROM pg_extension WHERE extname = $1)", pgconf.StatementsLibrary)
		if err == nil && isInstalled {
			_, err = conn.Exec(ctx, "ALTER EXTENSION "+pgconf.StatementsLibrary+" UPDATE")
		}
		return err
	})
}
