package hosts_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

// TestAllHostsLost restores a cluster from its S3 bucket onto hosts with other names and addresses.
func TestAllHostsLost(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	net, root := startFreshHosts(t, "n1", "n2", "n3")
	s3 := s3test.Start(t, net.prefix.Addr().Next().String()) // the bridge's own address
	l := &lab{root: root, ansible: filepath.Join(root, "ansible"), dir: net.dir, name: "shop", key: filepath.Join(net.dir, "id"), addrs: map[string]string{}}
	checkout := filepath.Join(l.dir, "checkout")
	buildPackage(t, root, checkout)
	take := func(names ...string) error {
		hosts := map[string]map[string]any{}
		for _, name := range names {
			l.addrs[name], hosts[name] = net.addr(name), map[string]any{"ansible_host": net.addr(name)}
		}
		l.inventory = map[string]inventoryGroup{"xpd": {Hosts: hosts, Vars: map[string]any{
			"ansible_user": "root", "cluster_name": l.name,
			"xpd_package": filepath.Join(checkout, "bin", "xpd_*.deb"), "certificates_program": filepath.Join(checkout, "bin", "xpd"),
			"certificates_tokens":  []any{map[string]any{"name": "test", "roles": []string{"assign", "ingest", "experimenter", "dba"}}},
			"backups_repositories": []string{s3.URL("shop")}, "backups_ca": s3.CA,
			"backups_keys": map[string]string{"s3.id": s3test.ID, "s3.secret": s3test.Secret},
		}}}
		return l.writeInventory()
	}
	tested := func(ctx context.Context) error {
		c, err := l.newClient()
		if err != nil {
			return err
		}
		return await(ctx, "test of a restore", func(ctx context.Context) bool {
			s, _ := c.Backups().Status(ctx)
			_, good := s.Last(0, pgcluster.JobTest)
			return good.ID != 0
		})
	}
	j := &journey{t: t}
	j.step("Ansible makes a cluster with backups", func(ctx context.Context) error { return errors.Join(take("n1", "n2", "n3"), l.play(ctx, "deploy")) })
	shoppers := startShoppers(t, l.newClient, l.caFile())
	j.step("a backup is taken and tested by itself", tested)
	j.step("a second run changes nothing", func(ctx context.Context) error { return errors.Join(l.play(ctx, "deploy"), l.checkUnchanged()) })
	shoppers.stop()
	j.step("all hosts are lost, with their last WAL archived", func(ctx context.Context) error {
		c, err := l.newClient()
		if err != nil {
			return err
		}
		_, err = c.Backups().Preview(ctx, 1, pgcluster.RestoreTarget{})
		return errors.Join(err, wrapWithOutput(runProgram(ctx, "", nil, "docker", "kill", net.name+"-n1", net.name+"-n2", net.name+"-n3")))
	})
	j.step("empty ones come back from the bucket", func(ctx context.Context) error {
		if err := net.start(ctx, "n4", "n5", "n6"); err != nil {
			return err
		}
		return errors.Join(take("n4", "n5", "n6"), l.play(ctx, "restore", "restore_as=successor"))
	})
	j.step("no acknowledged write is lost", shoppers.checkNothingLost)
	j.step("backups go on", tested)
}
