package httpapi_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

func TestTellAddresses(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	nodes := client.NewNodeClient(c.members, nodeToken, nil)
	follower, leader, n3 := c.members[0], c.members[1], c.members[2]
	elsewhere := n3
	elsewhere.Host = "127.0.0.9"
	if err := nodes.TellAddresses(t.Context(), follower, elsewhere); !errors.Is(err, failover.ErrNotLeader) {
		t.Errorf("TellAddresses() to a follower: %v", err)
	}
	err := nodes.TellAddresses(t.Context(), leader, elsewhere)
	if _, refused := errors.AsType[*failover.RefusedError](err); err == nil || refused {
		t.Errorf("with an unreachable new address: %v, want a retryable error", err)
	}

	c.mu.Lock()
	c.newcomer = pgcluster.Identity{Node: "n3"} // n3 now responds at every address.
	c.mu.Unlock()
	err = nodes.TellAddresses(t.Context(), leader, elsewhere)
	if refused, ok := errors.AsType[*failover.RefusedError](err); !ok || !strings.Contains(refused.Reason, "n3 still responds at its old address") {
		t.Errorf("TellAddresses() from a copy of n3: %v", err)
	}
	c.mu.Lock()
	c.newcomer.Addresses = elsewhere.Addresses() // The moved n3 listens on all addresses of its host.
	c.mu.Unlock()
	if err := nodes.TellAddresses(t.Context(), leader, elsewhere); err != nil || c.state.Members[2] != elsewhere {
		t.Errorf("from a node that also listens on its old address: %v, members %v", err, c.state.Members)
	}
	n3 = elsewhere
	n3.PGPort++
	if err := nodes.TellAddresses(t.Context(), leader, n3); err != nil || c.state.Members[2] != n3 {
		t.Errorf("with another port: %v, members %v", err, c.state.Members)
	}
}
