package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/raftstore"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// prepareSurvivor creates the directory of a stopped node n1, whose Raft state has a three-node cluster. It returns the
// directory and the member list.
func prepareSurvivor(t *testing.T) (dir, members string) {
	t.Helper()
	dir = t.TempDir()
	members = fmt.Sprintf("n1=127.0.0.1:1:%d:3,n2=127.0.0.2:1:2:3,n3=127.0.0.3:1:2:3", pgtest.FreePorts(t, 1)[0])
	all, err := pgcluster.ParseMembers(members)
	if err != nil {
		t.Fatal(err)
	}
	store, err := raftstore.Open(raftstore.Options{
		Node: "n1", Members: all[:1], Dir: filepath.Join(dir, "raft"), ListenAddr: all[0].RaftAddr(),
		Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- store.Run(ctx) }()
	select {
	case <-store.LeaderCh():
	case <-time.After(20 * time.Second):
		t.Fatal("a group of one has no leader")
	}
	if _, err := store.Save(t.Context(), 0, failover.State{
		Members: all, SystemID: "7", Primary: failover.Primary{Node: "n2", Epoch: 4},
	}); err != nil {
		t.Fatal(err)
	}
	stop()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return dir, members
}

func TestRecover(t *testing.T) {
	t.Parallel()
	dir, members := prepareSurvivor(t)
	n1, _, _ := strings.Cut(members, ",")
	commandLine := func(in string, args ...string) (string, error) {
		var out strings.Builder
		err := run(t.Context(), append([]string{"recover", "--dir", dir}, args...), command.Streams{In: strings.NewReader(in), Out: &out, Err: io.Discard})
		return out.String(), err
	}
	for _, refused := range []struct {
		want string
		in   string
		args []string
	}{
		{"not confirmed", "y\n", []string{"--node", "n1", "--members", n1}},
		{"not confirmed", "yes", []string{"--node", "n1", "--members", n1}}, // The input ends without a newline.
		{"must include n1", "yes\n", []string{"--node", "n1", "--members", "n2=127.0.0.2:1:2:3"}},
		{"n4 is not a member", "yes\n", []string{"--node", "n1", "--members", n1 + ",n4=127.0.0.4"}},
	} {
		if _, err := commandLine(refused.in, refused.args...); err == nil || !strings.Contains(err.Error(), refused.want) {
			t.Errorf("recover %v = %v, want an error with %q", refused.args, err, refused.want)
		}
	}
	out, err := commandLine("yes\n", "--node", "n1", "--members", strings.Replace(members, "127.0.0.3", "127.0.0.9", 1))
	if err != nil || !strings.Contains(out, "n3 changes from 127.0.0.3:2 to 127.0.0.9:2") || !strings.Contains(out, "no cluster state is lost") {
		t.Errorf("with a new address: %v\n%s", err, out)
	}
	if out, err := commandLine("", "--node", "n1", "--members", n1, "--dry-run", "--yes"); err != nil || strings.Contains(out, "Done.") {
		t.Errorf("dry run: %v\n%s", err, out)
	}
	out, err = commandLine("yes\n", "--node", "n1", "--members", n1)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"nodes n1, n2, n3", "epoch 4, primary n2", "will contain only n1.", "Done."} {
		if !strings.Contains(out, want) {
			t.Errorf("output lacks %q:\n%s", want, out)
		}
	}
	if _, err := commandLine("", "--node", "n1", "--members", n1); err == nil || errors.Is(err, context.Canceled) {
		t.Errorf("without confirmation: %v, want a refusal", err)
	}
}

func TestRecover_asRoot(t *testing.T) {
	t.Parallel()
	const owner = 4242
	dir, members := prepareSurvivor(t)
	raft := filepath.Join(dir, "raft")
	if os.Chown(raft, owner, owner) != nil {
		t.Skip("only root can give a folder away")
	}
	n1, _, _ := strings.Cut(members, ",")
	if err := run(t.Context(), []string{"recover", "-y", "--dir", dir, "--node", "n1", "--members", n1}, command.Streams{In: nil, Out: io.Discard, Err: io.Discard}); err != nil {
		t.Fatal(err)
	}
	snapshots, _ := filepath.Glob(filepath.Join(raft, "snapshots", "*"))
	for _, path := range append(snapshots, raft) {
		var is syscall.Stat_t
		if err := syscall.Stat(path, &is); err != nil || is.Uid != owner || len(snapshots) == 0 {
			t.Errorf("%s of %d snapshots belongs to %d, %v", path, len(snapshots), is.Uid, err)
		}
	}
}
