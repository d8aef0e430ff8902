package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// TellAddresses tells the node to, at the address given, that this node is at the addresses of
// self. It returns nil once the cluster has agreed on them, failover.ErrNotLeader if to does not
// lead, and a *failover.RefusedError if asking again is of no use.
func (c *NodeClient) TellAddresses(ctx context.Context, to, self pgcluster.Member) error {
	body, err := json.Marshal(map[string]string{"member": self.String()})
	if err != nil {
		return fmt.Errorf("encode: %w", err)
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
		return fmt.Errorf("tell %s at %s: %w", to.ID, to.HTTPAddr(), err)
	}
	return nil
}
