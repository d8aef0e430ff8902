// Command xpd runs on every host of the cluster. It serves experiments, takes part in choosing the primary, and manages
// the local PostgreSQL server. Its other subcommands import data, print reports, and run a whole cluster on one
// machine.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/version"
)

// cli is the whole command line. Each command is a struct in a file of its own,
// with a Run method; kong passes Run the values bound in run.
type cli struct {
	Version version.Flag `short:"V" help:"Print version, commit and Go version."`

	Run           runCmd           `cmd:"" help:"Run the daemon of one node."`
	Fence         fenceCmd         `cmd:"" hidden:"" help:"Close PostgreSQL when xpd cannot: started by xpd run."`
	Local         localCmd         `cmd:"" help:"Run a three-node cluster on this machine."`
	Demo          demoCmd          `cmd:"" help:"Break a loaded cluster on this machine and count what was lost."`
	DemoRecommend demoRecommendCmd `cmd:"" help:"Train models on a cluster on this machine, try them in an experiment, and print its report."`
	Simulate      simulateCmd      `cmd:"" help:"Have simulated people use experiments while these are edited and nodes fail, and judge every answer."`
	SimulateShop  simulateShopCmd  `cmd:"" hidden:"" help:"Be a shop that decides in its own process: started by xpd simulate."`
	Bench         benchCmd         `cmd:"" help:"Measure pauses and latencies on this machine."`
	BenchFailover benchFailoverCmd `cmd:"" help:"Measure how long writes pause when the primary goes, on hosts of their own (root)."`
	BenchTuning   benchTuningCmd   `cmd:"" help:"Measure whether settings of PostgreSQL help, side by side on servers of its own."`
	Recover       recoverCmd       `cmd:"" help:"Let the survivors go on when most nodes are lost for good, or have new addresses."`
	Restore       restoreCmd       `cmd:"" help:"Give a new cluster the data of a backup, when all hosts are lost."`
	Certs         certsCmd         `cmd:"" help:"Make and renew the certificates of a cluster."`
	Token         tokenCmd         `cmd:"" help:"Make, list and revoke tokens of services and people."`
	Person        personCmd        `cmd:"" help:"Say what people may do who sign in by a proxy."`
	Link          linkCmd          `cmd:"" help:"Show a result to somebody without a token, for a while."`
	Import        importCmd        `cmd:"" help:"Load assignments or events from a file."`
	Feed          feedCmd          `cmd:"" help:"Load other systems' data on a schedule, as a file says."`
	Model         modelCmd         `cmd:"" help:"Make, train and take back the models that recommend items."`
	Recommend     recommendCmd     `cmd:"" help:"Print what a model would recommend to a unit, and why."`
	Archive       archiveCmd       `cmd:"" help:"Move old events out of the database into files, month by month."`
	Sink          sinkCmd          `cmd:"" help:"Send all that happens to Parquet files, Kafka, ClickHouse or a webhook."`
	Report        reportCmd        `cmd:"" help:"Print which treatment of an experiment won."`
	Series        seriesCmd        `cmd:"" help:"Print sessions, orders and sales by day, week or month."`
	Outliers      outliersCmd      `cmd:"" help:"List events with absurd amounts or values, and take them back."`
	Holdout       holdoutCmd       `cmd:"" help:"Print what all experiments have brought together."`
	Power         powerCmd         `cmd:"" help:"Say how long an experiment must run, or which effect it can show."`
	Experiment    experimentCmd    `cmd:"" help:"Show experiments, and start, pause, stop and switch them off."`
	Domain        targetCmd        `cmd:"" help:"Show shares of the traffic, and who changed them."`
	Layer         targetCmd        `cmd:"" help:"Show layers, and who made them."`
	Segment       targetCmd        `cmd:"" help:"Show saved groups of units, and who changed them."`
	Lease         leaseCmd         `cmd:"" help:"Show the shops that decide in their own process, and whom an edit waits for."`
	Apply         applyCmd         `cmd:"" help:"Make experiments what files say; shows the difference first."`
	Validate      validateCmd      `cmd:"" help:"Look for mistakes in such files, without a cluster."`
	Build         version.Command  `cmd:"" name:"version" help:"Print version, commit and Go version."`
}

// streams are a command's standard input, output and error.
type streams struct {
	in       io.Reader
	out, err io.Writer
}

// exitError sets the exit code without printing a message, because the command has already printed one.
type exitError struct{ code int }

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", e.code) }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], streams{os.Stdin, os.Stdout, os.Stderr})
	stop()
	if err == nil {
		return
	}
	if exit, ok := errors.AsType[exitError](err); ok {
		os.Exit(exit.code)
	}
	fmt.Fprintln(os.Stderr, "xpd:", err)
	os.Exit(1)
}

func run(ctx context.Context, args []string, s streams) error {
	var c cli
	parser, err := kong.New(&c, kong.Name("xpd"), kong.Writers(s.out, s.err),
		kong.Description("Experiments on a PostgreSQL cluster that keeps itself alive."), kong.UsageOnError(),
		kong.Vars(clientflags.Vars(tokenEnv)))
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
	if cmd.Command() != "run" {
		ctx = client.WithWaiting(ctx, func(p *client.Problem) { printWaitReason(s, p) })
	}
	cmd.BindTo(ctx, (*context.Context)(nil))
	return cmd.Run(s)
}
