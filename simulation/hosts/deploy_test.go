package hosts_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestDeploy runs the playbooks through mistakes, interruptions and outages. The steps build on each other.
func TestDeploy(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	w := newDeployment(t)
	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"mistakes are named before anything is written", w.testInventoryMistakes},
		{"runs are interrupted after each change that needs a reload", w.testInterruptedRuns},
		{"the written configuration is in effect", w.testConfigurationInEffect},
		{"a further run changes nothing", w.testIdempotence},
		{"Prometheus trusts a new CA", w.testCARotation},
		{"a PostgreSQL package installed outside Ansible causes a restart", w.testOutdatedPostgresRestart},
		{"an unreachable host does not block the others", w.testUnreachableHost},
		{"the package is removed, installed and purged", w.testReinstall},
	} {
		if !t.Run(step.name, step.do) {
			return
		}
	}
}

// deployment has three nodes and a Prometheus host. The inventory has only a name for the Prometheus host, and no
// address.
type deployment struct {
	*lab
	net *network
}

func newDeployment(t *testing.T) *deployment {
	t.Helper()
	net, root := startFreshHosts(t, "DB-1", "db-2", "db-3", "m1")
	w := &deployment{net: net, lab: &lab{root: root, ansible: filepath.Join(root, "ansible"), dir: net.dir, name: "shop", key: filepath.Join(net.dir, "id")}}
	checkout := filepath.Join(w.dir, "checkout")
	buildPackage(t, root, checkout)
	nodes := map[string]map[string]any{}
	for _, name := range []string{"DB-1", "db-2", "db-3"} {
		nodes[name] = map[string]any{"ansible_host": net.addr(name)}
		w.runOnHost(t, name, simulateMachineScript)
	}
	w.inventory = map[string]inventoryGroup{
		"all": {Vars: map[string]any{"ansible_user": "root"}},
		"xpd": {Hosts: nodes, Vars: map[string]any{
			"cluster_name": w.name, "xpd_package": filepath.Join(checkout, "bin", "xpd_*.deb"), "certificates_program": filepath.Join(checkout, "bin", "xpd"),
			"xpd_keys": map[string]string{"slack.url": "https://chat.example/hook"}, "firewall_api": []string{},
			"postgresql_extensions": []string{"pg_cron"},
		}},
		"monitoring": {Hosts: map[string]map[string]any{ // Only the containers can resolve this name.
			net.name + "-m1": {"ansible_ssh_common_args": "-o StrictHostKeyChecking=accept-new -o HostName=" + net.addr("m1")},
		}},
	}
	return w
}

// simulateMachineScript lets the playbooks run the tasks that they skip in a container. Files replace the kernel
// settings, which belong to the test machine. The clock is reported as synchronized from the third check on. The
// firewall has another program's table.
const simulateMachineScript = `
for path in /proc/sys/vm/dirty_background_bytes /proc/sys/vm/dirty_bytes /proc/sys/vm/swappiness /proc/sys/net/ipv4/tcp_retries2 \
  /proc/sys/net/ipv4/tcp_keepalive_time /proc/sys/net/ipv4/tcp_keepalive_intvl /proc/sys/net/ipv4/tcp_keepalive_probes \
  /sys/kernel/mm/transparent_hugepage/enabled; do
  echo 0 > /run/${path##*/}
  mount --bind /run/${path##*/} $path
done
printf '#!/bin/sh\necho >> /run/looks; [ $(wc -l < /run/looks) -gt 2 ] && echo yes || echo no\n' > /usr/local/bin/timedatectl
chmod +x /usr/local/bin/timedatectl
nft add table ip docker`

const virtualMachineVar = "ansible_virtualization_type=kvm"

// runOnHost runs a script on a host over ssh, without a login shell.
func (w *deployment) runOnHost(t *testing.T, host, script string) string {
	t.Helper()
	return strings.TrimSpace(mustRun(t, w.dir, nil, "ssh", append(w.net.sshOptions(), "root@"+w.net.addr(host), "set -e\n"+script)...))
}

func (w *deployment) expectOutput(t *testing.T, host, script, part string) {
	t.Helper()
	if got := w.runOnHost(t, host, script); !strings.Contains(got, part) {
		t.Errorf("%s on %s says %q, want %q in it", script, host, got, part)
	}
}

func (w *deployment) runPlaybook(t *testing.T, playbook string, vars ...string) error {
	t.Helper()
	if err := w.writeInventory(); err != nil {
		t.Fatal(err)
	}
	return w.play(t.Context(), playbook, vars...)
}

func (w *deployment) expectDeployFailure(t *testing.T, words string, vars ...string) {
	t.Helper()
	if err := w.runPlaybook(t, "deploy", vars...); err == nil || !strings.Contains(w.output, words) {
		t.Fatalf("want a failure that says %q:\n%s", words, w.output)
	}
}

func (w *deployment) testInventoryMistakes(t *testing.T) {
	t.Helper()
	host := w.inventory["xpd"].Hosts["db-3"]
	known := filepath.Join(w.dir, "known_hosts")
	writeFile(t, known, w.net.addr("db-3")+" "+mustRun(t, w.dir, nil, "cat", w.key+".pub"))
	w.expectDeployFailure(t, "ssh-keygen -R "+w.net.addr("db-3"))
	writeFile(t, known, "")

	host["cluster_node"] = "db.3"
	w.expectDeployFailure(t, "db.3. Set cluster_node")
	delete(host, "cluster_node")

	host["cluster_address"] = w.net.addr("m1")
	w.expectDeployFailure(t, "No interface of db-3 has")
	delete(host, "cluster_address")
}

// testInterruptedRuns repeats each playbook until a run is not interrupted. It starts with a misspelled node name,
// while two nodes wait for a third that cannot start.
func (w *deployment) testInterruptedRuns(t *testing.T) {
	t.Helper()
	w.env = []string{"ANSIBLE_CALLBACK_PLUGINS=" + filepath.Join(w.root, "simulation", "hosts", "testdata")}
	defer func() { w.env = nil }()
	var ends []string
	untilDone := func(playbook string) {
		for {
			err := w.runPlaybook(t, playbook, virtualMachineVar)
			if err == nil {
				return
			}
			_, task, ended := strings.Cut(w.output, "ENDED AFTER ")
			if task, _, _ = strings.Cut(task, "\n"); !ended || slices.Contains(ends, task) {
				t.Fatal(err)
			}
			ends = append(ends, task)
		}
	}
	nodes := w.inventory["xpd"].Hosts
	nodes["DB-1"]["cluster_node"], nodes["db-3"]["xpd_flags"] = "bd1", map[string]any{"no-such-flag": 1}
	untilDone("hosts")
	w.expectOutput(t, "DB-1", "timeout 60 sh -c 'until [ -d /var/lib/xpd/raft ]; do sleep 0.1; done'; cat /var/lib/xpd/identity.json", "bd1")
	delete(nodes["DB-1"], "cluster_node")
	delete(nodes["db-3"], "xpd_flags")
	untilDone("prometheus")
	untilDone("deploy")
	if len(ends) < 6 {
		t.Errorf("runs were ended after %q only", ends)
	}
}

func (w *deployment) testConfigurationInEffect(t *testing.T) {
	t.Helper()
	w.expectOutput(t, "db-2", "sudo pgctl status", "DB-1")
	w.expectOutput(t, "db-2", "ls /var/lib/xpd/columnar", "copy.duckdb")
	for _, host := range []string{"DB-1", "db-2", "db-3"} {
		w.expectOutput(t, host, "ls /usr/lib/postgresql/15/lib", "pg_cron.so")
	}
	w.expectOutput(t, "db-2", "sysctl vm.swappiness", "= 1")
	w.expectOutput(t, "db-2", "cat /sys/kernel/mm/transparent_hugepage/enabled", "madvise")
	w.expectOutput(t, "db-2", "nft list table inet xpd", "9100 } drop")
	w.expectOutput(t, "db-2", "cat /etc/nftables.d/xpd.nft", w.net.addr("m1"))
	w.expectOutput(t, "db-2", "systemctl is-enabled nftables.service || true", "disabled")
	w.expectOutput(t, "db-2", "nft list tables", "docker")
	w.expectOutput(t, "m1", "curl -s localhost:9090/api/v1/rules", "xpd-alerts.yml")
	w.expectOutput(t, "m1", "cat /etc/prometheus/prometheus.yml", ":8300")
	w.expectOutput(t, "m1", "ls /usr/local/share/xpd/dashboards", "latency.json")
	w.expectOutput(t, "db-2", "stat -c %U:%a /etc/xpd/keys; cat /etc/xpd/keys", "postgres:600\nslack.url = ")
	w.awaitScrapeTargets(t)
}

func (w *deployment) awaitScrapeTargets(t *testing.T) {
	t.Helper()
	// Check the targets, because the up series of the package's default configuration stay visible for minutes.
	w.runOnHost(t, "m1", `for try in $(seq 120); do
  curl -s localhost:9090/api/v1/targets > targets
  [ $(grep -o '"health":"up"' targets | wc -l) != 6 ] || exit 0
  sleep 0.5
done
cat targets; exit 1`)
}

func (w *deployment) testCARotation(t *testing.T) {
	t.Helper()
	if err := w.runPlaybook(t, "rotate-certificates", "authority=true"); err != nil {
		t.Fatal(err)
	}
	w.runOnHost(t, "m1", "systemctl restart prometheus; timeout 60 sh -c 'until curl -sf localhost:9090/-/ready; do sleep 0.5; done'") // The restart forces new TLS connections.
	w.awaitScrapeTargets(t)
}

func (w *deployment) testIdempotence(t *testing.T) {
	t.Helper()
	if err := w.runPlaybook(t, "deploy", virtualMachineVar); err != nil {
		t.Fatal(err)
	}
	if err := w.checkUnchanged(); err != nil {
		t.Error(err)
	}
}

func (w *deployment) testOutdatedPostgresRestart(t *testing.T) {
	t.Helper()
	const pid = "head -n 1 /var/lib/xpd/pg/data/postmaster.pid"
	before := w.runOnHost(t, "db-2", pid)
	// A package of the same version would have the same content, which needs no restart.
	w.runOnHost(t, "db-2", "cd /usr/lib/postgresql/15/bin && cp -p postgres postgres.new && echo >>postgres.new && mv postgres.new postgres")
	if err := w.runPlaybook(t, "upgrade", "postgresql=true"); err != nil {
		t.Fatal(err)
	}
	if w.runOnHost(t, "db-2", pid) == before {
		t.Errorf("the old server runs on:\n%s", w.output)
	}
}

// testUnreachableHost deploys while one host is down. It also disables the firewall with a string value, as the command
// line passes it.
func (w *deployment) testUnreachableHost(t *testing.T) {
	t.Helper()
	host := w.net.hosts["db-3"].container
	mustRun(t, w.dir, nil, "docker", "stop", "--time=60", host)
	w.expectDeployFailure(t, "Cannot reach db-3; the other hosts were deployed", "firewall_enabled=false")
	if tables := w.runOnHost(t, "db-2", "nft list tables"); strings.Contains(tables, "xpd") {
		t.Errorf("the firewall is still on: %s", tables)
	}
	mustRun(t, w.dir, nil, "docker", "start", host)
	if err := w.net.awaitSSH(t.Context(), "db-3"); err != nil {
		t.Fatal(err)
	}
	w.expectOutput(t, "db-3", "nft list table inet xpd", "drop") // The firewall rules survive a reboot.
}

func (w *deployment) testReinstall(t *testing.T) {
	t.Helper()
	w.expectOutput(t, "db-3", "dpkg --remove xpd; dpkg --install /var/cache/xpd_*.deb; echo is $(systemctl is-active xpd)", "is active")
	w.expectOutput(t, "db-3", `dpkg --remove xpd
mount --bind /var/lib/xpd /var/lib/xpd
echo xpd xpd/purge-data boolean true | debconf-set-selections
DEBIAN_FRONTEND=noninteractive dpkg --purge xpd
echo "left: $(ls -A /var/lib/xpd)."`, "left: .")
}

// TestDebian13 installs on Debian 13, by hand with its default PostgreSQL, and through Ansible with Debian 12's
// PostgreSQL 15.
func TestDebian13(t *testing.T) {
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	t.Setenv("XPD_DEBIAN", "trixie")
	t.Run("by hand", installByHand)       //nolint:paralleltest // the test needs the whole machine
	t.Run("Ansible", func(t *testing.T) { //nolint:paralleltest // see above
		w := newDeployment(t)
		delete(w.inventory, "monitoring")
		if err := w.runPlaybook(t, "deploy", "postgresql_version=15"); err != nil {
			t.Fatal(err)
		}
		w.expectOutput(t, "db-2", "cat /etc/debian_version /var/lib/xpd/pg/data/PG_VERSION | cut -c 1-2 | xargs", "13 15")
		if err := w.runPlaybook(t, "deploy", "postgresql_beside=17"); err != nil {
			t.Fatal(err)
		}
		w.expectOutput(t, "db-2", "{ ls /usr/lib/postgresql; cat /var/lib/xpd/pg/data/PG_VERSION; pg_lsclusters -h; } | xargs", "15 17 15")
		w.expectDeployFailure(t, "postgresql_version is 17, but the existing data has version 15", "postgresql_version=17")
	})
}
