package netns

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/pgcluster"
)

// filter is an iptables rule that drops matching incoming packets on one host.
type filter struct {
	at   Host // the host that receives and drops the packets
	args []string
}

// Cut drops all packets between a and b.
func (n *Network) Cut(ctx context.Context, a, b pgcluster.NodeID) error {
	return n.cutPairs(ctx, [][2]pgcluster.NodeID{{a, b}, {b, a}})
}

// CutOneWay drops all packets that from sends to each of to.
func (n *Network) CutOneWay(ctx context.Context, from pgcluster.NodeID, to ...pgcluster.NodeID) error {
	pairs := make([][2]pgcluster.NodeID, len(to))
	for i, id := range to {
		pairs[i] = [2]pgcluster.NodeID{from, id}
	}
	return n.cutPairs(ctx, pairs)
}

// Isolate drops all packets between a and the other hosts. This process still
// reaches a.
func (n *Network) Isolate(ctx context.Context, a pgcluster.NodeID) error {
	var pairs [][2]pgcluster.NodeID
	for _, h := range n.hosts {
		if h.ID != a {
			pairs = append(pairs, [2]pgcluster.NodeID{a, h.ID}, [2]pgcluster.NodeID{h.ID, a})
		}
	}
	return n.cutPairs(ctx, pairs)
}

// CutPort drops all packets between a TCP port of server and the other hosts.
func (n *Network) CutPort(ctx context.Context, server pgcluster.NodeID, port int) error {
	s, err := n.host(server)
	if err != nil {
		return err
	}
	var filters []filter
	for _, h := range n.hosts {
		if h.ID != server {
			filters = append(filters,
				filter{s, []string{"-p", "tcp", "--dport", strconv.Itoa(port), "-s", h.Address}},
				filter{h, []string{"-p", "tcp", "--sport", strconv.Itoa(port), "-s", s.Address}})
		}
	}
	return n.applyFilters(ctx, filters)
}

// Block drops the packets that from sends to a TCP port on each host in to. Connections that those hosts open to from
// still work.
func (n *Network) Block(ctx context.Context, from pgcluster.NodeID, port int, to ...pgcluster.NodeID) error {
	f, err := n.host(from)
	if err != nil {
		return err
	}
	filters := make([]filter, len(to))
	for i, id := range to {
		h, err := n.host(id)
		if err != nil {
			return err
		}
		filters[i] = filter{h, []string{"-p", "tcp", "--dport", strconv.Itoa(port), "-s", f.Address}}
	}
	return n.applyFilters(ctx, filters)
}

// Lose drops packets between the hosts at random, each with the given probability.
func (n *Network) Lose(ctx context.Context, probability float64) error {
	var filters []filter
	for _, to := range n.hosts {
		for _, from := range n.hosts {
			if from.ID != to.ID {
				filters = append(filters, filter{to, []string{
					"-s", from.Address, "-m", "statistic", "--mode", "random", "--probability", strconv.FormatFloat(probability, 'f', -1, 64),
				}})
			}
		}
	}
	return n.applyFilters(ctx, filters)
}

// Unplug takes a host's link down, so that the host is unreachable even for this process.
func (n *Network) Unplug(ctx context.Context, a pgcluster.NodeID) error {
	h, err := n.host(a)
	if err != nil {
		return err
	}
	return run(ctx, nil, "ip", "link", "set", h.port, "down")
}

// Heal restores all links, and removes all packet filters and delays.
func (n *Network) Heal(parent context.Context) error {
	g, ctx := errgroup.WithContext(parent)
	for _, h := range n.hosts {
		g.Go(func() error { return run(ctx, nil, "ip", "link", "set", h.port, "up") })
	}
	g.Go(func() error { return n.Unblock(ctx) })
	return errors.Join(g.Wait(), n.removeDelays(parent))
}

// Unblock removes all packet filters. Links that are down stay down.
func (n *Network) Unblock(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, h := range n.hosts {
		g.Go(func() error { return h.iptables(ctx, "-F", "INPUT") })
	}
	return g.Wait()
}

// cutPairs drops the packets from the first host of each pair to the second host.
func (n *Network) cutPairs(ctx context.Context, pairs [][2]pgcluster.NodeID) error {
	filters := make([]filter, len(pairs))
	for i, p := range pairs {
		from, err := n.host(p[0])
		if err != nil {
			return err
		}
		to, err := n.host(p[1])
		if err != nil {
			return err
		}
		filters[i] = filter{to, []string{"-s", from.Address}}
	}
	return n.applyFilters(ctx, filters)
}

// applyFilters installs filters concurrently. They apply at the receiver, because a packet that is dropped at the
// sender causes an error that the sender sees.
func (n *Network) applyFilters(ctx context.Context, filters []filter) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, f := range filters {
		g.Go(func() error {
			return f.at.iptables(ctx, slices.Concat([]string{"-I", "INPUT"}, f.args, []string{"-j", "DROP"})...)
		})
	}
	return g.Wait()
}

func (h Host) iptables(ctx context.Context, args ...string) error {
	command := slices.Concat(h.Command(), []string{"iptables", "-w"}, args)
	return run(ctx, nil, command[0], command[1:]...)
}

func (n *Network) host(id pgcluster.NodeID) (Host, error) {
	i := slices.IndexFunc(n.hosts, func(h Host) bool { return h.ID == id })
	if i < 0 {
		return Host{}, fmt.Errorf("the network has no host %q", id)
	}
	return n.hosts[i], nil
}
