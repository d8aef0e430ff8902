package main

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
)

type statusCmd struct {
	Watch bool          `short:"w" help:"Keep updating until you press q or Ctrl-C. Outside a terminal, print the status after each change."`
	Every time.Duration `default:"1s" placeholder:"DURATION" help:"Refresh interval for --watch."`
}

// Run prints the cluster status and exits with the code of the cluster's health level.
func (c *statusCmd) Run(ctx context.Context, env *env) error {
	if c.Watch {
		return c.watch(ctx, env)
	}
	ctx, cancel := env.withTimeout(ctx, readTimeout)
	defer cancel()
	cluster, err := env.fetchCluster(ctx)
	if err != nil {
		return err
	}
	code := statusCode(cluster)
	if terminal, ok := terminalOf(env.out); ok && !env.json {
		_, err = fmt.Fprint(terminal, newHighlighter(terminal)(output.EscapeControls(statusText(cluster)), code))
	} else {
		err = env.print(cluster, statusText(cluster))
	}
	if err != nil {
		return err
	}
	if code != exitOK {
		return exitError{code: code}
	}
	return nil
}

// watch shows the cluster status until the user quits or --timeout expires, and exits with the code of the last status.
func (c *statusCmd) watch(ctx context.Context, env *env) error {
	if c.Every < minWatchInterval {
		return fmt.Errorf("--every %s is too short: the minimum is %s", c.Every, minWatchInterval)
	}
	if env.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, env.timeout)
		defer cancel()
	}
	w := &watcher{poll: statusSource(env), every: c.Every}
	last, err := runWatcher(ctx, env, w)
	switch {
	case err != nil:
		return err
	case !last.hasSnapshot && last.err != nil:
		return last.err
	case !last.hasSnapshot || last.err != nil:
		return exitError{code: exitUnknown}
	}
	if code := statusCode(last.cluster); code != exitOK {
		return exitError{code: code}
	}
	return nil
}
