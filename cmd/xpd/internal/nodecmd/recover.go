package nodecmd

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/failover/raftstore"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Recover restores a Raft quorum in two cases. If most nodes are permanently lost, the survivors have no majority
// and cannot even remove the lost nodes. If most nodes have new addresses, the nodes cannot find each other.
type Recover struct {
	Node    string `required:"" env:"XPD_NODE" placeholder:"NAME" help:"Name of this node."`
	Dir     string `required:"" env:"XPD_DIR" type:"existingdir" placeholder:"DIR" help:"Data directory of this node. The node's xpd must be stopped."`
	Members string `required:"" placeholder:"MEMBERS" help:"Surviving nodes at their current addresses: NAME=HOST[:HTTP[:RAFT[:POSTGRES]]],…. Use the same list on every survivor."`
	DryRun  bool   `help:"Show this node's state and the recovery plan, without changing anything."`
	Yes     bool   `short:"y" help:"Skip the confirmation prompt."`
}

// Run shows this node's Raft state and, after a confirmation, rewrites the Raft membership on top of that state.
func (c *Recover) Run(ctx context.Context, s command.Streams) (err error) {
	voters, err := pgcluster.ParseMembers(c.Members)
	if err != nil {
		return fmt.Errorf("--members: %w", err)
	}
	node, err := pgcluster.ParseNodeID(c.Node)
	if err != nil {
		return fmt.Errorf("--node: %w", err)
	}
	logger := slog.New(slog.NewTextHandler(s.Err, &slog.HandlerOptions{Level: slog.LevelWarn}))
	dir := filepath.Join(c.Dir, "raft")
	defer func() { err = errors.Join(err, restoreOwnership(dir)) }()
	r, err := raftstore.Inspect(dir, logger)
	if err != nil {
		return err
	}
	if err := checkRecoverable(r, node, voters); err != nil {
		return err
	}
	onlyMoved := len(describeMovedVoters(r, voters)) > 0 && len(voters) == len(r.State.Members)
	c.printPlan(s, r, voters, onlyMoved)
	if c.DryRun {
		return output.DryRun(s.Out, false, "continue the cluster with "+joinMemberIDs(voters))
	}
	if !c.Yes {
		if err := requireYes(ctx, s); err != nil {
			return err
		}
	}
	if err := raftstore.Readdress(dir, voters, logger); err != nil {
		return err
	}
	if onlyMoved {
		fmt.Fprintf(s.Out, "Done. Run the same command on the other nodes, then start each xpd with its new address in --cluster.\n")
		return nil
	}
	if err := raftstore.Recover(node, dir, voters, logger); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "Done. Start xpd on %s. Remove a lost node with pgctl node remove only if its disk is unusable.\n"+
		"To recover the latest writes of a lost node, delete the directory raft in its node directory, and only then start its xpd.\n", joinMemberIDs(voters))
	return nil
}

// restoreOwnership gives the files that root wrote in dir to the owner of dir, because the packaged xpd runs as
// postgres.
func restoreOwnership(dir string) error {
	var stat syscall.Stat_t
	if os.Geteuid() != 0 || syscall.Stat(dir, &stat) != nil {
		return nil // The command does not run as root, or the directory does not exist.
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, root.Lchown(path, int(stat.Uid), int(stat.Gid)))
	})
}

// checkRecoverable returns an error unless r, the Raft state on this node's disk, has members, and voters contains this
// node and only known members.
func checkRecoverable(r raftstore.Remains, node pgcluster.NodeID, voters []pgcluster.Member) error {
	if len(r.State.Members) == 0 {
		return fmt.Errorf("node %s has never received the cluster state: run xpd recover on another surviving node", node)
	}
	self := false
	for _, v := range voters {
		if _, known := r.State.Member(v.ID); !known {
			return fmt.Errorf("--members: node %s is not a member of the cluster: add it with pgctl node add after the other nodes are running", v.ID)
		}
		self = self || v.ID == node
	}
	if !self {
		return fmt.Errorf("--members must include %s, the node that is being recovered", node)
	}
	return nil
}

// describeMovedVoters returns a sentence for each voter whose Raft address differs from the stored address.
func describeMovedVoters(r raftstore.Remains, voters []pgcluster.Member) []string {
	var moved []string
	for _, v := range voters {
		if m, _ := r.State.Member(v.ID); m.RaftAddr() != v.RaftAddr() {
			moved = append(moved, fmt.Sprintf("The Raft address of %s changes from %s to %s.", v.ID, m.RaftAddr(), v.RaftAddr()))
		}
	}
	return moved
}

// printPlan prints this node's Raft state and the effects of the recovery. onlyMoved means that all members survive and
// only their addresses change.
func (c *Recover) printPlan(s command.Streams, r raftstore.Remains, voters []pgcluster.Member, onlyMoved bool) {
	fmt.Fprintf(s.Out, "Cluster state on %s, as of Raft term %d, index %d:\n", c.Node, r.Term, r.Index)
	fmt.Fprintf(s.Out, "  nodes %s\n", joinMemberIDs(r.State.Members))
	fmt.Fprintf(s.Out, "  epoch %d, primary %s, sync %s\n", r.State.Primary.Epoch, r.State.Primary.Node, r.State.Sync.Durable)
	for _, line := range describeMovedVoters(r, voters) {
		fmt.Fprintln(s.Out, line)
	}
	if onlyMoved {
		fmt.Fprintf(s.Out, "All nodes stay in the Raft group, and no cluster state is lost.\n")
		return
	}
	fmt.Fprintf(s.Out, "The Raft group will contain only %s. Changes to the cluster state that only the lost nodes stored are discarded.\n", joinMemberIDs(voters))
	fmt.Fprintf(s.Out, "Make sure that no other node of the cluster is running, and that no survivor has a\nhigher term, or the same term and a higher index.\n")
}

func joinMemberIDs(members []pgcluster.Member) string {
	out := make([]string, len(members))
	for i, m := range members {
		out[i] = string(m.ID)
	}
	return strings.Join(out, ", ")
}

// requireYes returns an error unless the user types yes.
func requireYes(ctx context.Context, s command.Streams) error {
	fmt.Fprint(s.Err, "Type yes to continue: ")
	answer := make(chan string, 1)
	go func() { // A terminal read cannot be canceled. After an interrupt, this goroutine ends when xpd exits.
		line, err := bufio.NewReader(s.In).ReadString('\n')
		if err != nil {
			line = ""
		}
		answer <- line
	}()
	select {
	case <-ctx.Done():
	case line := <-answer:
		if strings.TrimSpace(line) == "yes" {
			return nil
		}
	}
	return errors.New("not confirmed: nothing was changed")
}
