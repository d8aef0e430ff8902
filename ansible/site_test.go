package ansible_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// A node's members and Raft port are limited to its own site, while Prometheus scrapes both sites.
func TestSites_templates(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible"); err != nil {
		t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	dir := t.TempDir()
	for name, text := range map[string]string{
		"hosts": `[xpd]
w1 ansible_host=10.2.0.1 cluster_site=west
e1 ansible_host=10.1.0.1 cluster_site=east
w2 ansible_host=10.2.0.2 cluster_site=west`,
		"founders.west": "w1=10.2.0.1,w2=10.2.0.2",
		"render.yml": `
- hosts: w2
  gather_facts: false
  roles: [{role: firewall, tags: never}, {role: xpd, tags: never}, {role: monitoring, tags: never}]
  tasks:
    - debug: {msg: "{{ lookup('template', lookup('env', 'ANSIBLE_ROLES_PATH') ~ item) | replace('\"', '') }}"}
      loop: [/firewall/templates/xpd.nft.j2, /xpd/templates/xpd.yaml.j2, /monitoring/templates/prometheus.yml.j2]`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	roles, err := filepath.Abs("roles")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "ansible-playbook", "-i", filepath.Join(dir, "hosts"), "-c", "local", filepath.Join(dir, "render.yml"),
		"-e", "cluster_folder="+dir, "-e", `{"firewall_found": {"results": []}}`)
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_ROLES_PATH="+roles)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{
		"{ 8300, 8400, 5433 } ip saddr { 10.2.0.1, 10.2.0.2 } accept",
		"{ 8300, 5433 } ip saddr { 10.1.0.1 } accept",
		`cluster: w1=10.2.0.1,w2=10.2.0.2:8300:8400:5433\nstandby-site: west\n`,
		`[10.1.0.1:8301]\n        labels: {cluster: xpd-east }`,
		`[10.2.0.1:8301, 10.2.0.2:8301]\n        labels: {cluster: xpd-west }`,
	} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the files do not contain %q:\n%s", want, out)
		}
	}
}
