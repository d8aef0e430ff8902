package localcluster

import (
	"context"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/pgcluster"
)

// endpointOffset is the distance from the first node's PostgreSQL port to its first endpoint.
const endpointOffset = 1000

// firstEndpointPort returns the first of the consecutive endpoint ports of a node. Only the initial members have endpoints.
func (c *Cluster) firstEndpointPort(id pgcluster.NodeID) (int, bool) {
	i := slices.IndexFunc(c.initialMembers, func(m pgcluster.Member) bool { return m.ID == id })
	return c.initialMembers[0].PGPort + endpointOffset + i*len(pgcluster.EndpointKinds()), c.o.Endpoints && i >= 0
}

func (c *Cluster) endpointFlags(id pgcluster.NodeID) []string {
	port, ok := c.firstEndpointPort(id)
	if !ok {
		return nil
	}
	flags := []string{"--endpoints", "--endpoint-port", strconv.Itoa(port)}
	if len(c.o.Hosts) > 0 {
		flags = append(flags, "--endpoint-allow", "0.0.0.0/0") // the network is private
	}
	return flags
}

// endpointPorts returns the endpoint ports of a node, each as the error to report if the port is in use.
func (c *Cluster) endpointPorts(id pgcluster.NodeID) (ports []PortError) {
	if first, ok := c.firstEndpointPort(id); ok {
		for i, kind := range pgcluster.EndpointKinds() {
			ports = append(ports, PortError{id, string(kind) + " endpoint", first + i})
		}
	}
	return ports
}

// WaitEndpoints waits until all endpoints are open and lead to a node with the right role.
func WaitEndpoints(ctx context.Context, c *Cluster) (failover.Status, error) {
	return c.WaitStatus(ctx, "all endpoints are open", func(s failover.Status) bool {
		for _, n := range s.Nodes {
			_, expected := c.firstEndpointPort(n.ID)
			for _, kind := range pgcluster.EndpointKinds() {
				port, _ := n.Endpoints.Port(kind)
				if expected && (port.State != pgcluster.EndpointOpen || (port.Target == s.Primary) == (kind == pgcluster.EndpointStandby)) {
					return false
				}
			}
		}
		return s.Op == nil
	})
}
