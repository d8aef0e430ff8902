// Package terraform_test runs the tests of the modules that need no provider.
package terraform_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestModules(t *testing.T) {
	t.Parallel()
	binary, err := exec.LookPath("terraform")
	if err != nil {
		if binary, err = exec.LookPath("tofu"); err != nil {
			t.Skip("neither terraform nor tofu is installed")
		}
	}
	config := filepath.Join(t.TempDir(), "terraformrc") // an empty configuration, so that the user's own settings, such as a registry, do not apply
	if err := os.WriteFile(config, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(t *testing.T, dir string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "TF_CLI_CONFIG_FILE="+config, "TF_DATA_DIR="+t.TempDir(), "CHECKPOINT_DISABLE=1", "TF_IN_AUTOMATION=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
	run(t, ".", "fmt", "-check", "-diff", "-recursive")
	tests, err := filepath.Glob("modules/*/tests")
	if err != nil || len(tests) == 0 {
		t.Fatalf("no module has tests: %v", err)
	}
	for _, testDir := range tests {
		module := filepath.Dir(testDir)
		t.Run(filepath.Base(module), func(t *testing.T) {
			t.Parallel()
			run(t, module, "test", "-no-color")
		})
	}
}
