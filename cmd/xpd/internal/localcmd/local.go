package localcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/endpoints"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/certs"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// The size and timeouts of a local cluster.
const (
	LocalNodes            = 3
	startTimeout          = 4 * time.Minute // a normal start takes seconds, longer on a busy machine
	stopTimeout           = 30 * time.Second
	statusTimeout         = 10 * time.Second
	duplicateSignalWindow = 500 * time.Millisecond // window in which one Ctrl-C may be delivered twice
)

// PGFlags select the PostgreSQL binaries and OS user.
type PGFlags struct {
	PGBin     string `name:"pg-bin" env:"XPD_PG_BIN" placeholder:"DIR" help:"Directory of the PostgreSQL binaries (default: the version of the existing data, or else the newest version)."`
	PGUntried bool   `name:"pg-untried" env:"XPD_PG_UNTRIED" help:"Allow a PostgreSQL version that is newer than the tested versions."`
	PGUser    string `name:"pg-user" default:"postgres" env:"XPD_PG_USER" placeholder:"USER" help:"Run PostgreSQL as this user when xpd runs as root."`
}

// SecureFlag enables TLS and tokens for a local cluster.
type SecureFlag struct {
	Secure bool `help:"Enable TLS and token authentication. xpd creates the certificates and tokens in the cluster's directory."`
}

// Local runs a cluster on this machine for trying out xpd, until Ctrl-C.
type Local struct {
	Dir       string `default:".local" type:"path" env:"XPD_LOCAL_DIR" placeholder:"DIR" help:"Directory of the cluster. An existing cluster in this directory is resumed."`
	BasePort  int    `default:"8301" env:"XPD_LOCAL_BASE_PORT" placeholder:"PORT" help:"HTTP port of the first node. The other nodes use the next ports. Raft ports are 100 higher, and PostgreSQL ports are 2800 lower."`
	Endpoints bool   `help:"Also serve the primary, standby and pooled endpoints for PostgreSQL clients. Their ports start 1800 below --base-port. Requires PgBouncer."`
	TwoSites  bool   `help:"Also start a standby site of three nodes, to practise pgctl site switchover and pgctl site promote."`
	PGFlags
	SecureFlag
}

// Run starts the cluster, prints usage instructions and waits for ctx to end.
func (c *Local) Run(ctx context.Context, s command.Streams) error {
	if c.Endpoints {
		if _, err := endpoints.FindProgram(ctx, os.Getenv("XPD_PGBOUNCER")); err != nil {
			return fmt.Errorf("--endpoints: %w", err)
		}
	}
	cluster, err := c.open()
	if err != nil {
		return err
	}
	if cluster.Dir() != c.Dir {
		fmt.Fprintf(s.Out, "The cluster's data is in %s.\n", cluster.Dir())
	}
	err = c.serve(ctx, cluster, s)
	if _, portInUse := errors.AsType[*localcluster.PortError](err); portInUse {
		return err // No node was started.
	}
	if stopErr := StopCluster(context.WithoutCancel(ctx), cluster, s.Err); err == nil {
		err = stopErr
	}
	return err
}

func (c *Local) open() (*localcluster.Cluster, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the xpd executable: %w", err)
	}
	secondSite := 0
	if c.TwoSites {
		secondSite = LocalNodes
	}
	return localcluster.Open(localcluster.Options{
		Dir: c.Dir, Binary: self, Nodes: LocalNodes + secondSite, BasePort: c.BasePort, PGBin: c.PGBin, Untried: c.PGUntried, PGUser: c.PGUser, Secure: c.Secure,
		Endpoints: c.Endpoints, SecondSiteNodes: secondSite,
	})
}

// serve starts the cluster, prints usage instructions, and reports nodes that exit. It returns nil when ctx ends.
func (c *Local) serve(ctx context.Context, cluster *localcluster.Cluster, s command.Streams) error {
	began := time.Now()
	fmt.Fprintf(s.Out, "Starting %d nodes, each with xpd and PostgreSQL …\n", len(cluster.Members()))
	err := startWithSamples(ctx, cluster)
	if err == nil && c.Endpoints {
		waitCtx, cancel := context.WithTimeout(ctx, statusTimeout)
		_, _ = localcluster.WaitEndpoints(waitCtx, cluster) // The status below explains an endpoint that stays closed.
		cancel()
	}
	switch {
	case ctx.Err() != nil:
		return nil //nolint:nilerr // the user interrupted the start
	case err != nil:
		return err
	}
	fmt.Fprintf(s.Out, "Ready after %.1f s.\n", time.Since(began).Seconds())
	writeWelcome(s.Out, cluster)
	showStatus(ctx, cluster, s)
	writeSites(s.Out, cluster)
	fmt.Fprintln(s.Out, "\nPress Ctrl-C to stop the cluster. The next start resumes with the same data.")
	for {
		select {
		case <-ctx.Done():
			return nil
		case death := <-cluster.Deaths():
			fmt.Fprintf(s.Err, "%v\nThe other nodes keep running. Node %s restarts with the cluster. To restart the node now, run this in another terminal:\n  %s\n",
				death, death.Node, death.Command)
		}
	}
}

// startWithSamples starts the cluster, waits until it is ready and installs the sample experiments. A cluster that had no
// experiments also gets sample data and recommendation models.
func startWithSamples(ctx context.Context, cluster *localcluster.Cluster) error {
	// Guard cancels ctx if a node exits unexpectedly.
	ctx, release := cluster.Guard(ctx)
	defer release()
	if err := StartCluster(ctx, cluster); err != nil {
		return err
	}
	cl, err := cluster.Client(access.RoleExperimenter, access.RoleAssign, access.RoleIngest)
	if err != nil {
		return err
	}
	return WithCause(ctx, simulation.InstallSamples(ctx, cl, time.Now()))
}

// WithCause replaces err with the node exit that canceled ctx, if there was one, because that exit is the root cause.
func WithCause(ctx context.Context, err error) error {
	if death, ok := errors.AsType[*localcluster.DeathError](context.Cause(ctx)); ok && err != nil {
		return death
	}
	return err
}

// StartCluster starts the nodes and waits until the cluster is ready.
func StartCluster(ctx context.Context, cluster *localcluster.Cluster) error {
	if err := cluster.Start(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return cluster.WaitReady(ctx)
}

// errForced is the cancellation cause when the user forces the cluster to stop.
var errForced = errors.New("the user forced the shutdown")

// StopCluster stops all nodes gracefully, or forcibly after another signal.
func StopCluster(ctx context.Context, cluster *localcluster.Cluster, progress io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	ctx, force := context.WithCancelCause(ctx)
	defer force(nil)
	go func() {
		if awaitSecondSignal(ctx) {
			force(errForced)
		}
	}()
	fmt.Fprintln(progress, "Stopping the cluster. Press Ctrl-C again to force the shutdown …")
	return cluster.Stop(ctx)
}

// awaitSecondSignal reports whether another SIGINT or SIGTERM arrives before ctx ends. It ignores signals right after
// the first, because a parent process such as make or timeout may forward the signal that the terminal has already
// delivered.
func awaitSecondSignal(ctx context.Context) bool {
	first := time.NewTimer(duplicateSignalWindow)
	defer first.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-first.C:
	}
	again := make(chan os.Signal, 1)
	signal.Notify(again, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(again)
	select {
	case <-ctx.Done():
		return false
	case <-again:
		return true
	}
}

// writeWelcome prints how to use the cluster.
func writeWelcome(w io.Writer, cluster *localcluster.Cluster) {
	urls := cluster.URLs()
	fmt.Fprintf(w, "\nConsole: %s/console/\n", urls[0])
	if token := cluster.Token(); token != "" {
		fmt.Fprintf(w, "  Sign-in token: %s\n  The token has all roles and is valid until the next start. It is also in %s.\n", token, cluster.TokenFile())
		fmt.Fprintf(w, "  Your browser warns about the certificate unless you import %s.\n", filepath.Join(filepath.Dir(cluster.CAFile()), certs.BrowserCAFile))
	}
	fmt.Fprintf(w, "Manual: %s/docs/\n", urls[0])
	fmt.Fprintf(w, "API (use any node):\n  %s\n\nExample requests:\n", strings.Join(urls, "\n  "))
	authFlags := ""
	variables := append(cluster.Env(), "XPD_SERVER="+strings.Join(urls, ","))
	if cluster.CAFile() != "" {
		variables = append(variables, "XPD_CA="+cluster.CAFile(), "XPD_TOKEN_FILE="+cluster.TokenFile(access.RoleAssign, access.RoleIngest))
		authFlags = ` --cacert $XPD_CA -H "Authorization: Bearer $(cat $XPD_TOKEN_FILE)"`
	}
	for _, variable := range variables {
		fmt.Fprintf(w, "  export %s\n", variable)
	}
	curl := func(path, body string) {
		fmt.Fprintf(w, "  curl -s%s %s%s -H 'Content-Type: application/json' -d '%s'\n", authFlags, urls[0], path, body)
	}
	curl("/v1/treatments", `{"unit":{"type":"user","id":"alice"}}`)
	curl("/v1/exposures", `{"unit":{"type":"user","id":"alice"},"experiments":["checkout_button"]}`)
	curl("/v1/events", fmt.Sprintf(`{"events":[{"id":"%s","unit":{"type":"user","id":"alice"},"type":"purchase",`+
		`"items_total":4990,"discounts":500,"currency":"EUR"}]}`, uuid.New()))
	if authFlags != "" {
		fmt.Fprintf(w, "\nTokens with other roles are in %s.\n", filepath.Dir(cluster.TokenFile()))
	}
	fmt.Fprintln(w)
}

// writeSites prints how to address each site of a cluster with two sites.
func writeSites(w io.Writer, cluster *localcluster.Cluster) {
	if len(cluster.SiteMembers(localcluster.SecondSite)) == 0 {
		return
	}
	fmt.Fprintln(w, "\nThe cluster has two sites. Try pgctl site status and pgctl site switchover. To address one site:")
	for _, site := range []string{localcluster.FirstSite, localcluster.SecondSite} {
		fmt.Fprintf(w, "  export PGCTL_SERVER=%s  # %s\n", strings.Join(cluster.SiteURLs(site), ","), site)
	}
}

// showStatus runs pgctl status, using the pgctl binary next to this executable.
func showStatus(ctx context.Context, cluster *localcluster.Cluster, s command.Streams) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		fmt.Fprintf(s.Err, "pgctl status: %v\n", err)
		return
	}
	pgctl := filepath.Join(filepath.Dir(self), "pgctl")
	fmt.Fprintf(s.Out, "%s --server %s status\n", shortenPath(pgctl), cluster.URLs()[0])
	cmd := exec.CommandContext(ctx, pgctl, "status")
	cmd.Env = append(os.Environ(), cluster.Env()...)
	cmd.Stdout, cmd.Stderr = s.Out, s.Err
	err = cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited { // A nonzero exit code only reports the cluster's health.
		fmt.Fprintf(s.Err, "pgctl status: %v\n", err)
	}
}

// shortenPath returns path relative to the working directory if that form is shorter.
func shortenPath(path string) string {
	workDir, err := os.Getwd()
	if err != nil {
		return path
	}
	if rel, err := filepath.Rel(workDir, path); err == nil && len(rel) < len(path) {
		return rel
	}
	return path
}
