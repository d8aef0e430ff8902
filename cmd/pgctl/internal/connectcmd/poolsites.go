package connectcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/failover/wire"
)

// poolSites reaches the pools of both sites, because the endpoints of both lead to the same primary.
type poolSites struct {
	sites   []command.Site     // not empty
	omitted []wire.PoolFailure // the nodes of a site that could not be contacted
}

// findPoolSites returns the sites that serve endpoints or, if there are none, the site of the --server nodes.
func findPoolSites(ctx context.Context, env *command.Env) (poolSites, error) {
	sites, err := env.FetchSites(ctx)
	if len(sites) == 0 {
		return poolSites{}, err
	}
	p := poolSites{sites: slices.DeleteFunc(slices.Clone(sites), func(s command.Site) bool { return requireEndpoints(s.Status) != "" })}
	if len(p.sites) == 0 {
		p.sites = sites[:1]
	}
	if err != nil {
		for _, n := range sites[0].Status.Site.PeerNodes {
			p.omitted = append(p.omitted, wire.PoolFailure{Node: n.ID, Error: err.Error()})
		}
	}
	return p, nil
}

// listFailures returns a failure for each node with endpoints in a site whose request has failed.
func listFailures(site command.Site, err error) (failures []wire.PoolFailure) {
	for _, n := range site.Status.Nodes {
		if n.Endpoints != nil {
			failures = append(failures, wire.PoolFailure{Node: n.ID, Error: command.ExplainOldNode(err).Error()})
		}
	}
	return failures
}

// list returns the pools of all sites.
func (p poolSites) list(ctx context.Context) (client.EndpointPools, error) {
	all := client.EndpointPools{Pools: []wire.EndpointPool{}, Failures: slices.Clone(p.omitted)}
	for i, site := range p.sites {
		list, err := site.Writer.ClusterPools(ctx)
		if err != nil && i == 0 {
			return all, err
		} else if err != nil {
			list.Failures = listFailures(site, err)
		}
		all.Pools, all.Pauses, all.Failures = append(all.Pools, list.Pools...), append(all.Pauses, list.Pauses...), append(all.Failures, list.Failures...)
	}
	return all, nil
}

// change sends a request to all nodes, and fails unless every node with endpoints confirms the change.
func (p poolSites) change(ctx context.Context, q client.PoolRequest) (client.PoolResult, error) {
	all := client.PoolResult{Failures: slices.Clone(p.omitted)}
	for i, site := range p.sites {
		result, err := site.Writer.ChangeClusterPools(ctx, q)
		if err != nil && i == 0 {
			return all, command.ExplainChangeError(command.ExplainOldNode(err))
		} else if err != nil {
			result.Failures = listFailures(site, err)
		}
		all.Nodes, all.Failures = append(all.Nodes, result.Nodes...), append(all.Failures, result.Failures...)
	}
	switch {
	case len(all.Failures) == 0:
		return all, nil
	case len(all.Nodes) == 0:
		return all, fmt.Errorf("cannot %s %s\n%s", q.Action, namePools(q.Databases), describePoolFailures(all.Failures))
	}
	return all, fmt.Errorf("only %d of %d nodes confirmed the change\n%s\nRun pgctl pools to see the current state",
		len(all.Nodes), len(all.Nodes)+len(all.Failures), describePoolFailures(all.Failures))
}

// dryRun prints the action if a site could carry it out.
func (p poolSites) dryRun(ctx context.Context, action string) error {
	if len(p.omitted) > 0 {
		return errors.New(describePoolFailures(p.omitted))
	}
	return p.sites[0].DryRun(ctx, action, requireEndpoints)
}
