package adoption

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const patroniConfig = `
scope: my-shop
name: %[1]s
restapi: {listen: "%[2]s", connect_address: "%[2]s"}
etcd3: {host: "%[3]s"}
bootstrap:
  dcs:
    loop_wait: 1
    postgresql:
      parameters: {work_mem: 7MB, max_connections: 120, shared_buffers: 32MB}
  initdb: [data-checksums, no-sync]
postgresql:
  listen: "%[4]s"
  connect_address: "%[4]s"
  data_dir: %[5]s/patroni-%[1]s
  pgpass: %[5]s/pgpass-%[1]s
  bin_dir: %[6]s
  use_unix_socket: true
  basebackup: {checkpoint: fast}
  parameters: {unix_socket_directories: %[5]s}
  authentication:
    superuser: {username: postgres, password: super}
    replication: {username: replicator, password: replica}
  pg_hba:
    - local all all trust
    - host replication replicator 127.0.0.1/32 scram-sha-256
    - host shop shop 127.0.0.1/32 scram-sha-256
watchdog: {mode: "off"}
`

// TestPatroni follows docs/operations/migrating-from-patroni.md with three Patroni nodes and etcd.
func TestPatroni(t *testing.T) { //nolint:paralleltest // see TestLifecycle
	for _, program := range []string{"patroni", "etcd"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed: run scripts/install-deps.sh patroni", program)
		}
	}
	f := newFixture(t, localcluster.Options{})
	dataOf := func(id pgcluster.NodeID) string { return f.path("patroni-" + string(id)) }
	patronictl := func(want string, args ...string) {
		f.await("patronictl "+args[0], func() (string, bool) {
			out, _ := f.command("patronictl", append([]string{"-c", f.path("n1.yml")}, args...)...).CombinedOutput()
			return string(out), strings.Contains(string(out), want)
		})
	}
	awaitStandbys := func(primary pgcluster.NodeID) {
		f.await("two standbys", func() (string, bool) {
			got := f.psql(dataOf(primary), "postgres", "SELECT count(replay_lsn) FROM pg_stat_replication WHERE state = 'streaming'")
			return got, got == "2"
		})
	}
	etcd, peer := f.findFreeAddress(), "http://"+f.findFreeAddress()
	stopEtcd := f.startService("etcd", "etcd", "--data-dir", f.path("etcd"), "--listen-client-urls", "http://"+etcd, "--advertise-client-urls", "http://"+etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	stopPatroni := map[pgcluster.NodeID]func(){}
	restAPI := map[pgcluster.NodeID]string{}
	for _, m := range f.Members() {
		restAPI[m.ID] = f.findFreeAddress()
		config := f.writeFile(string(m.ID)+".yml", fmt.Sprintf(patroniConfig, m.ID, restAPI[m.ID], etcd, m.PGAddr(), f.path(""), f.bin))
		stopPatroni[m.ID] = f.startService(string(m.ID), "patroni", config)
		f.flags[m.ID] = []string{"--adopt", dataOf(m.ID)}
		if m.ID == "n1" {
			patronictl("Leader\trunning", "list", "-f", "tsv")
		}
	}
	awaitStandbys("n1")
	// A cluster in production is rarely on its first timeline.
	patronictl("Successfully", "switchover", "--candidate", "n2", "--force")
	awaitStandbys("n2")
	f.createApplication(dataOf("n2"), "postgres")
	app := f.startApplication("sslmode=disable")

	if out, paused := f.checkPaused(restAPI["n1"]); paused {
		t.Errorf("the guide's check passes before the pause: %s", out)
	}
	patronictl("paused", "pause", "--wait")
	for _, id := range []pgcluster.NodeID{"n1", "n3", "n2"} {
		f.await("the pause on "+string(id), func() (string, bool) { return f.checkPaused(restAPI[id]) })
		stopPatroni[id]()
		f.writeFile("patroni-"+string(id)+"/origin", string(id))
	}
	stopEtcd()
	awaitStandbys("n2")
	if failures := app.verify("stop of Patroni"); failures != 0 {
		t.Errorf("the application got %d errors before the adoption", failures)
	}
	f.startNodes()
	f.awaitReady()
	app.verify("adoption")
	for _, m := range f.Members() {
		f.psql(dataOf(m.ID), "xpd_admin", "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name in ('n1', 'n2', 'n3')")
		f.expectRows(dataOf(m.ID), "xpd_admin", map[string]string{
			"SHOW work_mem": "7MB", "SHOW max_connections": "200", "SHOW cluster_name": "my-shop",
			"SELECT slot_name FROM pg_replication_slots WHERE slot_name !~ '^xpd_'": "",
			"SELECT pg_read_file('origin')":                                         string(m.ID), // A clone would have the primary's file.
		})
	}

	f.runTool("pg_ctl", "stop", "-D", dataOf("n2"), "-m", "immediate", "--no-wait")
	app.verify("failover")
	f.awaitReady()
	primary, err := f.Primary(t.Context())
	testkit.NoError(f.t, err)
	f.awaitOutput("end the cluster", "release", string(primary), "--dry-run")
	f.release(primary, "postgres")
	app.verify("release")
}

// checkPaused runs the guide's check that the Patroni member with the given REST address knows of the pause.
func (f *fixture) checkPaused(address string) (output string, paused bool) {
	f.t.Helper()
	page, err := os.ReadFile("../../docs/operations/migrating-from-patroni.md")
	testkit.NoError(f.t, err)
	check := regexp.MustCompile(`(?m)^ +(curl .*) &&$`).FindSubmatch(page)
	if check == nil {
		f.t.Fatal("the guide has no curl command that checks the pause")
	}
	out, err := f.command("sh", "-c", strings.Replace(string(check[1]), "localhost:8008", address, 1)).CombinedOutput()
	return string(out), err == nil
}

func (f *fixture) findFreeAddress() string {
	f.t.Helper()
	return fmt.Sprint("127.0.0.1:", pgtest.FreePorts(f.t, 1)[0])
}

// startService starts a daemon. Like a systemd unit with KillMode=process, stop signals only the daemon's own process.
func (f *fixture) startService(name, program string, args ...string) (stop func()) {
	f.t.Helper()
	log, err := os.Create(f.path(name + ".log"))
	testkit.NoError(f.t, err)
	defer log.Close()
	cmd := f.command(program, args...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr.Pdeathsig = log, log, syscall.SIGKILL
	testkit.NoError(f.t, cmd.Start())
	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	f.t.Cleanup(func() {
		if text, _ := os.ReadFile(log.Name()); f.t.Failed() {
			f.t.Logf("end of %s:\n%s", log.Name(), text[max(0, len(text)-2000):])
		}
		stop()
	})
	return stop
}
