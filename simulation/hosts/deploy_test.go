package hosts_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestDeploy gives the playbooks a first week in which little goes right. Its steps build on each other.
func TestDeploy(t *testing.T) { //nolint:paralleltest // it takes the whole machine
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	w := newWeek(t)
	for _, step := range []struct {
		name string
		do   func(*testing.T)
	}{
		{"mistakes are named before anything is written", w.refusesMistakes},
		{"runs are interrupted after each change that needs a reload", w.isCutShort},
		{"the written configuration is in effect", w.hasAllInForce},
		{"a further run changes nothing", w.changesNothing},
		{"Prometheus trusts a new CA", w.followsAnAuthority},
		{"a PostgreSQL package installed outside Ansible causes a restart", w.restartsOldPostgres},
		{"an unreachable host does not block the others", w.goesOnWithoutAHost},
		{"the package is removed, installed and purged", w.reinstalls},
	} {
		if !t.Run(step.name, step.do) {
			return
		}
	}
}

// week has three nodes and a host for Prometheus, which the inventory knows by name alone.
type week struct {
	*lab
	net *network
}

func newWeek(t *testing.T) *week {
	t.Helper()
	net, root := freshHosts(t, "DB-1", "db-2", "db-3", "m1")
	w := &week{net: net, lab: &lab{root: root, ansible: filepath.Join(root, "ansible"), dir: net.dir, name: "shop", key: filepath.Join(net.dir, "id")}}
	checkout := filepath.Join(w.dir, "checkout")
	buildPackage(t, root, checkout)
	nodes := map[string]map[string]any{}
	for _, name := range []string{"DB-1", "db-2", "db-3"} {
		nodes[name] = map[string]any{"ansible_host": net.addr(name)}
		w.on(t, name, likeAMachine)
	}
	w.inventory = map[string]group{
		"all": {Vars: map[string]any{"ansible_user": "root"}},
		"xpd": {Hosts: nodes, Vars: map[string]any{
			"cluster_name": w.name, "xpd_package": filepath.Join(checkout, "bin", "xpd_*.deb"), "certificates_program": filepath.Join(checkout, "bin", "xpd"),
			"xpd_keys": map[string]string{"slack.url": "https://chat.example/hook"}, "firewall_api": []string{},
			"postgresql_extensions": []string{"pg_cron"},
		}},
		"monitoring": {Hosts: map[string]map[string]any{ // Docker tells the hosts that name, and nobody else
			net.name + "-m1": {"ansible_ssh_common_args": "-o StrictHostKeyChecking=accept-new -o HostName=" + net.addr("m1")},
		}},
	}
	return w
}

// likeAMachine gives a container what playbooks leave out there. Files stand in for the kernel's
// settings, which are those of the machine that runs the test; the clock is right at the third look.
// Somebody else has rules in the firewall.
const likeAMachine = `
for path in /proc/sys/vm/dirty_background_bytes /proc/sys/vm/dirty_bytes /proc/sys/vm/swappiness /proc/sys/net/ipv4/tcp_retries2 \
  /proc/sys/net/ipv4/tcp_keepalive_time /proc/sys/net/ipv4/tcp_keepalive_intvl /proc/sys/net/ipv4/tcp_keepalive_probes \
  /sys/kernel/mm/transparent_hugepage/enabled; do
  echo 0 > /run/${path##*/}
  mount --bind /run/${path##*/} $path
done
printf '#!/bin/sh\necho >> /run/looks; [ $(wc -l < /run/looks) -gt 2 ] && echo yes || echo no\n' > /usr/local/bin/timedatectl
chmod +x /usr/local/bin/timedatectl
nft add table ip docker`

const machine = "ansible_virtualization_type=kvm"

// on runs commands on a host as ssh does, without a login shell.
func (w *week) on(t *testing.T, host, script string) string {
	t.Helper()
	return strings.TrimSpace(must(t, w.dir, nil, "ssh", append(w.net.sshOptions(), "root@"+w.net.addr(host), "set -e\n"+script)...))
}

func (w *week) want(t *testing.T, host, script, part string) {
	t.Helper()
	if got := w.on(t, host, script); !strings.Contains(got, part) {
		t.Errorf("%s on %s says %q, want %q in it", script, host, got, part)
	}
}

func (w *week) run(t *testing.T, playbook string, vars ...string) error {
	t.Helper()
	if err := w.write(); err != nil {
		t.Fatal(err)
	}
	return w.play(t.Context(), playbook, vars...)
}

func (w *week) fails(t *testing.T, words string, vars ...string) {
	t.Helper()
	if err := w.run(t, "deploy", vars...); err == nil || !strings.Contains(w.said, words) {
		t.Fatalf("want a failure that says %q:\n%s", words, w.said)
	}
}

func (w *week) refusesMistakes(t *testing.T) {
	t.Helper()
	host := w.inventory["xpd"].Hosts["db-3"]
	known := filepath.Join(w.dir, "known_hosts")
	write(t, known, w.net.addr("db-3")+" "+must(t, w.dir, nil, "cat", w.key+".pub"))
	w.fails(t, "ssh-keygen -R "+w.net.addr("db-3"))
	write(t, known, "")

	host["cluster_node"] = "db.3"
	w.fails(t, "db.3. Set cluster_node")
	delete(host, "cluster_node")

	host["cluster_address"] = w.net.addr("m1")
	w.fails(t, "No interface of db-3 has")
	delete(host, "cluster_address")
}

// isCutShort also begins with a misspelt name, under which two nodes wait for a third that cannot start.
func (w *week) isCutShort(t *testing.T) {
	t.Helper()
	w.env = []string{"ANSIBLE_CALLBACK_PLUGINS=" + filepath.Join(w.root, "simulation", "hosts", "testdata")}
	defer func() { w.env = nil }()
	var ends []string
	untilDone := func(playbook string) {
		for {
			err := w.run(t, playbook, machine)
			if err == nil {
				return
			}
			_, task, ended := strings.Cut(w.said, "ENDED AFTER ")
			if task, _, _ = strings.Cut(task, "\n"); !ended || slices.Contains(ends, task) {
				t.Fatal(err)
			}
			ends = append(ends, task)
		}
	}
	nodes := w.inventory["xpd"].Hosts
	nodes["DB-1"]["cluster_node"], nodes["db-3"]["xpd_flags"] = "bd1", map[string]any{"no-such-flag": 1}
	untilDone("hosts")
	w.want(t, "DB-1", "timeout 60 sh -c 'until [ -d /var/lib/xpd/raft ]; do sleep 0.1; done'; cat /var/lib/xpd/identity.json", "bd1")
	delete(nodes["DB-1"], "cluster_node")
	delete(nodes["db-3"], "xpd_flags")
	untilDone("prometheus")
	untilDone("deploy")
	if len(ends) < 6 {
		t.Errorf("runs were ended after %q only", ends)
	}
}

func (w *week) hasAllInForce(t *testing.T) {
	t.Helper()
	w.want(t, "db-2", "sudo pgctl status", "DB-1")
	w.want(t, "db-2", "ls /var/lib/xpd/columnar", "copy.duckdb")
	for _, host := range []string{"DB-1", "db-2", "db-3"} {
		w.want(t, host, "ls /usr/lib/postgresql/15/lib", "pg_cron.so")
	}
	w.want(t, "db-2", "sysctl vm.swappiness", "= 1")
	w.want(t, "db-2", "cat /sys/kernel/mm/transparent_hugepage/enabled", "madvise")
	w.want(t, "db-2", "nft list table inet xpd", "9100 } drop")
	w.want(t, "db-2", "cat /etc/nftables.d/xpd.nft", w.net.addr("m1"))
	w.want(t, "db-2", "systemctl is-enabled nftables.service || true", "disabled")
	w.want(t, "db-2", "nft list tables", "docker")
	w.want(t, "m1", "curl -s localhost:9090/api/v1/rules", "xpd-alerts.yml")
	w.want(t, "m1", "cat /etc/prometheus/prometheus.yml", ":8300")
	w.want(t, "m1", "ls /usr/local/share/xpd/dashboards", "latency.json")
	w.want(t, "db-2", "stat -c %U:%a /etc/xpd/keys; cat /etc/xpd/keys", "postgres:600\nslack.url = ")
	w.isScraped(t)
}

func (w *week) isScraped(t *testing.T) {
	t.Helper()
	// Not by the series up: those of the package's own configuration linger for minutes.
	w.on(t, "m1", `for try in $(seq 120); do
  curl -s localhost:9090/api/v1/targets > targets
  [ $(grep -o '"health":"up"' targets | wc -l) != 6 ] || exit 0
  sleep 0.5
done
cat targets; exit 1`)
}

func (w *week) followsAnAuthority(t *testing.T) {
	t.Helper()
	if err := w.run(t, "rotate-certificates", "authority=true"); err != nil {
		t.Fatal(err)
	}
	w.on(t, "m1", "systemctl restart prometheus; timeout 60 sh -c 'until curl -sf localhost:9090/-/ready; do sleep 0.5; done'") // which keeps no connection
	w.isScraped(t)
}

func (w *week) changesNothing(t *testing.T) {
	t.Helper()
	if err := w.run(t, "deploy", machine); err != nil {
		t.Fatal(err)
	}
	if err := w.unchanged(); err != nil {
		t.Error(err)
	}
}

func (w *week) restartsOldPostgres(t *testing.T) {
	t.Helper()
	const pid = "head -n 1 /var/lib/xpd/pg/data/postmaster.pid"
	before := w.on(t, "db-2", pid)
	// A package of the same version would have the same content, which needs no restart.
	w.on(t, "db-2", "cd /usr/lib/postgresql/15/bin && cp -p postgres postgres.new && echo >>postgres.new && mv postgres.new postgres")
	if err := w.run(t, "upgrade", "postgresql=true"); err != nil {
		t.Fatal(err)
	}
	if w.on(t, "db-2", pid) == before {
		t.Errorf("the old server runs on:\n%s", w.said)
	}
}

// goesOnWithoutAHost turns the firewall off meanwhile, by a text as the command line gives it.
func (w *week) goesOnWithoutAHost(t *testing.T) {
	t.Helper()
	host := w.net.hosts["db-3"].container
	must(t, w.dir, nil, "docker", "stop", "--time=60", host)
	w.fails(t, "Cannot reach db-3; the other hosts were deployed", "firewall_enabled=false")
	if tables := w.on(t, "db-2", "nft list tables"); strings.Contains(tables, "xpd") {
		t.Errorf("the firewall is still on: %s", tables)
	}
	must(t, w.dir, nil, "docker", "start", host)
	if err := w.net.awaitSSH(t.Context(), "db-3"); err != nil {
		t.Fatal(err)
	}
	w.want(t, "db-3", "nft list table inet xpd", "drop") // after a boot
}

func (w *week) reinstalls(t *testing.T) {
	t.Helper()
	w.want(t, "db-3", "dpkg --remove xpd; dpkg --install /var/cache/xpd_*.deb; echo is $(systemctl is-active xpd)", "is active")
	w.want(t, "db-3", `dpkg --remove xpd
mount --bind /var/lib/xpd /var/lib/xpd
echo xpd xpd/purge-data boolean true | debconf-set-selections
DEBIAN_FRONTEND=noninteractive dpkg --purge xpd
echo "left: $(ls -A /var/lib/xpd)."`, "left: .")
}

// TestDebian13 installs on today's Debian: by hand with its own PostgreSQL, and by Ansible with that of the Debian before.
func TestDebian13(t *testing.T) {
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	t.Setenv("XPD_DEBIAN", "trixie")
	t.Run("by hand", installByHand)       //nolint:paralleltest // it takes the whole machine
	t.Run("Ansible", func(t *testing.T) { //nolint:paralleltest // see above
		w := newWeek(t)
		delete(w.inventory, "monitoring")
		if err := w.run(t, "deploy", "postgresql_version=15"); err != nil {
			t.Fatal(err)
		}
		w.want(t, "db-2", "cat /etc/debian_version /var/lib/xpd/pg/data/PG_VERSION | cut -c 1-2 | xargs", "13 15")
		if err := w.run(t, "deploy", "postgresql_beside=17"); err != nil {
			t.Fatal(err)
		}
		w.want(t, "db-2", "{ ls /usr/lib/postgresql; cat /var/lib/xpd/pg/data/PG_VERSION; pg_lsclusters -h; } | xargs", "15 17 15")
		w.fails(t, "postgresql_version is 17, but the existing data has version 15", "postgresql_version=17")
	})
}
