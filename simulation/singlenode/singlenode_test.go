package singlenode_test

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// bed is a secured cluster that started as a single node, under load.
type bed struct {
	*simulation.Session

	t *testing.T
}

// runUnderLoad runs script, and checks that no acknowledged write is lost and, unless mayFail is set, that no request fails.
func runUnderLoad(t *testing.T, mayFail bool, script func(context.Context, bed)) {
	t.Helper()
	c := clustertest.Start(t, localcluster.Options{Nodes: 1, SingleNode: true, Secure: true}, "")
	faulttest.Run(t, c, faulttest.Rules{MayFail: mayFail, Rate: 20}, func(ctx context.Context, s *simulation.Session) error {
		script(ctx, bed{s, t})
		return nil
	})
}

// pgctl runs a command, and checks its success or failure and that the output contains want.
func (b bed) pgctl(ctx context.Context, succeeds bool, args, want string) {
	b.t.Helper()
	cmd := exec.CommandContext(ctx, clustertest.Program(b.t, "pgctl"), strings.Fields(args)...)
	cmd.Env = append(os.Environ(), b.Cluster.Env()...)
	out, err := cmd.CombinedOutput()
	b.t.Logf("$ pgctl %s\n%s", args, out)
	if (err == nil) != succeeds || !strings.Contains(strings.Join(strings.Fields(string(out)), " "), want) {
		b.t.Fatalf("error %v, want the output %q", err, want)
	}
}

// step runs do, and waits until the cluster is healthy and acknowledges writes.
func (b bed) step(ctx context.Context, name string, do func()) {
	b.t.Helper()
	testkit.NoError(b.t, b.Disturb(ctx, name, func(context.Context) error { do(); return nil }))
}

func (b bed) addNode(ctx context.Context, want string, tags ...string) {
	b.t.Helper()
	b.step(ctx, "node added", func() {
		m, err := b.Cluster.StartNewcomer(ctx, localcluster.Newcomer{Tags: tags})
		testkit.NoError(b.t, err)
		b.pgctl(ctx, true, "node add "+m.String(), want)
		b.Cluster.Adopt(m)
	})
}

// removeNode kills the node as soon as pgctl has removed it.
func (b bed) removeNode(ctx context.Context, id pgcluster.NodeID, flags string) {
	b.t.Helper()
	b.step(ctx, "node removed", func() {
		b.Cluster.Forget(id)
		b.pgctl(ctx, true, "node remove --yes "+string(id)+" "+flags, "was removed")
		testkit.NoError(b.t, b.Cluster.KillNode(ctx, id))
	})
}

// crashPostgres kills the primary's PostgreSQL, and waits for the next epoch, which needs a working Raft group.
func (b bed) crashPostgres(ctx context.Context, id pgcluster.NodeID) {
	b.t.Helper()
	testkit.NoError(b.t, b.Failover(ctx, func() error { return b.Cluster.KillPostgres(id) }))
}

func (b bed) crashHost(ctx context.Context, id pgcluster.NodeID) {
	b.t.Helper()
	b.step(ctx, "all processes killed", func() {
		testkit.NoError(b.t, b.Cluster.KillNode(ctx, id))
		testkit.NoError(b.t, b.Cluster.StartNode(id))
	})
}

func TestFaults_singleNodeRestartsByItself(t *testing.T) { //nolint:paralleltest // a cluster needs the whole machine
	runUnderLoad(t, true, func(ctx context.Context, b bed) {
		b.pgctl(ctx, true, "status", "no redundancy")
		b.step(ctx, "PostgreSQL crashed", func() { b.crashPostgres(ctx, "n1") })
		b.crashHost(ctx, "n1")
	})
}

func TestFaults_growAndShrink(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	runUnderLoad(t, false, func(ctx context.Context, b bed) {
		b.pgctl(ctx, true, "settings set --yes max_locks_per_transaction=300", "")
		b.step(ctx, "restart", func() { b.pgctl(ctx, true, "restart --all --yes", "") })
		b.addNode(ctx, "replication to n2 is asynchronous")
		b.step(ctx, "second node lost, and PostgreSQL crashed", func() {
			testkit.NoError(b.t, b.Cluster.KillNode(ctx, "n2"))
			b.crashPostgres(ctx, "n1")
			testkit.NoError(b.t, b.Cluster.StartNode("n2"))
		})
		b.addNode(ctx, "one of n2, n3 becomes primary")
		b.step(ctx, "failover", func() { b.crashPostgres(ctx, "n1") })
		b.step(ctx, "switchover", func() { b.pgctl(ctx, true, "switchover --yes --to n1", "") })
		b.step(ctx, "third node removed", func() { testkit.NoError(b.t, b.Cluster.RemoveNode(ctx, "n3")) })
		b.pgctl(ctx, false, "node remove --yes n2", "--single-node")
		b.removeNode(ctx, "n2", "--single-node")
		b.step(ctx, "PostgreSQL crashed", func() { b.crashPostgres(ctx, "n1") })
	})
}

// The only vote follows the primary through a switchover, and a witness ends single-node mode.
func TestFaults_moveAndWitness(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	runUnderLoad(t, true, func(ctx context.Context, b bed) {
		b.addNode(ctx, "single-node mode continues")
		b.step(ctx, "switchover", func() { b.pgctl(ctx, true, "switchover --yes", "") })
		b.crashHost(ctx, "n2")
		b.addNode(ctx, "single-node mode has ended", "witness")
		b.removeNode(ctx, "n3", "--single-node")
		testkit.NoError(b.t, b.Cluster.KillNode(ctx, "n1"))
		b.crashPostgres(ctx, "n2")
		testkit.NoError(b.t, b.Cluster.StartNode("n1"))
		testkit.NoError(b.t, b.Cluster.WaitReady(ctx))
	})
}

// The second node takes over from a lost primary only when an operator accepts the loss of data.
func TestFaults_secondNodeTakesOver(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	c := clustertest.Start(t, localcluster.Options{Nodes: 1, SingleNode: true}, "")
	ctx, cancel := context.WithTimeout(t.Context(), faulttest.Patience)
	defer cancel()
	b := bed{&simulation.Session{Cluster: c}, t}
	_, err := c.AddNode(ctx, localcluster.Newcomer{})
	testkit.NoError(b.t, err)
	testkit.NoError(b.t, c.WaitReady(ctx))
	testkit.NoError(b.t, c.KillNode(ctx, "n1"))
	c.Forget("n1")
	testkit.NoError(b.t, c.StopNode(ctx, "n2"))
	testkit.NoError(b.t, c.Recover(ctx, "n2", c.Members()...))
	testkit.NoError(b.t, c.StartNode("n2"))
	_, err = c.WaitStatus(ctx, "n2 has a lease, and writes are blocked", func(s failover.Status) bool {
		return s.Level == failover.LevelNoWrites && len(s.Nodes) == 2 && s.Nodes[1].LeaseLeft > 0
	})
	testkit.NoError(b.t, err)
	testkit.NoError(b.t, b.Hold(ctx, failover.DefaultPolicy().Silence))
	b.pgctl(ctx, true, "failover --accept-data-loss --yes", "n2")
	b.pgctl(ctx, true, "node remove --yes n1", "was removed")
	testkit.NoError(b.t, c.WaitReady(ctx))
}

// Once pgctl switchover has returned, the new primary needs no vote of the old primary.
func TestFaults_oldPrimaryDiesAfterSwitchover(t *testing.T) { //nolint:paralleltest // see above
	faulttest.Slow(t)
	c := clustertest.Start(t, localcluster.Options{Nodes: 1, SingleNode: true}, "")
	ctx, cancel := context.WithTimeout(t.Context(), faulttest.Patience)
	defer cancel()
	b := bed{&simulation.Session{Cluster: c}, t}
	m, err := c.StartNewcomer(ctx, localcluster.Newcomer{})
	testkit.NoError(t, err)
	b.pgctl(ctx, true, "node add --no-wait "+m.String(), "was added")
	b.pgctl(ctx, true, "node add "+m.String(), "already a member")
	c.Adopt(m)
	api, err := c.Client()
	testkit.NoError(t, err)
	testkit.NoError(t, poll.Until(ctx, 20*time.Millisecond, func(ctx context.Context) (bool, error) {
		plan, err := api.ClusterPlan(ctx, failover.KindSwitchover, m.ID)
		return plan.Refused == "", err
	}))
	b.pgctl(ctx, true, "switchover --yes", "n2")
	testkit.NoError(t, c.KillNode(ctx, "n1"))
	c.Forget("n1")
	b.pgctl(ctx, true, "node remove --yes --timeout 20s n1", "was removed")
}
