package agent_test

import (
	"context"
	"os"
	osexec "os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// While the postmaster is suspended with SIGSTOP, existing sessions work but new connections hang. The agent reports
// the stall.
func TestAgent_F3_stoppedPostmaster(t *testing.T) {
	t.Parallel()
	n1 := startCluster(t, 1, false)[0]
	n1.awaitReport("no complaint", func(r pgcluster.Report) bool { return r.ConnectStalled == 0 && r.WriteStalled == 0 })
	conn := n1.connectService()
	pid, _ := n1.postmasterPID()
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer syscall.Kill(pid, syscall.SIGCONT) //nolint:errcheck // it may have ended
	var seq uint64
	var since time.Duration
	n1.awaitReport("nobody gets in, though its sessions work, without news for an age that grows", func(r pgcluster.Report) bool {
		if r.Seq != seq {
			seq, since = r.Seq, r.ConnectStalled
		}
		return r.ConnectStalled >= since+2*time.Second && r.AnsweredAgo < time.Second && r.WriteStalled == 0 && r.Running()
	})
	exec(t, conn, "SELECT 1")
	if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	n1.awaitReport("somebody gets in", func(r pgcluster.Report) bool { return r.ConnectStalled == 0 })
}

// A server without free connection slots also rejects the agent's probes. The server still serves its existing
// sessions, so the agent must not report a stall.
func TestAgent_F43_full(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 1, func(o *agent.Options) {
		o.Settings["max_connections"], o.Settings["superuser_reserved_connections"] = "20", "5"
		o.Members = append(o.Members, pgcluster.Member{ID: "witness", Host: "127.0.0.1", Witness: true}) // The only member rarely tests connections.
	})
	initCluster(nodes, false)
	n := nodes[0]
	refused := 0 // rejected connections of the test, as opposed to the agent
	n.awaitReport("a full server that is said to work after two knocks of the agent were refused", func(r pgcluster.Report) bool {
		for { // Also take any slot that the agent has released.
			conn, err := pgx.Connect(t.Context(), n.dsn(agent.AdminRole, n.opts.Secrets.Admin, "postgres"))
			if err != nil {
				refused++
				break
			}
			t.Cleanup(func() { _ = conn.Close(context.Background()) })
		}
		log, err := os.ReadFile(filepath.Join(n.opts.Dir, "pg", "log", "postgres.log"))
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(log), "too many clients already")-refused >= 2 && r.ConnectStalled == 0 && r.AnsweredAgo < time.Second
	})
}

// fdatasync hangs, first on the standby and then on the primary. Only the affected node reports a write stall.
func TestAgent_F31_stalledDisk(t *testing.T) {
	t.Parallel()
	bin, switches := buildStallingBinaries(t), map[pgcluster.NodeID]string{}
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.BinDir = filepath.Join(bin, string(o.Node))
		switches[o.Node] = filepath.Join(bin, string(o.Node), "stalled")
	})
	initCluster(nodes, true)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")

	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	stall := func(n *node) func() {
		if err := os.WriteFile(switches[n.member.ID], nil, 0o600); err != nil {
			t.Fatal(err)
		}
		return func() { _ = os.Remove(switches[n.member.ID]) }
	}
	resume := stall(n2)
	defer resume()
	conn, committed := n1.connectService(), make(chan error, 1)
	go func() {
		_, err := conn.Exec(ctx, "INSERT INTO t VALUES (1)")
		committed <- err
	}()
	awaitSyncRepWait(t, n1.connectAdmin(), 0)
	stalls := func(r pgcluster.Report) bool {
		return r.WriteStalled >= 2*time.Second && r.Running() && r.AnsweredAgo < time.Second // The stall does not block the report.
	}
	n2.awaitReport("the standby's stall", stalls)
	n1.awaitReport("a primary whose disk is well, though a commit waits for a standby", func(r pgcluster.Report) bool { return r.WriteStalled == 0 })
	resume()
	n2.awaitReport("the standby's recovery", func(r pgcluster.Report) bool { return r.WriteStalled == 0 })
	if err := <-committed; err != nil {
		t.Errorf("a commit that waited: %v", err)
	}

	resume = stall(n1)
	defer resume()
	n1.awaitReport("the primary's stall", stalls)
	resume()
	n1.awaitReport("the primary's recovery", func(r pgcluster.Report) bool { return r.WriteStalled == 0 })
	exec(t, n1.connectService(), "INSERT INTO t VALUES (2)")
}

const stallSource = `
#define _GNU_SOURCE
#include <dlfcn.h>
#include <unistd.h>

int fdatasync(int fd)
{
	while (access(STALLED, F_OK) == 0)
		usleep(5000);
	return ((int (*)(int)) dlsym(RTLD_NEXT, "fdatasync"))(fd);
}
`

// buildStallingBinaries returns a directory with the subdirectories n1 and n2, each of which contains PostgreSQL's
// binaries. A server's fdatasync calls block while its subdirectory contains a file named "stalled".
func buildStallingBinaries(t *testing.T) string {
	t.Helper()
	gcc, err := osexec.LookPath("gcc")
	if err != nil {
		t.Skip("F31 needs gcc to make a library that stalls fdatasync")
	}
	source, top := pgtest.BinDir(t), pgtest.Dir(t)
	for _, id := range []string{"n1", "n2"} {
		dir := filepath.Join(top, id)
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		library := filepath.Join(dir, "stall.so")
		cmd := osexec.CommandContext(t.Context(), gcc, "-shared", "-fPIC", "-o", library, "-x", "c", "-",
			"-DSTALLED=\""+filepath.Join(dir, "stalled")+"\"", "-ldl")
		cmd.Stdin = strings.NewReader(stallSource)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("gcc: %v: %s", err, out)
		}
		programs, err := os.ReadDir(source)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range programs {
			if p.Name() == "postgres" {
				continue
			}
			if err := os.Symlink(filepath.Join(source, p.Name()), filepath.Join(dir, p.Name())); err != nil {
				t.Fatal(err)
			}
		}
		script := "#!/bin/sh\nLD_PRELOAD='" + library + "' exec '" + filepath.Join(source, "postgres") + "' \"$@\"\n"
		if err := os.WriteFile(filepath.Join(dir, "postgres"), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return top
}
