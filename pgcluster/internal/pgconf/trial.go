package pgconf

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// trialTimeout is generous for a program that exits right after it starts.
const trialTimeout = 10 * time.Second

// trialRunner validates a configuration by running postgres, without touching the real data.
type trialRunner struct {
	dir, data string // the scratch directory for trial starts, and the node's real data directory
	files     userfs.Owner
	program   func(ctx context.Context, name string, args ...string) error

	mu sync.Mutex // allows one trial start at a time
}

// checkSyntax returns why PostgreSQL rejects the settings, or "".
func (t *trialRunner) checkSyntax(ctx context.Context, settings ...Assignment) (string, error) {
	if len(settings) == 0 {
		return "", nil
	}
	// The empty log_line_prefix makes the message identical on all nodes.
	args := []string{"-C", "port", "-D", filepath.Dir(t.dir), "--config-file=/dev/null", "-c", "log_line_prefix="}
	for _, s := range settings {
		args = append(args, "-c", s.Name+"="+s.Value)
	}
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	err := t.program(ctx, "postgres", args...)
	if err == nil {
		return "", nil
	}
	if _, reason, found := strings.Cut(err.Error(), "FATAL:  "); found && ctx.Err() == nil {
		return reason, nil
	}
	return "", fmt.Errorf("check settings: %w", err)
}

// noWALMessage is the error that ends a successful trial start, at the point where PostgreSQL needs real data.
const noWALMessage = `required WAL directory "pg_wal" does not exist`

// ruleError matches the reason why PostgreSQL rejects a pg_hba.conf rule.
var ruleError = regexp.MustCompile(`(?s).*LOG:  (.*?)[;\s]+CONTEXT:  line`)

// tryStart starts PostgreSQL with the configuration of n in a directory without data. The server loads its libraries,
// certificates and rules, allocates its memory, and exits. tryStart returns why the server failed before that point, or
// "".
func (t *trialRunner) tryStart(ctx context.Context, n Node, ad *Adopted) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.SocketDir = t.dir
	if err := t.prepareDir(map[string]string{
		"postgresql.conf": n.PostgreSQLConf(Detached()),
		"pg_hba.conf":     n.HBAConf(Ordered{}, ad),
	}); err != nil {
		return "", fmt.Errorf("cannot prepare a trial start of PostgreSQL: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	start := func(logLevel string) error {
		return t.program(ctx, "postgres", "-D", t.dir, "-c", "listen_addresses=", "-c", "log_min_messages="+logLevel, "-c", "log_line_prefix=")
	}
	err := start("fatal")
	if err != nil && strings.Contains(err.Error(), "pg_hba.conf") { // The reason for an invalid rule has the level LOG.
		if m := ruleError.FindStringSubmatch(fmt.Sprint(start("log"))); m != nil {
			err = errors.New(m[1])
		}
	}
	cleanupErr := t.files.RemoveAll(t.dir)
	if err == nil || cleanupErr != nil || ctx.Err() != nil {
		return "", fmt.Errorf("cannot test the settings with a trial start of PostgreSQL: %w", errors.Join(err, cleanupErr, ctx.Err()))
	}
	reason := err.Error()
	if strings.Contains(reason, noWALMessage) {
		return "", nil
	}
	for _, lead := range []string{"FATAL:  ", "exit status 1: postgres: "} {
		if _, after, ok := strings.Cut(reason, lead); ok {
			reason = after
		}
	}
	return reason, nil
}

// prepareDir creates the trial directory, with the files that PostgreSQL reads before it looks for the WAL. files maps the
// names of the configuration files to their contents. prepareDir adds PG_VERSION and the control file to that map.
func (t *trialRunner) prepareDir(files map[string]string) error {
	if err := t.files.RemoveAll(t.dir); err != nil {
		return err
	}
	for _, sub := range []string{"", "global", "pg_notify", "pg_subtrans"} {
		if err := t.files.Mkdir(filepath.Join(t.dir, sub)); err != nil {
			return err
		}
	}
	for _, name := range []string{"PG_VERSION", "global/pg_control"} {
		b, err := t.files.ReadFile(filepath.Join(t.data, name))
		if err != nil {
			return err
		}
		files[name] = string(b)
	}
	for name, content := range files {
		if err := t.files.Create(filepath.Join(t.dir, name), []byte(content)); err != nil {
			return err
		}
	}
	return nil
}
