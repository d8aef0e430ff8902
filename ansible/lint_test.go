// Package ansible_test holds the collection to its linter's strictest profile.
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

// TestPlays_stopTogether: what one host refuses or lacks, such as the name of a cluster that is
// to be destroyed, must keep the play from going on with the others.
func TestPlays_stopTogether(t *testing.T) {
	t.Parallel()
	goOn := []string{"Destroy the cluster", "Stop xpd on a host that left the cluster", "Check the hosts", "Ask the cluster", "Show the cluster", "Set up Prometheus"}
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
			if p.Hosts != "" && p.Hosts != "localhost" && !p.Fatal && !slices.Contains(goOn, p.Name) {
				t.Errorf("%s: %q goes on with the other hosts when one fails: set any_errors_fatal", f, p.Name)
			}
		}
	}
}
