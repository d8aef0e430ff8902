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

// pages gives the commands of Terraform's pages, as they are written, in a copy of the checkout.
// The Docker provider is the one that scripts/docker-provider.sh builds: no registry is asked.
type pages struct {
	dir string // of the example
	env []string
}

func newPages(t *testing.T, l *lab, checkout string) *pages {
	t.Helper()
	program, err := exec.LookPath("terraform")
	if err != nil {
		if program, err = exec.LookPath("tofu"); err != nil {
			t.Fatal("neither terraform nor tofu is here: see developer.hashicorp.com/terraform/install or opentofu.org/docs/intro/install")
		}
	}
	mirror, dir := filepath.Join(l.root, ".tools", "terraform"), t.TempDir()
	must(t, l.root, nil, "scripts/docker-provider.sh", mirror)
	must(t, dir, nil, "ln", "-s", program, "terraform")
	config := filepath.Join(dir, "terraformrc")
	write(t, config, `provider_installation {
  filesystem_mirror {
    path = "`+mirror+`"
  }
}
`)
	p := &pages{dir: filepath.Join(checkout, "terraform", "examples", "docker-lab"), env: append(l.environment(),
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

// run gives one command after the other: a shell would go on behind a && that has failed.
func (p *pages) run(ctx context.Context, script string) error {
	for command := range strings.Lines(script) {
		if err := said(try(ctx, p.dir, p.env, "bash", "-c", command)); err != nil {
			return fmt.Errorf("%s%w", command, err)
		}
	}
	return nil
}

// must runs a program in dir and returns what it printed.
func must(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	out, err := try(t.Context(), dir, env, name, args...)
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", filepath.Base(name), strings.Join(args, " "), err, out)
	}
	return out
}

// try runs a program and returns what it printed. That goes to a file: the connections that ssh
// leaves behind for a minute would hold a pipe open, and everybody up.
func try(ctx context.Context, dir string, env []string, name string, args ...string) (string, error) {
	file, err := os.CreateTemp("", "said")
	if err != nil {
		return "", err
	}
	defer func() { _ = errors.Join(file.Close(), os.Remove(file.Name())) }() // it has been read
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = file, file
	failure := cmd.Run()
	out, err := os.ReadFile(file.Name())
	return string(out), errors.Join(failure, err)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// said adds what a program printed to its error.
func said(out string, err error) error {
	if err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}
