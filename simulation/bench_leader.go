package simulation

import (
	"context"
	"errors"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/netns"
)

// LeadFromStandby waits until the Raft leader is not on the primary's host, and returns the primary. The cluster moves
// the leadership away from the primary's host automatically.
func (s *Session) LeadFromStandby(ctx context.Context) (pgcluster.NodeID, error) {
	var primary pgcluster.NodeID
	err := s.await(ctx, "a Raft leader that is not on the primary's host", statusInterval, func() bool {
		st, err := s.Client.Cluster(ctx)
		primary = st.Primary
		return err == nil && st.Op == nil && primary != "" && st.Leader != "" && st.Leader != primary
	})
	return primary, err
}

// LeadFromPrimary makes the primary the Raft leader and returns it. The cluster would immediately move the leadership
// away, so two packet filters prevent that until network.Unblock is called: the other nodes cannot request votes, and
// the primary cannot poll any node to which it could transfer the leadership.
func (s *Session) LeadFromPrimary(ctx context.Context, network *netns.Network) (pgcluster.NodeID, error) {
	primary, err := s.LeadFromStandby(ctx)
	if err != nil {
		return "", err
	}
	others := s.otherNodes(primary)
	errs := []error{network.Block(ctx, primary, pgcluster.DefaultHTTPPort, others...)}
	for _, id := range others {
		errs = append(errs, network.Block(ctx, id, pgcluster.DefaultRaftPort, s.otherNodes(id)...))
	}
	var nodes []*client.Client // one client per node
	for _, m := range s.Cluster.Members() {
		node, err := s.Cluster.NodeClient(m.ID, access.RoleDBA)
		nodes, errs = append(nodes, node), append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return "", err
	}
	return primary, s.await(ctx, "the primary to become the Raft leader", statusInterval, func() bool {
		return !slices.ContainsFunc(nodes, func(c *client.Client) bool {
			st, err := c.Cluster(ctx)
			return err != nil || st.Leader != primary || st.Primary != primary
		})
	})
}

func (s *Session) otherNodes(except pgcluster.NodeID) []pgcluster.NodeID {
	var ids []pgcluster.NodeID
	for _, m := range s.Cluster.Members() {
		if m.ID != except {
			ids = append(ids, m.ID)
		}
	}
	return ids
}
