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

// TestJourney takes a cluster from nothing through all that its operators do with it, by
// Terraform and Ansible alone. make hosts runs it.
func TestJourney(t *testing.T) { //nolint:paralleltest // it takes the whole machine
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	if err := probe(t.Context()); err != nil {
		t.Fatal(err)
	}
	l := newLab(t)
	j := &journey{t: t}
	checkout := filepath.Dir(l.dir)
	now := packages(t, l.root, checkout)
	tf, page := newPages(t, l, checkout), filepath.Join(checkout, "terraform", "README.md")
	example := commands(t, filepath.Join(tf.dir, "README.md"), "Docker example: three hosts on one machine")
	begin, replace := commands(t, page, "Creating a cluster"), commands(t, page, "Replacing a node")
	j.step("the hosts' image is made", func(ctx context.Context) error { return tf.run(ctx, example) })
	j.step("Terraform and Ansible make a cluster", func(ctx context.Context) error { return l.follow(ctx, tf, begin) })
	j.shoppers = goShopping(t, l.client, l.ca())
	j.step("a second run changes nothing", func(ctx context.Context) error {
		if err := l.play(ctx, "deploy"); err != nil {
			return err
		}
		return l.unchanged()
	})
	j.step("the primary's host loses its power", func(ctx context.Context) error { return l.loseThePrimary(ctx) })
	j.step("a node is added", func(ctx context.Context) error {
		if err := l.with("n5"); err != nil {
			return err
		}
		return l.play(ctx, "add-node", "preflight_even=true")
	})
	j.step("a node is removed", func(ctx context.Context) error {
		return errors.Join(l.play(ctx, "remove-node", "node=n5"), l.without("n5"))
	})
	j.step("a dead host is replaced", func(ctx context.Context) error {
		return l.follow(ctx, tf, "docker kill "+l.name+"-n2\n"+replace)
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
	j.step("no acknowledged write is lost", j.shoppers.allThere)
	j.shoppers = nil
	j.step("another name destroys nothing", func(ctx context.Context) error {
		if l.play(ctx, "destroy", "destroy=shop") == nil {
			return errors.New("the playbook took it")
		}
		c, err := l.client()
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
		return errors.Join(l.play(ctx, "destroy", "destroy="+l.name), l.empty(ctx))
	})
}

// lab is what Terraform has made, and the machine from which it is looked after.
type lab struct {
	root    string // of the checkout
	dir     string // of the inventory
	ansible string // folder of the playbooks, which look for the package beside it
	name    string // of the cluster
	key     string
	said    string // by the last playbook
	addrs   map[string]string
	env     []string // more for playbooks

	inventory map[string]group
}

// newLab works in ansible/ of a copy of the checkout, where the pages put the inventory.
func newLab(t *testing.T) *lab {
	t.Helper()
	checkout := t.TempDir()
	l := &lab{dir: filepath.Join(checkout, "ansible"), name: fmt.Sprintf("xpd-lab-%d", os.Getpid()), key: filepath.Join(checkout, "id")}
	l.ansible = l.dir
	l.root = strings.TrimSpace(must(t, ".", nil, "go", "list", "-m", "-f", "{{.Dir}}"))
	const copyFiles = `git ls-files -z --cached --others --exclude-standard ansible terraform simulation/hosts/image | xargs -0 cp --parents -t "$1" &&
		mkdir "$1/bin" "$1/ansible/group_vars" && cp bin/xpd "$1/bin"`
	must(t, l.root, nil, "sh", "-c", copyFiles, "sh", checkout)
	write(t, filepath.Join(l.dir, "group_vars", "xpd.yml"), "certificates_tokens: [{name: test, roles: [assign, ingest, experimenter, dba]}]\n")
	must(t, checkout, nil, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", l.key)
	return l
}

// packages puts one of the commit that made packages first into checkout, and returns one of today.
func packages(t *testing.T, root, checkout string) (now string) {
	t.Helper()
	const first = "9c675bc"
	dir := t.TempDir()
	old := filepath.Join(dir, "before")
	if out, err := try(t.Context(), root, nil, "git", "worktree", "add", "--detach", old, first); err != nil {
		t.Fatalf("commit %s is not here; git fetch --unshallow brings it\n%s", first, out)
	}
	t.Cleanup(func() {
		_, _ = try(context.WithoutCancel(t.Context()), root, nil, "git", "worktree", "remove", "--force", old)
	})
	arch := strings.TrimSpace(must(t, dir, nil, "dpkg", "--print-architecture"))
	nfpm := "NFPM=" + filepath.Join(root, ".tools", "bin", "nfpm")
	must(t, old, []string{nfpm, "ARCHS=" + arch}, "scripts/package.sh", "1.0.0")
	must(t, old, nil, "cp", "bin/xpd_1.0.0_"+arch+".deb", filepath.Join(checkout, "bin"))
	must(t, root, []string{nfpm, "ARCHS=" + arch, "BIN=" + dir, "COMPRESSION=gzip"}, "scripts/package.sh", "1.1.0")
	return filepath.Join(dir, "xpd_1.1.0_"+arch+".deb")
}

// follow gives the commands of a page, and reads the inventory that they leave and where all hosts are.
func (l *lab) follow(ctx context.Context, tf *pages, script string) error {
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
	c, err := l.client()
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

type group struct {
	Vars  map[string]any            `yaml:"vars,omitempty"`
	Hosts map[string]map[string]any `yaml:"hosts,omitempty"`
}

func (l *lab) write() error {
	text, err := yaml.Marshal(l.inventory)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(l.dir, "hosts.yml"), text, 0o600)
}

// with puts a host into the inventory.
func (l *lab) with(name string) error {
	l.inventory["xpd"].Hosts[name] = map[string]any{"ansible_host": l.addrs[name]}
	return l.write()
}

// without takes one out.
func (l *lab) without(name string) error {
	delete(l.inventory["xpd"].Hosts, name)
	return l.write()
}

// environment is that of somebody whose ssh has the key, and knew no host when the test began.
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
	l.said, err = try(ctx, l.ansible, append(l.environment(), l.env...), "ansible-playbook", args...)
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", playbook, err, l.said)
	}
	return nil
}

var changed = regexp.MustCompile(`changed=[1-9]`)

// unchanged returns an error if the last playbook changed anything.
func (l *lab) unchanged() error {
	if changed.MatchString(l.said) {
		return fmt.Errorf("it changed something:\n%s", l.said)
	}
	return nil
}

// private is the folder in which Ansible keeps the cluster's secrets.
func (l *lab) private() string { return filepath.Join(l.dir, l.name+".private") }

func (l *lab) ca() string { return filepath.Join(l.private(), "tls", "ca.crt") }

// client connects as a shop does that may also make experiments.
func (l *lab) client() (*client.Client, error) {
	trust, err := certs.LoadCA(l.ca())
	if err != nil {
		return nil, err
	}
	token, err := os.ReadFile(filepath.Join(l.private(), "test.token"))
	if err != nil {
		return nil, err
	}
	var urls []string
	for name := range l.inventory["xpd"].Hosts {
		urls = append(urls, "https://"+l.addrs[name]+":8300")
	}
	return client.NewWith(urls, client.Options{TLS: trust, Token: strings.TrimSpace(string(token))})
}

// loseThePrimary ends the primary's host, and starts it again once another one serves.
func (l *lab) loseThePrimary(ctx context.Context) error {
	c, err := l.client()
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

// empty returns an error if a host still has what was the cluster's.
func (l *lab) empty(ctx context.Context) error {
	for name := range l.inventory["xpd"].Hosts {
		look := "pgrep -u postgres; dpkg -l xpd 2>/dev/null | grep ^i; ls -d /var/lib/xpd /etc/xpd 2>/dev/null; nft list tables | grep xpd; true"
		left, err := try(ctx, l.dir, nil, "ssh", "-q", "-i", l.key, "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null", "root@"+l.addrs[name], look)
		if err != nil || strings.TrimSpace(left) != "" {
			return fmt.Errorf("%s still has: %s %w", name, left, err)
		}
	}
	return nil
}
