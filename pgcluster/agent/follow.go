package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/archive"
	"github.com/xpd-platform/xpd/pgcluster/internal/datadir"
	"github.com/xpd-platform/xpd/pgcluster/internal/installed"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/postmaster"
	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
	"github.com/xpd-platform/xpd/pgcluster/internal/wal"
)

// diagnoseAfter is how long a standby may fail to stream before the agent checks for a permanent cause.
const diagnoseAfter = 2 * time.Second

// joiner turns the node into a standby, whatever the state of its data directory.
type joiner struct {
	self         pgcluster.NodeID
	binDir       func() string
	secrets      Secrets
	paths        paths
	owner        userfs.Owner
	data         datadir.Dir
	wal          wal.Dir
	state        *stateFile
	publisher    *publisher
	members      *memberList
	dialer       *dialer
	work         *workSession
	userSettings *pgconf.UserSettings
	conf         *configuration
	postmaster   *postmaster.Postmaster
	tools        *tools
	storage      *storage
	archive      *archive.Archive
	slotManager  *slotManager
	observer     *observer
	server       *server
	log          *slog.Logger

	binarySearch installed.Criteria // the criteria for finding PostgreSQL's binaries
	otherVersion chan *VersionError // tells Run that the cluster needs another PostgreSQL version

	backups    Backups
	lostWrites LostWrites
	precloner  *precloner

	// The following fields are used only by the reconcile loop.
	copyBackoff copyBackoff // delays the retry of a failed clone or rewind
	triedBackup bool        // cloneFromBackup has made its only attempt
}

// follow makes the node a standby of the upstream that the controller's order o names. Depending on the local WAL, it repoints
// the running server, starts the server, rewinds or clones.
func (j *joiner) follow(ctx context.Context, o pgcluster.Order) error {
	if _, err := j.state.save(func(s *savedState) { s.Recruited, s.Barrier, s.Open = 0, 0, 0 }); err != nil {
		return err
	}
	if err := j.server.fence(ctx); err != nil {
		return err
	}
	if j.postmaster.Server() == nil {
		j.archive.SpoolUnarchived(ctx, o.Lineage) // before a rewind or clone can discard unarchived WAL
	}
	if err := j.recloneIfOrdered(ctx, o); err != nil {
		return err
	}
	var err error
	switch {
	case j.postmaster.Server() == nil:
		err = j.followFromStopped(ctx, o)
	case !j.publisher.Report().Running():
		// The server may be waiting for WAL that it needs before it accepts connections.
		err = j.startAttached(ctx, o)
	}
	if err != nil {
		return err
	}
	if err := j.followFromRunning(ctx, o); err != nil {
		return err
	}
	if o.Sync.K > 0 { // the order carries a synchronous replication rule only if this node is about to be promoted
		if err := j.server.prepareForPromotion(ctx, o.Sync.Names()); err != nil {
			return err
		}
	}
	j.copyBackoff = copyBackoff{}
	return j.data.RemoveOld(0)
}

// recloneIfOrdered replaces the data with a new clone if the order requests one. An operator's request has a number (o.Clone) above
// that of the last completed clone. With o.Reclone, the node is cloned unless it has already led or followed the order's epoch.
func (j *joiner) recloneIfOrdered(ctx context.Context, o pgcluster.Order) error {
	// A repeated order must not clone again, because the node may have acknowledged commits since.
	st := j.state.get()
	requested := o.Clone > st.Cloned
	if requested && o.Void { // the clone request was cancelled, so record it as done
		requested = false
		if _, err := j.state.save(func(s *savedState) { s.Cloned = o.Clone }); err != nil {
			return err
		}
	}
	if requested && o.Discard {
		if err := j.discardData(ctx, o); err != nil {
			return err
		}
	}
	if requested || (o.Reclone && max(st.Led, st.Followed) != o.Stamp.Epoch) {
		return j.rewindOrClone(ctx, o, wal.Clone)
	}
	return nil
}

// followFromStopped starts a stopped node as a standby. It first rewinds or clones if the files show that this is
// necessary.
func (j *joiner) followFromStopped(ctx context.Context, o pgcluster.Order) error {
	d, err := j.storage.inspect(ctx)
	if err != nil {
		return err
	}
	if d.role == pgcluster.RoleNone {
		return j.clone(ctx, o)
	}
	if o.SystemID != "" && d.control.SystemID != o.SystemID {
		return fmt.Errorf("%w: this node has system identifier %s, but the cluster has %s", pgcluster.ErrWrongSystem, d.control.SystemID, o.SystemID)
	}
	if d.role == pgcluster.RolePrimary {
		return j.followAsFormerPrimary(ctx, o, d)
	}
	// Start a standby before deciding whether it needs a rewind, because the end of its WAL is known only after a start.
	return j.startAttached(ctx, o)
}

// followAsFormerPrimary turns a stopped primary into a standby. It rewinds or clones unless all of the node's WAL is
// known to be part of the upstream's lineage (timeline history).
func (j *joiner) followAsFormerPrimary(ctx context.Context, o pgcluster.Order, d stoppedData) error {
	if err := j.slotManager.forgetCopies(); err != nil {
		return err
	}
	if !d.known { // the server crashed, or was frozen and killed
		d.position.LSN, d.known = j.wal.FindEnd(d.control, d.lineage)
	}
	end := d.position
	method := wal.ChooseRejoinMethod(o.Lineage, d.lineage, end)
	if end.Timeline == o.Lineage.Current() {
		// Clone, because two primaries with the same timeline number share at most the start of that timeline.
		method = wal.Clone
	}
	if method == wal.Follow && !d.known {
		method = wal.Rewind
	}
	if method == wal.Follow {
		// Remove the logical slots, because they have no consumers here and may be ahead of the upstream's slots.
		if err := j.slotManager.slots.RemoveCopies(ctx); err != nil {
			return err
		}
		return j.startAttached(ctx, o)
	}
	return j.rewindOrClone(ctx, o, method)
}

// rewindOrClone stops the server, then rewinds if method is wal.Rewind and clones otherwise. Both need an upstream that
// has been promoted.
func (j *joiner) rewindOrClone(ctx context.Context, o pgcluster.Order, method wal.RejoinMethod) error {
	if err := j.checkUpstream(ctx, o); err != nil {
		return err
	}
	if err := j.checkDiskSpace(ctx, method, o); err != nil {
		return err
	}
	if err := j.server.stop(ctx, fastStopTimeout); err != nil {
		return err
	}
	if err := j.slotManager.forgetCopies(); err != nil {
		return err
	}
	if err := j.saveLostWrites(ctx, o); err != nil {
		return j.copyFailed(ctx, o, err)
	}
	if method == wal.Rewind {
		return j.rewind(ctx, o)
	}
	return j.clone(ctx, o)
}

// checkUpstream returns an error unless the upstream is a primary or a relay of this cluster.
func (j *joiner) checkUpstream(ctx context.Context, o pgcluster.Order) error {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	conn, err := j.dialer.connectTo(ctx, o.Upstream)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	var system string
	var recovering bool
	err = conn.QueryRow(ctx, "SELECT system_identifier::text, pg_is_in_recovery() FROM pg_control_system()").
		Scan(&system, &recovering)
	if err != nil {
		return fmt.Errorf("query the system identifier and role of %s: %w", o.Upstream, err)
	}
	if o.SystemID != "" && system != o.SystemID {
		return fmt.Errorf("%w: %s has system identifier %s, but the cluster has %s", pgcluster.ErrWrongSystem, o.Upstream, system, o.SystemID)
	}
	if recovering && !cascades(o) {
		return fmt.Errorf("upstream %s has not been promoted to primary yet", o.Upstream)
	}
	return nil
}

// attach writes the replication password and configures the node to stream from the order's upstream.
func (j *joiner) attach(o pgcluster.Order) error {
	if _, err := j.state.save(func(s *savedState) { s.Followed = o.Stamp.Epoch }); err != nil {
		return err
	}
	if err := j.conf.files.WritePassfile(j.secrets.Replication); err != nil {
		return err
	}
	next := pgconf.Detached()
	next.Upstream, next.Stream = o.Upstream, o.Stamp.Epoch
	next.Source, next.SourceEpoch = o.Site.Source, o.Site.SourceEpoch
	if now := j.state.get().Settings; now.IsRelay() && now.Stream == next.Stream {
		next.Serving = now.Serving // a relay that has lost its upstream keeps serving the other nodes
	}
	if o.Sync.K > 0 {
		next.Sync, next.Serving = o.Sync.Names(), true
	}
	if j.state.get().Settings == next && !j.conf.dirty.Load() {
		return nil // an unnecessary reload would slow down every session
	}
	return j.conf.apply(func(s *settings) { *s = next })
}

// startAttached starts a standby that streams from the upstream as soon as it has replayed its local WAL. This is safe
// even if the local WAL has diverged, because the upstream refuses to stream from a position outside its history.
// If the server's log shows that the WAL has diverged, it rewinds. If the needed WAL is gone from the repository too, it clones.
func (j *joiner) startAttached(ctx context.Context, o pgcluster.Order) error {
	j.publisher.setStep("starting as a standby of " + string(o.Upstream))
	if err := j.data.MarkStandby(); err != nil {
		return err
	}
	if err := j.attach(o); err != nil {
		return err
	}
	mark := j.postmaster.MarkLog()
	repair := streamRepair{log: mark}
	if err := j.server.launchIfDown(ctx); err != nil {
		return err
	}
	for {
		bounded, cancel := context.WithTimeout(ctx, diagnoseAfter)
		err := j.server.awaitRunning(bounded)
		cancel()
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case errors.Is(err, postmaster.ErrExited) && mark.Contains("requested timeline"):
			return j.rewindOrClone(ctx, o, wal.Rewind)
		case errors.Is(err, postmaster.ErrExited):
			return err
		case j.repairStream(ctx, o, &repair):
			return j.cloneForLackOfWAL(ctx, o)
		}
	}
}

func (sv *server) launchIfDown(ctx context.Context) error {
	if sv.postmaster.Server() != nil {
		return nil
	}
	if err := sv.launch(ctx); err != nil {
		return fmt.Errorf("start PostgreSQL: %w", err)
	}
	return nil
}

// followFromRunning points a running standby at the upstream and returns once the standby streams. It rewinds or clones
// if the standby cannot stream as it is.
func (j *joiner) followFromRunning(ctx context.Context, o pgcluster.Order) error {
	if err := j.server.awaitRunning(ctx); err != nil {
		return err
	}
	method, err := j.chooseRejoinMethod(ctx, o)
	if err != nil {
		return err
	}
	if method != wal.Follow {
		return j.rewindOrClone(ctx, o, method)
	}
	repair := streamRepair{log: j.postmaster.MarkLog()}
	if err := j.attach(o); err != nil {
		return err
	}
	j.publisher.setStep("waiting to stream from " + string(o.Upstream))
	for {
		if err := j.serveCascade(ctx); err != nil {
			return err
		}
		bounded, cancel := context.WithTimeout(ctx, diagnoseAfter)
		err := j.awaitStreaming(bounded, o.Upstream, o.UpstreamSlot())
		cancel()
		if err == nil || !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		if j.repairStream(ctx, o, &repair) {
			return j.cloneForLackOfWAL(ctx, o)
		}
		if method, err = j.chooseRejoinMethod(ctx, o); err != nil {
			return err
		}
		if method != wal.Follow {
			return errors.New("the standby has replayed WAL that is not in the upstream's timeline history")
		}
	}
}

// chooseRejoinMethod compares a running standby's WAL with the upstream's lineage. It returns wal.Follow if the standby
// can stream as it is, and otherwise wal.Rewind or wal.Clone.
func (j *joiner) chooseRejoinMethod(ctx context.Context, o pgcluster.Order) (wal.RejoinMethod, error) {
	conn, err := j.work.connection(ctx)
	if err != nil {
		return 0, err
	}
	now, err := j.observer.observePosition(ctx, conn)
	if err != nil {
		return 0, err
	}
	if now.role == pgcluster.RolePrimary { // its new timeline could be mistaken for one of the upstream's
		return 0, errors.New("this standby was promoted outside xpd")
	}
	if isAhead(o.Lineage, now.lineage) {
		return wal.Follow, nil
	}
	return wal.ChooseRejoinMethod(o.Lineage, now.lineage, now.position), nil
}

// isAhead reports whether a running standby's lineage extends the ordered lineage. This happens if the standby was
// pointed at its upstream before the upstream's promotion, and now streams a timeline that the order does not know yet.
// If the standby might have diverged WAL on such a timeline, the order sets Reclone.
func isAhead(ordered, local pgcluster.Lineage) bool {
	return len(local) > len(ordered) && slices.Equal(ordered, local[:len(ordered)])
}

// awaitStreaming waits for a walreceiver that streams from this upstream through this
// slot, because the receiver of the previous upstream may survive briefly. The receiver must also have received a
// message, because an upstream that lacks the WAL accepts the request and only then fails. Until the first message,
// both message timestamps equal the receiver's start time.
//
// A standby with a replay delay is not waited for, because PostgreSQL starts a receiver only when nothing is left to
// replay.
func (j *joiner) awaitStreaming(ctx context.Context, upstream pgcluster.NodeID, slot string) error {
	m, ok := j.members.member(upstream)
	if !ok {
		return fmt.Errorf("cannot stream from %q: the node is not a member of the cluster", upstream)
	}
	sql := fmt.Sprintf(`
SELECT count(*) = 1 FROM pg_stat_wal_receiver
WHERE status = 'streaming' AND last_msg_send_time <> last_msg_receipt_time AND sender_host = %s AND sender_port = %d AND slot_name = %s`,
		quoteLiteral(m.Host), m.PGPort, quoteLiteral(slot))
	err := pollUntil(ctx, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		var streams bool
		err := j.work.queryRow(ctx, sql, &streams)
		return streams || j.publisher.Report().Delaying, err
	})
	if err != nil {
		return fmt.Errorf("stream from %s: %w", upstream, err)
	}
	j.publisher.probeNow()
	err = j.publisher.await(ctx, func(r pgcluster.Report) (bool, error) { return r.Receiver.Streaming || r.Delaying, nil })
	return err
}
