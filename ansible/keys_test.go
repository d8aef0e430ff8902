package ansible_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/credentials"
)

// TestKeys checks how xpd_keys is validated and written to the credentials file. Ansible starts slowly, so the test runs Ansible
// once, with one host per test case.
func TestKeys(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible"); err != nil {
		t.Skip("Ansible is not installed: make test-cluster installs it")
	}
	const before = "s3.id = SECRET-s3\nslack.url: SECRET-old\nslack-url = SECRET-other\n"
	keysByHost := map[string]map[string]any{
		"good":       {"slack.url": `https://SECRET/a?b=c#d\1`, "quoted": `'SECRET'`, "from_file": "SECRET-line\n", "s3.id": "SECRET-s3"},
		"two_lines":  {"a": "SECRET\nb"},
		"as_backups": {"s3.id": "SECRET-second"},
		"swapped":    {"https://SECRET": "slack.url"},
	}
	dir, hosts := t.TempDir(), map[string]any{}
	for host, keys := range keysByHost {
		if err := os.WriteFile(filepath.Join(dir, host), []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		hosts[host] = map[string]any{
			"xpd_keys": keys, "backups_keys": map[string]string{"s3.id": "SECRET-s3"}, "backups_repositories": []string{"s3://shop/xpd"},
			"xpd_keys_file":              map[string]string{"path": filepath.Join(dir, host), "owner": strconv.Itoa(os.Getuid()), "group": strconv.Itoa(os.Getgid())},
			"ansible_python_interpreter": "{{ ansible_playbook_python }}",
		}
	}
	inventory, err := json.Marshal(map[string]any{"all": map[string]any{"hosts": hosts}})
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "hosts.json"), inventory, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "ansible", "all", "-i", filepath.Join(dir, "hosts.json"), "-c", "local", "-vv", "--diff",
		"-m", "import_tasks", "-a", "roles/xpd/tasks/keys.yml")
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
	out, _ := cmd.CombinedOutput() // the hosts with invalid credentials are expected to fail
	if strings.Contains(string(out), "SECRET") || strings.Count(string(out), "Invalid entries: ") != len(keysByHost)-1 {
		t.Errorf("want every host except good to fail, and no credential in the output:\n%s", out)
	}
	for host := range keysByHost {
		if text, err := os.ReadFile(filepath.Join(dir, host)); host != "good" && string(text) != before {
			t.Errorf("%s: the file was changed to %q, %v", host, text, err)
		}
	}
	want := map[string]string{
		"slack.url": `https://SECRET/a?b=c#d\1`, "quoted": `'SECRET'`, "from_file": "SECRET-line", "s3.id": "SECRET-s3", "slack-url": "SECRET-other",
	}
	file, err := credentials.Read(filepath.Join(dir, "good"))
	if err != nil {
		t.Fatal(err)
	}
	got, err := file.Get("slack.url", "quoted", "from_file", "s3.id", "slack-url")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("keys (-want +got), %v:\n%s\n%s", err, diff, out)
	}
}
