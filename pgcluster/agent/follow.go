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

// diagnoseAfter is how long a standby may fail to stream before the agent looks
// for a reason that waiting does not cure.
const diagnoseAfter = 2 * time.Second

// joiner makes the node a standby, whatever its data has been through.
type joiner struct {
	self       pgcluster.NodeID
	binDir     func() string
	secrets    Secrets
	paths      paths
	owner      userfs.Owner
	data       datadir.Dir
	wal        wal.Dir
	state      *stateFile
	publisher  *publisher
	roster     *roster
	dialer     *dialer
	work       *work
	choices    *pgconf.Choices
	conf       *configuration
	postmaster *postmaster.Postmaster
	tools      *tools
	storage    *storage
	archive    *archive.Archive
	slotKeeper *slotKeeper
	observer   *observer
	server     *server
	log        *slog.Logger

	wish         installed.Wish
	otherVersion chan *VersionError

	backups Backups

	// Of the reconcile loop alone:
	copies      backoff // of clones and rewinds
	triedBackup bool
}

// follow makes the node a standby of the order's upstream: by pointing what runs
// at it, or by a start, a rewind or a clone, whichever the local WAL needs.
func (j *joiner) follow(ctx context.Context, o pgcluster.Order) error {
	if _, err := j.state.save(func(s *saved) { s.Recruited, s.Barrier, s.Open = 0, 0, 0 }); err != nil {
		return err
	}
	if err := j.server.fence(ctx); err != nil {
		return err
	}
	if j.postmaster.Server() == nil {
		j.archive.Save(ctx, o.Lineage) // before anything becomes of the data
	}
	if err := j.replaceData(ctx, o); err != nil {
		return err
	}
	var err error
	switch {
	case j.postmaster.Server() == nil:
		err = j.followFromStopped(ctx, o)
	case !j.publisher.Report().Running():
		// It may lack WAL without which it does not answer.
		err = j.startAttached(ctx, o)
	}
	if err != nil {
		return err
	}
	if err := j.followUp(ctx, o); err != nil {
		return err
	}
	if o.Sync.K > 0 {
		if err := j.server.getReady(ctx, o.Sync.Names()); err != nil {
			return err
		}
	}
	j.copies = backoff{}
	return j.data.RemoveOld(0)
}

// replaceData clones anew if the order asks for it.
func (j *joiner) replaceData(ctx context.Context, o pgcluster.Order) error {
	// Not again for a repeated order: what it has now may be what was acknowledged.
	st := j.state.get()
	asked := o.Clone > st.Cloned
	if asked && o.Void {
		asked = false
		if _, err := j.state.save(func(s *saved) { s.Cloned = o.Clone }); err != nil {
			return err
		}
	}
	if asked && o.Discard {
		if err := j.discard(ctx, o); err != nil {
			return err
		}
	}
	if asked || (o.Reclone && max(st.Led, st.Followed) != o.Stamp.Epoch) {
		return j.takeWay(ctx, o, wal.Clone)
	}
	return nil
}

// followFromStopped brings the data directory onto the upstream's lineage as far
// as one can tell without a server, and starts it.
func (j *joiner) followFromStopped(ctx context.Context, o pgcluster.Order) error {
	d, err := j.storage.inspect(ctx)
	if err != nil {
		return err
	}
	if d.role == pgcluster.RoleNone {
		return j.clone(ctx, o)
	}
	if o.SystemID != "" && d.control.SystemID != o.SystemID {
		return fmt.Errorf("%w: system id %s, ordered %s", pgcluster.ErrWrongSystem, d.control.SystemID, o.SystemID)
	}
	if d.role == pgcluster.RolePrimary {
		return j.followAsFormerPrimary(ctx, o, d)
	}
	// What it has received is known only after a start.
	return j.startAttached(ctx, o)
}

func (j *joiner) followAsFormerPrimary(ctx context.Context, o pgcluster.Order, d stopped) error {
	if err := j.slotKeeper.forgetCopies(); err != nil {
		return err
	}
	if !d.known { // it crashed, or was frozen and killed
		d.position.LSN, d.known = j.wal.FindEnd(d.control, d.lineage)
	}
	end := d.position
	way := wal.WayTo(o.Lineage, d.lineage, end)
	if end.Timeline == o.Lineage.Current() {
		// Two primaries on one timeline number share no more than its beginning.
		way = wal.Clone
	}
	if way == wal.Follow && !d.known {
		way = wal.Rewind
	}
	if way == wal.Follow {
		// Nobody reads them here, and they may be past where the upstream has them.
		if err := j.slotKeeper.slots.RemoveCopies(ctx); err != nil {
			return err
		}
		return j.startAttached(ctx, o)
	}
	return j.takeWay(ctx, o, way)
}

// takeWay rewinds or clones. Both need an upstream that is on its new timeline.
func (j *joiner) takeWay(ctx context.Context, o pgcluster.Order, way wal.Way) error {
	if err := j.checkUpstream(ctx, o); err != nil {
		return err
	}
	if err := j.roomFor(ctx, way, o); err != nil {
		return err
	}
	if err := j.server.stop(ctx, fastStop); err != nil {
		return err
	}
	if err := j.slotKeeper.forgetCopies(); err != nil {
		return err
	}
	if way == wal.Rewind {
		return j.rewind(ctx, o)
	}
	return j.clone(ctx, o)
}

// checkUpstream makes sure that the upstream is a primary of our cluster.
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
		return fmt.Errorf("look at %s: %w", o.Upstream, err)
	}
	if o.SystemID != "" && system != o.SystemID {
		return fmt.Errorf("%w: %s has system id %s, ordered %s", pgcluster.ErrWrongSystem, o.Upstream, system, o.SystemID)
	}
	if recovering {
		return fmt.Errorf("%s is not promoted yet", o.Upstream)
	}
	return nil
}

// attach lets the node log in to its upstream and tells it to.
func (j *joiner) attach(o pgcluster.Order) error {
	if _, err := j.state.save(func(s *saved) { s.Followed = o.Stamp.Epoch }); err != nil {
		return err
	}
	if err := j.conf.files.GiveKey(j.secrets.Replication); err != nil {
		return err
	}
	next := pgconf.Detached()
	next.Upstream, next.Stream = o.Upstream, o.Stamp.Epoch
	if o.Sync.K > 0 {
		next.Sync, next.Serving = o.Sync.Names(), true
	}
	if j.state.get().Settings == next && !j.conf.owed.Load() {
		return nil // to load it again would cost each session time
	}
	return j.conf.apply(func(s *settings) { *s = next })
}

// startAttached starts a standby that streams from the upstream as soon as it has
// replayed its own WAL. It is safe whatever that WAL is: the upstream refuses a
// start from where it has never been.
func (j *joiner) startAttached(ctx context.Context, o pgcluster.Order) error {
	j.publisher.step("starting as a standby of " + string(o.Upstream))
	if err := j.data.MarkStandby(); err != nil {
		return err
	}
	if err := j.attach(o); err != nil {
		return err
	}
	mark := j.postmaster.MarkLog()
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
		case errors.Is(err, postmaster.ErrGone) && mark.Says("requested timeline"):
			return j.takeWay(ctx, o, wal.Rewind)
		case errors.Is(err, postmaster.ErrGone):
			return err
		case slices.ContainsFunc(j.dialer.version().WALGone, mark.Says):
			return j.takeWay(ctx, o, wal.Clone)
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

// followUp points a running standby at the upstream and returns once it streams.
func (j *joiner) followUp(ctx context.Context, o pgcluster.Order) error {
	if err := j.server.awaitRunning(ctx); err != nil {
		return err
	}
	way, err := j.currentWay(ctx, o)
	if err != nil {
		return err
	}
	if way != wal.Follow {
		return j.takeWay(ctx, o, way)
	}
	mark := j.postmaster.MarkLog()
	if err := j.attach(o); err != nil {
		return err
	}
	j.publisher.step("waiting to stream from " + string(o.Upstream))
	for {
		bounded, cancel := context.WithTimeout(ctx, diagnoseAfter)
		err := j.awaitStreaming(bounded, o.Upstream, o.Stamp.Epoch)
		cancel()
		if err == nil || !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return err
		}
		if slices.ContainsFunc(j.dialer.version().WALGone, mark.Says) {
			return j.takeWay(ctx, o, wal.Clone)
		}
		if way, err := j.currentWay(ctx, o); err != nil || way != wal.Follow {
			return errors.Join(err, errors.New("the standby replayed past the upstream's lineage"))
		}
	}
}

func (j *joiner) currentWay(ctx context.Context, o pgcluster.Order) (wal.Way, error) {
	conn, err := j.work.admin(ctx)
	if err != nil {
		return 0, err
	}
	now, err := j.observer.observeWithin(ctx, conn)
	if err != nil {
		return 0, err
	}
	if now.role == pgcluster.RolePrimary { // its timeline would pass for one of the upstream's
		return 0, errors.New("the standby was promoted by somebody else")
	}
	if ahead(o.Lineage, now.lineage) {
		return wal.Follow, nil
	}
	return wal.WayTo(o.Lineage, now.lineage, now.position), nil
}

// ahead reports whether a running standby has gone on from the ordered lineage: it
// was pointed at its upstream before that was promoted, and streams the timeline
// that the order does not know yet. WAL of its own on such a timeline is what
// Reclone is ordered for.
func ahead(ordered, local pgcluster.Lineage) bool {
	return len(local) > len(ordered) && slices.Equal(ordered, local[:len(ordered)])
}

// awaitStreaming waits for a walreceiver that streams from this very upstream in
// this epoch: the one of the upstream before may live on for a moment. It must have heard
// something: an upstream that lacks the WAL agrees to send it, and then fails. Until the
// first message both times are that of the receiver's start. A standby with a delay is not waited
// for: PostgreSQL starts a receiver only when it has nothing left to replay.
func (j *joiner) awaitStreaming(ctx context.Context, upstream pgcluster.NodeID, epoch uint64) error {
	m, ok := j.roster.member(upstream)
	if !ok {
		return fmt.Errorf("stream from %q: not a member", upstream)
	}
	sql := fmt.Sprintf(`
SELECT count(*) = 1 FROM pg_stat_wal_receiver
WHERE status = 'streaming' AND last_msg_send_time <> last_msg_receipt_time AND sender_host = %s AND sender_port = %d AND slot_name = %s`,
		quoteLiteral(m.Host), m.PGPort, quoteLiteral(pgcluster.SlotName(epoch, j.self)))
	err := until(ctx, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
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
