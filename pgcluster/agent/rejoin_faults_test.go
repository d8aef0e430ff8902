package agent_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// After a power failure on all nodes, a stale standby returns first. The standby reports its old WAL position, which
// disqualifies it from promotion, and later follows the primary without a clone.
func TestAgent_F21_staleStandbyFirstUp(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 3, true)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	n3.awaitReport("replay", caughtUp(n1))
	n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(1, 20)})
	before := statDataDir(t, n3)
	exec(t, n1.connectService(), "INSERT INTO t VALUES (1)")
	floor := n1.Report().BarrierAt
	n2.awaitReport("what was acknowledged", caughtUp(n1))
	acknowledged := n2.Report().Position
	for _, n := range nodes {
		n.kill9()
		n.awaitReport("crash", pgcluster.Report.Down)
	}

	stale := n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 30)})
	if !stale.PositionKnown || stale.Position.LSN < floor || stale.Position.Compare(acknowledged) >= 0 {
		t.Errorf("the stale standby is at %v, the other was at %v", stale.Position, acknowledged)
	}
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 31)})
	lead := pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 32), Sync: anyOf(1, "n2", "n3"), Barrier: true, Open: true}
	n1.submitOrder(lead)
	n3.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 33), Upstream: "n1"})
	n1.runOrder(lead)
	n3.awaitReport("replay", caughtUp(n1))
	if got := query[int](t, n3.connectService(), "SELECT count(*)::int FROM t"); got != 1 || !os.SameFile(before, statDataDir(t, n3)) {
		t.Errorf("the node has %d rows, or was cloned", got)
	}
}

// interruptScript wraps a PostgreSQL binary. On the first run, the script kills the binary as soon as its progress
// output contains %[3]s.
const interruptScript = `#!/bin/sh
if [ -e '%[1]s.done' ]; then exec '%[2]s' "$@"; fi
mkfifo '%[1]s.done'
'%[2]s' --progress "$@" 2> '%[1]s.done' & pid=$!
while read -r line; do
	echo "$line"
	case "$line" in *'%[3]s'*) kill -9 $pid; exit 137;; esac
done < '%[1]s.done'
wait $pid
`

// interruptFirstRun returns a directory of PostgreSQL's binaries in which the first run of program is killed when its
// output contains at.
func interruptFirstRun(t *testing.T, program, at string) string {
	t.Helper()
	return wrapBinary(t, program, func(path, program string) string { return fmt.Sprintf(interruptScript, path, program, at) })
}

// wrapBinary returns a directory of PostgreSQL's binaries in which a shell script replaces program. The function script
// receives the paths of the script and of the real binary, and returns the script's text.
func wrapBinary(t *testing.T, program string, script func(path, program string) string) string {
	t.Helper()
	source, dir := pgtest.BinDir(t), pgtest.Dir(t)
	programs, err := os.ReadDir(source)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range programs {
		path := filepath.Join(dir, p.Name())
		if p.Name() != program {
			err = os.Symlink(filepath.Join(source, p.Name()), path)
		} else {
			err = os.WriteFile(path, []byte(script(path, filepath.Join(source, p.Name()))), 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	return dir
}

func checkInterrupted(t *testing.T, bin, program string) {
	t.Helper()
	if _, err := os.Stat(filepath.Join(bin, program+".done")); err != nil {
		t.Errorf("%s was not interrupted: %v", program, err)
	}
}

// If pg_rewind is killed after it has begun to write, the node is cloned.
func TestAgent_F27_interruptedRewind(t *testing.T) {
	t.Parallel()
	bin := interruptFirstRun(t, "pg_rewind", "need to copy")
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.BinDir = bin
		o.Settings["wal_keep_size"] = "128MB" // pg_rewind needs the last common checkpoint.
	})
	initCluster(nodes, false)
	n1, n2 := nodes[0], nodes[1]
	lineage := failOverWithDivergence(t, n1, n2)
	before := statDataDir(t, n1)
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 24), Upstream: "n2", Lineage: lineage})
	checkInterrupted(t, bin, "pg_rewind")
	checkRejoined(t, n1, n2)
	if os.SameFile(before, statDataDir(t, n1)) {
		t.Error("partly rewound data was used")
	}
}

// pauseScript runs a PostgreSQL binary, and then waits until the test creates a file with the suffix .go.
const pauseScript = `#!/bin/sh
'%[2]s' "$@" || exit
touch '%[1]s.done'
while [ ! -e '%[1]s.go' ]; do sleep 0.05; done
`

// The upstream stops accepting connections just as a rewind completes. The agent keeps the rewound data, and uses the
// data once the upstream has confirmed that it is still the primary.
func TestAgent_rewindOutlastsItsUpstream(t *testing.T) {
	t.Parallel()
	bin := wrapBinary(t, "pg_rewind", func(path, program string) string { return fmt.Sprintf(pauseScript, path, program) })
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.BinDir = bin
		o.Settings["wal_keep_size"] = "128MB" // pg_rewind needs the last common checkpoint.
	})
	initCluster(nodes, false)
	n1, n2 := nodes[0], nodes[1]
	lineage := failOverWithDivergence(t, n1, n2)
	before := statDataDir(t, n1)
	follow := pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 24), Upstream: "n2", Lineage: lineage}
	n1.submitOrder(follow)
	n1.awaitReport("a complete rewind", func(pgcluster.Report) bool {
		_, err := os.Stat(filepath.Join(bin, "pg_rewind.done"))
		return err == nil
	})
	pid, ok := n2.postmasterPID()
	if !ok {
		t.Fatal("no postmaster")
	}
	resume := suspendServer(t, pid)
	defer resume()
	if err := os.WriteFile(filepath.Join(bin, "pg_rewind.go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	n1.awaitReport("a failed connection", func(r pgcluster.Report) bool {
		return strings.Contains(r.Order.Step+r.Order.Error, "connect to n2")
	})
	resume()
	n1.awaitReport("end of the order", func(r pgcluster.Report) bool { return r.Order.Stamp == follow.Stamp && r.Order.Done })
	checkRejoined(t, n1, n2)
	if !os.SameFile(before, statDataDir(t, n1)) {
		t.Error("a completed rewind was discarded")
	}
}

// The old primary has recycled the WAL that contains the last common checkpoint. pg_rewind cannot work, so the node is
// cloned.
func TestAgent_F28_WALMissingForARewind(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, false)
	n1, n2 := nodes[0], nodes[1]
	exec(t, n1.connectAdmin(), "ALTER SYSTEM SET max_slot_wal_keep_size = '4MB'")
	exec(t, n1.connectAdmin(), "SELECT pg_reload_conf()")
	lineage := failOverWithDivergence(t, n1, n2, func() { recycleWAL(t, n1, n1) })
	before := statDataDir(t, n1)
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 24), Upstream: "n2", Lineage: lineage})
	checkRejoined(t, n1, n2)
	if os.SameFile(before, statDataDir(t, n1)) {
		t.Error("the node was rewound without the required WAL")
	}
}

// The old primary was killed, so pg_control does not show where its WAL ends. The agent must find the end in the WAL
// itself.
func TestAgent_findsEndOfWALAfterCrash(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 2, func(o *agent.Options) { o.Settings["wal_keep_size"] = "128MB" })
	initCluster(nodes, false)
	n1, n2 := nodes[0], nodes[1]
	var end pgcluster.LSN
	lineage := failOverWithDivergence(t, n1, n2, func() {
		admin := n1.connect(agent.AdminRole, n1.opts.Secrets.Admin, agent.Database)
		exec(t, admin, "SELECT pg_logical_emit_message(false, 'xpd', repeat('x', 100000))")
		exec(t, admin, "SELECT pg_switch_wal()")
		exec(t, n1.connectService(), "INSERT INTO t SELECT generate_series(1, 20000)")
		var err error
		if end, err = pgcluster.ParseLSN(query[string](t, admin, "SELECT pg_current_wal_flush_lsn()::text")); err != nil {
			t.Fatal(err)
		}
		n1.kill9()
		n1.awaitReport("crash", pgcluster.Report.Down)
	})
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 24), Upstream: "n2", Lineage: lineage})
	checkRejoined(t, n1, n2)
	const meanwhile = 64 << 10 // an allowance for heartbeats and other WAL before the kill
	if kept := n1.Report().SetAside; len(kept) != 1 || kept[0].To < end || kept[0].To > end+meanwhile {
		t.Errorf("diverged WAL: %+v, want WAL up to %v or slightly beyond", kept, end)
	}
}

// failOverWithDivergence lets n1 diverge, runs the functions in beforeStop, stops n1, and makes n2 the primary of epoch
// 2. It returns n2's lineage.
func failOverWithDivergence(t *testing.T, n1, n2 *node, beforeStop ...func()) pgcluster.Lineage {
	t.Helper()
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")
	n2.awaitReport("replay of the table", caughtUp(n1))
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderRecruit, Stamp: stamp(2, 20)})
	commitLocally(t, n1)
	for _, more := range beforeStop {
		more()
	}
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 21)})
	r := n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 22), Barrier: true, Open: true})
	exec(t, n2.connectService(), "INSERT INTO t VALUES (7)")
	return r.Lineage
}

// checkRejoined checks that n1 has n2's data and reports its saved diverged WAL, also after a restart of the agent.
func checkRejoined(t *testing.T, n1, n2 *node) {
	t.Helper()
	r := n1.awaitReport("replay", caughtUp(n2))
	if got := query[int](t, n1.connectService(), "SELECT sum(v)::int FROM t"); got != 7 {
		t.Errorf("sum of t = %d, want 7", got)
	}
	if len(r.SetAside) != 1 {
		t.Fatalf("diverged WAL: %+v, want one copy", r.SetAside)
	}
	kept := r.SetAside[0]
	files, err := filepath.Glob(filepath.Join(kept.Path, "0000*"))
	if err != nil || len(files) == 0 {
		t.Errorf("no WAL in %s: %v", kept.Path, err)
	}
	fork := n2.Report().Lineage[0]
	if kept.From != (pgcluster.Position{Timeline: fork.Parent, LSN: fork.At}) || kept.To <= kept.From.LSN ||
		kept.Bytes != int64(len(files))<<22 || kept.At.IsZero() {
		t.Errorf("diverged WAL: %+v, with %d files; the timelines diverged at %v", kept, len(files), fork)
	}
	if left, _ := filepath.Glob(filepath.Join(n1.opts.Dir, "pg", "*[.-]*")); len(left) != 0 {
		t.Errorf("left over: %v", left)
	}
	n1.stopAgent(false)
	n1.startAgent()
	n1.awaitReport("the same after a restart", func(r pgcluster.Report) bool { return r.Running() && len(r.SetAside) == 1 && r.SetAside[0] == kept })
}

// If pg_basebackup is killed during the copy, the agent retries and leaves no partial copy behind.
func TestAgent_F29_interruptedClone(t *testing.T) {
	t.Parallel()
	bin := interruptFirstRun(t, "pg_basebackup", "kB (")
	nodes := newNodesWith(t, 2, func(o *agent.Options) { o.BinDir = bin })
	initCluster(nodes, true)
	checkInterrupted(t, bin, "pg_basebackup")
	// The pattern excludes the data directory's reserve file.
	if left, _ := filepath.Glob(filepath.Join(nodes[1].opts.Dir, "pg", "data.[^r]*")); len(left) != 0 {
		t.Errorf("left over: %v", left)
	}
}

// The disk has too little free space for a clone or a rewind. The agent leaves the data directory unchanged until space
// is available.
func TestAgent_F29_diskFull(t *testing.T) {
	t.Parallel()
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.Settings["wal_keep_size"] = "128MB"
		mountSmallDisk(t, o.Dir)
	})
	initCluster(nodes, false)
	n1, n2 := nodes[0], nodes[1]
	lineage := failOverWithDivergence(t, n1, n2)
	before := statDataDir(t, n1)

	for i, o := range []pgcluster.Order{
		{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 24), Upstream: "n2", Lineage: lineage, Reclone: true},
		{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 25), Upstream: "n2", Lineage: lineage},
	} {
		room := fillDiskAlmost(t, n1.opts.Dir)
		n1.submitOrder(o)
		r := n1.awaitReport("advice", func(r pgcluster.Report) bool {
			return r.Order.Stamp == o.Stamp && strings.Contains(r.Order.Error, "make room")
		})
		if !os.SameFile(before, statDataDir(t, n1)) || !r.Down() || r.Role != pgcluster.RolePrimary {
			t.Errorf("order %d: the data was touched: %+v", i, r)
		}
		if err := os.Remove(room); err != nil {
			t.Fatal(err)
		}
	}
	n1.awaitReport("end of the order", func(r pgcluster.Report) bool { return r.Order.Done })
	checkRejoined(t, n1, n2)
	if !os.SameFile(before, statDataDir(t, n1)) {
		t.Error("the node was cloned instead of rewound")
	}
}

// failScript wraps a PostgreSQL binary. On the first run, the script waits until the test creates a file with the
// suffix .go, and then fails without running the binary.
const failScript = `#!/bin/sh
if [ -e '%[1]s.done' ]; then exec '%[2]s' "$@"; fi
touch '%[1]s.done'
while [ ! -e '%[1]s.go' ]; do sleep 0.05; done
exit 137
`

// pg_rewind fails, and the disk has no space for a clone next to the partly rewound data. That data is unusable, so the
// agent deletes it before the clone.
func TestAgent_F27_halfARewindFillsTheDisk(t *testing.T) {
	t.Parallel()
	bin := wrapBinary(t, "pg_rewind", func(path, program string) string { return fmt.Sprintf(failScript, path, program) })
	nodes := newNodesWith(t, 2, func(o *agent.Options) {
		o.BinDir = bin
		o.Settings["wal_keep_size"] = "128MB"
		mountSmallDisk(t, o.Dir)
	})
	initCluster(nodes, false)
	n1, n2 := nodes[0], nodes[1]
	lineage := failOverWithDivergence(t, n1, n2)
	before := statDataDir(t, n1)
	follow := pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(2, 24), Upstream: "n2", Lineage: lineage}
	n1.submitOrder(follow)
	n1.awaitReport("a rewind", func(pgcluster.Report) bool {
		_, err := os.Stat(filepath.Join(bin, "pg_rewind.done"))
		return err == nil
	})
	fillDiskAlmost(t, filepath.Join(n1.opts.Dir, "pg", "data"))
	// Simulate the remains of a clone that a power failure interrupted.
	half := filepath.Join(n1.opts.Dir, "pg", "data.clone")
	if err := os.Mkdir(half, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(bin, "pg_rewind.go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	n1.awaitReport("end of the order", func(r pgcluster.Report) bool { return r.Order.Stamp == follow.Stamp && r.Order.Done })
	checkRejoined(t, n1, n2)
	if os.SameFile(before, statDataDir(t, n1)) {
		t.Error("partly rewound data was used")
	}
}

// mountSmallDisk mounts a 400 MB tmpfs on dir until the test ends.
func mountSmallDisk(t *testing.T, dir string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount a small disk")
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=400m,mode=755"); err != nil {
		t.Skipf("needs a small disk: mount tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}

// fillDiskAlmost creates a file in dir that leaves 32 MB of the disk free, and returns the file's path.
func fillDiskAlmost(t *testing.T, dir string) string {
	t.Helper()
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "filler")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := syscall.Fallocate(int(f.Fd()), 0, 0, int64(fs.Bavail)*fs.Bsize-32<<20); err != nil {
		t.Fatal(err)
	}
	return path
}
