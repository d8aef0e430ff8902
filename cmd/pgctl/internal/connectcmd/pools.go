package connectcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/pgcluster"
)

// Pools shows and controls the connection pools of the endpoints on all nodes of both sites.
type Pools struct {
	List      poolsListCmd      `cmd:"" default:"1" help:"List the clients and server connections of each pool." detail:"Exit codes: 0 complete list, 1 a node's pools are missing, 3 unknown."`
	Pause     poolsPauseCmd     `cmd:"" help:"Make new transactions on the pooled endpoint wait." detail:"This command waits until the running transactions have finished. A client waits for at most 60 s. The primary and standby endpoints are not paused."`
	Resume    poolsResumeCmd    `cmd:"" help:"End a pause."`
	Reconnect poolsReconnectCmd `cmd:"" help:"Replace the server connections of pools." detail:"Clients stay connected. A server connection closes after its transaction or session."`
}

type poolsListCmd struct{}

// Run prints the pools that have connections.
func (c *poolsListCmd) Run(ctx context.Context, env *command.Env) error {
	sites, err := findPoolSites(ctx, env)
	if err != nil {
		return err
	}
	ctx, cancel := env.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	list, err := sites.list(ctx)
	if err != nil {
		if old := command.ExplainOldNode(err); !errors.Is(old, err) {
			return old
		}
		return env.ExplainReadError(err)
	}
	if err := env.Print(list, formatPools(list)); err != nil || len(list.Failures) == 0 {
		return err
	}
	return exitcode.Error{Code: exitcode.Degraded, Err: fmt.Errorf("the list is incomplete\n%s", describePoolFailures(list.Failures))}
}

func formatPools(list client.EndpointPools) string {
	var b strings.Builder
	rows := [][]string{{"NODE", "ENDPOINT", "DATABASE", "ROLE", "CLIENTS", "WAITING", "ACTIVE", "IDLE", "SIZE"}}
	for _, p := range list.Pools {
		waiting, size := strconv.Itoa(p.WaitingClients), "-"
		if p.WaitingClients > 0 {
			waiting += fmt.Sprintf(" (%v)", p.LongestWait.Round(100*time.Millisecond))
		}
		if p.PoolSize > 0 {
			size = strconv.Itoa(p.PoolSize)
		}
		rows = append(rows, []string{
			string(p.Node), string(p.Endpoint), p.Database, p.Role, fmt.Sprintf("%d/%d", p.Clients, p.MaxClients), waiting,
			strconv.Itoa(p.ActiveServers), strconv.Itoa(p.IdleServers), size,
		})
	}
	if len(rows) == 1 {
		b.WriteString("No endpoint has connections.\n")
	} else {
		b.WriteString(output.FormatTable(rows, output.CutMiddle(0, 6)))
	}
	for _, pause := range list.Pauses {
		display.WriteWrapped(&b, "  ", "%s is paused on %s until %s", output.OneLine(pause.Database), pause.Node, pause.Until.UTC().Format(display.TimeLayout))
	}
	return b.String()
}

func describePoolFailures(failures []wire.PoolFailure) string {
	var lines []string
	for _, f := range failures {
		lines = append(lines, fmt.Sprintf("%s: %s", f.Node, f.Error))
	}
	return strings.Join(lines, "\n")
}

type poolsPauseCmd struct {
	Databases []string      `arg:"" name:"database" sep:"none" help:"Databases whose pools to pause."`
	For       time.Duration `default:"1m" placeholder:"DURATION" help:"Time after which the pools resume, at most 1h."`
	NoWait    bool          `help:"Do not wait for the running transactions."`
	Yes       bool          `short:"y" help:"Skip the confirmation prompt."`
	command.DryRunFlag
	command.ReasonFlag
}

// Run pauses the pools, and waits until they no longer use the databases.
func (c *poolsPauseCmd) Run(ctx context.Context, env *command.Env) error {
	if c.For < time.Second || c.For > time.Hour {
		return fmt.Errorf("--for must be between 1s and 1h, got %v", c.For)
	}
	pools := namePools(c.Databases)
	sites, err := findPoolSites(ctx, env)
	if err != nil {
		return err
	}
	if c.DryRun {
		return sites.dryRun(ctx, fmt.Sprintf("pause %s for %v", pools, c.For))
	}
	if !c.Yes {
		if err := env.Confirm(ctx, "Pause %s for %v?\nNew transactions wait, and fail after 60 s.", pools, c.For); err != nil {
			return err
		}
	}
	ctx, cancel := env.WithTimeout(ctx, command.SwitchoverTimeout)
	defer cancel()
	until := time.Now().Add(c.For)
	result, err := sites.change(ctx, client.PoolRequest{Action: wire.PoolPause, Databases: c.Databases, Seconds: int(c.For.Seconds()), Reason: c.Reason})
	if err != nil {
		return err
	}
	if !c.NoWait {
		// Once the pause has ended, a moment without transactions would no longer mean that the pools are idle.
		ctx, cancel := context.WithDeadline(ctx, until)
		defer cancel()
		if _, err := command.PollUntil(ctx, env, "the running transactions finished", sites.list, c.checkIdle); err != nil {
			cause, _, _ := strings.Cut(err.Error(), "\n")
			return fmt.Errorf("%s\nThe pause lasts until %s. Run pgctl top to find the transactions, or pgctl pools resume", cause, until.UTC().Format(display.TimeLayout))
		}
	}
	return env.Print(result, fmt.Sprintf("paused %s until %s\n", pools, until.UTC().Format(display.TimeLayout)))
}

func (c *poolsPauseCmd) checkIdle(list client.EndpointPools) (idle bool, pending string) {
	if len(list.Failures) > 0 {
		return false, "waiting for a response from " + string(list.Failures[0].Node)
	}
	running := 0
	for _, p := range list.Pools {
		if p.Endpoint == pgcluster.EndpointPooled && slices.Contains(c.Databases, p.Database) {
			running += p.ActiveServers
		}
	}
	return running == 0, "waiting for " + words.CountNoun(running, "transaction")
}

// poolSelection is the command line of the commands that apply to all databases by default.
type poolSelection struct {
	Databases []string `arg:"" optional:"" name:"database" sep:"none" help:"Databases whose pools to change (default: all)."`
	command.NoConfirmFlag
	command.DryRunFlag
	command.ReasonFlag
}

func (s *poolSelection) run(ctx context.Context, env *command.Env, action wire.PoolAction, done string) error {
	sites, err := findPoolSites(ctx, env)
	if err != nil {
		return err
	}
	if s.DryRun {
		return sites.dryRun(ctx, string(action)+" "+namePools(s.Databases))
	}
	ctx, cancel := env.WithTimeout(ctx, command.ChangeTimeout)
	defer cancel()
	result, err := sites.change(ctx, client.PoolRequest{Action: action, Databases: s.Databases, Reason: s.Reason})
	if err != nil {
		return err
	}
	return env.Print(result, done+" "+namePools(s.Databases)+"\n")
}

type poolsResumeCmd struct{ poolSelection }

// Run ends the pause of the pools.
func (c *poolsResumeCmd) Run(ctx context.Context, env *command.Env) error {
	return c.run(ctx, env, wire.PoolResume, "resumed")
}

type poolsReconnectCmd struct{ poolSelection }

// Run makes the pools replace their server connections.
func (c *poolsReconnectCmd) Run(ctx context.Context, env *command.Env) error {
	return c.run(ctx, env, wire.PoolReconnect, "reconnected")
}

func namePools(databases []string) string {
	if len(databases) == 0 {
		return "all pools"
	}
	return "the pools of " + output.OneLine(strings.Join(databases, ", "))
}

func requireEndpoints(c client.Cluster) string {
	for _, n := range c.Nodes {
		if n.Endpoints != nil {
			return ""
		}
	}
	return "no node serves endpoints, so there are no pools"
}

// RefreshEndpoints waits until the endpoints have loaded a change of roles, rules or settings, so that a script can connect
// as soon as pgctl exits.
func RefreshEndpoints(ctx context.Context, e *command.Env) {
	ctx, cancel := context.WithTimeout(ctx, command.ReadTimeout)
	defer cancel()
	_, _ = e.Writer.ChangeClusterPools(ctx, client.PoolRequest{Action: wire.PoolRefresh}) // The endpoints also find the change by themselves.
}
