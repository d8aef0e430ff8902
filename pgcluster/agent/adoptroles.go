package agent

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// createAdminRole creates the agent's superuser role in adopted data (which xpd did not create), and a database to connect to if needed.
// The adopted superuser's name and credentials are unknown, so it uses single-user mode, which needs no authentication.
// The server must be stopped, and the data must be a primary's.
func (t *adopter) createAdminRole(ctx context.Context) error {
	t.publisher.setStep("creating the role " + AdminRole)
	if err := t.conf.write(); err != nil {
		return err
	}
	if found, err := t.server.findServer(ctx); err != nil || found {
		if found {
			err = t.server.stopForeign(ctx)
		}
		return err
	}
	output, err := t.runSingleUser(ctx,
		"DO $$ BEGIN IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = '"+AdminRole+"') THEN CREATE ROLE "+AdminRole+"; END IF; END $$",
		"ALTER ROLE "+AdminRole+" LOGIN SUPERUSER",
		"SELECT 'open to sessions' FROM pg_database WHERE datname IN ('postgres', '"+Database+"') AND datallowconn")
	if err != nil || strings.Contains(output, "open to sessions") {
		return err
	}
	t.log.InfoContext(ctx, "creating the database postgres, because the adopted server has no database that xpd can connect to")
	_, err = t.runSingleUser(ctx, "CREATE DATABASE postgres TEMPLATE template0")
	return err
}

// runSingleUser runs one-line statements in single-user mode and returns their output. It uses template1, which exists
// wherever CREATE DATABASE works.
func (t *adopter) runSingleUser(ctx context.Context, statements ...string) (string, error) {
	args := slices.Concat([]string{"--single", "-D", t.paths.data, "-c", "config_file=" + t.paths.conf.Config()}, t.paths.conf.Arguments(), []string{
		"-c", "default_transaction_read_only=off", "-c", "exit_on_error=on", "-c", "synchronous_commit=local", "template1",
	})
	cmd := exec.CommandContext(ctx, filepath.Join(t.binDir(), "postgres"), args...)
	cmd.Dir = t.paths.pg
	cmd.Env = t.userSettings.Adopted().Variables()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Credential: t.owner.Credential}
	cmd.WaitDelay = 2 * time.Second
	cmd.Stdin = strings.NewReader(strings.Join(statements, "\n") + "\n")
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, lastLines(string(exit.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("cannot prepare the adopted data directory in PostgreSQL's single-user mode: %w", err)
	}
	return string(out), nil
}

// adoptRoles creates the remaining roles and xpd's database on an adopted primary, and sets Adopted.Roles to record that.
func (l *leader) adoptRoles(ctx context.Context) error {
	ad := l.state.get().Adopted
	if ad == nil || ad.Roles {
		return nil
	}
	l.publisher.setStep("creating roles")
	if err := l.createRoles(ctx); err != nil {
		return err
	}
	next := *ad
	next.Roles = true
	_, err := l.state.save(func(s *savedState) { s.Adopted = &next })
	return err
}
