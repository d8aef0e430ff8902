// The console accepts an exported directory, which has one part for each definition.
//go:debug multipartmaxparts=4500

// Command xpd runs on every host of the cluster. It serves experiments, takes part in choosing the primary, and manages
// the local PostgreSQL server. Its other subcommands import data, print reports, and run a whole cluster on one
// machine.
package main

import (
	"context"
	_ "embed" // for examples.txt
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
	"github.com/xpd-platform/xpd/cmd/internal/completion"
	"github.com/xpd-platform/xpd/cmd/internal/version"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/accesscmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/applycmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/archivecmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/democmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/docscmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/experimentcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/feedcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/importcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/localcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/nodecmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/recommendcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/reportcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/sinkcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/sqlcmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/targetcmd"
)

// cli is the whole command line. Each command is a struct in its feature's package under internal,
// with a Run method; kong passes Run the values bound in run.
type cli struct {
	Version version.Flag `short:"V" help:"Print the version, commit and Go version."`

	Experiment experimentcmd.Experiment `cmd:"" group:"Experiments" help:"List, start, stop and manage experiments."`
	Flag       flagcmd.Flag             `cmd:"" set:"kind=flag" group:"Experiments" help:"Create, roll out and clean up feature flags."`
	Apply      applycmd.Apply           `cmd:"" group:"Experiments" help:"Create or update experiments and flags from files." detail:"xpd shows the changes and asks for confirmation before it applies them."`
	Export     applycmd.Export          `cmd:"" group:"Experiments" help:"Write all definitions as files for xpd apply." detail:"xpd writes one file for each domain, segment, layer, shared metric, flag and experiment, and deletes the outdated files of earlier exports. To export events and assignments, see xpd sink."`
	Validate   applycmd.Validate        `cmd:"" group:"Experiments" help:"Check definition files for errors, without a cluster."`
	Layer      targetcmd.Target         `cmd:"" set:"kind=layer" group:"Experiments" help:"Show layers and their version history."`
	Domain     targetcmd.Target         `cmd:"" set:"kind=domain" group:"Experiments" help:"Show traffic domains and their version history."`
	Segment    targetcmd.Segment        `cmd:"" set:"kind=segment" group:"Experiments" help:"Show and delete audience segments."`
	Lease      experimentcmd.Lease      `cmd:"" group:"Experiments" help:"Manage the leases of SDKs that use local evaluation."`

	ChangeRequest flagcmd.ChangeRequest `cmd:"" group:"Experiments" help:"Review changes that affect flags which require approval."`

	Report   reportcmd.Report   `cmd:"" group:"Results" help:"Show an experiment's results."`
	Series   reportcmd.Series   `cmd:"" group:"Results" help:"Show sessions, orders and sales over time."`
	Power    reportcmd.Power    `cmd:"" group:"Results" help:"Calculate an experiment's duration or detectable effect."`
	Holdout  reportcmd.Holdout  `cmd:"" group:"Results" help:"Show the combined effect of all experiments."`
	Outliers reportcmd.Outliers `cmd:"" group:"Results" help:"List or void events with extreme amounts or values."`
	Link     reportcmd.Link     `cmd:"" group:"Results" help:"Share results with people who have no token."`

	Import  importcmd.Import   `cmd:"" group:"Data import and export" help:"Import assignments or events from a file."`
	Feed    feedcmd.Feed       `cmd:"" group:"Data import and export" help:"Manage scheduled imports from other systems."`
	Sink    sinkcmd.Sink       `cmd:"" group:"Data import and export" help:"Export data to Parquet, Kafka, ClickHouse or a webhook."`
	SQL     sqlcmd.SQL         `cmd:"" name:"sql" group:"Data import and export" help:"Print the SQL that creates xpd.track, for migrations and tests." detail:"The output is one statement, which a database's owner can run on any PostgreSQL server, through any driver and repeatedly. The statement does nothing in a database whose tracking is managed by pgctl apply. The command needs no cluster."`
	Archive archivecmd.Archive `cmd:"" group:"Data import and export" help:"Move old events from the database to monthly files."`

	Retention archivecmd.Retention `cmd:"" group:"Data import and export" help:"Delete old events automatically."`

	Model     recommendcmd.Model     `cmd:"" group:"Recommendations" help:"Manage recommendation models and exclusion rules."`
	Recommend recommendcmd.Recommend `cmd:"" group:"Recommendations" help:"Show and explain a model's recommendations for a unit."`

	Token  accesscmd.Token  `cmd:"" group:"Access control" help:"Create, list and revoke API tokens."`
	Person accesscmd.Person `cmd:"" group:"Access control" help:"Manage the roles of console users." detail:"Console users sign in with single sign-on: see --oidc-issuer and --sign-in-proxy of xpd run."`
	Certs  accesscmd.Certs  `cmd:"" group:"Access control" help:"Create and renew a cluster's TLS certificates."`

	Run     nodecmd.Run     `cmd:"" group:"Nodes and disaster recovery" help:"Run a cluster node."`
	Edge    nodecmd.Edge    `cmd:"" group:"Nodes and disaster recovery" help:"Run a sidecar that evaluates treatments locally." detail:"An edge runs next to an application and serves treatments, exposures, events, aliases and OFREP, without a database. Its token needs the roles assign and ingest."`
	Health  nodecmd.Health  `cmd:"" group:"Nodes and disaster recovery" help:"Check whether a node or an edge can serve requests." detail:"The exit code is 0 if the node or edge is ready, and 1 otherwise. The container images use this command as their health check."`
	Local   localcmd.Local  `cmd:"" group:"Nodes and disaster recovery" help:"Run a three-node cluster on this machine."`
	Recover nodecmd.Recover `cmd:"" group:"Nodes and disaster recovery" help:"Recover a cluster that lost its quorum or its addresses." detail:"Run this command on every surviving node after most nodes are permanently lost, or after the nodes' addresses have changed."`
	Restore nodecmd.Restore `cmd:"" group:"Nodes and disaster recovery" help:"Restore a backup into a new cluster." detail:"Use this command when all hosts are lost. To restore a running cluster, use pgctl restore."`
	Fence   nodecmd.Fence   `cmd:"" hidden:"" group:"Nodes and disaster recovery" help:"Fence PostgreSQL when xpd cannot. Started by xpd run."`

	OrphanGuard nodecmd.OrphanGuard `cmd:"" hidden:"" group:"Nodes and disaster recovery" help:"Kill PostgreSQL's processes when their postmaster dies. Started by xpd run."`

	Docs docscmd.Docs `cmd:"" group:"Shell and version" help:"Write this release's manual as a static website." detail:"Every node also serves the manual at /docs/."`

	Completion completion.Command `cmd:"" group:"Shell and version" help:"Print a completion script for bash, zsh or fish."`
	Build      version.Command    `cmd:"" name:"version" group:"Shell and version" help:"Print the version, commit and Go version."`
	Complete   completeCmd        `cmd:"" name:"__complete" hidden:"" group:"Shell and version" help:"Print completions. Called by the completion scripts."`

	Demo          democmd.Demo          `cmd:"" group:"Demos and benchmarks" help:"Inject faults into a local cluster and count lost writes."`
	DemoRecommend democmd.DemoRecommend `cmd:"" group:"Demos and benchmarks" help:"Compare recommendation models in a local experiment."`
	Simulate      democmd.Simulate      `cmd:"" group:"Demos and benchmarks" help:"Simulate users, edits and faults, and verify all responses."`
	SimulateShop  democmd.SimulateApp   `cmd:"" hidden:"" group:"Demos and benchmarks" help:"Simulate an application that uses local evaluation. Started by xpd simulate."`
	Bench         democmd.Bench         `cmd:"" group:"Demos and benchmarks" help:"Measure latency and write pauses on this machine."`
	BenchFailover democmd.BenchFailover `cmd:"" group:"Demos and benchmarks" help:"Measure write pauses during failovers (requires root)."`
	BenchTuning   democmd.BenchTuning   `cmd:"" group:"Demos and benchmarks" help:"Measure the effect of PostgreSQL settings." detail:"The benchmark starts its own PostgreSQL servers and compares them side by side."`
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], command.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr})
	stop()
	if err == nil {
		return
	}
	if exit, ok := errors.AsType[command.ExitError](err); ok {
		os.Exit(exit.Code)
	}
	fmt.Fprintln(os.Stderr, "xpd:", err)
	os.Exit(1)
}

//go:embed examples.txt
var examples string

// newParser returns the parser that fills c.
func newParser(c *cli, options ...kong.Option) (*kong.Kong, error) {
	return kong.New(c, slices.Concat(clihelp.Options(examples), []kong.Option{
		kong.Name("xpd"), kong.UsageOnError(), kong.Vars(clientflags.Vars(command.TokenEnv)),
		kong.Description("xpd is a self-hosted A/B testing service with its own highly available PostgreSQL cluster. To manage the cluster, use pgctl."),
	}, options)...)
}

func run(ctx context.Context, args []string, s command.Streams) error {
	var c cli
	parser, err := newParser(&c, kong.Writers(s.Out, s.Err))
	if err != nil {
		return err
	}
	cmd, err := parser.Parse(args)
	if version.Printed(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if cmd.Command() != "run" && cmd.Command() != "edge" {
		ctx = client.WithWaiting(ctx, func(p *client.Problem) { command.PrintWaitReason(s, p) })
	}
	cmd.BindTo(ctx, (*context.Context)(nil))
	return cmd.Run(s)
}
