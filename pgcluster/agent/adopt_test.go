package agent_test

import (
	"fmt"
	"os"
	osexec "os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// runAsPostgres runs a PostgreSQL binary as PostgreSQL's OS user.
func runAsPostgres(t *testing.T, name string, args ...string) {
	t.Helper()
	cmd := osexec.CommandContext(t.Context(), filepath.Join(pgtest.BinDir(t), name), args...)
	cmd.Dir = os.TempDir()
	cred, err := pgtest.Credential()
	if err != nil {
		t.Fatal(err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: cred}
	cmd.Env = append(os.Environ(), "ARCHIVE_KEY=secret", "PGSSLMODE=verify-full")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
}

// existingCluster is a PostgreSQL installation that a DBA set up without xpd. It has a primary, and a standby for each
// further port.
type existingCluster struct {
	dir  string
	dsn  string
	data []string
}

func startExistingCluster(t *testing.T, ports []int) existingCluster {
	t.Helper()
	dir := pgtest.Dir(t)
	s := existingCluster{dir: dir, dsn: fmt.Sprintf("host=127.0.0.1 port=%d dbname=shop user=shop password=secret sslmode=disable", ports[0])}
	primary := filepath.Join(dir, "main")
	runAsPostgres(t, "initdb", "-D", primary, "-U", "dba", "--no-sync", "--auth-local=trust", "--auth-host=scram-sha-256")
	appendTo(t, filepath.Join(primary, "postgresql.conf"), "work_mem = 7MB\nshared_buffers = 20MB\nfsync = off\nwal_keep_size = 64MB\n")
	appendTo(t, filepath.Join(primary, "pg_hba.conf"), "host shop shop 127.0.0.1/32 scram-sha-256\n")
	for i, port := range ports {
		data := primary
		if i > 0 {
			data = filepath.Join(dir, fmt.Sprintf("standby%d", i))
			runAsPostgres(t, "pg_basebackup", "-D", data, "-d", s.socketDSN("user=dba", ports[0]), "-R", "--checkpoint=fast")
		}
		s.data = append(s.data, data)
		runAsPostgres(t, "pg_ctl", "-D", data, "-w", "-l", filepath.Join(dir, fmt.Sprintf("log%d", i)),
			"-o", fmt.Sprintf("-c port=%d -c listen_addresses=127.0.0.1 -c unix_socket_directories=%s", port, dir), "start")
		if i > 0 {
			continue
		}
		admin := s.connect(t, s.socketDSN("user=dba dbname=postgres", port))
		exec(t, admin, "CREATE ROLE shop LOGIN PASSWORD 'secret'")
		exec(t, admin, "CREATE DATABASE shop OWNER shop")
		exec(t, admin, "ALTER SYSTEM SET maintenance_work_mem = '33MB'")
		exec(t, admin, "ALTER SYSTEM SET synchronous_commit = off")
		exec(t, s.connect(t, s.dsn), "CREATE TABLE orders AS SELECT generate_series(1, 1000) id")
	}
	return s
}

func appendTo(t *testing.T, path, content string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString(content); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

func (s existingCluster) socketDSN(more string, port int) string {
	return fmt.Sprintf("host=%s port=%d %s", s.dir, port, more)
}

func (s existingCluster) connect(t *testing.T, dsn string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close(t.Context()) })
	return conn
}

func versionInode(t *testing.T, data string) uint64 {
	t.Helper()
	info, err := os.Stat(filepath.Join(data, "PG_VERSION"))
	if err != nil {
		t.Fatal(err)
	}
	return info.Sys().(*syscall.Stat_t).Ino
}

// restartToAdopt restarts the agents, and configures each agent to adopt the corresponding data directory of s, if
// there is one.
func restartToAdopt(nodes []*node, s existingCluster) {
	for i, n := range nodes {
		n.stopAgent(false)
		n.opts.Settings = nil
		if i < len(s.data) {
			n.opts.DataDir, n.opts.Adopt = s.data[i], true
		}
		n.startAgent()
	}
}

func TestAgent_adoptsAPrimaryAndItsStandbyInPlace(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	s := startExistingCluster(t, []int{n1.member.PGPort, n2.member.PGPort})
	before := []uint64{versionInode(t, s.data[0]), versionInode(t, s.data[1])}
	restartToAdopt(nodes, s)

	found := func(role pgcluster.Role) func(pgcluster.Report) bool {
		return func(r pgcluster.Report) bool {
			return r.Process == pgcluster.ProcessForeign && r.Role == role && r.SystemID != ""
		}
	}
	system := n1.awaitReport("the primary", found(pgcluster.RolePrimary)).SystemID
	n2.awaitReport("the standby", found(pgcluster.RoleStandby))
	if got := query[int](t, s.connect(t, s.dsn), "SELECT count(*)::int FROM orders"); got != 1000 {
		t.Fatalf("the table orders has %d rows before the adoption", got)
	}

	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 1), SystemID: system})
	for i, n := range nodes[1:] {
		n.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, uint64(2+i)), SystemID: system, Upstream: "n1"})
	}
	r := n1.runOrder(pgcluster.Order{
		Kind: pgcluster.OrderLead, Stamp: stamp(1, 9), SystemID: system, Sync: anyOf(1, "n2", "n3"), Barrier: true, Open: true,
	})
	if r.SystemID != system || r.Open != 1 {
		t.Errorf("adopted primary: %+v", r)
	}
	for i, n := range nodes[:2] {
		if versionInode(t, s.data[i]) != before[i] {
			t.Errorf("%s was copied", n.member.ID)
		}
	}
	shopping := s.connect(t, s.dsn)
	exec(t, shopping, "INSERT INTO orders VALUES (1001)")
	for _, n := range nodes {
		for name, want := range map[string]string{
			"work_mem": "7MB", "shared_buffers": "20MB", "maintenance_work_mem": "33MB", "fsync": "on", "synchronous_commit": "on",
		} {
			n.awaitSetting(name, want)
		}
	}
	for _, n := range []*node{n2, n3} {
		n.awaitReport("replay", caughtUp(n1))
		orders := n.connect("shop", "secret", "shop")
		if got := query[int](t, orders, "SELECT count(*)::int FROM orders"); got != 1001 {
			t.Errorf("%s has %d orders", n.member.ID, got)
		}
	}
	exec(t, n1.connectService(), "CREATE TABLE t (v int)")

	// A node keeps the adopted data directory after a restart without the adoption flags, and after a failover.
	n2.stopAgent(false)
	n2.opts.DataDir, n2.opts.Adopt = "", false
	n2.startAgent()
	n2.awaitReport("the adopted standby", func(r pgcluster.Report) bool { return r.Running() && r.SystemID == system })
	n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(2, 2), SystemID: system})
	n1.runOrder(pgcluster.Order{
		Kind: pgcluster.OrderFollow, Stamp: stamp(2, 3), SystemID: system, Upstream: "n2", Lineage: n2.Report().Lineage,
	})
	if versionInode(t, s.data[0]) != before[0] {
		t.Error("n1 was copied when it rejoined")
	}
}

// If systemd starts an adopted server with its former configuration, the result is a primary that ignores epochs. The
// agent must stop that server.
func TestAgent_stopsForeignServerOnItsData(t *testing.T) {
	t.Parallel()
	n := newNodes(t, 1)[0]
	s := startExistingCluster(t, []int{n.member.PGPort})
	restartToAdopt([]*node{n}, s)
	n.awaitReport("the primary", func(r pgcluster.Report) bool {
		return r.Process == pgcluster.ProcessForeign && r.Role == pgcluster.RolePrimary
	})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 1), Barrier: true, Open: true})
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderStop, Stamp: stamp(2, 1)})
	n.stopAgent(false)
	runAsPostgres(t, "pg_ctl", "-D", s.data[0], "-w", "-l", filepath.Join(s.dir, "log"),
		"-o", fmt.Sprintf("-c port=%d -c listen_addresses=127.0.0.1 -c unix_socket_directories=%s", n.member.PGPort, s.dir), "start")
	n.startAgent()
	n.awaitReport("its end", func(r pgcluster.Report) bool { return r.Process == pgcluster.ProcessStopped && r.SystemID != "" })
	n.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(3, 1), Barrier: true, Open: true})
	n.awaitSetting("fsync", "on")
}

// One adopted setting works only on the original host. One pg_hba.conf rule, added after the server last read the file,
// is invalid on every host. The agent omits each where it fails and applies the rest of the configuration, also on a
// clone.
func TestAgent_omitsUnusableAdoptedConfiguration(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 2)
	n1, n2 := nodes[0], nodes[1]
	s := startExistingCluster(t, []int{n1.member.PGPort})
	const rule = "host shop shop 127.0.0.1/32 scarm-sha-256"
	appendTo(t, filepath.Join(s.data[0], "pg_hba.conf"), rule+"\n")
	library := filepath.Join(s.dir, "here.so")
	folder := query[string](t, s.connect(t, s.socketDSN("user=dba dbname=postgres", n1.member.PGPort)), "SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'")
	if err := os.Symlink(filepath.Join(folder, "auto_explain.so"), library); err != nil {
		t.Fatal(err)
	}
	appendTo(t, filepath.Join(s.data[0], "postgresql.conf"), "shared_preload_libraries = '"+library+"'\n")
	restartToAdopt([]*node{n1}, s)
	n2.stopAgent(false)
	n2.opts.Settings = nil
	n2.startAgent()

	n1.awaitReport("the primary", func(r pgcluster.Report) bool { return r.Process == pgcluster.ProcessForeign && r.SystemID != "" })
	r := n1.runOrder(pgcluster.Order{Kind: pgcluster.OrderLead, Stamp: stamp(1, 1), Barrier: true, Open: true})
	unusableRule := func(s string) bool { return strings.HasPrefix(s, "pg_hba.conf="+rule+": ") }
	if len(r.Refused) != 1 || !unusableRule(r.Refused[0]) {
		t.Errorf("the adopted server refuses %q", r.Refused)
	}
	n1.awaitSetting("shared_preload_libraries", library)
	exec(t, s.connect(t, s.dsn), "INSERT INTO orders VALUES (1001)")

	if err := os.Remove(library); err != nil {
		t.Fatal(err)
	}
	r = n2.runOrder(pgcluster.Order{Kind: pgcluster.OrderFollow, Stamp: stamp(1, 2), SystemID: r.SystemID, Upstream: "n1"})
	if len(r.Refused) != 2 || !slices.ContainsFunc(r.Refused, unusableRule) || !refusesSetting(r, "shared_preload_libraries") {
		t.Errorf("the clone refuses %q", r.Refused)
	}
	n2.awaitSetting("shared_preload_libraries", "")
	n2.awaitSetting("work_mem", "7MB")
	n2.awaitReport("replay", caughtUp(n1)) // Replication works despite PGSSLMODE in the adopted environment.
	if n1.hasKeyInDataDir() || n2.hasKeyInDataDir() {
		t.Error("the adopted environment is in a data directory, and so in every base backup")
	}
	if got := n2.readArchiveKey(); got != "secret" {
		t.Errorf("an archive_command of the clone finds the key %q", got)
	}
	if got := query[int](t, n2.connect("shop", "secret", "shop"), "SELECT count(*)::int FROM orders"); got != 1001 {
		t.Errorf("%d orders on the clone", got)
	}
}
