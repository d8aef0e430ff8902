package hosts_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ory/dockertest/v3"
	"github.com/ory/dockertest/v3/docker"
	"go.yaml.in/yaml/v3"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/simulation"
)

// TestJourney takes a cluster through its whole lifecycle, using only Terraform and Ansible. make hosts runs this test.
func TestJourney(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	if err := checkPrerequisites(t.Context()); err != nil {
		t.Fatal(err)
	}
	l := newLab(t)
	j := &journey{t: t}
	checkout := filepath.Dir(l.dir)
	now := buildUpgradePackages(t, l.root, checkout)
	tf, page := newDocRunner(t, l, checkout), filepath.Join(checkout, "terraform", "README.md")
	example := readDocCommands(t, filepath.Join(tf.dir, "README.md"), "Docker example: three hosts on one machine")
	begin, replace := readDocCommands(t, page, "Creating a cluster"), readDocCommands(t, page, "Replacing a node")
	j.step("the hosts' image is made", func(ctx context.Context) error { return tf.run(ctx, example) })
	j.step("Terraform and Ansible make a cluster", func(ctx context.Context) error { return l.runDocCommands(ctx, tf, begin) })
	j.shoppers = startShoppers(t, l.newClient, l.caFile())
	j.step("a second run changes nothing", func(ctx context.Context) error {
		if err := l.play(ctx, "deploy"); err != nil {
			return err
		}
		return l.checkUnchanged()
	})
	j.step("the primary's host loses its power", func(ctx context.Context) error { return l.powerCyclePrimary(ctx) })
	j.step("a node is added", func(ctx context.Context) error {
		if err := l.addToInventory("n5"); err != nil {
			return err
		}
		return l.play(ctx, "add-node", "preflight_even=true")
	})
	j.step("a node is removed", func(ctx context.Context) error {
		return errors.Join(l.play(ctx, "remove-node", "node=n5"), l.removeFromInventory("n5"))
	})
	j.step("a dead host is replaced", func(ctx context.Context) error {
		return l.runDocCommands(ctx, tf, "docker kill "+l.name+"-n2\n"+replace)
	})
	j.step("xpd is upgraded, one host after the other", func(ctx context.Context) error { return l.play(ctx, "upgrade", "xpd_package="+now) })
	j.step("the report engine computes a report", l.awaitEngine)
	j.step("tuning recommendations are applied", func(ctx context.Context) error { return l.play(ctx, "tune", "apply=true") })
	j.step("certificates and their authority change", func(ctx context.Context) error {
		return l.play(ctx, "rotate-certificates", "authority=true")
	})
	j.step("the secret changes", func(ctx context.Context) error { return l.play(ctx, "rotate-secret") })
	j.step("a check finds nothing amiss", func(ctx context.Context) error { return l.play(ctx, "check") })
	j.shoppers.stop()
	j.step("no acknowledged write is lost", j.shoppers.checkNothingLost)
	j.shoppers = nil
	j.step("another name destroys nothing", func(ctx context.Context) error {
		if l.play(ctx, "destroy", "destroy=shop") == nil {
			return errors.New("the playbook took it")
		}
		c, err := l.newClient()
		if err != nil {
			return err
		}
		now, err := c.Cluster(ctx)
		if err == nil && now.Level != "ok" {
			return fmt.Errorf("the cluster is %s: %s", now.Level, now.Writes)
		}
		return err
	})
	j.step("destroy leaves nothing", func(ctx context.Context) error {
		return errors.Join(l.play(ctx, "destroy", "destroy="+l.name), l.checkHostsClean(ctx))
	})
}

// lab holds the hosts that Terraform has created, and the state of the Ansible control machine.
type lab struct {
	root    string // the root of the checkout
	dir     string // the directory of the inventory
	ansible string // the directory of the playbooks, which expect the package next to it
	name    string // the cluster's name
	key     string
	output  string // the output of the last playbook
	addrs   map[string]string
	env     []string // additional environment variables for playbooks

	inventory map[string]inventoryGroup
}

// newLab returns a lab that works in ansible/ of a copy of the checkout, where the documentation puts the inventory.
func newLab(t *testing.T) *lab {
	t.Helper()
	checkout := t.TempDir()
	l := &lab{dir: filepath.Join(checkout, "ansible"), name: fmt.Sprintf("xpd-lab-%d", os.Getpid()), key: filepath.Join(checkout, "id")}
	l.ansible = l.dir
	l.root = strings.TrimSpace(mustRun(t, ".", nil, "go", "list", "-m", "-f", "{{.Dir}}"))
	const copyFiles = `git ls-files -z --cached --others --exclude-standard ansible terraform simulation/hosts/image | xargs -0 cp --parents -t "$1" &&
		mkdir "$1/bin" "$1/ansible/group_vars" && cp bin/xpd "$1/bin"`
	mustRun(t, l.root, nil, "sh", "-c", copyFiles, "sh", checkout)
	writeFile(t, filepath.Join(l.dir, "group_vars", "xpd.yml"), "certificates_tokens: [{name: test, roles: [assign, ingest, experimenter, dba]}]\n")
	mustRun(t, checkout, nil, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", l.key)
	return l
}

// buildUpgradePackages builds a package from the first commit that had packaging, and puts it into checkout. It returns
// the path of a package of the current code.
func buildUpgradePackages(t *testing.T, root, checkout string) (now string) {
	t.Helper()
	const first = "9c675bc"
	dir := t.TempDir()
	old := filepath.Join(dir, "before")
	if out, err := runProgram(t.Context(), root, nil, "git", "worktree", "add", "--detach", old, first); err != nil {
		t.Fatalf("commit %s is not here; git fetch --unshallow brings it\n%s", first, out)
	}
	t.Cleanup(func() {
		_, _ = runProgram(context.WithoutCancel(t.Context()), root, nil, "git", "worktree", "remove", "--force", old)
	})
	arch := strings.TrimSpace(mustRun(t, dir, nil, "dpkg", "--print-architecture"))
	nfpm := "NFPM=" + filepath.Join(root, ".tools", "bin", "nfpm")
	mustRun(t, old, []string{nfpm, "ARCHS=" + arch}, "scripts/package.sh", "1.0.0")
	mustRun(t, old, nil, "cp", "bin/xpd_1.0.0_"+arch+".deb", filepath.Join(checkout, "bin"))
	mustRun(t, root, []string{nfpm, "ARCHS=" + arch, "BIN=" + dir, "COMPRESSION=gzip"}, "scripts/package.sh", "1.1.0")
	return filepath.Join(dir, "xpd_1.1.0_"+arch+".deb")
}

// runDocCommands runs commands from the documentation, and then reads the resulting inventory and the hosts' addresses.
func (l *lab) runDocCommands(ctx context.Context, tf *docRunner, script string) error {
	if err := tf.run(ctx, script+"terraform output -json addresses > addresses.json\n"); err != nil {
		return err
	}
	addresses, err := os.ReadFile(filepath.Join(tf.dir, "addresses.json"))
	if err != nil {
		return err
	}
	inventory, err := os.ReadFile(filepath.Join(l.dir, "hosts.yml"))
	if err != nil {
		return err
	}
	l.inventory = nil
	return errors.Join(json.Unmarshal(addresses, &l.addrs), yaml.Unmarshal(inventory, &l.inventory))
}

// awaitEngine waits for a report from the engine. PostgreSQL computes small reports until the columnar copy is built.
func (l *lab) awaitEngine(ctx context.Context) error {
	c, err := l.newClient()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	return poll.Until(ctx, time.Second, func(ctx context.Context) (bool, error) {
		report, err := c.Report(ctx, simulation.Samples()[0].Key)
		return report.Engine == "duckdb", err
	})
}

type inventoryGroup struct {
	Vars  map[string]any            `yaml:"vars,omitempty"`
	Hosts map[string]map[string]any `yaml:"hosts,omitempty"`
}

func (l *lab) writeInventory() error {
	text, err := yaml.Marshal(l.inventory)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(l.dir, "hosts.yml"), text, 0o600)
}

func (l *lab) addToInventory(name string) error {
	l.inventory["xpd"].Hosts[name] = map[string]any{"ansible_host": l.addrs[name]}
	return l.writeInventory()
}

func (l *lab) removeFromInventory(name string) error {
	delete(l.inventory["xpd"].Hosts, name)
	return l.writeInventory()
}

// environment returns Ansible's environment, with the hosts' SSH key and a known_hosts file that starts empty.
func (l *lab) environment() []string {
	return []string{
		"ANSIBLE_NOCOLOR=1", "LC_ALL=C.UTF-8", "ANSIBLE_PRIVATE_KEY_FILE=" + l.key,
		"ANSIBLE_SSH_ARGS=-o ControlMaster=auto -o ControlPersist=60s -o UserKnownHostsFile=" + filepath.Join(l.dir, "known_hosts"),
	}
}

// play runs a playbook.
func (l *lab) play(ctx context.Context, playbook string, vars ...string) error {
	args := []string{"--inventory", filepath.Join(l.dir, "hosts.yml"), filepath.Join("playbooks", playbook+".yml")}
	for _, v := range vars {
		args = append(args, "--extra-vars", v)
	}
	var err error
	l.output, err = runProgram(ctx, l.ansible, append(l.environment(), l.env...), "ansible-playbook", args...)
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", playbook, err, l.output)
	}
	return nil
}

var changed = regexp.MustCompile(`changed=[1-9]`)

// checkUnchanged returns an error if the last playbook changed anything.
func (l *lab) checkUnchanged() error {
	if changed.MatchString(l.output) {
		return fmt.Errorf("it changed something:\n%s", l.output)
	}
	return nil
}

// secretsDir returns the directory in which Ansible keeps the cluster's secrets.
func (l *lab) secretsDir() string { return filepath.Join(l.dir, l.name+".private") }

func (l *lab) caFile() string { return filepath.Join(l.secretsDir(), "tls", "ca.crt") }

// newClient returns a client that uses the test's token.
func (l *lab) newClient() (*client.Client, error) {
	trust, err := certs.LoadCA(l.caFile())
	if err != nil {
		return nil, err
	}
	token, err := os.ReadFile(filepath.Join(l.secretsDir(), "test.token"))
	if err != nil {
		return nil, err
	}
	var urls []string
	for name := range l.inventory["xpd"].Hosts {
		urls = append(urls, "https://"+l.addrs[name]+":8300")
	}
	return client.NewWith(urls, client.Options{TLS: trust, Token: strings.TrimSpace(string(token))})
}

// powerCyclePrimary kills the primary's host, and starts it again after another node has taken over.
func (l *lab) powerCyclePrimary(ctx context.Context) error {
	c, err := l.newClient()
	if err != nil {
		return err
	}
	before, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	pool, err := dockertest.NewPool("")
	if err != nil {
		return err
	}
	host := l.name + "-" + string(before.Primary)
	if err := pool.Client.KillContainer(docker.KillContainerOptions{ID: host, Signal: docker.SIGKILL, Context: ctx}); err != nil {
		return err
	}
	if err := await(ctx, "another primary", func(ctx context.Context) bool {
		now, err := c.Cluster(ctx)
		return err == nil && now.Epoch > before.Epoch && now.Level != "no_writes"
	}); err != nil {
		return err
	}
	if err := pool.Client.StartContainerWithContext(host, nil, ctx); err != nil {
		return err
	}
	return await(ctx, "the old primary as a standby", func(ctx context.Context) bool {
		now, err := c.Cluster(ctx)
		return err == nil && now.Level == "ok"
	})
}

func await(ctx context.Context, what string, ok func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for !ok(ctx) {
		select {
		case <-ctx.Done():
			return fmt.Errorf("no %s in time", what)
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}

// checkHostsClean returns an error if a host still has a process, package, directory or firewall table of the cluster.
func (l *lab) checkHostsClean(ctx context.Context) error {
	for name := range l.inventory["xpd"].Hosts {
		look := "pgrep -u postgres; dpkg -l xpd 2>/dev/null | grep ^i; ls -d /var/lib/xpd /etc/xpd 2>/dev/null; nft list tables | grep xpd; true"
		left, err := runProgram(ctx, l.dir, nil, "ssh", "-q", "-i", l.key, "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "root@"+l.addrs[name], look)
		if err != nil || strings.TrimSpace(left) != "" {
			return fmt.Errorf("%s still has: %s %w", name, left, err)
		}
	}
	return nil
}
