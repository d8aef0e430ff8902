// Package ansible_test tests the Ansible collection, and checks it against the strictest profile of ansible-lint.
package ansible_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestLint(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("ansible-lint"); err != nil {
		t.Skip("ansible-lint is not installed: make test-cluster installs it")
	}
	cmd := exec.CommandContext(t.Context(), "ansible-lint", "--offline", "--nocolor", "--parseable")
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8", "XDG_CACHE_HOME="+t.TempDir())
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestPlays_stopTogether checks that plays set any_errors_fatal. A failure on one host, such as a wrong cluster name in destroy.yml,
// must stop the play on all hosts. The plays in mayContinue are exempt.
func TestPlays_stopTogether(t *testing.T) {
	t.Parallel()
	mayContinue := []string{"Destroy the cluster", "Stop xpd on a removed host", "Check the hosts", "Check the cluster", "Show the cluster status", "Set up Prometheus"}
	files, err := filepath.Glob(filepath.Join("playbooks", "*.yml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("playbooks: %v, %v", files, err)
	}
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		var plays []struct {
			Name  string
			Hosts string
			Fatal bool `yaml:"any_errors_fatal"`
		}
		if err := yaml.Unmarshal(text, &plays); err != nil {
			t.Fatalf("%s: %v", f, err)
		}
		for _, p := range plays {
			if p.Hosts != "" && p.Hosts != "localhost" && !p.Fatal && !slices.Contains(mayContinue, p.Name) {
				t.Errorf("%s: play %q continues with the other hosts when a host fails: set any_errors_fatal", f, p.Name)
			}
		}
	}
}
