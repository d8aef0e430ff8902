package ansible_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Only the single host of an inventory may create a cluster alone, and only until the cluster exists.
func TestSingleNode_configuration(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible"); err != nil {
		t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	const noCluster, hasCluster = `{"rc": 1}`, `{"rc": 0}`
	for _, c := range []struct{ hosts, founders, identity, want string }{
		{"n1", "n1=n1", noCluster, "single-node: true"},
		{"n1", "n1=n1", hasCluster, "join: true"},
		{"n1 n2 n3", "n1=n1", noCluster, "join: true"},
		{"n1", "n1=n1,n2=n2,n3=n3", hasCluster, ""},
	} {
		dir := t.TempDir()
		inventory, file := filepath.Join(dir, "hosts"), filepath.Join(dir, "rendered")
		if err := os.WriteFile(inventory, []byte("[xpd]\n"+strings.ReplaceAll(c.hosts, " ", "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "ansible", "n1", "-i", inventory, "-c", "local", "-m", "template",
			"-a", "src=roles/xpd/templates/xpd.yaml.j2 dest="+file, "-e", "@roles/cluster/defaults/main.yml", "-e", "@roles/cluster/vars/main.yml",
			"-e", "@roles/xpd/defaults/main.yml", "-e", "@roles/xpd/vars/main.yml",
			"-e", `{"xpd_founders": "`+c.founders+`", "xpd_identity": `+c.identity+`}`)
		cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		text, err := os.ReadFile(file)
		if got := strings.Join(regexp.MustCompile(`(?m)^(join|single-node):.*`).FindAllString(string(text), -1), ", "); err != nil || got != c.want {
			t.Errorf("hosts %s, founders %s, identity %s: got %q (%v), want %q", c.hosts, c.founders, c.identity, got, err, c.want)
		}
	}
}
