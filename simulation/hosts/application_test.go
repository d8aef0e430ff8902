package hosts_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

const applicationFile = `roles:
  shop: {password_credential: shop.password, connection_limit: 40}
databases:
  shop: {owner: shop}
`

// TestApplicationHost deploys a cluster with endpoints, a database from a configuration file, and an edge on a fourth host.
func TestApplicationHost(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_HOSTS") != "all" {
		t.Skip("make hosts runs this test")
	}
	w := newDeployment(t)
	delete(w.inventory, "monitoring")
	w.inventory["edge"] = inventoryGroup{
		Hosts: map[string]map[string]any{"m1": {"ansible_host": w.net.addr("m1")}},
		Vars:  map[string]any{"edge_package": filepath.Join(w.dir, "checkout", "bin", "xpd-edge_*.deb")},
	}
	vars := w.inventory["xpd"].Vars
	vars["firewall_api"], vars["cluster_endpoint_networks"] = []string{w.net.addr("m1")}, []string{w.net.addr("db-3") + "/32"}
	vars["xpd_keys"] = map[string]string{"shop.password": "example"}
	vars["certificates_tokens"] = []map[string]any{{"name": "edge", "roles": []string{"assign", "ingest"}}}
	file := filepath.Join(w.dir, "cluster.yaml")
	if err := os.WriteFile(file, []byte(applicationFile), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, playbook := range []string{"deploy", "apply", "edge", "apply", "edge"} {
		err := w.runPlaybook(t, playbook, "file="+file)
		if isRepeat := i > 2; isRepeat && err == nil {
			err = w.checkUnchanged()
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	query := func(port int) string {
		return fmt.Sprintf(`PGPASSWORD=example psql -Atc 'SELECT current_user, pg_is_in_recovery()' `+
			`'host=%s port=%d user=shop sslmode=verify-full sslrootcert=/etc/xpd/tls/ca.crt'`, w.net.addr("db-2"), port)
	}
	for port, want := range map[int]string{6433: "shop|f", 6434: "shop|t", 6435: "shop|f"} {
		w.expectOutput(t, "db-3", query(port), want)
	}
	w.expectOutput(t, "db-2", query(6435)+" 2>&1 || true", "login rejected") // The host is outside cluster_endpoint_networks.
	w.expectOutput(t, "m1", "systemctl is-enabled xpd-edge", "enabled")      // The playbook has waited until the edge is online.
}
