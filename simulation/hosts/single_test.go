package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestSingleHost deploys one host, grows the cluster to three hosts under load, and shrinks it back to one host.
func TestSingleHost(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	w := newEmptyDeployment(t, "n1", "n2", "n3")
	j := &journey{t: t}

	// The clients know all three addresses from the start, because they do not reconnect when the inventory changes.
	w.setHosts(t, "n1", "n2", "n3")
	application := *w.lab

	j.step("one host must be chosen explicitly", func(ctx context.Context) error {
		w.setHosts(t, "n1")
		return w.checkRefused(ctx, "set cluster_single_node to true", "deploy")
	})
	j.step("Ansible makes a single node", func(ctx context.Context) error {
		return errors.Join(w.play(ctx, "deploy", "cluster_single_node=true"), w.checkMembers(ctx, 1))
	})
	w.expectOutput(t, "n1", "cat /etc/xpd/xpd.yaml", "join: true") // A boot without the data disk must not create a cluster.
	shoppers := startShoppers(t, application.newClient, w.caFile())
	j.shoppers = shoppers
	j.step("a second run changes nothing", func(ctx context.Context) error { return errors.Join(w.play(ctx, "deploy"), w.checkUnchanged()) })
	j.step("the only node cannot be removed", func(ctx context.Context) error {
		return w.checkRefused(ctx, "it is the only host", "remove-node", "node=n1")
	})
	j.step("the only host loses its power", func(ctx context.Context) error {
		for _, command := range []string{"kill", "start"} {
			if err := wrapWithOutput(runProgram(ctx, "", nil, "docker", command, w.name+"-n1")); err != nil {
				return err
			}
		}
		err := await(ctx, "healthy single node", func(ctx context.Context) bool { return w.checkMembers(ctx, 1) == nil })
		shoppers.takeFailures() // Requests may fail while the only host is down.
		return err
	})
	j.step("the inventory grows to three hosts", func(ctx context.Context) error {
		w.setHosts(t, "n1", "n2", "n3")
		return errors.Join(w.play(ctx, "deploy"), w.checkMembers(ctx, 3))
	})
	j.step("the primary's host loses its power", w.powerCyclePrimary)
	j.step("members must stay in the inventory", func(ctx context.Context) error {
		w.setHosts(t, "n1")
		defer w.setHosts(t, "n1", "n2", "n3")
		return w.checkRefused(ctx, "not in the inventory: n2, n3", "deploy")
	})
	// Since the failover, n2 or n3 is the primary, so a removal includes a switchover.
	j.step("the cluster shrinks to two hosts", func(ctx context.Context) error {
		if err := w.play(ctx, "remove-node", "node=n3", "single_node=true"); err != nil {
			return err
		}
		w.setHosts(t, "n1", "n2")
		return errors.Join(w.play(ctx, "check"), w.checkMembers(ctx, 2))
	})
	j.step("the cluster shrinks to one host", func(ctx context.Context) error {
		if err := w.play(ctx, "remove-node", "node=n2", "single_node=true"); err != nil {
			return err
		}
		w.setHosts(t, "n1")
		return w.checkMembers(ctx, 1)
	})
	shoppers.stop()
	j.step("no acknowledged write is lost", shoppers.checkNothingLost)
}

// newEmptyDeployment starts hosts, and returns a deployment whose inventory has none of them yet.
func newEmptyDeployment(t *testing.T, names ...string) *deployment {
	t.Helper()
	net, root := startFreshHosts(t, names...)
	l := &lab{root: root, ansible: filepath.Join(root, "ansible"), dir: net.dir, name: net.name, key: filepath.Join(net.dir, "id"), addrs: map[string]string{}}
	for _, name := range names {
		l.addrs[name] = net.addr(name)
	}
	checkout := filepath.Join(l.dir, "checkout")
	buildPackage(t, root, checkout)
	l.inventory = map[string]inventoryGroup{"xpd": {Vars: map[string]any{
		"ansible_user": "root", "cluster_name": l.name, "monitoring_node_exporter": false,
		"xpd_package": filepath.Join(checkout, "bin", "xpd_*.deb"), "certificates_program": filepath.Join(checkout, "bin", "xpd"),
		"certificates_tokens": []any{map[string]any{"name": "test", "roles": []string{"assign", "ingest", "experimenter", "dba"}}},
	}}}
	return &deployment{lab: l, net: net}
}

// setHosts writes an inventory with only the named hosts. A copy of the lab keeps its own inventory.
func (l *lab) setHosts(t *testing.T, names ...string) {
	t.Helper()
	l.inventory = map[string]inventoryGroup{"xpd": {Vars: l.inventory["xpd"].Vars, Hosts: map[string]map[string]any{}}}
	for _, name := range names {
		if err := l.addToInventory(name); err != nil {
			t.Fatal(err)
		}
	}
}

// checkRefused returns an error unless the playbook fails with the message and changes nothing.
func (l *lab) checkRefused(ctx context.Context, message, playbook string, vars ...string) error {
	if err := l.play(ctx, playbook, vars...); err == nil || !strings.Contains(l.output, message) {
		return fmt.Errorf("want a failure that says %q:\n%s", message, l.output)
	}
	return l.checkUnchanged()
}

// checkMembers returns an error unless the cluster is healthy and has want members. Three members must all vote, and
// fewer must be in single-node mode.
func (l *lab) checkMembers(ctx context.Context, want int) error {
	c, err := l.newClient()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	now, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	single, voters := want < 3, want
	if single {
		voters = 1
	}
	if now.Level != "ok" || len(now.Members) != want || now.Voters != voters || (now.SingleNode != "") != single {
		return fmt.Errorf("want a healthy cluster with %d members and %d voters, got %+v", want, voters, now)
	}
	return nil
}
