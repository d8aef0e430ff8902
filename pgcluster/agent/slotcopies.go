package agent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/internal/slots"
)

// validCopies returns the names of the slot copies that are safe to keep after a promotion. A slot copy is a standby's copy of
// a logical replication slot of the primary, and is safe if its consumer would miss no changes.
func (s savedState) validCopies() []string { return s.Copies.ResumableIn(s.Followed) }

// forgetCopies invalidates all logical slot copies. It is called when the node has been a primary, or is about to
// receive different WAL.
func (k *slotManager) forgetCopies() error {
	k.publisher.publish(func(r *pgcluster.Report) { r.UncopiedSlots = nil })
	_, err := k.state.save(func(s *savedState) { s.Copies = nil })
	if err != nil {
		return fmt.Errorf("cannot record that the copies of logical replication slots are invalid: %w", err)
	}
	return nil
}

// dropInvalidCopies drops the logical slot copies whose consumers would miss changes after a promotion.
func (l *leader) dropInvalidCopies(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, slots.Timeout)
	defer cancel()
	conn, err := l.work.connection(ctx)
	if err != nil {
		return err
	}
	return l.slots.DropCopiesExcept(ctx, conn, l.state.get().validCopies())
}

// copyTimeout limits one round of syncCopies. The first round for a slot decodes all WAL that the consumer has not
// confirmed, and waits for the transactions that were open at that point.
const copyTimeout = 30 * time.Second

// syncCopies advances a standby's logical slot copies to the positions of the primary's slots, and saves which copies
// are safe to keep after a promotion.
func (k *slotManager) syncCopies(ctx context.Context) error {
	if !k.copiesSlots() {
		return k.forgetCopies()
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	conn, err := k.dialer.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(ctx, conn)
	st := k.state.get()
	previous := slots.Copies{Good: st.validCopies()}
	if st.Copies != nil {
		previous.Since = st.Copies.Since
	}
	var originals slots.Originals
	err = k.dialer.withMember(ctx, st.Settings.Upstream, func(ctx context.Context, primary *pgx.Conn) error {
		originals, err = k.slots.ReadOriginals(ctx, primary, st.Settings.Stream)
		return err
	})
	if err != nil {
		return err
	}
	good, missing, err := k.slots.SyncCopies(ctx, conn, originals, previous)
	if err != nil {
		return err
	}
	k.publisher.publish(func(r *pgcluster.Report) { r.UncopiedSlots = missing })
	if slices.Equal(previous.Good, good) {
		return nil
	}
	_, err = k.state.save(func(now *savedState) {
		if now.Copies == st.Copies { // otherwise the copies were replaced in the meantime
			now.Copies = &slots.Copies{Since: now.Copies.Since, Good: good, Epoch: st.Settings.Stream}
		}
	})
	return err
}

// fetchCopies copies the upstream's logical slots to a standby that is about to start. If slot copying is disabled, it
// removes the logical slots instead, unless the standby supports logical decoding. An error loses only the copies, so
// it does not prevent the start.
func (k *slotManager) fetchCopies(ctx context.Context) {
	st := k.state.get()
	if !exists(k.paths.standbySignal()) {
		return
	}
	var err error
	switch n := k.userSettings.Node(); {
	case n.Version.DecodesOnStandby && n.Decodes(): // the slots belong to PostgreSQL's slot synchronization or to a client
	case !k.copiesSlots():
		err = k.slots.RemoveCopies(ctx)
	case st.Settings.Upstream != "": // a standby without an upstream may be promoted, and promote drops the invalid copies
		previous := slots.Copies{Good: st.validCopies(), Epoch: st.Settings.Stream}
		if st.Copies != nil {
			previous.Since = st.Copies.Since
		}
		err = k.dialer.withMember(ctx, st.Settings.Upstream, func(ctx context.Context, upstream *pgx.Conn) error {
			return k.slots.Fetch(ctx, upstream, previous, k.userSettings.Node().FreeSlots(), func(c slots.Copies) error {
				_, err := k.state.save(func(s *savedState) { s.Copies = &c })
				return err
			})
		})
	}
	if err != nil {
		k.log.WarnContext(ctx, "cannot update this standby's copies of the primary's logical replication slots", "error", err)
	}
}
