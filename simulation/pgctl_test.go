package simulation_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	readCommandTimeout   = 90 * time.Second // for the output of pgctl to reach the expected state
	changeCommandTimeout = 3 * time.Minute  // long enough to add a node on a busy machine
)

// TestPgctl runs the pgctl binary against a real cluster through a series of incidents. It checks exit codes and JSON
// output. The golden files in cmd/pgctl cover the wording.
func TestPgctl(t *testing.T) { //nolint:paralleltest // one story, one cluster
	d := &pgctlRunner{cluster: dedicated(t, &bed{}).use(t)}
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	for _, chapter := range []struct {
		name string
		tell func(context.Context, *testing.T, *pgctlRunner)
	}{
		{"all is well", testHealthy},
		{"two of three nodes are gone", testMajorityLost},
		{"switchover", testSwitchover},
		{"settings", testSettings},
		{"pause", testPause},
		{"a node is replaced", testNodeReplacement},
		{"writes are blocked", testBlockedWrites},
	} {
		done := t.Run(chapter.name, func(t *testing.T) {
			if err := d.resetCluster(ctx); err != nil {
				t.Fatal(err)
			}
			chapter.tell(ctx, t, d)
		})
		if !done {
			return // The remaining subtests would fail for the same reason.
		}
	}
}

// pgctlRunner runs pgctl against a cluster, as a DBA does.
type pgctlRunner struct {
	cluster *localcluster.Cluster
	began   time.Time // the start of the current subtest
}

// resetCluster makes n1 the primary of a healthy cluster whose Raft leader is another node.
func (d *pgctlRunner) resetCluster(ctx context.Context) error {
	const first = "n1"
	cl, err := d.cluster.Client(access.RoleDBA)
	if err != nil {
		return err
	}
	for {
		if err := d.cluster.WaitReady(ctx); err != nil {
			return err
		}
		var now client.Cluster
		err := testkit.Until(ctx, "the Raft leader to leave the primary, and every order to be done", func() bool {
			now, err = cl.Cluster(ctx)
			busy := func(n failover.NodeStatus) bool { return n.Doing != nil }
			return err == nil && now.Level == failover.LevelOK && now.Op == nil && now.Leader != now.Primary &&
				!slices.ContainsFunc(now.Nodes, busy)
		})
		if err != nil {
			return err
		}
		if now.Primary == first {
			d.began = time.Now()
			return nil
		}
		if _, err := cl.Switchover(ctx, first, "next chapter"); err != nil {
			if p, answered := errors.AsType[*client.Problem](err); !answered || p.Type != "/problems/refused" {
				return err
			}
		}
	}
}

// pgctlResult is the output and the exit code of pgctl.
type pgctlResult struct {
	out, err string
	code     int
}

// pgctl runs the pgctl binary, which tries the nodes in the order of their names.
func (d *pgctlRunner) pgctl(ctx context.Context, args ...string) (pgctlResult, error) {
	program, err := clustertest.ProgramPath("pgctl")
	if err != nil {
		return pgctlResult{}, err
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "PGCTL_OPERATOR=ann"}, d.cluster.Env()...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err = cmd.Run()
	if exit, ended := errors.AsType[*exec.ExitError](err); ended && exit.Exited() {
		err = nil
	}
	return pgctlResult{out.String(), errOut.String(), cmd.ProcessState.ExitCode()}, err
}

// step is a pgctl command and its expected result.
type step struct {
	args []string
	code int
	// checkJSON, if set, checks the output of the same command with --json.
	checkJSON func(out []byte) error
}

// runOnce runs a command that changes the cluster, and checks its exit code.
func (d *pgctlRunner) runOnce(ctx context.Context, t *testing.T, s step) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, changeCommandTimeout)
	defer cancel()
	began := time.Now()
	got, err := d.pgctl(ctx, s.args...)
	if err != nil {
		t.Fatalf("pgctl %v: %v", s.args, err)
	}
	t.Logf("pgctl %v: %d ms", s.args, time.Since(began).Milliseconds())
	if got.code != s.code || got.out+got.err == "" {
		t.Fatalf("pgctl %v: exit code %d, want %d and some output:\n%s%s", s.args, got.code, s.code, got.out, got.err)
	}
}

// runUntilExpected repeats a read-only command until its result is as expected, because
// nodes report a moment apart, and hosts may be slow.
func (d *pgctlRunner) runUntilExpected(ctx context.Context, t *testing.T, s step) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, readCommandTimeout)
	defer cancel()
	wrong := errors.New("it was not asked")
	err := testkit.Until(ctx, "pgctl "+strings.Join(s.args, " "), func() bool {
		got, err := d.pgctl(ctx, s.args...)
		if err != nil {
			wrong = err
			return false
		}
		wrong = d.check(ctx, s, got)
		return wrong == nil
	})
	if err != nil {
		t.Fatalf("pgctl %v: %v: %v", s.args, err, wrong)
	}
}

// check verifies the exit code and the JSON output, which do not depend on wording.
func (d *pgctlRunner) check(ctx context.Context, s step, got pgctlResult) error {
	if got.code != s.code || got.out+got.err == "" {
		return fmt.Errorf("exit code %d, want %d and some output:\n%s%s", got.code, s.code, got.out, got.err)
	}
	if s.checkJSON == nil {
		return nil
	}
	with, err := d.pgctl(ctx, append(slices.Clone(s.args), "--json")...)
	switch {
	case err != nil:
		return err
	case with.code != s.code:
		return fmt.Errorf("exit code %d with --json, want %d", with.code, s.code)
	}
	if err := s.checkJSON([]byte(with.out)); err != nil {
		return fmt.Errorf("%w in\n%s", err, with.out)
	}
	return nil
}

// expectJSON returns a function that decodes JSON output and passes the value to check.
func expectJSON[T any](check func(T) bool) func([]byte) error {
	return func(out []byte) error {
		var v T
		if err := json.Unmarshal(out, &v); err != nil {
			return fmt.Errorf("%w: %q", err, out)
		}
		if !check(v) {
			return errors.New("the output has unexpected values")
		}
		return nil
	}
}

// forEachNode calls do for each node, and stops at the first error.
func forEachNode(ids []pgcluster.NodeID, do func(pgcluster.NodeID) error) error {
	for _, id := range ids {
		if err := do(id); err != nil {
			return fmt.Errorf("%s: %w", id, err)
		}
	}
	return nil
}
