package ansible_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The chain's policy is accept, so a port that is allowed for some addresses is open to everyone unless a final rule drops it.
func TestFirewall_dropsUnlistedSources(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible"); err != nil {
		t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	const vars = `{"cluster_http_port": 8300, "cluster_raft_port": 8400, "cluster_postgres_port": 5433, "cluster_endpoint_networks": [],
		"cluster_addresses": "10.0.0.1", "firewall_health": ["balancer"],
		"firewall_found": {"results": [{"item": "balancer", "stdout_lines": ["10.0.0.9 STREAM balancer", "10.0.0.9 DGRAM"]}]}}`
	rules := filepath.Join(t.TempDir(), "xpd.nft")
	cmd := exec.CommandContext(t.Context(), "ansible", "localhost", "-i", "localhost,", "-c", "local", "-m", "template",
		"-a", "src=roles/firewall/templates/xpd.nft.j2 dest="+rules, "-e", "@roles/firewall/defaults/main.yml",
		"-e", "@roles/firewall/vars/main.yml", "-e", vars)
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(rules)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"    tcp dport { 8301, 9100 } ip saddr { 10.0.0.9 } accept\n",
		"    tcp dport { 8300, 8400, 5433, 8301, 9100 } drop\n",
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the rules do not contain %q:\n%s", want, text)
		}
	}
}
