package pgconf

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/xpd-platform/xpd/pgcluster/internal/userfs"
)

// trialTimeout is generous: it is a program that starts and ends.
const trialTimeout = 10 * time.Second

// trials ask PostgreSQL itself about a configuration, away from the data.
type trials struct {
	dir, data string
	files     userfs.Owner
	program   func(ctx context.Context, name string, args ...string) error

	mu sync.Mutex // one start at a time
}

// parse returns why PostgreSQL does not understand the settings, or "".
func (t *trials) parse(ctx context.Context, all ...Assignment) (string, error) {
	if len(all) == 0 {
		return "", nil
	}
	// Without the time and the process in front of each line, all nodes say the same.
	args := []string{"-C", "port", "-D", filepath.Dir(t.dir), "--config-file=/dev/null", "-c", "log_line_prefix="}
	for _, s := range all {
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

// noWAL is how a trial ends that has come as far as the data.
const noWAL = `required WAL directory "pg_wal" does not exist`

// start starts PostgreSQL as n, in a folder where there is no data: it loads its libraries,
// certificates and rules, takes its memory, and ends. It returns why it did not come so far,
// or "".
func (t *trials) start(ctx context.Context, n Node, ad *Adopted) (string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.Run = t.dir
	if err := t.prepare(map[string]string{
		"postgresql.conf": n.PostgreSQLConf(Detached()),
		"pg_hba.conf":     n.HBAConf(Ordered{}, ad),
	}); err != nil {
		return "", fmt.Errorf("prepare a trial of settings: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, trialTimeout)
	defer cancel()
	err := t.program(ctx, "postgres", "-D", t.dir, "-c", "listen_addresses=", "-c", "log_min_messages=fatal", "-c", "log_line_prefix=")
	left := t.files.RemoveAll(t.dir)
	if err == nil || left != nil || ctx.Err() != nil {
		return "", fmt.Errorf("try settings: %w", errors.Join(err, left, ctx.Err()))
	}
	reason := err.Error()
	if strings.Contains(reason, noWAL) {
		return "", nil
	}
	for _, lead := range []string{"FATAL:  ", "exit status 1: postgres: "} {
		if _, after, ok := strings.Cut(reason, lead); ok {
			reason = after
		}
	}
	return reason, nil
}

// prepare makes the folder of a start: what PostgreSQL looks at before its WAL.
func (t *trials) prepare(files map[string]string) error {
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
