package command

import (
	"context"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
)

// PrimaryNode is the primary's node, and the rules that the node applies.
type PrimaryNode struct {
	Client *client.Client
	TLS    bool
	HBA    client.ClusterHBA
}

// FindPrimary contacts the primary's node, whose rules count if the nodes of an adopted cluster have different rules.
func (e *Env) FindPrimary(ctx context.Context) (PrimaryNode, error) {
	ctx, cancel := e.WithTimeout(ctx, ChangeTimeout)
	defer cancel()
	cluster, err := e.FetchCluster(ctx)
	if err != nil {
		return PrimaryNode{}, err
	}
	member, found := FindMember(cluster, cluster.Primary)
	if !found {
		return PrimaryNode{}, ExplainNoPrimary(cluster)
	}
	p := PrimaryNode{TLS: cluster.PostgresTLS}
	if p.Client, err = e.NodeClient(member, e.Direct); err != nil {
		return p, err
	}
	p.Client.Operator(e.Operator)
	p.HBA, err = p.Client.ClusterHBA(ctx)
	if err != nil {
		return p, exitcode.Error{Code: exitcode.Unknown, Err: fmt.Errorf("cannot read the rules of the primary %s at %s: %w", member.ID, member.HTTP, ExplainOldNode(err))}
	}
	return p, nil
}

// ExplainNoPrimary returns the error for a command that needs a primary in this site.
func ExplainNoPrimary(c client.Cluster) error {
	if c.Site.IsStandby() {
		return errors.New(RequireActiveSite(c))
	}
	return errors.New("the cluster has no primary: run pgctl why")
}
