package nodecmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Node manages the cluster's membership.
type Node struct {
	Add     nodeAddCmd     `cmd:"" aliases:"create" help:"Add a node to the cluster." detail:"Start the node first, with xpd run --join."`
	Remove  nodeRemoveCmd  `cmd:"" aliases:"delete" help:"Remove a running or failed node from the cluster."`
	Replace nodeReplaceCmd `cmd:"" help:"Replace a node with a new node." detail:"pgctl adds the new node, waits until that node is ready, and then removes the old node."`
	Set     nodeSetCmd     `cmd:"" help:"Change the tags of a node."`
}

type nodeAddCmd struct {
	Node   string `arg:"" complete:"" help:"New node, as in its own --cluster flag: NAME=HOST[:HTTP[:RAFT[:POSTGRES]]][/TAG]…. The tags are witness, zone=NAME, priority=NUMBER, delay=DURATION, nofailover and nosync."`
	NoWait bool   `help:"Do not wait until the node replicates and votes."`
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run adds the node and waits until the node is ready; see awaitNode.
func (c *nodeAddCmd) Run(ctx context.Context, env *command.Env) error {
	m, err := pgcluster.ParseMember(c.Node)
	if err != nil {
		return err
	}
	if c.DryRun {
		return env.DryRun(ctx, "add the node "+m.String(), func(now client.Cluster) string {
			existing, known := command.FindMember(now, m.ID)
			return command.RefusalIf(known && !isSameMember(existing, m), "%s is already a member of the cluster", m.ID)
		})
	}
	ctx, cancel := env.WithTimeout(ctx, command.NodeTimeout)
	defer cancel()
	before, _ := env.FetchCluster(ctx) // If the cluster is unreachable, AddMember reports that.
	added, _ := command.FindMember(before, m.ID)
	text := fmt.Sprintf("%s is already a member of the cluster\n", m.ID)
	if !isSameMember(added, m) { // Otherwise the command continues to wait, as after an interrupt.
		if added, err = env.Writer.AddMember(ctx, c.Node, c.Reason); err != nil {
			return command.ExplainChangeError(err)
		}
		text = fmt.Sprintf("%s was added to the cluster\n", m.ID)
	}
	if !c.NoWait {
		var notNeededForSync bool
		if added, notNeededForSync, err = awaitNode(ctx, env, m.ID); err != nil {
			return err
		}
		if notNeededForSync {
			text += "The node is not needed as a synchronous standby. Run pgctl status to see why.\n"
		}
	}
	if !c.NoWait && before.SingleNode != "" {
		protection, err := awaitGrowth(ctx, env)
		if err != nil {
			return err
		}
		text += protection
	}
	return env.Print(added, text)
}

// isSameMember reports whether the existing member has the name, the addresses and the tags of m.
func isSameMember(existing client.ClusterMember, m pgcluster.Member) bool {
	want := client.ClusterMember{
		ID: m.ID, HTTP: m.HTTPAddr(), Raft: m.RaftAddr(), Voter: existing.Voter,
		Witness: m.Witness, Zone: m.Zone, Priority: m.Priority, NoFailover: m.NoFailover, NoSync: m.NoSync, Delay: m.Delay,
	}
	if !m.Witness {
		want.Postgres = m.PGAddr()
	}
	return existing == want
}

// awaitNode waits until a node votes in Raft, streams (unless it is a witness) and, if it is eligible, has joined the
// sync set. notNeededForSync (NodeStatus.Spare) is true if only the node's zone keeps it out of the sync set. While
// single-node mode continues, the node only has to stream. A standby site has no sync set.
func awaitNode(ctx context.Context, env *command.Env, id pgcluster.NodeID) (m client.ClusterMember, notNeededForSync bool, err error) {
	now, err := env.PollCluster(ctx, fmt.Sprintf("%s was ready", id), func(now client.Cluster) (bool, string) {
		m, known := command.FindMember(now, id)
		n := command.FindNode(now, id)
		belongsInSyncSet := !m.Witness && !m.NoSync && !n.Spare && !now.Site.IsStandby()
		switch {
		case !known:
			return false, fmt.Sprintf("%s is not in the member list of %s yet", id, now.SeenBy)
		case !m.Witness && n.State != failover.StateStreaming && n.State != explain.StateDelayed:
			activity := n.State
			if n.Doing != nil && n.Doing.Step != "" {
				activity = n.Doing.Step
			}
			return false, fmt.Sprintf("%s: %s", id, activity)
		case now.SingleNode != "":
			return n.Well() && !isOutgrowingSingleNode(now), fmt.Sprintf("%s is joining the cluster", id)
		case belongsInSyncSet && n.Sync != failover.SyncMember:
			return false, fmt.Sprintf("%s is streaming, but is not a synchronous standby yet", id)
		case !m.Voter:
			return false, fmt.Sprintf("%s does not vote in Raft yet", id)
		}
		return true, ""
	})
	m, _ = command.FindMember(now, id)
	return m, command.FindNode(now, id).Spare, err
}

type nodeRemoveCmd struct {
	Node   string `arg:"" help:"Name of the node."`
	Yes    bool   `short:"y" help:"Skip the confirmation prompt."`
	NoWait bool   `help:"Do not wait until the node is removed."`

	SingleNode bool `help:"Put the remaining one or two nodes into single-node mode, which has no synchronous replication and no automatic failover."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run removes a node. It asks for confirmation because the node's name can never be reused.
func (c *nodeRemoveCmd) Run(ctx context.Context, env *command.Env) error {
	var andEnter, risk string
	if c.SingleNode {
		andEnter = " and enter single-node mode"
		risk = "\nThere will be no automatic failover, and losing the primary's disk will lose acknowledged writes."
	}
	if id := pgcluster.NodeID(c.Node); c.DryRun {
		return env.DryRun(ctx, "remove "+c.Node+" from the cluster"+andEnter, command.RequireMember(id), command.RequireNotPrimary(id))
	}
	if !c.Yes {
		risk += "\nWrites that it lost in a forced failover can no longer be recovered."
		if err := env.Confirm(ctx, "Remove %s from the cluster%s?\nIts PostgreSQL stops, and its name cannot be used again.%s", c.Node, andEnter, risk); err != nil {
			return err
		}
	}
	ctx, cancel := env.WithTimeout(ctx, command.NodeTimeout)
	defer cancel()
	return c.removeNode(ctx, env)
}

// removeNode requests the removal of a node and prints the result. Without --no-wait, it waits until the node is neither a
// member nor the Raft leader.
func (c *nodeRemoveCmd) removeNode(ctx context.Context, env *command.Env) error {
	id, remove := pgcluster.NodeID(c.Node), env.Writer.RemoveMember
	if c.SingleNode {
		remove = env.Writer.ShrinkToSingleNode
	}
	m, err := remove(ctx, id, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	if c.NoWait {
		return env.Print(m, fmt.Sprintf("%s is being removed\n", id))
	}
	fetch := func(ctx context.Context) (client.Cluster, error) { return env.Reader.Cluster(ctx) } // The reader can change.
	_, err = command.PollUntil(ctx, env, fmt.Sprintf("%s was removed", id), fetch, func(now client.Cluster) (bool, string) {
		if now.SeenBy == id && len(env.Conn.Servers) == 1 { // This node is about to stop responding.
			readFromOtherMembers(env, now)
		}
		if _, known := command.FindMember(now, id); known {
			return false, fmt.Sprintf("commits may still depend on %s", id)
		}
		if now.SingleNode != "" && now.Voters > 1 { // Stopping the node now could cost Raft its majority.
			return false, fmt.Sprintf("%s was removed; waiting until only the primary votes in Raft", id)
		}
		return now.Confirmed && now.Leader != id, fmt.Sprintf("%s was removed; waiting for another node to become the Raft leader", id)
	})
	if err != nil {
		return err
	}
	return env.Print(m, fmt.Sprintf("%s was removed from the cluster; stop xpd on its host\n", id))
}

// readFromOtherMembers makes e read from the members other than the node that reported now.
func readFromOtherMembers(e *command.Env, now client.Cluster) {
	var urls []string
	for _, m := range now.Members {
		if m.ID != now.SeenBy {
			urls = append(urls, e.Conn.URL(m.HTTP))
		}
	}
	if others, err := e.WithServers(append(urls, e.Conn.Servers...)); err == nil {
		*e = *others
	}
}

type nodeReplaceCmd struct {
	Old string `arg:"" help:"Name of the node to remove, which can be running or failed."`
	New string `arg:"" help:"Node to add, in the format of pgctl node add."`
	Yes bool   `short:"y" help:"Skip the confirmation prompt."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run adds the new node and then removes the old node. If Run is interrupted in between, both nodes are members.
func (c *nodeReplaceCmd) Run(ctx context.Context, env *command.Env) error {
	m, err := pgcluster.ParseMember(c.New)
	if err != nil {
		return err
	}
	old := pgcluster.NodeID(c.Old)
	readCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	now, err := env.FetchCluster(readCtx)
	if err != nil {
		return err
	}
	switch oldMember, known := command.FindMember(now, old); {
	case !known:
		return fmt.Errorf("the cluster has no node %s\nNothing was changed", old)
	case now.Primary == old:
		return fmt.Errorf("%s is the primary: run pgctl switchover first\nNothing was changed", old)
	case oldMember.Witness != m.Witness:
		return fmt.Errorf("cannot replace %s with %s, because only one of them is a witness: use pgctl node add and pgctl node remove\nNothing was changed", old, m.ID)
	}
	if c.DryRun {
		return env.DryRun(ctx, fmt.Sprintf("add the node %s and then remove %s", m, old))
	}
	if !c.Yes {
		if err := env.Confirm(ctx, "Replace %s with %s?\nPostgreSQL on %s stops, and that node's name cannot be used again.", old, m.ID, old); err != nil {
			return err
		}
	}
	ctx, cancel = env.WithTimeout(ctx, 2*command.NodeTimeout)
	defer cancel()
	if _, known := command.FindMember(now, m.ID); !known { // An interrupted replace may already have added the node.
		if _, err := env.Writer.AddMember(ctx, c.New, c.Reason); err != nil {
			return command.ExplainChangeError(err)
		}
	}
	if _, _, err := awaitNode(ctx, env, m.ID); err != nil {
		return fmt.Errorf("%w\n%s is still a member. Run the same command again to continue", err, old)
	}
	// The new node may have ended single-node mode by being the third member for a moment.
	removal := nodeRemoveCmd{Node: c.Old, SingleNode: now.SingleNode != "" && len(now.Members) == 2, ReasonFlag: c.ReasonFlag}
	return removal.removeNode(ctx, env)
}

type nodeSetCmd struct {
	Node string   `arg:"" help:"Name of the node."`
	Tags []string `arg:"" complete:"zone= priority= delay= nofailover nofailover=false nosync nosync=false" help:"Tags to set: zone=NAME, priority=NUMBER, delay=DURATION (delayed standby), nofailover or nosync. To clear a tag, use zone=, delay=0, nofailover=false or nosync=false."`
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

// Run changes the tags.
func (c *nodeSetCmd) Run(ctx context.Context, env *command.Env) error {
	if c.DryRun {
		id := pgcluster.NodeID(c.Node)
		if _, err := (pgcluster.Member{ID: id}).WithTags(c.Tags...); err != nil {
			return err
		}
		return env.DryRun(ctx, fmt.Sprintf("set %s on %s", strings.Join(c.Tags, ", "), id), command.RequireMember(id))
	}
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	m, err := env.Writer.ChangeMember(ctx, pgcluster.NodeID(c.Node), c.Tags, c.Reason)
	if err != nil {
		return command.ExplainChangeError(err)
	}
	return env.Print(m, fmt.Sprintf("%s: %s\n", m.ID, FormatTags(m)))
}

// FormatTags lists a member's tags, such as witness, zone and priority.
func FormatTags(m client.ClusterMember) string {
	var out []string
	for _, tag := range []struct {
		text string
		set  bool
	}{
		{"witness", m.Witness},
		{"zone " + m.Zone, m.Zone != ""},
		{fmt.Sprintf("priority %d", m.Priority), m.Priority != 0},
		{"delay " + explain.Lasted(m.Delay), m.Delay > 0},
		{"nofailover", m.NoFailover},
		{"nosync", m.NoSync},
		{"leaving", m.Leaving},
	} {
		if tag.set {
			out = append(out, tag.text)
		}
	}
	if len(out) == 0 {
		return "no tags"
	}
	return strings.Join(out, ", ")
}
