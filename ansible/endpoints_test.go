package ansible_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestEndpoints_configureXPDAndFirewall(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible"); err != nil {
		t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	const vars = `{"cluster_endpoint_networks": ["10.1.0.0/16"], "cluster_addresses": "10.0.0.1", "firewall_found": {"results": []},
		"xpd_first_members": "n1=10.0.0.1", "xpd_is_founder": true}`
	for template, lines := range map[string][]string{
		"xpd/templates/xpd.yaml.j2":     {"endpoints: true", "endpoint-port: 6433", `endpoint-allow: ["10.1.0.0/16"]`},
		"firewall/templates/xpd.nft.j2": {"{ 6433, 6434, 6435 } ip saddr { 10.1.0.0/16 } accept", "6433, 6434, 6435 } drop"},
	} {
		file := filepath.Join(t.TempDir(), "rendered")
		cmd := exec.CommandContext(t.Context(), "ansible", "localhost", "-i", "localhost,", "-c", "local", "-m", "template",
			"-a", "src=roles/"+template+" dest="+file, "-e", "@roles/cluster/defaults/main.yml", "-e", "@roles/xpd/defaults/main.yml",
			"-e", "@roles/firewall/defaults/main.yml", "-e", "@roles/firewall/vars/main.yml", "-e", vars)
		cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range lines {
			if !strings.Contains(string(text), want+"\n") {
				t.Errorf("%s does not contain %q:\n%s", template, want, text)
			}
		}
	}
}
