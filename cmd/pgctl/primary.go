package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/xpd-platform/xpd/client"
)

// primaryNode is the primary's node, and the rules that the node applies.
type primaryNode struct {
	client *client.Client
	tls    bool
	hba    client.ClusterHBA
}

// findPrimary contacts the primary's node, whose rules count if the nodes of an adopted cluster have different rules.
func (e *env) findPrimary(ctx context.Context) (primaryNode, error) {
	ctx, cancel := e.withTimeout(ctx, changeTimeout)
	defer cancel()
	cluster, err := e.fetchCluster(ctx)
	if err != nil {
		return primaryNode{}, err
	}
	member, found := findMember(cluster, cluster.Primary)
	if !found {
		return primaryNode{}, explainNoPrimary(cluster)
	}
	p := primaryNode{tls: cluster.PostgresTLS}
	if p.client, err = e.nodeClient(member, e.direct); err != nil {
		return p, err
	}
	p.client.Operator(e.operator)
	p.hba, err = p.client.ClusterHBA(ctx)
	if err != nil {
		return p, exitError{exitUnknown, fmt.Errorf("cannot read the rules of the primary %s at %s: %w", member.ID, member.HTTP, explainOldNode(err))}
	}
	return p, nil
}

// explainNoPrimary returns the error for a command that needs a primary in this site.
func explainNoPrimary(c client.Cluster) error {
	if c.Site.IsStandby() {
		return errors.New(requireActiveSite(c))
	}
	return errors.New("the cluster has no primary: run pgctl why")
}
