package adoption

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/pgtemp"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// fixture is a cluster whose nodes have not started yet. Its methods end the test on an error.
type fixture struct {
	*localcluster.Cluster

	t       *testing.T
	bin     string
	user    *syscall.Credential
	flags   map[pgcluster.NodeID][]string
	timeout time.Duration // of each wait
}

func newFixture(t *testing.T, o localcluster.Options) *fixture {
	t.Helper()
	f := &fixture{t: t, flags: map[pgcluster.NodeID][]string{}, timeout: 90 * time.Second}
	o.Flags, o.KeepPostgres = f.flags, true
	f.Cluster = clustertest.Open(t, o)
	var err error
	f.bin, err = pgtemp.BinDir()
	testkit.NoError(f.t, err)
	f.user, err = pgtemp.Credential()
	testkit.NoError(f.t, err)
	return f
}

// path returns a path outside the nodes' directories that PostgreSQL's user can create.
func (f *fixture) path(name string) string { return filepath.Join(filepath.Dir(f.Dir()), name) }

func (f *fixture) port(id pgcluster.NodeID) int { return f.Members()[id[1]-'1'].PGPort }

func (f *fixture) writeFile(name, text string) string {
	f.t.Helper()
	testkit.NoError(f.t, os.WriteFile(f.path(name), []byte(text), 0o644))
	testkit.NoError(f.t, os.Chmod(f.path(name), 0o644))
	return f.path(name)
}

// command returns a command that runs as PostgreSQL's user.
func (f *fixture) command(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Env = f.path(""), []string{"PATH=/usr/bin:/bin", "LC_ALL=C.UTF-8", "HOME=" + f.path("")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: f.user}
	return cmd
}

// runTool runs one of PostgreSQL's programs.
func (f *fixture) runTool(name string, args ...string) string {
	f.t.Helper()
	out, err := f.command(filepath.Join(f.bin, name), args...).CombinedOutput()
	if err != nil {
		f.t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// psql runs statements over the Unix socket of the server that runs on the data directory.
func (f *fixture) psql(data, role string, statements ...string) string {
	f.t.Helper()
	pidFile, err := os.ReadFile(filepath.Join(data, "postmaster.pid"))
	testkit.NoError(f.t, err)
	lines := strings.Split(string(pidFile), "\n")
	args := []string{"-XAtq", "-v", "ON_ERROR_STOP=1", "-p", lines[3], "-h", lines[4], "-U", role, "-d", "postgres"}
	for _, sql := range statements {
		args = append(args, "-c", sql)
	}
	return f.runTool("psql", args...)
}

func (f *fixture) expectRows(data, role string, want map[string]string) {
	f.t.Helper()
	for sql, rows := range want {
		if got := f.psql(data, role, sql); got != rows {
			f.t.Errorf("%s: got %q, want %q", sql, got, rows)
		}
	}
}

// await waits until check succeeds. The first result of check describes the current state.
func (f *fixture) await(goal string, check func() (string, bool)) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), f.timeout)
	defer cancel()
	var last string
	err := poll.Until(ctx, 200*time.Millisecond, func(context.Context) (done bool, _ error) {
		last, done = check()
		return done, nil
	})
	if err != nil {
		f.t.Fatalf("wait for %s: %v\n%s", goal, err, last)
	}
}

func (f *fixture) awaitReady() {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), f.timeout)
	defer cancel()
	testkit.NoError(f.t, f.WaitReady(ctx))
}

func (f *fixture) startNodes() {
	f.t.Helper()
	for _, m := range f.Members() {
		testkit.NoError(f.t, f.StartNode(m.ID))
	}
}

// tryPgctl runs the pgctl binary. It returns the standard output, and both streams as a single line.
func (f *fixture) tryPgctl(args ...string) (stdout []byte, text string, err error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), f.timeout)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, clustertest.Program(f.t, "pgctl"), args...)
	cmd.Env, cmd.Stderr = f.Env(), &stderr
	stdout, err = cmd.Output()
	return stdout, strings.Join(strings.Fields(stderr.String()+string(stdout)), " "), err
}

func (f *fixture) pgctl(args ...string) []byte {
	f.t.Helper()
	stdout, text, err := f.tryPgctl(args...)
	if err != nil {
		f.t.Fatalf("pgctl %q: %v\n%s", args, err, text)
	}
	return stdout
}

// awaitOutput repeats a pgctl command until its output contains want.
func (f *fixture) awaitOutput(want string, args ...string) {
	f.t.Helper()
	f.await(fmt.Sprintf("%q from pgctl %q", want, args), func() (string, bool) {
		_, text, _ := f.tryPgctl(args...)
		return text, strings.Contains(text, want)
	})
}

func (f *fixture) expectRefusal(want string, args ...string) {
	f.t.Helper()
	if _, text, err := f.tryPgctl(args...); err == nil || !strings.Contains(text, want) {
		f.t.Fatalf("pgctl %q: got %v and %q, want a failure with %q", args, err, text, want)
	}
}

// startOldServer starts a server without standbys for n1 to adopt and for the other nodes to clone. As on Debian, the
// configuration is outside the data directory, so a base backup does not contain it.
func (f *fixture) startOldServer(settings string) (data string) {
	f.t.Helper()
	data = f.path("old-data")
	f.runTool("initdb", "-D", data, "-U", "dba", "--no-sync")
	hba := f.writeFile("hba.conf", `local all dba trust
host shop shop 127.0.0.1/32 scram-sha-256
host postgres,replication cloner 127.0.0.1/32 scram-sha-256
`)
	conf := f.writeFile("old.conf", fmt.Sprintf("listen_addresses = '127.0.0.1'\nport = %d\nunix_socket_directories = '%s'\nhba_file = '%s'\n%s\n",
		f.port("n1"), f.path(""), hba, settings))
	f.runTool("pg_ctl", "start", "-D", data, "-l", f.path("old.log"), "-o", "-c config_file="+conf)
	f.psql(data, "dba", `CREATE ROLE cloner LOGIN REPLICATION PASSWORD 'it''s a:secret' IN ROLE pg_checkpoint`)
	f.createApplication(data, "dba")
	source := []string{"--adopt-from", fmt.Sprintf("postgres://cloner@127.0.0.1:%d/postgres", f.port("n1"))}
	f.flags["n1"], f.flags["n2"], f.flags["n3"] = []string{"--adopt", data}, source, source
	return data
}

func (f *fixture) writeClonerPassword() {
	f.t.Helper()
	clustertest.WriteCredentials(f.t, f.Cluster, "adopt.password = it's a:secret\n")
}

// release runs pgctl release, and checks that the server has nothing left of xpd but the experiments' database.
func (f *fixture) release(id pgcluster.NodeID, superuser string) (data string) {
	f.t.Helper()
	var status failover.ReleaseStatus
	testkit.NoError(f.t, json.Unmarshal(f.pgctl("release", string(id), "-y", "--json"), &status))
	data = status.Progress.DataDir
	if status.Progress.Superuser != superuser {
		f.t.Fatalf("the superuser is %q, want %q", status.Progress.Superuser, superuser)
	}
	f.expectRows(data, superuser, map[string]string{
		"SELECT rolname FROM pg_roles WHERE rolname LIKE 'xpd%'":                 "",
		"SELECT slot_name FROM pg_replication_slots WHERE slot_name LIKE 'xpd%'": "",
		// From PostgreSQL 16 on, each rule has the path of its file, and the path of a test directory contains "xpd".
		"SELECT r FROM pg_hba_file_rules r WHERE (to_jsonb(r) - 'file_name')::text ~ 'xpd|trust' OR error IS NOT NULL": "",
		"SELECT name FROM pg_file_settings WHERE name ~ '^(xpd|synchronous|primary|restart|default_tra)'":              "",
		"SELECT f FROM pg_ls_dir('.') f WHERE f LIKE 'xpd%'":                                                           "",
		"SELECT datdba::regrole FROM pg_database WHERE datname = 'xpd'":                                                superuser,
		"SHOW config_file": filepath.Join(data, "postgresql.conf"),
	})
	return data
}
