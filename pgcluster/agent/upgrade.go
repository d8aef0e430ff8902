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

// Peer joins in and out with [Agent.AnswerPeer] of another node, until either side ends.
type Peer func(ctx context.Context, node pgcluster.NodeID, what string, in io.Reader, out io.Writer) error

// places are where an upgrade has its files.
type places struct {
	data datadir.Dir
	pg   string
}

func (p places) twin() string     { return p.data.Beside("twin") }
func (p places) fresh() string    { return p.data.Beside("new") }
func (p places) left() string     { return p.data.Beside("left") } // old data whose tables the new ones have taken
func (p places) back() string     { return p.data.Beside("back") }
func (p places) backCopy() string { return p.data.Beside("back-copy") }

func (p places) unarchived() string { return filepath.Join(p.pg, "unarchived") }

// aside is for data that a generation has no use for. They go like those that make way for a clone.
func (p places) aside(generation uint64) string {
	return p.data.Beside(fmt.Sprint("old-before-", generation))
}

// Folders for sockets, whose names are no longer than that of the node's own.
func (p places) shop() string   { return filepath.Join(p.pg, "upg") }
func (p places) side() string   { return filepath.Join(p.pg, "bak") }
func (p places) tunnel() string { return filepath.Join(p.pg, "tun") }

// upgrader carries out the steps of an upgrade and of its undoing. They leave the node's data as
// they are: what they make counts only once changer has put it in their place.
type upgrader struct {
	self      pgcluster.NodeID
	wish      installed.Wish
	programs  *programs
	at        places
	state     *stateFile
	publisher *publisher
	dialer    *dialer
	work      *work
	choices   *pgconf.Choices
	conf      *configuration
	server    *server
	recruiter *recruiter
	peer      Peer
	back      *wayBack
	changer   *changer

	// Of the reconcile loop alone:
	conversion *major.Conversion // that is prepared
	failed     pgcluster.UpgradeOrder
	failure    error
}

// carryOut tries a step once: the cluster goes back after a failure, and is to hear of the first.
func (u *upgrader) carryOut(ctx context.Context, o pgcluster.UpgradeOrder) error {
	if o == u.failed {
		return u.failure
	}
	u.back.mu.Lock()
	defer u.back.mu.Unlock()
	_, err := u.state.save(func(s *saved) { s.Prepared = o.ID })
	if err == nil {
		err = u.take(ctx, o)
	}
	if err != nil && ctx.Err() == nil {
		u.failed, u.failure = o, err
	}
	return err
}

func (u *upgrader) take(ctx context.Context, o pgcluster.UpgradeOrder) error {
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
		if err := u.back.drain(ctx, o); err != nil {
			return err
		}
		return u.offer(ctx, o, u.at.back())
	case pgcluster.StepHalt:
		if err := u.back.halt(ctx, o); err != nil {
			return err
		}
		return u.ready(o)
	}
	return fmt.Errorf("step %q of an upgrade is unknown", o.Step)
}

func (u *upgrader) prepare(ctx context.Context, o pgcluster.UpgradeOrder) error {
	next, err := findMajor(u.wish, o.Major)
	if err != nil || o.Source != u.self {
		return err
	}
	u.publisher.step(fmt.Sprint("making empty data of PostgreSQL ", o.Major))
	u.conversion = &major.Conversion{
		Shop: major.Shop{Owner: u.at.data.Owner, Dir: u.at.shop(), Env: u.choices.Adopted().Variables()},
		Old:  *u.programs.Load(), New: next, Data: u.at.data.Path, Twin: u.at.twin(), Fresh: u.at.fresh(),
	}
	return u.conversion.Prepare(ctx, u.dialer.within, Database)
}

// convert stops the standby where its primary has ended, and on the source makes the new data.
func (u *upgrader) convert(ctx context.Context, o pgcluster.UpgradeOrder) error {
	u.publisher.step("replaying the last WAL")
	if u.server.postmaster.Server() != nil {
		conn, err := u.work.admin(ctx)
		if err == nil {
			err = awaitReplay(ctx, conn, o.End.LSN)
		}
		if err != nil {
			return err
		}
	}
	if err := errors.Join(u.conf.files.TakeKeyAway(), u.server.stop(ctx, fastStop)); err != nil {
		return err
	}
	control, err := stoppedAt(ctx, u.at.data, u.programs.dir(), u.at.data.Path, o.End)
	if err != nil || o.Source != u.self {
		return err
	}
	c := u.conversion
	if u.conversion = nil; c == nil {
		return errors.New("its xpd was restarted")
	}
	u.publisher.step("making a twin of the data")
	if err := c.Convert(ctx, control, o.End.LSN, u.publisher.step); err != nil {
		return err
	}
	return u.offer(ctx, o, u.at.fresh())
}

// awaitReplay waits until a standby has replayed the WAL of a primary that was shut down at end.
func awaitReplay(ctx context.Context, conn *pgx.Conn, end pgcluster.LSN) error {
	const sql = `SELECT pg_last_wal_replay_lsn() >= $1::text::pg_lsn,
	EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming') OR coalesce(pg_last_wal_receive_lsn() >= $1::text::pg_lsn, false)`
	return until(ctx, 2*time.Millisecond, func(ctx context.Context) (bool, error) {
		var replayed, comes bool
		err := conn.QueryRow(ctx, sql, end.String()).Scan(&replayed, &comes)
		if err == nil && !replayed && !comes {
			err = errors.New("the end of the primary's WAL has not arrived")
		}
		return replayed, err
	})
}

// stoppedAt makes sure that the files of a standby in dir are those of a primary that was shut down at end.
func stoppedAt(ctx context.Context, data datadir.Dir, binDir, dir string, end pgcluster.Position) (wal.Control, error) {
	c, err := wal.ReadControl(ctx, data.Owner, binDir, dir)
	if err == nil && !wal.In(dir, data.Owner).StoppedAt(c, end) {
		err = fmt.Errorf("its PostgreSQL was not shut down in order at %v", end)
	}
	return c, err
}

// offer reports the data in dir as those of the next generation.
func (u *upgrader) offer(ctx context.Context, o pgcluster.UpgradeOrder, dir string) error {
	pg, err := findMajor(u.wish, o.Major)
	if err != nil {
		return err
	}
	c, err := wal.ReadControl(ctx, u.at.data.Owner, pg.Dir, dir)
	if err != nil {
		return err
	}
	log, made := wal.In(dir, u.at.data.Owner), pgcluster.MadeData{ID: o.ID, SystemID: c.SystemID}
	var known bool
	if made.End, known, err = log.End(c); err == nil && !known {
		err = fmt.Errorf("PostgreSQL %d was not shut down in order", o.Major)
	}
	if err == nil {
		made.Lineage, err = log.Lineage(c.Timeline)
	}
	if err == nil {
		err = u.ready(o)
	}
	if err == nil {
		u.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.Made = &made })
	}
	return err
}

func (u *upgrader) ready(o pgcluster.UpgradeOrder) error {
	_, err := u.state.save(func(s *saved) { s.Ready = o.ID })
	return err
}

// link makes the same data as the source has, of its catalogs and this node's tables.
func (u *upgrader) link(ctx context.Context, o pgcluster.UpgradeOrder) error {
	u.publisher.step("fetching the new catalogs from " + string(o.Source))
	owner := u.at.data.Owner
	if _, err := stoppedAt(ctx, u.at.data, u.programs.dir(), u.at.data.Path, o.End); err != nil {
		return err
	}
	if err := major.Remove(ctx, owner, u.at.fresh()); err != nil {
		return err
	}
	r, w := io.Pipe()
	fetched := make(chan struct{})
	go func() {
		defer close(fetched)
		w.CloseWithError(u.peer(ctx, o.Source, strconv.FormatUint(o.ID, 10), strings.NewReader(""), w))
	}()
	err := major.Unpack(owner, u.at.data.Path, u.at.fresh(), r)
	_ = r.Close() // never fails
	<-fetched
	if err != nil {
		return err
	}
	return u.ready(o)
}

// wayBackServer is what a peer asks for to talk to the keeper's old PostgreSQL.
const wayBackServer = "way-back"

// AnswerPeer serves another node's [Peer]: with the catalogs of the upgrade whose number is what,
// or with a connection to the way back.
func (a *Agent) AnswerPeer(ctx context.Context, what string, in io.Reader, out io.Writer) error {
	at, st := a.upgrader.at, a.state.get()
	switch {
	case what == wayBackServer:
		return joinSocket(ctx, major.Socket(at.side()), in, out)
	case what == strconv.FormatUint(st.Ready, 10) && st.Ready > st.Generation.ID:
		return major.Pack(a.owner, at.data.Path, at.fresh(), out)
	}
	return fmt.Errorf("this node has nothing called %q", what)
}

// seal has a primary run on for the agents alone. Whoever slips in gets no commit acknowledged.
func (u *upgrader) seal(ctx context.Context) error {
	if err := u.recruiter.drain(ctx); err != nil {
		return err
	}
	u.publisher.step("ending the sessions of clients")
	// The same standbys: the way back is sent only what they have, in case this is given up.
	unmet, ok := pgcluster.ParseSyncSet(u.state.get().Settings.Sync)
	if !ok || len(unmet.Members) == 0 {
		return errors.New("commits wait for no standby")
	}
	unmet.K = len(unmet.Members) + 1
	if err := u.conf.apply(func(s *settings) { s.Writable, s.Locked, s.Sync = false, true, unmet.Names() }); err != nil {
		return err
	}
	if _, err := u.state.save(func(s *saved) { s.Open = 0 }); err != nil {
		return err
	}
	if err := u.work.awaitRule(ctx, unmet.Names()); err != nil {
		return err
	}
	return until(ctx, 5*time.Millisecond, func(ctx context.Context) (bool, error) {
		var clients int
		err := u.work.queryRow(ctx, `
SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
WHERE backend_type = 'client backend' AND usename <> '`+AdminRole+`'`, &clients)
		return clients == 0, err
	})
}

// beforeClients does on the first primary of a generation what must come before any write, or any
// query. What fails does not keep the cluster closed: without it there is no way back, which is
// reported, or plans are poor for some seconds.
func (l *leader) beforeClients(order context.Context, o pgcluster.Order) error {
	g := o.Generation
	if !g.Fresh || l.state.get().Barrier == o.Stamp.Epoch {
		return nil
	}
	ctx, cancel := context.WithTimeout(order, 30*time.Second)
	defer cancel()
	stream := logical.Stream{Name: wayBackName, From: l.dialer.in(""), To: l.dialer.in(""), Failover: true}
	var err error
	if g.Undoes {
		l.publisher.step("ending the subscriptions of the way back")
		err = stream.Unsubscribe(ctx)
	} else {
		l.publisher.step("publishing for the way back")
		err = errors.Join(l.updateStatements(ctx), publishAnew(ctx, stream))
		// From the first write on the way back must get only what a standby has.
		_, unsaved := l.state.save(func(s *saved) { s.Feeds = &pgconf.Feeds{Failover: true} })
		err = errors.Join(err, unsaved)
		if !l.dialer.version().KeepsStatistics {
			l.publisher.step("making statistics for the planner")
			err = errors.Join(err, major.Analyze(ctx, l.dialer.within, Database, true))
		}
	}
	if err != nil && order.Err() == nil {
		l.log.WarnContext(ctx, "not all is ready for clients of this version, opening all the same", "error", err)
	}
	return order.Err()
}

// publishAnew also follows a primary that had published and did not live to open.
func publishAnew(ctx context.Context, stream logical.Stream) error {
	_, err := stream.Publish(ctx)
	if errors.Is(err, logical.ErrBroken) {
		if err = stream.Unpublish(ctx); err == nil {
			_, err = stream.Publish(ctx)
		}
	}
	return err
}

// updateStatements brings the extension that createStatements has made to this version.
func (l *leader) updateStatements(ctx context.Context) error {
	return l.dialer.within(ctx, Database, func(conn *pgx.Conn) error {
		there, err := queryBool(ctx, conn, "SELECT EXISTS (SELECT FROM pg_extension WHERE extname = $1)", pgconf.StatementsLibrary)
		if err == nil && there {
			_, err = conn.Exec(ctx, "ALTER EXTENSION "+pgconf.StatementsLibrary+" UPDATE")
		}
		return err
	})
}
