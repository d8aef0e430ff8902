package hosts_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// TestStandbySite gives a single node a standby site of one host, and runs the playbook again before and after a site switchover.
func TestStandbySite(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	w := newEmptyDeployment(t, "e1", "w1")
	j := &journey{t: t}
	vars := w.inventory["xpd"].Vars
	vars["cluster_single_node"] = true
	vars["firewall_api"] = []string{} // Only the rule for the other site opens the HTTP port.
	vars["xpd_keys"] = map[string]string{"slack.url": "https://chat.example/hook"}
	rerun := func(ctx context.Context) error { return errors.Join(w.play(ctx, "standby-site"), w.checkUnchanged()) }

	w.setHosts(t, "e1")
	j.step("Ansible makes the first site", func(ctx context.Context) error { return w.play(ctx, "deploy") })
	w.setHosts(t, "e1", "w1")
	j.step("the sites must be named", func(ctx context.Context) error { return w.checkRefused(ctx, "has only one site", "standby-site") })
	j.step("Ansible makes the standby site", func(ctx context.Context) error {
		hosts := w.inventory["xpd"].Hosts
		hosts["e1"]["cluster_site"], hosts["w1"]["cluster_site"] = "east", "west"
		return errors.Join(w.writeInventory(), w.play(ctx, "standby-site"))
	})
	w.expectOutput(t, "w1", "pgctl site status --json", `"streaming": true`)
	w.expectOutput(t, "w1", "cat /etc/xpd/keys", "slack.url")
	w.expectOutput(t, "e1", "cat /etc/nftables.d/xpd.nft", "{ 8300, 5433 } ip saddr { "+w.addrs["w1"]+" }")
	j.step("a second run changes nothing", rerun)

	w.runOnHost(t, "e1", "pgctl site switchover --yes")
	j.step("a run after a switchover changes nothing", rerun)
	w.expectOutput(t, "w1", "pgctl site status --json", `"role": "active"`)
	j.step("settings go to the new active site", func(ctx context.Context) error {
		file := filepath.Join(w.dir, "cluster.yaml")
		writeFile(t, file, "settings: {work_mem: 13MB}\n")
		return w.play(ctx, "apply", "file="+file)
	})
	w.expectOutput(t, "w1", "pgctl settings", "13MB")
	j.step("a restore into two sites is refused", func(ctx context.Context) error {
		return w.checkRefused(ctx, "Cannot restore into two sites", "restore", "restore_as=successor")
	})
}
