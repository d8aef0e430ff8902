package agent

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/pgconf"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// slotManager maintains a standby's physical replication slots, and its copies of the primary's logical slots.
type slotManager struct {
	paths        paths
	state        *stateFile
	publisher    *publisher
	orders       *orders
	dialer       *dialer
	userSettings *pgconf.UserSettings
	conf         *configuration
	storage      *storage
	slots        *slots.Slots
	log          *slog.Logger

	local, upstream persistentSession // used only by run
}

// allowStreaming lets standbys stream from this node only if the controller told them to in the given epoch, which is the node's
// current term as primary. It creates the epoch's slots, drops the slots of other epochs and terminates their walsenders, and
// only then allows replication logins (Settings.Serving). It is idempotent, and repairs later changes.
func (l *leader) allowStreaming(ctx context.Context, epoch uint64) error {
	if err := l.prepareSlots(ctx, epoch); err != nil {
		return err
	}
	if l.state.get().Settings.Serving {
		return nil
	}
	return l.conf.apply(func(s *settings) { s.Serving = true })
}

// prepareSlots creates the physical slots of epoch. It drops xpd's other physical slots and terminates their walsenders.
func (l *leader) prepareSlots(ctx context.Context, epoch uint64) error {
	conn, err := l.work.connection(ctx)
	if err != nil {
		return err
	}
	return l.slots.Prepare(ctx, conn, epoch)
}

const retainInterval = 3 * time.Second // between the rounds of slotManager.run

// run maintains the slots until ctx ends. On a standby, it retains the WAL that other members still lack according to
// the primary, up to max_slot_wal_keep_size, and it updates the copies of the primary's logical slots.
//
// The slots that retain the WAL are named for the next epoch. If the standby is promoted, they already exist, so
// clients do not wait for their creation. Until then they have no consumers, because replication from a standby is not
// allowed.
func (k *slotManager) run(ctx context.Context) {
	defer k.local.close(ctx)
	defer k.upstream.close(ctx)
	lastError := ""
	for {
		select {
		case <-ctx.Done():
			return
		case <-poll.PaceOf(ctx).Tick(retainInterval):
		}
		err := k.syncSlots(ctx)
		text := ""
		if err != nil && ctx.Err() == nil {
			text = err.Error()
		}
		if text != "" && text != lastError {
			k.log.WarnContext(ctx, "cannot maintain the replication slots, will retry", "error", text)
		}
		lastError = text
	}
}

// syncSlots runs one round of slot maintenance. On a primary, it only adjusts the settings for logical slots. It does nothing
// unless the node runs in the role that its current order requires.
func (k *slotManager) syncSlots(ctx context.Context) error {
	if !k.orders.isOrderedStandby() {
		k.upstream.close(ctx)
	}
	if k.orders.isOrderedPrimary() && k.publisher.Report().Running() {
		return k.configureForLogicalSlots(ctx)
	}
	if !k.orders.isOrderedStandby() {
		return nil
	}
	for _, step := range []func(context.Context) error{k.retainWAL, k.recycleWAL, k.syncCopies, k.configureForLogicalSlots} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// retainWAL creates a standby's slots for the next epoch, and advances them as the other members make progress.
func (k *slotManager) retainWAL(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*slots.Timeout)
	defer cancel()
	s := k.state.get().Settings
	epoch, upstreamEpoch := s.Stream+1, s.Stream
	if s.IsRelay() { // the other members stream through a relay's slots
		epoch, upstreamEpoch = s.Stream, s.SourceEpoch
	}
	err := k.local.run(ctx, k.dialer, "", func(ctx context.Context, conn *pgx.Conn) error {
		if err := k.slots.Retain(ctx, conn, epoch); err != nil || k.copiesSlots() {
			return err
		}
		return k.slots.DropCopies(ctx, conn)
	})
	if err != nil || s.Upstream == "" {
		return err
	}
	var progress slots.Progress
	err = k.upstream.run(ctx, k.dialer, s.Upstream, func(ctx context.Context, primary *pgx.Conn) (err error) {
		progress, err = slots.ReadProgress(ctx, primary, upstreamEpoch)
		return err
	})
	if err != nil {
		return err
	}
	if s.IsRelay() {
		progress.Hold(k.userSettings.Members())
	}
	return k.local.run(ctx, k.dialer, "", func(ctx context.Context, conn *pgx.Conn) error {
		return k.slots.Release(ctx, conn, epoch, progress, k.publisher.Report().Replayed)
	})
}

// withMember calls fn with a new connection to another member.
func (d *dialer) withMember(ctx context.Context, id pgcluster.NodeID, fn func(context.Context, *pgx.Conn) error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	conn, err := d.connectTo(ctx, id)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	if err := fn(ctx, conn); err != nil {
		return fmt.Errorf("on %s: %w", id, err)
	}
	return nil
}

// withLocal calls fn with a new connection to the local server.
func (d *dialer) withLocal(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	conn, err := d.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	return fn(ctx, conn)
}

// withDatabase calls do with a new connection to a database of the local server.
func (d *dialer) withDatabase(ctx context.Context, database string, do func(*pgx.Conn) error) error {
	conn, err := d.connector("")(ctx, database)
	if err != nil {
		return fmt.Errorf("cannot connect to the local PostgreSQL: %w", err)
	}
	defer closeConn(ctx, conn)
	return do(conn)
}

// withPrimary calls fn with a new connection to this node's upstream, or to the local server if the node has no
// upstream.
func (k *slotManager) withPrimary(ctx context.Context, fn func(context.Context, *pgx.Conn) error) error {
	if up := k.state.get().Settings.Upstream; up != "" {
		return k.dialer.withMember(ctx, up, fn)
	}
	return k.dialer.withLocal(ctx, fn)
}
