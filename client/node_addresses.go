package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/pgcluster"
)

// TellAddresses announces this node's new addresses, which are in self, to the node to. It returns nil once the cluster
// has committed the addresses, failover.ErrNotLeader if that node is not the Raft leader, and a *failover.RefusedError if
// retrying would not help.
func (c *NodeClient) TellAddresses(ctx context.Context, to, self pgcluster.Member) error {
	body, err := json.Marshal(wire.AddressRequest{Member: self.String()})
	if err != nil {
		return fmt.Errorf("encode request: %w", err)
	}
	_, err = c.sendTo(ctx, to.ID, c.token, http.MethodPost, c.scheme+to.HTTPAddr()+"/v1/node/address", body)
	if p, ok := errors.AsType[*Problem](err); ok {
		switch p.Type {
		case ProblemNoLeader:
			err = failover.ErrNotLeader
		case "/problems/refused":
			err = &failover.RefusedError{Reason: p.Detail}
		}
	}
	if err != nil {
		return fmt.Errorf("cannot announce the new addresses to node %s at %s: %w", to.ID, to.HTTPAddr(), err)
	}
	return nil
}
