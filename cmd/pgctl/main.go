// Command pgctl lets a DBA inspect and manage the cluster. It uses the HTTP API of any xpd node, and can do nothing to
// the cluster that the API cannot.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/version"
)

// Exit codes. pgctl status uses the first four, for monitoring.
const (
	exitOK       = 0
	exitDegraded = 1
	exitNoWrites = 2
	exitUnknown  = 3
	exitFailed   = 4 // any other command failed
)

// cli is the whole command line. Each command is a struct in a file of its own,
// with a Run method; kong passes Run the values bound in run.
type cli struct {
	clientflags.Flags `envprefix:"PGCTL_"`

	Timeout time.Duration `env:"PGCTL_TIMEOUT" placeholder:"DURATION" help:"Give up after this long; otherwise 5s for what only asks and 1m for a switchover."`
	JSON    bool          `help:"Print JSON for scripts."`

	Version version.Flag `short:"V" help:"Print version, commit and Go version."`

	Operator string `env:"PGCTL_OPERATOR" help:"Who asks for a change, for the history; otherwise the user of the operating system."`

	Status      statusCmd       `cmd:"" help:"Show every node, its role and its replication lag. Exit code: 0 ok, 1 degraded, 2 no writes, 3 unknown. Whatever else pgctl fails to do gives 4."`
	Why         whyCmd          `cmd:"" help:"Say why writes wait or no failover happens, which node is missing and what to type next. Exit codes as of status."`
	Plan        planCmd         `cmd:"" help:"Show what a failover or switchover would do, and do nothing. Exit code: 0 it can be done, 4 refused, 3 unknown."`
	Doctor      doctorCmd       `cmd:"" help:"Look for what is wrong or soon will be, and say what to do. Exit code: 0 nothing, 1 warnings, 2 critical, 3 unknown."`
	Top         topCmd          `cmd:"" help:"Show what holds requests up right now: live in a terminal, else once. Exit code: 0 nothing, 1 a limit or warnings, 2 critical, 3 unknown."`
	Node        nodeCmd         `cmd:"" help:"Add, remove, replace or tag nodes."`
	Settings    settingsCmd     `cmd:"" help:"Show or change settings of the whole cluster."`
	Tune        tuneCmd         `cmd:"" help:"Recommend settings for PostgreSQL, kernel and disks, and say why."`
	Backup      backupCmd       `cmd:"" help:"Say where backups go, take one, and see what can be restored."`
	Restore     restoreCmd      `cmd:"" help:"Bring back the data of an earlier moment: into a folder, or for the whole cluster."`
	Maintenance maintenanceCmd  `cmd:"" help:"Do without a standby or witness while people work on its host."`
	Fence       fenceCmd        `cmd:"" help:"Stop PostgreSQL on a node that must not serve, and keep it stopped."`
	Unfence     unfenceCmd      `cmd:"" help:"Take a fenced node back."`
	Reclone     recloneCmd      `cmd:"" help:"Replace the data of a standby by a copy of the primary's."`
	Notify      notifyCmd       `cmd:"" help:"See whom the cluster tells of trouble, and send a test."`
	Pause       pauseCmd        `cmd:"" help:"Have the cluster begin no failovers for a while."`
	Resume      resumeCmd       `cmd:"" help:"End a pause."`
	Switchover  switchoverCmd   `cmd:"" help:"Move the primary role to another node."`
	Restart     restartCmd      `cmd:"" help:"Restart PostgreSQL on one node, or on all one after the other."`
	Upgrade     upgradeCmd      `cmd:"" help:"Take the cluster to a newer major version of PostgreSQL, finish or undo that, or see where it stands."`
	Failover    failoverCmd     `cmd:"" help:"Promote a node although acknowledged writes may be lost, when nothing else helps."`
	History     historyCmd      `cmd:"" help:"Show what happened to the cluster, newest last."`
	Audit       auditCmd        `cmd:"" help:"Show who asked for what, from where and why, newest last."`
	DSN         dsnCmd          `cmd:"" name:"dsn" help:"Print a connection string that finds the primary."`
	Build       version.Command `cmd:"" name:"version" help:"Print version, commit and Go version."`
	Completion  completionCmd   `cmd:"" help:"Print what a shell sources to complete commands, flags and node names."`
	Complete    completeCmd     `cmd:"" name:"__complete" hidden:""`
}

// tokenEnv is the environment variable that holds the token if no token file is given.
const tokenEnv = "PGCTL_TOKEN" //nolint:gosec // the name of a variable, not a token

// exitError carries an exit code and an optional error to print on stderr.
type exitError struct {
	code int
	err  error
}

func (e exitError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit code %d", e.code)
	}
	return e.err.Error()
}

func (e exitError) Unwrap() error { return e.err }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdin, os.Stdout, os.Stderr)
	stop()
	os.Exit(exitCode(err, os.Stderr))
}

// exitCode prints err to w and returns the corresponding exit code.
func exitCode(err error, w io.Writer) int {
	if err == nil {
		return exitOK
	}
	exit, ok := errors.AsType[exitError](err)
	if !ok {
		exit = exitError{code: exitFailed, err: err}
	}
	if exit.err != nil {
		var b strings.Builder
		for line := range strings.Lines("pgctl: " + exit.err.Error()) {
			writeWrapped(&b, "  ", "%s", line)
		}
		fmt.Fprint(escapingWriter{w}, b.String())
	}
	return exit.code
}

func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) error {
	var c cli
	parser, err := kong.New(&c, kong.Name("pgctl"), kong.Writers(out, errOut),
		kong.Description("See and steer an xpd PostgreSQL cluster. Begin with pgctl status; where something is wrong, pgctl why says what to type next."), kong.Vars(clientflags.Vars(tokenEnv)))
	if err != nil {
		return err
	}
	cmd, err := parser.Parse(args)
	if version.Printed(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%w\npgctl --help shows the commands", err)
	}
	if !hasExplicitServer(cmd) {
		if c.Flags, err = withHostFile(c.Flags, hostFile); err != nil {
			return err
		}
	}
	conn, err := c.Open(tokenEnv, errOut)
	if err != nil {
		return err
	}
	direct := &http.Client{Transport: conn.Transport()}
	ask, err := conn.Client(conn.Servers, &http.Client{Transport: direct.Transport, Timeout: requestTimeout})
	if err != nil {
		return conn.Explain(err)
	}
	act, err := conn.Client(conn.Servers, direct)
	if err != nil {
		return err
	}
	if c.Operator == "" {
		c.Operator = currentOperator()
	}
	act.Operator(c.Operator)
	cmd.BindTo(ctx, (*context.Context)(nil))
	return withHint(conn, cmd.Run(&env{
		conn: conn, direct: direct, reader: ask, writer: act, timeout: c.Timeout, in: in, out: escapingWriter{out}, err: escapingWriter{errOut}, json: c.JSON,
	}))
}

// withHint adds a hint about the relevant flag to a TLS or token error, and preserves the exit code.
func withHint(conn *clientflags.Connection, err error) error {
	if exit, ok := errors.AsType[exitError](err); ok {
		return exitError{exit.code, conn.Explain(exit.err)}
	}
	return conn.Explain(err)
}
