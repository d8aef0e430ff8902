package monitorcmd

import (
	"context"
	"fmt"
	"time"

	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/clustertext"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/watch"
)

// Status is the command pgctl status, which shows each node's role and replication lag.
type Status struct {
	Watch bool          `short:"w" help:"Keep updating until you press q or Ctrl-C. Outside a terminal, print the status after each change."`
	Every time.Duration `default:"1s" placeholder:"DURATION" help:"Refresh interval for --watch."`
}

// Run prints the cluster status and exits with the code of the cluster's health level.
func (c *Status) Run(ctx context.Context, env *command.Env) error {
	if c.Watch {
		return c.watch(ctx, env)
	}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	cluster, err := env.FetchCluster(ctx)
	if err != nil {
		return err
	}
	code := exitcode.ForStatus(cluster)
	if terminal, ok := display.TerminalOf(env.Out); ok && !env.JSON {
		_, err = fmt.Fprint(terminal, display.NewHighlighter(terminal)(output.EscapeControls(clustertext.StatusText(cluster)), code))
	} else {
		err = env.Print(cluster, clustertext.StatusText(cluster))
	}
	if err != nil {
		return err
	}
	if code != exitcode.OK {
		return exitcode.Error{Code: code}
	}
	return nil
}

// watch shows the cluster status until the user quits or --timeout expires, and exits with the code of the last status.
func (c *Status) watch(ctx context.Context, env *command.Env) error {
	if c.Every < watch.MinWatchInterval {
		return fmt.Errorf("--every %s is too short: the minimum is %s", c.Every, watch.MinWatchInterval)
	}
	if env.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, env.Timeout)
		defer cancel()
	}
	w := &watch.Watcher{Poll: watch.StatusSource(env), Every: c.Every}
	last, err := watch.RunWatcher(ctx, env, w)
	switch {
	case err != nil:
		return err
	case !last.HasSnapshot && last.Err != nil:
		return last.Err
	case !last.HasSnapshot || last.Err != nil:
		return exitcode.Error{Code: exitcode.Unknown}
	}
	if code := exitcode.ForStatus(last.Cluster); code != exitcode.OK {
		return exitcode.Error{Code: code}
	}
	return nil
}
