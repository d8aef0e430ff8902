package main

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
)

// Status is the command pgctl status, which shows each node's role and replication lag.
type Status struct {
	Watch bool          `short:"w" help:"Keep updating until you press q or Ctrl-C. Outside a terminal, print the status after each change."`
	Every time.Duration `default:"1s" placeholder:"DURATION" help:"Refresh interval for --watch."`
}

// Run prints the cluster status and exits with the code of the cluster's health level.
func (c *Status) Run(ctx context.Context, env *Env) error {
	if c.Watch {
		return c.watch(ctx, env)
	}
	ctx, cancel := env.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	code := ForStatus(cluster)
	if terminal, ok := TerminalOf(env.Out); ok && !env.JSON {
		_, err = fmt.Fprint(terminal, NewHighlighter(terminal)(output.EscapeControls(StatusText(cluster)), code))
	} else {
		err = env.Print(cluster, StatusText(cluster))
	}
	if err != nil {
		return err
	}
	if code != OK {
		return Error{Code: code}
	}
	return nil
}

// watch shows the cluster status until the user quits or --timeout expires, and exits with the code of the last status.
func (c *Status) watch(ctx context.Context, env *Env) error {
	if c.Every < MinWatchInterval {
		return fmt.Errorf("--every %s is too short: the minimum is %s", c.Every, MinWatchInterval)
	}
	if env.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, env.Timeout)
		defer cancel()
	}
	w := &Watcher{Poll: StatusSource(env), Every: c.Every}
	last, err := RunWatcher(ctx, env, w)
	switch {
	case err != nil:
		return err
	case !last.HasSnapshot && last.Err != nil:
		return last.Err
	case !last.HasSnapshot || last.Err != nil:
		return Error{Code: Unknown}
	}
	if code := ForStatus(last.Cluster); code != OK {
		return Error{Code: code}
	}
	return nil
}
