package nodecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/failover/explain"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Release is the command pgctl release, which turns the primary into plain PostgreSQL.
type Release struct {
	Node   string `arg:"" help:"Name of the primary."`
	Yes    bool   `short:"y" help:"Skip the confirmation prompt."`
	DryRun bool   `help:"Check that the release is possible, without changing anything."`
	command.ReasonFlag
}

// Run starts the release unless it has already started, and waits for its end.
func (c *Release) Run(ctx context.Context, env *command.Env) error {
	id := pgcluster.NodeID(c.Node)
	fetch := func(ctx context.Context) (failover.ReleaseStatus, error) { return env.Reader.ReleaseStatus(ctx, id) }
	readCtx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	status, err := fetch(readCtx)
	switch {
	case err != nil:
		return env.ExplainReadError(err)
	case status.Refused != "":
		return command.ExplainChangeError(&client.Problem{Type: "/problems/refused", Detail: status.Refused})
	case c.DryRun && status.Started:
		return output.DryRun(env.Out, env.JSON, "wait for the release of "+c.Node+", which has already started")
	case c.DryRun:
		return env.DryRun(ctx, "end the cluster, stop all standbys, and restart "+c.Node+" as a plain PostgreSQL server")
	case !status.Started && !c.Yes && env.Prompt(ctx, releasePrompt, id) != c.Node:
		return command.ErrAborted
	}
	ctx, cancel = env.WithTimeout(ctx, command.NodeTimeout)
	defer cancel()
	if !status.Started {
		if err := env.Writer.ReleaseNode(ctx, id, c.Reason); err != nil {
			return command.ExplainChangeError(err)
		}
	}
	if status, err = command.PollUntil(ctx, env, c.Node+" was released", fetch, checkRelease); err != nil {
		return err
	}
	return env.Print(status, formatRelease(status))
}

const releasePrompt = `Releasing %[1]s ENDS THE CLUSTER, and cannot be undone.
%[1]s restarts as a plain PostgreSQL server with all databases.
Standbys, failover, backups and experiments stop.
To continue, type the node's name, %[1]s.
Name of the node: `

func checkRelease(s failover.ReleaseStatus) (done bool, pending string) {
	switch {
	case slices.Contains(s.Unreachable, s.Node):
		return false, fmt.Sprintf("%s is unreachable; the release continues when xpd runs there", s.Node)
	case s.Progress.Error != "":
		return false, fmt.Sprintf("%s retries after an error: %s", s.Node, s.Progress.Error)
	case s.Progress.Superuser == "":
		return false, fmt.Sprintf("restarting %s as a plain PostgreSQL server", s.Node)
	case !s.Progress.Done:
		return false, "removing xpd's replication slots and roles"
	case len(s.Stopping) > 0:
		return false, "stopping PostgreSQL on " + explain.List(s.Stopping)
	}
	return true, ""
}

func formatRelease(s failover.ReleaseStatus) string {
	var b strings.Builder
	fmt.Fprintf(&b, `%[1]s is a plain PostgreSQL server, without standbys and without xpd's backups.
  Data and configuration: %[2]s
  Binaries:               %[3]s
  Superuser:              %[4]s
Next, stop and disable xpd on every host, and set up a service that starts PostgreSQL on %[1]s at boot.
`, s.Node, s.Progress.DataDir, s.Progress.BinDir, s.Progress.Superuser)
	if len(s.Unreachable) > 0 {
		fmt.Fprintf(&b, "Warning: cannot reach %s. Stop PostgreSQL there, or clients can read outdated data.\n", explain.List(s.Unreachable))
	}
	return b.String()
}
