package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/folder"
	"github.com/xpd-platform/xpd/failover/raftstore"
	"github.com/xpd-platform/xpd/internal/finding"
	"github.com/xpd-platform/xpd/pgcluster"
)

const (
	announceRetryInterval = 300 * time.Millisecond
	announceTimeout       = 4 * time.Second
	electionGracePeriod   = 5 * time.Second  // long enough for a Raft election
	warningInterval       = 30 * time.Second // between warnings that no leader has accepted the new addresses
)

// addressAnnouncer announces this node's addresses to the cluster if they differ from those in the Raft state. Other
// nodes cannot reach this node until then.
type addressAnnouncer struct {
	self    pgcluster.Member
	listed  []pgcluster.Member // from --cluster
	raft    *raftstore.Store
	nodeDir *folder.Keeper // verifies that the node runs on the right directory
	nodes   *client.NodeClient
	log     *slog.Logger
	refusal *atomic.Pointer[finding.Finding] // receives the finding about a refused change
}

const codeMoveRefused finding.Code = "XPD-D102"

// warnAboutAddresses returns a finding if the cluster has refused this node's new addresses.
func (d *daemon) warnAboutAddresses() []finding.Finding {
	if f := d.refusedMove.Load(); f != nil {
		return []finding.Finding{*f}
	}
	return nil
}

// run announces the addresses if necessary, and returns when ctx ends.
func (a addressAnnouncer) run(ctx context.Context) error {
	if ip, err := netip.ParseAddr(a.self.Host); err != nil || !ip.IsUnspecified() { // A wildcard address cannot be announced.
		if known, stored, ok := a.awaitMembers(ctx); ok {
			a.announce(ctx, known, stored)
		}
	}
	<-ctx.Done()
	return nil
}

// awaitMembers returns the members that this node knows, and this node's own entry among them. It starts with the members in
// the Raft log on disk (Remembered). A new node waits until it receives the members. The bool is false if ctx ends first.
func (a addressAnnouncer) awaitMembers(ctx context.Context) ([]pgcluster.Member, pgcluster.Member, bool) {
	s, index := failover.State{Members: a.raft.Remembered()}, uint64(0)
	for {
		if stored, member := s.Member(a.self.ID); member {
			return s.Members, stored, true
		}
		select {
		case <-ctx.Done():
			return nil, pgcluster.Member{}, false
		case <-a.raft.Changed(index):
			s, index = a.raft.State()
		}
	}
}

// announce returns once the cluster has accepted or refused this node's addresses, or ctx has ended. known lists the
// members, and stored is this node's entry in the Raft state.
func (a addressAnnouncer) announce(ctx context.Context, known []pgcluster.Member, stored pgcluster.Member) {
	if stored.SameAddresses(a.self) {
		a.announceWhileLeaderless(ctx, known)
		return
	}
	// In the log, "agreed" is the addresses in the Raft state, and "here" is the addresses that this node is configured with.
	log := a.log.With("agreed", stored.Addresses(), "here", a.self.Addresses())
	log.InfoContext(ctx, "this node's addresses differ from those in the cluster state; announcing the new addresses to the other nodes")
	for nextWarning := time.Now().Add(electionGracePeriod); ; {
		// Known is "" for a new directory. A refusal is then not final: the leader may learn of the directory before this node does.
		dirKnown := a.nodeDir.Known() != ""
		err := a.sendAddresses(ctx, known)
		if refused, ok := errors.AsType[*failover.RefusedError](err); ok && dirKnown {
			// Do not retry: a copy of a node would otherwise take over when the original reboots.
			log.WarnContext(ctx, "the cluster refused this node's new addresses and keeps the old addresses; restart xpd to try again", "reason", refused.Reason)
			a.refusal.Store(&finding.Finding{
				Code: codeMoveRefused, Severity: finding.SeverityCritical,
				Problem: fmt.Sprintf("the node listens on %s, but the cluster still uses %s: %s", a.self.Addresses(), stored.Addresses(), refused.Reason),
				Do:      "fix the cause or restore the old addresses in --cluster, and restart xpd on this node",
			})
			return
		}
		if err == nil {
			log.InfoContext(ctx, "the cluster accepted this node's new addresses")
			return
		}
		if time.Now().After(nextWarning) && ctx.Err() == nil {
			nextWarning = time.Now().Add(warningInterval)
			log.WarnContext(ctx, "no Raft leader has accepted this node's new addresses, will retry; "+
				"if most nodes have new addresses, stop xpd and run xpd recover with the new addresses on every node", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(announceRetryInterval):
		}
	}
}

// announceWhileLeaderless handles a node whose addresses match its own Raft state. While this node has no leader, the
// other nodes may have stored a different address without its knowledge.
func (a addressAnnouncer) announceWhileLeaderless(ctx context.Context, remembered []pgcluster.Member) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(electionGracePeriod):
		}
		if a.raft.Leader() != "" {
			return
		}
		err := a.sendAddresses(ctx, remembered)
		if _, refused := errors.AsType[*failover.RefusedError](err); err == nil || refused {
			return
		}
	}
}

// sendAddresses tries every known address of every member, including this node, until the Raft leader responds.
// remembered lists the members that this node knew at startup. Nothing is sent until the node's directory is verified (Taken).
func (a addressAnnouncer) sendAddresses(ctx context.Context, remembered []pgcluster.Member) error {
	if !a.nodeDir.Taken() {
		return errUnverifiedDirectory
	}
	s, _ := a.raft.State()
	leader, tried := a.raft.Leader(), map[string]bool{}
	errs := []error{failover.ErrNotLeader}
	for _, to := range slices.Concat(a.raft.Readdressed(), a.listed, s.Members, remembered) {
		if to.ID == a.self.ID {
			to = a.self
		}
		key := string(to.ID) + "=" + to.HTTPAddr()
		if tried[key] || leader != "" && to.ID != leader {
			continue
		}
		tried[key] = true
		bounded, cancel := context.WithTimeout(ctx, announceTimeout)
		err := a.nodes.TellAddresses(bounded, to, a.self)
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
