package localcluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Newcomer configures a node that will be added to the cluster.
type Newcomer struct {
	Tags  []string // the member's tags, in the format of pgcluster.Member.WithTags
	Host  *Host    // nil for loopback, in which case all other nodes must be on loopback too
	Flags []string // extra flags of xpd run

	Prepare func(dir string) error // called with the node's directory before xpd starts
}

// StartNewcomer starts a node with the next free name, which then waits to be added to the cluster. The methods of
// Cluster accept the node's ID, but Members omits the node until Adopt is called.
func (c *Cluster) StartNewcomer(ctx context.Context, o Newcomer) (pgcluster.Member, error) {
	m, err := c.nextMember(o)
	if err != nil {
		return m, err
	}
	n, err := c.newNode(m)
	if err != nil {
		return m, err
	}
	n.joins, n.flags = true, o.Flags
	if o.Host != nil {
		n.command = o.Host.Command
	}
	if o.Prepare != nil {
		if err := o.Prepare(n.dir); err != nil {
			return m, fmt.Errorf("prepare %s: %w", m.ID, err)
		}
	}
	c.mu.Lock()
	c.nodes[m.ID] = n
	c.mu.Unlock()
	if err := c.StartNode(m.ID); err != nil {
		return m, err
	}
	if err := poll(ctx, pollInterval, func() error { return c.getJSON(ctx, m, "/healthz", nil) }); err != nil {
		return m, fmt.Errorf("wait for %s: %w", m.ID, err)
	}
	return m, nil
}

// RestartXPD gracefully stops and restarts a node's xpd, as in an upgrade. With Options.KeepPostgres, PostgreSQL keeps
// running.
func (c *Cluster) RestartXPD(ctx context.Context, id pgcluster.NodeID) error {
	if err := c.StopNode(ctx, id); err != nil {
		return err
	}
	return c.StartNode(id)
}

// Recover runs xpd recover on a stopped node, which replaces the node's Raft configuration with members.
func (c *Cluster) Recover(ctx context.Context, id pgcluster.NodeID, members ...pgcluster.Member) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, c.o.Binary, "recover", "--node", string(id), "--dir", n.dir,
		"--members", pgcluster.FormatMembers(members), "--yes")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("recover %s: %w\n%s", id, err, out)
	}
	return nil
}

// Move changes the addresses of a stopped node to those of to, and issues a matching certificate. Running nodes are not
// notified, and no node may be started during the call.
func Move(c *Cluster, id pgcluster.NodeID, to pgcluster.Member) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	n.member = n.member.At(to)
	c.initialMembers, c.members = withMember(c.initialMembers, n.member), withMember(c.members, n.member)
	if c.creds == nil {
		return nil
	}
	return c.creds.issueCertificate(n.member)
}

// withMember returns a copy of members in which m replaces the member with the same ID.
func withMember(members []pgcluster.Member, m pgcluster.Member) []pgcluster.Member {
	members = slices.Clone(members)
	if i := slices.IndexFunc(members, func(o pgcluster.Member) bool { return o.ID == m.ID }); i >= 0 {
		members[i] = m
	}
	return members
}

// nextMember chooses the name and the ports of a new node.
func (c *Cluster) nextMember(o Newcomer) (pgcluster.Member, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	number := 1
	for c.nodes[nodeIDFor(number)] != nil {
		number++
	}
	if number > maxNodes {
		return pgcluster.Member{}, fmt.Errorf("the cluster already has the maximum of %d nodes", maxNodes)
	}
	m := pgcluster.Member{ID: nodeIDFor(number)}
	if o.Host != nil {
		m.Host = o.Host.Address
		m.HTTPPort, m.RaftPort, m.PGPort = pgcluster.DefaultHTTPPort, pgcluster.DefaultRaftPort, pgcluster.DefaultPGPort
		return m.WithTags(o.Tags...)
	}
	base := c.initialMembers[0].HTTPPort
	for i := len(c.nodes); i < maxNodes; i++ {
		m.Host, m.HTTPPort, m.RaftPort, m.PGPort = "127.0.0.1", base+i, base+raftOffset+i, base+pgOffset+i
		taken := slices.ContainsFunc(c.members, func(other pgcluster.Member) bool { return other.HTTPPort == m.HTTPPort })
		if !taken && reservePorts(m) {
			return m.WithTags(o.Tags...)
		}
	}
	return m, errors.New("found no free ports for a new node")
}

func nodeIDFor(n int) pgcluster.NodeID { return pgcluster.NodeID("n" + strconv.Itoa(n)) }

// AddNode starts a node and adds it to the cluster. It returns when the cluster has accepted the change. Use WaitReady
// to wait until the node has the data and is a voter.
func (c *Cluster) AddNode(ctx context.Context, o Newcomer) (pgcluster.NodeID, error) {
	cl, err := c.Client(access.RoleDBA)
	if err != nil {
		return "", err
	}
	m, err := c.StartNewcomer(ctx, o)
	if err != nil {
		return m.ID, err
	}
	if _, err := cl.AddMember(ctx, m.String(), "test"); err != nil {
		return m.ID, err
	}
	c.Adopt(m)
	return m.ID, nil
}

// Adopt adds m to Members, after the node has been added to the cluster.
func (c *Cluster) Adopt(m pgcluster.Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = append(slices.Clone(c.members), m)
	slices.SortFunc(c.members, func(a, b pgcluster.Member) int { return numberOf(a.ID) - numberOf(b.ID) })
}

// Forget removes id from Members, after the node has been removed from the cluster.
func (c *Cluster) Forget(id pgcluster.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.members = slices.DeleteFunc(slices.Clone(c.members), func(m pgcluster.Member) bool { return m.ID == id })
}

func numberOf(id pgcluster.NodeID) int {
	n, _ := strconv.Atoi(string(id[1:])) // nodeIDFor generates all IDs
	return n
}

// RemoveNode removes a node from the cluster and waits until the removal is complete. If the node's xpd is running,
// RemoveNode also waits until the node reports its removal, and then stops the node.
func (c *Cluster) RemoveNode(ctx context.Context, id pgcluster.NodeID) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	c.Forget(id)
	cl, err := c.Client(access.RoleDBA)
	if err != nil {
		return err
	}
	if _, err := cl.RemoveMember(ctx, id, "test"); err != nil {
		return err
	}
	err = poll(ctx, pollInterval, func() error {
		now, err := cl.Cluster(ctx)
		if err == nil && slices.ContainsFunc(now.Members, func(m client.ClusterMember) bool { return m.ID == id }) {
			err = fmt.Errorf("%s is still a member", id)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("remove %s: %w", id, err)
	}
	n.mu.Lock()
	running := n.xpd.running()
	n.mu.Unlock()
	if !running {
		return nil
	}
	if err := poll(ctx, pollInterval, func() error { return c.checkRemoved(ctx, n) }); err != nil {
		return fmt.Errorf("wait until %s reports its removal: %w", id, err)
	}
	return c.StopNode(ctx, id)
}

// checkRemoved returns nil if the node reports that it was removed.
func (c *Cluster) checkRemoved(ctx context.Context, n *node) error {
	resp, err := c.get(ctx, n.member, "/v1/cluster")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var p client.Problem
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<16)).Decode(&p); err != nil {
		return err
	}
	if p.Type != client.ProblemRemoved {
		return fmt.Errorf("%s responded with %s: %s", n.member.ID, resp.Status, p.Detail)
	}
	return nil
}
