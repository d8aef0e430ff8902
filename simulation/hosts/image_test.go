package hosts_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/ory/dockertest/v3"
)

// checkPrerequisites returns an error that names what this machine lacks to create hosts.
func checkPrerequisites(ctx context.Context) error {
	if os.Geteuid() != 0 {
		return errors.New("want of root, whom debootstrap needs")
	}
	if _, err := exec.LookPath("debootstrap"); err != nil {
		return errors.New("want of debootstrap")
	}
	pool, err := dockertest.NewPool("")
	if err != nil {
		return fmt.Errorf("want of Docker: %w", err)
	}
	if err := pool.Client.PingWithContext(ctx); err != nil {
		return fmt.Errorf("want of a Docker Engine that runs: %w", err)
	}
	return nil
}

// ensureImage builds the hosts' image if it does not exist, and returns its name.
func ensureImage(ctx context.Context) (string, error) {
	out, err := exec.CommandContext(ctx, "image/build.sh").Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("image/build.sh: %w\n%s", err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}
