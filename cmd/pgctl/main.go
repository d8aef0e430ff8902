// Command pgctl lets a DBA inspect and manage the cluster. It uses the HTTP API of any xpd node, and can do nothing to
// the cluster that the API cannot.
package main

import (
	"context"
	_ "embed" // for examples.txt
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/clihelp"
	"github.com/xpd-platform/xpd/cmd/internal/completion"
	"github.com/xpd-platform/xpd/cmd/internal/version"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/applycmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/backupcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/command"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/connectcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/display"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/exitcode"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/failovercmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/monitorcmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/nodecmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/restorecmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/settingscmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/sitecmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/tunecmd"
	"github.com/xpd-platform/xpd/cmd/pgctl/internal/upgradecmd"
)

// cli is the whole command line. Each command is a struct in its feature's package under internal,
// with a Run method; kong passes Run the values bound in run. See siteScope for the tag "sites".
type cli struct {
	clientflags.Flags `envprefix:"PGCTL_"`

	Timeout time.Duration `env:"PGCTL_TIMEOUT" placeholder:"DURATION" help:"Maximum time to wait (default: depends on the command, such as 5s for reads and 1m for a switchover)."`
	JSON    bool          `help:"Print the result as JSON."`

	Version version.Flag `short:"V" help:"Print the version, commit and Go version."`

	Operator string `env:"PGCTL_OPERATOR" placeholder:"NAME" help:"Name to record in the history as the author of a change (default: the operating system user)."`

	Status  monitorcmd.Status  `cmd:"" group:"Monitoring and diagnosis" help:"Show each node's role and replication lag." detail:"Exit codes: 0 healthy, 1 degraded, 2 writes blocked, 3 unknown. Any other pgctl failure exits with 4."`
	Why     monitorcmd.Why     `cmd:"" group:"Monitoring and diagnosis" help:"Explain blocked writes or a stalled failover, and the fix." detail:"Exit codes: 0 healthy, 1 degraded, 2 writes blocked, 3 unknown."`
	Doctor  monitorcmd.Doctor  `cmd:"" group:"Monitoring and diagnosis" help:"Check the cluster for current and upcoming problems." detail:"Exit codes: 0 no problems, 1 warnings, 2 critical, 3 unknown."`
	Top     monitorcmd.Top     `cmd:"" group:"Monitoring and diagnosis" help:"Show the current bottlenecks." detail:"In a terminal, the display updates continuously. Exit codes: 0 no problems, 1 a bottleneck or warnings, 2 critical, 3 unknown."`
	History monitorcmd.History `cmd:"" group:"Monitoring and diagnosis" help:"Show the cluster's events, oldest first."`
	Audit   monitorcmd.Audit   `cmd:"" group:"Monitoring and diagnosis" help:"Show the audit log of change requests, oldest first."`
	Notify  monitorcmd.Notify  `cmd:"" group:"Monitoring and diagnosis" help:"Show and test notification receivers."`
	DSN     connectcmd.DSN     `cmd:"" sites:"both" name:"dsn" group:"Monitoring and diagnosis" help:"Print a connection string that finds the primary."`
	Psql    connectcmd.Psql    `cmd:"" sites:"both" group:"Monitoring and diagnosis" help:"Open psql on the primary." detail:"Without --user, this command connects as the administrator, which works only for root or postgres on the primary's host."`

	Switchover failovercmd.Switchover `cmd:"" group:"Switchover and failover" help:"Move the primary role to another node."`
	Plan       failovercmd.Plan       `cmd:"" group:"Switchover and failover" help:"Preview a failover or switchover." detail:"This command changes nothing. Exit codes: 0 possible, 3 unknown, 4 refused."`
	Pause      failovercmd.Pause      `cmd:"" group:"Switchover and failover" help:"Pause automatic failover."`
	Resume     failovercmd.Resume     `cmd:"" group:"Switchover and failover" help:"Resume automatic failover."`
	Failover   failovercmd.Failover   `cmd:"" group:"Switchover and failover" help:"Force a failover that may lose acknowledged writes." detail:"Use this command only as a last resort. Run pgctl why first."`
	Site       sitecmd.Site           `cmd:"" sites:"named" group:"Switchover and failover" help:"Manage a standby site in another data center."`
	LostWrites monitorcmd.LostWrites  `cmd:"" sites:"both" group:"Switchover and failover" help:"Show the writes that were recovered after a forced failover or promotion."`

	Backup  backupcmd.Backup   `cmd:"" sites:"both" group:"Backup and restore" help:"Configure, create, list and test backups."`
	Restore restorecmd.Restore `cmd:"" sites:"both" group:"Backup and restore" help:"Restore data to a point in time." detail:"Restore one database or its tables with --database, restore into a local directory with --to, or replace the whole cluster's data with --cluster."`

	Node        nodecmd.Node        `cmd:"" group:"Nodes" help:"Add, remove, replace or tag nodes."`
	Restart     nodecmd.Restart     `cmd:"" group:"Nodes" help:"Restart PostgreSQL on one node, or on all nodes in turn."`
	Maintenance nodecmd.Maintenance `cmd:"" group:"Nodes" help:"Take a standby or witness out of service for host maintenance."`
	Fence       nodecmd.Fence       `cmd:"" group:"Nodes" help:"Stop PostgreSQL on a node and keep it stopped."`
	Unfence     nodecmd.Unfence     `cmd:"" group:"Nodes" help:"Return a fenced node to service."`
	Reclone     nodecmd.Reclone     `cmd:"" group:"Nodes" help:"Replace a standby's data with a new copy from the primary."`
	Release     nodecmd.Release     `cmd:"" group:"Nodes" help:"End the cluster and turn the primary into plain PostgreSQL." detail:"The server keeps all databases, and loses xpd's replication slots, roles and settings. The standbys stop. A release cannot be undone."`

	Settings settingscmd.Settings `cmd:"" group:"Configuration and upgrades" help:"Show or change cluster-wide settings."`
	Apply    applycmd.Apply       `cmd:"" sites:"both" group:"Configuration and upgrades" help:"Make settings, rules, roles and databases match a file." detail:"Objects that the file does not name stay unchanged. Exit codes of --dry-run: 0 no changes, 1 changes, 3 unknown, 4 invalid or refused."`
	Export   applycmd.Export      `cmd:"" sites:"both" group:"Configuration and upgrades" help:"Print the current state as a file for pgctl apply."`
	HBA      applycmd.HBA         `cmd:"" sites:"both" name:"hba" group:"Configuration and upgrades" help:"Show or change the pg_hba.conf rules for applications."`
	Pools    connectcmd.Pools     `cmd:"" sites:"both" group:"Configuration and upgrades" help:"List, pause or reconnect the endpoints' connection pools."`
	Tune     tunecmd.Tune         `cmd:"" group:"Configuration and upgrades" help:"Recommend settings for PostgreSQL, the kernel and disks."`
	Upgrade  upgradecmd.Upgrade   `cmd:"" group:"Configuration and upgrades" help:"Upgrade PostgreSQL to a newer major version, or roll back." detail:"Without flags, this command shows the status of the last upgrade."`

	Completion completion.Command `cmd:"" sites:"none" group:"Shell and version" help:"Print a completion script for bash, zsh or fish."`
	Build      version.Command    `cmd:"" sites:"none" name:"version" group:"Shell and version" help:"Print the version, commit and Go version."`
	Complete   completeCmd        `cmd:"" sites:"none" name:"__complete" hidden:"" group:"Shell and version" help:"Print completions. Called by the completion scripts."`
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(exitCode(err, os.Stderr))
}

// exitCode prints err to w and returns the corresponding exit code.
func exitCode(err error, w io.Writer) int {
	if err == nil {
		return exitcode.OK
	}
	exit, ok := errors.AsType[exitcode.Error](err)
	if !ok {
		exit = exitcode.Error{Code: exitcode.Failed, Err: err}
	}
	if exit.Err != nil {
		var b strings.Builder
		for line := range strings.Lines("pgctl: " + exit.Err.Error()) {
			display.WriteWrapped(&b, "  ", "%s", line)
		}
		fmt.Fprint(display.EscapingWriter{W: w}, b.String())
	}
	return exit.Code
}

//go:embed examples.txt
var examples string

// newParser returns the parser that fills c.
func newParser(c *cli, options ...kong.Option) (*kong.Kong, error) {
	return kong.New(c, slices.Concat(clihelp.Options(examples), []kong.Option{
		kong.Name("pgctl"), kong.Vars(clientflags.Vars(command.TokenEnv)),
		kong.Description("pgctl monitors and manages an xpd PostgreSQL cluster. Start with pgctl status. If something is wrong, pgctl why explains the cause and the fix."),
	}, options)...)
}

func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) error {
	var c cli
	parser, err := newParser(&c, kong.Writers(out, errOut))
	if err != nil {
		return err
	}
	cmd, err := parser.Parse(args)
	if version.Printed(err) {
		return nil
	}
	if err != nil {
		return explainParseError(err)
	}
	if !command.HasExplicitServer(cmd) {
		if c.Flags, err = command.WithHostFile(c.Flags, command.HostFile); err != nil {
			return err
		}
	}
	conn, err := c.Open(command.TokenEnv, errOut)
	if err != nil {
		return err
	}
	changes := &command.ChangeTransport{Base: conn.Transport(), Err: errOut}
	direct := &http.Client{Transport: changes}
	conn.Servers = command.PreferConfirmedServer(ctx, conn, direct.Transport)
	reader, err := conn.Client(conn.Servers, &http.Client{Transport: direct.Transport, Timeout: command.RequestTimeout})
	if err != nil {
		return conn.Explain(err)
	}
	writer, err := conn.Client(conn.Servers, direct)
	if err != nil {
		return err
	}
	if c.Operator == "" {
		c.Operator = command.CurrentOperator()
	}
	writer.Operator(c.Operator)
	cmd.BindTo(ctx, (*context.Context)(nil))
	e := &command.Env{
		Conn: conn, Direct: direct, Reader: reader, Writer: writer, Timeout: c.Timeout, In: in, Out: display.EscapingWriter{W: out}, Err: display.EscapingWriter{W: errOut}, JSON: c.JSON,
		Operator: c.Operator, CAFile: c.CA, Changes: changes,
	}
	if err := checkSites(ctx, e, cmd.Selected()); err != nil {
		return err
	}
	return withHint(conn, cmd.Run(e))
}

// explainParseError adds advice to an error in the command line.
func explainParseError(err error) error {
	parse, ok := errors.AsType[*kong.ParseError](err)
	isPsql := ok && parse.Context != nil && strings.HasPrefix(parse.Context.Command(), "psql")
	if isPsql && strings.HasPrefix(err.Error(), "unknown flag") {
		unknown, _, _ := strings.Cut(err.Error(), ", did you mean")
		return fmt.Errorf("%s\nPut the options for psql after --, as in: pgctl psql -- -c 'select 1'", unknown)
	}
	return fmt.Errorf("%w\nRun pgctl --help to list the commands", err)
}

// withHint adds a hint about the relevant flag to a TLS or token error, and preserves the exit code.
func withHint(conn *clientflags.Connection, err error) error {
	if exit, ok := errors.AsType[exitcode.Error](err); ok {
		return exitcode.Error{Code: exit.Code, Err: conn.Explain(exit.Err)}
	}
	return conn.Explain(err)
}
