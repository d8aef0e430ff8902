package ansible_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"
)

func TestOIDC_configuresXPD(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible"); err != nil {
		t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	const vars = `{"xpd_first_members": "n1=10.0.0.1", "xpd_is_founder": true, "xpd_oidc_issuer": "https://login.example", "xpd_oidc_client_id": 1234,
		"xpd_oidc_roles": {"cn=ops,dc=shop": ["dba", "admin"], "Büro: \"A\"": "viewer"}, "xpd_oidc_console_url": "https://xpd.example", "xpd_oidc_ca_file": "ca.pem"}`
	file := filepath.Join(t.TempDir(), "xpd.yaml")
	cmd := exec.CommandContext(t.Context(), "ansible", "localhost", "-i", "localhost,", "-c", "local", "-m", "template",
		"-a", "src=roles/xpd/templates/xpd.yaml.j2 dest="+file, "-e", "@roles/cluster/defaults/main.yml", "-e", "@roles/xpd/defaults/main.yml", "-e", vars)
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := yaml.Unmarshal(text, &got); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for key, want := range map[string]any{
		"oidc-issuer": "https://login.example", "oidc-client-id": "1234", "oidc-console-url": "https://xpd.example", "oidc-ca-file": "/etc/xpd/oidc-ca.crt",
		"oidc-role": []any{"cn=ops,dc=shop=dba,admin", `Büro: "A"=viewer`},
	} {
		if diff := cmp.Diff(want, got[key]); diff != "" {
			t.Errorf("%s (-want +got):\n%s", key, diff)
		}
	}
}
