package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/folder"
	"github.com/xpd-platform/xpd/failover/raftstore"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	tellAgain      = 300 * time.Millisecond
	tellWithin     = 4 * time.Second
	firstComplaint = 5 * time.Second // an election is over by then
	complainAgain  = 30 * time.Second
)

// mover tells the cluster where this node is, if it was started with other addresses than those
// that were agreed on. Nobody reaches it until then.
type mover struct {
	self   pgcluster.Member
	listed []pgcluster.Member // by the command line
	raft   *raftstore.Store
	folder *folder.Keeper
	nodes  *client.NodeClient
	log    *slog.Logger
}

// run tells what there is to tell, and returns when ctx ends.
func (m mover) run(ctx context.Context) error {
	if ip, err := netip.ParseAddr(m.self.Host); err != nil || !ip.IsUnspecified() { // else it listens everywhere
		if known, was, ok := m.known(ctx); ok {
			m.announce(ctx, known, was)
		}
	}
	<-ctx.Done()
	return nil
}

// known returns the members as this node knows them, and itself among them. A new node waits until
// it hears of them; false if ctx ends before.
func (m mover) known(ctx context.Context) ([]pgcluster.Member, pgcluster.Member, bool) {
	s, index := failover.State{Members: m.raft.Remembered()}, uint64(0)
	for {
		if was, member := s.Member(m.self.ID); member {
			return s.Members, was, true
		}
		select {
		case <-ctx.Done():
			return nil, pgcluster.Member{}, false
		case <-m.raft.Changed(index):
			s, index = m.raft.State()
		}
	}
}

// announce returns once the cluster has taken or refused this node's addresses, or ctx has ended.
func (m mover) announce(ctx context.Context, known []pgcluster.Member, was pgcluster.Member) {
	if was.SameAddresses(m.self) {
		m.remind(ctx, known)
		return
	}
	log := m.log.With("agreed", was.Addresses(), "here", m.self.Addresses())
	log.InfoContext(ctx, "this node has other addresses than the cluster knows: it tells the others")
	for complain := time.Now().Add(firstComplaint); ; {
		settled := m.folder.Known() != "" // of a new folder the leader may hear before the node does
		err := m.tell(ctx, known)
		if refused, ok := errors.AsType[*failover.RefusedError](err); ok && settled {
			// For good: a copy of a node would take its place as soon as the node is rebooted.
			log.WarnContext(ctx, "the cluster keeps the addresses that it knows; to ask again, restart xpd", "reason", refused.Reason)
			return
		}
		if err == nil {
			log.InfoContext(ctx, "the cluster has taken this node's addresses")
			return
		}
		if time.Now().After(complain) && ctx.Err() == nil {
			complain = time.Now().Add(complainAgain)
			log.WarnContext(ctx, "no Raft leader has taken this node's addresses, will retry; "+
				"if most nodes have new ones, stop xpd and run xpd recover with them on every node", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(tellAgain):
		}
	}
}

// remind is for a node that is where it believes that it is known. While it hears no leader, the
// others may have agreed on an address of which it never learned.
func (m mover) remind(ctx context.Context, remembered []pgcluster.Member) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(firstComplaint):
		}
		if m.raft.Leader() != "" {
			return
		}
		err := m.tell(ctx, remembered)
		if _, refused := errors.AsType[*failover.RefusedError](err); err == nil || refused {
			return
		}
	}
}

// tell asks every member wherever it may be, this one too, until the leader has answered.
func (m mover) tell(ctx context.Context, remembered []pgcluster.Member) error {
	if !m.folder.Taken() {
		return errors.New("it is not known yet whether this node's folder is the right one")
	}
	s, _ := m.raft.State()
	leader, asked := m.raft.Leader(), map[string]bool{}
	errs := []error{failover.ErrNotLeader}
	for _, to := range slices.Concat(m.raft.Readdressed(), m.listed, s.Members, remembered) {
		if to.ID == m.self.ID {
			to = m.self
		}
		key := string(to.ID) + "=" + to.HTTPAddr()
		if asked[key] || leader != "" && to.ID != leader {
			continue
		}
		asked[key] = true
		bounded, cancel := context.WithTimeout(ctx, tellWithin)
		err := m.nodes.TellAddresses(bounded, to, m.self)
		cancel()
		if _, refused := errors.AsType[*failover.RefusedError](err); err == nil || refused {
			return err
		}
		if !errors.Is(err, failover.ErrNotLeader) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
