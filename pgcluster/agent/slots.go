package agent

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// slotKeeper keeps a standby's replication slots up to date, and its copies of the primary's logical slots.
type slotKeeper struct {
	paths     paths
	state     *stateFile
	publisher *publisher
	orders    *orders
	dialer    *dialer
	choices   *pgconf.Choices
	conf      *configuration
	storage   *storage
	slots     *slots.Slots
	log       *slog.Logger

	local, upstream lastingSession // of retain
}

// serve lets standbys stream from this node on the orders of epoch, and of no
// other: it makes the epoch's slots, ends every other one and what streams
// through it, and only then lets replication log in. It may be repeated, and
// mends what has changed since.
func (l *leader) serve(ctx context.Context, epoch uint64) error {
	if err := l.prepareSlots(ctx, epoch); err != nil {
		return err
	}
	if l.state.get().Settings.Serving {
		return nil
	}
	return l.conf.apply(func(s *settings) { s.Serving = true })
}

func (l *leader) prepareSlots(ctx context.Context, epoch uint64) error {
	conn, err := l.work.admin(ctx)
	if err != nil {
		return err
	}
	return l.slots.Prepare(ctx, conn, epoch)
}

const retainInterval = 3 * time.Second

// retain keeps on a standby, until ctx ends, the WAL that other members have not
// got yet by what the primary knows of them, and copies of the primary's logical slots.
// PostgreSQL bounds the WAL by max_slot_wal_keep_size. The slots that keep it are those of
// the epoch after the standby's: should it be promoted, they are there, and clients wait for
// none to be made. Until then nobody streams through them: nobody may replicate from a standby.
func (k *slotKeeper) retain(ctx context.Context) {
	defer k.local.close(ctx)
	defer k.upstream.close(ctx)
	last := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(retainInterval):
		}
		err := k.keepUp(ctx)
		text := ""
		if err != nil && ctx.Err() == nil {
			text = err.Error()
		}
		if text != "" && text != last {
			k.log.WarnContext(ctx, "slots are not kept up, will retry", "error", text)
		}
		last = text
	}
}

func (k *slotKeeper) keepUp(ctx context.Context) error {
	if !k.orders.retains() {
		k.upstream.close(ctx)
	}
	if k.orders.leadsByOrder() && k.publisher.Report().Running() {
		return k.serveFeeds(ctx)
	}
	if !k.orders.retains() {
		return nil
	}
	for _, step := range []func(context.Context) error{k.retainOnce, k.recycleWAL, k.copyOnce, k.serveFeeds} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (k *slotKeeper) retainOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*slots.Timeout)
	defer cancel()
	s := k.state.get().Settings
	err := k.local.ask(ctx, k.dialer, "", func(ctx context.Context, conn *pgx.Conn) error {
		if err := k.slots.Retain(ctx, conn, s.Stream+1); err != nil || k.choices.Node().CopiesSlots() {
			return err
		}
		return k.slots.DropCopies(ctx, conn)
	})
	if err != nil || s.Upstream == "" {
		return err
	}
	var on slots.Progress
	err = k.upstream.ask(ctx, k.dialer, s.Upstream, func(ctx context.Context, primary *pgx.Conn) (err error) {
		on, err = slots.ReadProgress(ctx, primary, s.Stream)
		return err
	})
	if err != nil {
		return err
	}
	return k.local.ask(ctx, k.dialer, "", func(ctx context.Context, conn *pgx.Conn) error {
		return k.slots.Release(ctx, conn, s.Stream+1, on, k.publisher.Report().Replayed)
	})
}

// askMember runs a question on a connection to another member.
func (d *dialer) askMember(ctx context.Context, id pgcluster.NodeID, question func(context.Context, *pgx.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	conn, err := d.connectTo(ctx, id)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	if err := question(ctx, conn); err != nil {
		return fmt.Errorf("on %s: %w", id, err)
	}
	return nil
}

// askLocal runs a question on a connection of its own to the local server.
func (d *dialer) askLocal(ctx context.Context, question func(context.Context, *pgx.Conn) error) error {
	conn, err := d.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	return question(ctx, conn)
}

// within runs do on a connection of its own to a database of the local server.
func (d *dialer) within(ctx context.Context, database string, do func(*pgx.Conn) error) error {
	conn, err := d.in("")(ctx, database)
	if err != nil {
		return fmt.Errorf("connect to the local PostgreSQL: %w", err)
	}
	defer closeConn(ctx, conn)
	return do(conn)
}

// askPrimary runs a question on the primary that this node follows, or that it is.
func (k *slotKeeper) askPrimary(ctx context.Context, question func(context.Context, *pgx.Conn) error) error {
	if up := k.state.get().Settings.Upstream; up != "" {
		return k.dialer.askMember(ctx, up, question)
	}
	return k.dialer.askLocal(ctx, question)
}
