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
	wayBackName  = "back"
	wayBackSlots = logical.SlotPrefix

	wayBackWell = 10 * time.Second // between looks while all is as it should be
	wayBackBusy = 500 * time.Millisecond

	wayBackWatch = 20 * time.Second // in which a change that cannot be applied fails several times
)

// wayBack does what an upgrade leaves to do, by what the cluster has agreed on: on the keeper it
// runs the old version beside the new one and has it follow; for an undoing it makes a standby of
// that on the other nodes; and it deletes what is not needed any more.
type wayBack struct {
	self      pgcluster.NodeID
	password  string
	wish      installed.Wish
	at        places
	state     *stateFile
	publisher *publisher
	dialer    *dialer
	choices   *pgconf.Choices
	peer      Peer
	log       *slog.Logger

	telling   sync.Mutex
	goal      pgcluster.UpgradeGoal
	interrupt context.CancelFunc // ends the look under way
	changed   chan struct{}

	mu          sync.Mutex // held for a look, and for the step of an order
	side        *major.Side
	old         *dialer // of side
	pg          installed.PostgreSQL
	source      pgcluster.NodeID // that side is known to subscribe to
	closeTunnel func()
}

// Upgrading tells what the cluster has agreed on about upgrades. It returns at once.
func (a *Agent) Upgrading(g pgcluster.UpgradeGoal) {
	w := a.upgrader.back
	w.telling.Lock()
	defer w.telling.Unlock()
	w.goal.Ops = g.Ops // which is no news
	if w.goal == g {
		return
	}
	if w.goal = g; w.interrupt != nil {
		w.interrupt()
	}
	select {
	case w.changed <- struct{}{}:
	default: // it will look
	}
}

func (w *wayBack) run(ctx context.Context) {
	defer func() { _ = w.stop(context.WithoutCancel(ctx)) }() // else the next one ends it
	var complaint string
	for ctx.Err() == nil {
		look, cancel := context.WithCancel(ctx)
		w.telling.Lock()
		g := w.goal
		w.interrupt = cancel
		w.telling.Unlock()
		well, err := w.look(look, g)
		if err != nil && look.Err() == nil && err.Error() != complaint {
			complaint = err.Error()
			w.log.WarnContext(ctx, "work after an upgrade not done, will retry", "error", err)
		}
		cancel()
		pause := wayBackBusy
		if well && err == nil {
			pause = wayBackWell
		}
		select {
		case <-ctx.Done():
		case <-w.changed:
		case <-time.After(pause):
		}
	}
}

// look reports whether there is no hurry to look again.
func (w *wayBack) look(ctx context.Context, g pgcluster.UpgradeGoal) (bool, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	// What this node has heard may be old. It acts only on what came after the end of the last
	// operation that it has worked for, and only if that has not made its data the next generation.
	st := w.state.get()
	if g.Op != 0 || st.Prepared > g.Ops || st.Generation.ID != g.Generation || st.Changing != "" {
		return false, nil
	}
	if err := w.tidy(ctx, g); err != nil {
		return false, err
	}
	var standing *pgcluster.WayBack
	switch {
	case g.Keeper == w.self:
		standing = w.keep(ctx, g)
	case g.Undo != 0:
		standing = w.copy(ctx, g)
	}
	if ctx.Err() != nil {
		return false, ctx.Err()
	}
	w.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.WayBack, r.Upgrade.Made = standing, nil })
	well := g.Undo == 0 && (standing == nil || standing.Follows || standing.Broken != "")
	if g.Primary == w.self {
		return well, w.onPrimary(ctx, g)
	}
	return w.onStandby(ctx, g) && well, nil
}

// onStandby reports whether this node has the slots of the way back, and whether there is nothing
// to do about that. PostgreSQL keeps one once the primary's has passed a snapshot of after the first
// try, which the primary would write only every 15 seconds.
func (w *wayBack) onStandby(ctx context.Context, g pgcluster.UpgradeGoal) bool {
	const sql = `SELECT count(*) FROM pg_replication_slots WHERE starts_with(slot_name, '` + wayBackSlots + `') AND NOT temporary AND wal_status <> 'lost'`
	if g.Keeper == "" || g.Primary == "" {
		return true
	}
	var here, there int
	err := w.dialer.askLocal(ctx, func(ctx context.Context, conn *pgx.Conn) error { return conn.QueryRow(ctx, sql).Scan(&here) })
	if err == nil {
		err = w.dialer.askMember(ctx, g.Primary, func(ctx context.Context, conn *pgx.Conn) error {
			err := conn.QueryRow(ctx, sql).Scan(&there)
			if err == nil && here < there {
				_, err = conn.Exec(ctx, "SELECT pg_log_standby_snapshot()")
			}
			return err
		})
	}
	synced := err == nil && here >= there
	w.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.Synced = map[bool]uint64{true: g.Generation}[synced] })
	return synced
}

func (w *wayBack) tidy(ctx context.Context, g pgcluster.UpgradeGoal) error {
	if _, err := w.state.update(func(s *saved) error { s.Ready = 0; return nil }); err != nil {
		return err
	}
	dirs := []string{w.at.twin(), w.at.fresh(), w.at.left(), w.at.shop()}
	if g.Primary == w.self { // a standby deletes them once it streams
		dirs = append(dirs, w.at.aside(g.Generation))
	}
	if g.Keeper != w.self && g.Undo == 0 {
		if err := w.stopLocked(ctx, 0); err != nil {
			return err
		}
		if exists(w.at.back()) { // a part of them must not pass for the whole
			if err := errors.Join(major.Remove(ctx, w.at.data.Owner, w.at.backCopy()), w.at.data.Owner.RenameDurably(w.at.back(), w.at.backCopy())); err != nil {
				return err
			}
		}
		dirs = append(dirs, w.at.backCopy(), w.at.side(), w.at.tunnel())
	}
	return major.Remove(ctx, w.at.data.Owner, dirs...)
}

func (w *wayBack) onPrimary(ctx context.Context, g pgcluster.UpgradeGoal) error {
	done := w.publisher.Report().Upgrade
	if g.Unpublish && done.Unpublished != g.Generation {
		if err := (logical.Stream{Name: wayBackName, From: w.dialer.in("")}).Unpublish(ctx); err != nil {
			return err
		}
		w.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.Unpublished = g.Generation })
	}
	if g.Analyze && g.Undo == 0 && done.Analyzed != g.Generation {
		if err := major.Analyze(ctx, w.dialer.within, Database, false); errors.Is(err, major.ErrTables) {
			w.log.WarnContext(ctx, "some tables have no statistics for the planner", "error", err)
		} else if err != nil {
			return err
		}
		w.publisher.publish(func(r *pgcluster.Report) { r.Upgrade.Analyzed = g.Generation })
	}
	return nil
}

// stop ends the old version on this node.
func (w *wayBack) stop(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stopLocked(ctx, fastStop)
}

func (w *wayBack) stopLocked(ctx context.Context, patience time.Duration) (err error) {
	switch {
	case !exists(w.at.back()) && (w.side == nil || !w.side.Runs()):
	case w.side != nil:
		err = w.side.Stop(ctx, patience)
	default: // that of an xpd before may not have ended yet
		err = major.KillIn(ctx, w.at.back())
	}
	if w.closeTunnel != nil {
		w.closeTunnel()
		w.closeTunnel = nil
	}
	return err
}

// find makes side one of that version.
func (w *wayBack) find(version int) (err error) {
	if w.side != nil && w.pg.Major == version {
		return nil
	}
	if w.pg, err = findMajor(w.wish, version); err != nil {
		return err
	}
	pg := w.pg
	w.side = &major.Side{Shop: major.Shop{Owner: w.at.data.Owner, Dir: w.at.side(), Env: w.choices.Adopted().Variables()}, Data: w.at.back()}
	w.old = &dialer{sockets: w.at.side(), port: major.Port, version: func() pgcluster.Version { return pg.Version }}
	return nil
}

// start returns once side answers.
func (w *wayBack) start(ctx context.Context, settings map[string]string) error {
	if !w.side.Runs() {
		w.source = ""
		if err := w.side.Start(ctx, w.pg, settings); err != nil {
			return err
		}
	}
	return until(ctx, 50*time.Millisecond, func(ctx context.Context) (bool, error) {
		if !w.side.Runs() {
			return false, fmt.Errorf("PostgreSQL %d has ended: %s", w.pg.Major, w.side.LastWords())
		}
		return w.old.within(ctx, Database, func(*pgx.Conn) error { return nil }) == nil, nil
	})
}

// subscribe has the old version run, and follow a primary.
func (w *wayBack) subscribe(ctx context.Context, version int, primary pgcluster.NodeID) (logical.Stream, error) {
	owner, passfile := w.at.data.Owner, filepath.Join(w.at.side(), "source.pgpass")
	m, _ := w.dialer.known(primary) // one that is not cannot be connected to
	stream := logical.Stream{Name: wayBackName, From: w.dialer.in(primary), Failover: true, Source: func(database string) string {
		return w.choices.Node().SubscriberSource(m, database, passfile)
	}}
	if !exists(w.at.back()) {
		return stream, fmt.Errorf("%w: %s is gone", logical.ErrBroken, w.at.back())
	}
	databases, err := owner.ReadDir(filepath.Join(w.at.back(), "base"))
	if err = errors.Join(err, w.find(version)); err == nil {
		err = w.start(ctx, logical.Settings(len(databases)))
	}
	if err != nil {
		return stream, err
	}
	if stream.To = w.old.in(""); w.source != primary {
		if err = owner.ReplaceUnsynced(passfile, pgconf.Passfile(AdminRole, w.password)); err == nil {
			err = stream.Subscribe(ctx, 0)
		}
		if err == nil {
			w.source = primary
		}
	}
	return stream, err
}

// keep returns how the way back stands.
func (w *wayBack) keep(ctx context.Context, g pgcluster.UpgradeGoal) *pgcluster.WayBack {
	out := &pgcluster.WayBack{Undo: g.Undo}
	if g.Primary == "" {
		out.Trouble = "no primary is open"
		return out
	}
	stream, err := w.subscribe(ctx, g.Major, g.Primary)
	var standing logical.Standing
	if err == nil {
		standing, err = stream.Check(ctx)
	}
	if err == nil && len(standing.Gaps) > 0 {
		err = &logical.GapError{Gaps: standing.Gaps}
	}
	if err == nil {
		err = w.getsOn(ctx, stream, g.Undo != 0)
	}
	_, gap := errors.AsType[*logical.GapError](err)
	switch {
	case gap || errors.Is(err, logical.ErrBroken) || errors.Is(err, logical.ErrStuck):
		out.Broken, out.Lost = err.Error(), -1
		if g.Undo != 0 { // it reads every table
			if rows, err := stream.Written(ctx); err == nil {
				out.Lost = rows
			}
		}
	case err != nil:
		out.Trouble = err.Error()
	default:
		out.Follows, out.Behind = true, standing.Behind
	}
	return out
}

// getsOn finds out whether changes are applied. Only for an undoing does it wait for all of them.
func (w *wayBack) getsOn(ctx context.Context, stream logical.Stream, undoing bool) error {
	watch, cancel := ctx, context.CancelFunc(func() {})
	if !undoing {
		watch, cancel = context.WithTimeout(ctx, wayBackWatch)
	}
	defer cancel()
	switch err := stream.CatchUp(watch); {
	case errors.Is(err, logical.ErrStuck):
		return fmt.Errorf("%w: %s", err, w.side.LastError())
	case err != nil && watch.Err() != nil:
		return ctx.Err() // it is only behind
	case err != nil || !undoing:
		return err
	}
	return w.old.within(ctx, Database, func(conn *pgx.Conn) error { // which keeps its stop short
		_, err := conn.Exec(ctx, "CHECKPOINT")
		return err
	})
}

// copy keeps a standby of the way back, and returns how that stands.
func (w *wayBack) copy(ctx context.Context, g pgcluster.UpgradeGoal) *pgcluster.WayBack {
	const sql = `SELECT count(*) = 1, coalesce(max(greatest(latest_end_lsn - pg_last_wal_replay_lsn(), 0)), 0)::bigint
FROM pg_stat_wal_receiver WHERE status = 'streaming'`
	out := &pgcluster.WayBack{Undo: g.Undo}
	source := pgconf.Conninfo(map[string]string{"host": w.at.tunnel(), "port": fmt.Sprint(major.Port), "user": AdminRole})
	err := errors.Join(w.find(g.Major), w.openTunnel(ctx, g.Keeper))
	if err == nil && !exists(w.at.back()) {
		err = w.side.Copy(ctx, w.pg, source, w.at.backCopy())
	}
	if err == nil {
		err = w.start(ctx, map[string]string{"primary_conninfo": source, "primary_slot_name": "", "hot_standby": "on"})
	}
	if err == nil {
		err = w.old.within(ctx, Database, func(conn *pgx.Conn) error { return conn.QueryRow(ctx, sql).Scan(&out.Follows, &out.Behind) })
	}
	if err == nil && !out.Follows && slices.ContainsFunc(w.pg.WALGone, func(s string) bool { return strings.Contains(w.side.LastWords(), s) }) {
		err = errors.Join(errors.New("its copy fell behind, and is made anew"), w.side.Stop(ctx, 0), w.at.data.Owner.RenameDurably(w.at.back(), w.at.backCopy()))
	}
	if err != nil {
		out.Trouble = err.Error()
	}
	return out
}

// openTunnel makes a socket that leads to the keeper's old version. That has no port, which no
// firewall would let through.
func (w *wayBack) openTunnel(ctx context.Context, keeper pgcluster.NodeID) error {
	if w.closeTunnel != nil {
		return nil
	}
	owner := w.at.data.Owner
	if err := errors.Join(owner.RemoveAll(w.at.tunnel()), owner.Mkdir(w.at.tunnel())); err != nil {
		return err
	}
	l, err := owner.Listen(major.Socket(w.at.tunnel()))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var all sync.WaitGroup
	all.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			all.Go(func() {
				defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
				defer conn.Close()
				_ = w.peer(ctx, keeper, wayBackServer, io.NopCloser(conn), conn) // PostgreSQL tells of it, and connects again
			})
		}
	})
	w.closeTunnel = func() {
		cancel()
		_ = l.Close() // it accepts no more either way
		all.Wait()
	}
	return nil
}

// joinSocket passes bytes both ways until either side ends.
func joinSocket(ctx context.Context, socket string, in io.Reader, out io.Writer) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	go func() { // ends with in, which its owner closes
		_, _ = io.Copy(conn, in)
		_ = conn.Close()
	}()
	if _, err := io.Copy(out, conn); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// drain gives the old version all that the sealed primary, the order's source, has; and shuts it down.
func (w *wayBack) drain(ctx context.Context, o pgcluster.UpgradeOrder) error {
	w.publisher.step(fmt.Sprintf("bringing PostgreSQL %d up to the last write", o.Major))
	stream, err := w.subscribe(ctx, o.Major, o.Source)
	if err == nil {
		err = stream.Settle(ctx)
	}
	if err != nil {
		return err
	}
	return w.side.Stop(ctx, fastStop)
}

// halt stops the copy of the way back where that has ended.
func (w *wayBack) halt(ctx context.Context, o pgcluster.UpgradeOrder) error {
	if w.side == nil || !w.side.Runs() {
		return errors.New("its copy of the way back does not run")
	}
	if err := w.old.within(ctx, Database, func(conn *pgx.Conn) error { return awaitReplay(ctx, conn, o.End.LSN) }); err != nil {
		return err
	}
	if err := w.stopLocked(ctx, fastStop); err != nil {
		return err
	}
	_, err := stoppedAt(ctx, w.at.data, w.pg.Dir, w.at.back(), o.End)
	return err
}
