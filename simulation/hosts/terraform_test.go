package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// docRunner runs the commands of the Terraform documentation verbatim, in a copy of the checkout. It uses the Docker
// provider that scripts/docker-provider.sh builds, so it contacts no registry.
type docRunner struct {
	dir string // the directory of the Terraform example
	env []string
}

func newDocRunner(t *testing.T, l *lab, checkout string) *docRunner {
	t.Helper()
	program, err := exec.LookPath("terraform")
	if err != nil {
		if program, err = exec.LookPath("tofu"); err != nil {
			t.Fatal("neither terraform nor tofu is here: see developer.hashicorp.com/terraform/install or opentofu.org/docs/intro/install")
		}
	}
	mirror, dir := filepath.Join(l.root, ".tools", "terraform"), t.TempDir()
	mustRun(t, l.root, nil, "scripts/docker-provider.sh", mirror)
	mustRun(t, dir, nil, "ln", "-s", program, "terraform")
	config := filepath.Join(dir, "terraformrc")
	writeFile(t, config, `provider_installation {
  filesystem_mirror {
    path = "`+mirror+`"
  }
}
`)
	p := &docRunner{dir: filepath.Join(checkout, "terraform", "examples", "docker-lab"), env: append(l.environment(),
		"PATH="+dir+":"+os.Getenv("PATH"), "TF_CLI_CONFIG_FILE="+config, "CHECKPOINT_DISABLE=1", "TF_CLI_ARGS=-no-color", "TF_CLI_ARGS_apply=-auto-approve",
		"TF_VAR_name="+l.name, "TF_VAR_ssh_key_file="+l.key+".pub", `TF_VAR_spare=["n5"]`,
	)}
	t.Cleanup(func() {
		if _, err := os.Stat(filepath.Join(p.dir, "terraform.tfstate")); err != nil {
			return
		}
		if err := p.run(context.WithoutCancel(t.Context()), "terraform destroy -auto-approve"); err != nil {
			t.Error(err)
		}
	})
	return p
}

// run runs each line in its own shell, because a single shell would continue after a failed && list.
func (p *docRunner) run(ctx context.Context, script string) error {
	for command := range strings.Lines(script) {
		if err := wrapWithOutput(runProgram(ctx, p.dir, p.env, "bash", "-c", command)); err != nil {
			return fmt.Errorf("%s%w", command, err)
		}
	}
	return nil
}

// mustRun runs a program in dir and returns its output. An error fails the test.
func mustRun(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	out, err := runProgram(t.Context(), dir, env, name, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", filepath.Base(name), strings.Join(args, " "), err, out)
	}
	return out
}

// runProgram runs a program and returns its output. The output goes to a file, because ssh's master connections would
// keep a pipe open for another minute and block the caller.
func runProgram(ctx context.Context, dir string, env []string, name string, args ...string) (string, error) {
	file, err := os.CreateTemp("", "said")
	if err != nil {
		return "", err
	}
	defer func() { _ = errors.Join(file.Close(), os.Remove(file.Name())) }() // The output has already been read.
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = file, file
	failure := cmd.Run()
	out, err := os.ReadFile(file.Name())
	return string(out), errors.Join(failure, err)
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// wrapWithOutput adds a program's output to its error.
func wrapWithOutput(out string, err error) error {
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}
