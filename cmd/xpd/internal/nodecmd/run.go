package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/accesscmd"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/daemon"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/endpoints"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagfile"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// Run runs the daemon. The command line takes precedence over the environment, and the environment over the
// configuration file.
type Run struct {
	Config       flagfile.Path     `env:"XPD_CONFIG" placeholder:"FILE" help:"YAML configuration file with one flag per line, such as node: n1. Environment variables and command-line flags take precedence."`
	Node         string            `env:"XPD_NODE" placeholder:"NAME" help:"Name of this node in --cluster. Required without --single-node."`
	Cluster      string            `env:"XPD_CLUSTER" placeholder:"MEMBERS" help:"All nodes at the first start, identical on every node: NAME=HOST[:HTTP[:RAFT[:POSTGRES]]][/TAG]…,…. The tags are witness, zone=NAME, priority=NUMBER, delay=DURATION, nofailover and nosync. Later starts use only this node's entry. Required without --single-node."`
	Join         bool              `env:"XPD_JOIN" help:"Join an existing cluster. List only this node in --cluster, and then run pgctl node add."`
	SingleNode   bool              `env:"XPD_SINGLE_NODE" help:"Create a cluster of one node, without redundancy or failover. --cluster defaults to n1=127.0.0.1:8300:8400:5433. Implies --generate-credentials."`
	StandbySite  string            `env:"XPD_STANDBY_SITE" placeholder:"NAME" help:"Create the cluster as a standby site with this name, which waits for pgctl site add in the active site. The flag has no effect after the first start."`
	Generate     bool              `name:"generate-credentials" env:"XPD_GENERATE_CREDENTIALS" help:"Create the secret, certificates and an admin token in the directory credentials in --dir, unless you specify them. With --unprotected, create only the secret. All nodes must share that directory, as containers on one host can."`
	Container    bool              `env:"XPD_CONTAINER" help:"Fit PostgreSQL's default settings to the container's limits at every start, and print sign-in instructions for Docker. The container image sets this flag."`
	Dir          string            `required:"" env:"XPD_DIR" type:"path" placeholder:"DIR" help:"Data directory of this node."`
	Replaced     string            `env:"XPD_REPLACED" placeholder:"ID" help:"Start with an empty data directory in place of a permanently lost one. The error of the refused start shows the value to pass. Ignored on later starts."`
	SecretFile   string            `env:"XPD_SECRET_FILE" type:"path" placeholder:"FILE" help:"File with the cluster secret: at least 32 random characters, identical on every node. Credentials for other systems are in the file named keys in the same directory. Required without --single-node or --generate-credentials."`
	PGBin        string            `name:"pg-bin" env:"XPD_PG_BIN" placeholder:"DIR" help:"Directory of the PostgreSQL binaries (default: the version of the existing data, or else the cluster's version, or else the newest version)."`
	PGUntried    bool              `name:"pg-untried" env:"XPD_PG_UNTRIED" help:"Allow a PostgreSQL version that is newer than the tested versions."`
	PGUser       string            `name:"pg-user" default:"postgres" env:"XPD_PG_USER" placeholder:"USER" help:"Run PostgreSQL as this user when xpd runs as root."`
	PGSetting    map[string]string `name:"pg-setting" placeholder:"NAME=VALUE" help:"PostgreSQL setting for this node. Repeatable."`
	Programs     string            `name:"program-settings" default:"auto" enum:"auto,allow,forbid" env:"XPD_PROGRAM_SETTINGS" placeholder:"MODE" help:"Whether this host accepts PostgreSQL settings from the API that name programs or libraries, such as archive_command: allow, forbid, or auto (the cluster's initial choice)."`
	NewPrograms  string            `name:"init-program-settings" default:"allow" enum:"allow,forbid" env:"XPD_INIT_PROGRAM_SETTINGS" placeholder:"MODE" help:"Meaning of --program-settings=auto in a cluster that is created on this host: allow or forbid. Ignored on later starts."`
	HostShare    int               `default:"1" env:"XPD_HOST_SHARE" placeholder:"NODES" help:"Number of the cluster's nodes on this host. PostgreSQL's initial settings use the corresponding share of memory and CPUs."`
	PGData       string            `name:"pg-data" env:"XPD_PG_DATA" type:"path" xor:"data" placeholder:"DIR" help:"PostgreSQL's data directory (default: pg/data in --dir)."`
	Adopt        string            `env:"XPD_ADOPT" type:"path" xor:"data,adopt" placeholder:"DIR" help:"Adopt the data directory of an existing PostgreSQL server, which can be running or stopped. Ignored on later starts."`
	AdoptFrom    string            `env:"XPD_ADOPT_FROM" xor:"adopt" placeholder:"URI" help:"On a host without data, clone the existing primary before it is adopted, such as postgres://cloner@10.0.0.1:5432/postgres. The password is adopt.password in the credentials file. Ignored after the adoption."`
	StopPostgres bool              `env:"XPD_STOP_POSTGRES" help:"Stop PostgreSQL when xpd exits. By default, PostgreSQL keeps running and the next xpd process adopts it."`
	Fence        daemon.FenceMode  `default:"auto" enum:"auto,always,off" env:"XPD_FENCE" placeholder:"MODE" help:"When to fence PostgreSQL if xpd dies or hangs beyond its node lease: auto (when only the lease protects commits), always (whenever the node is primary) or off."`
	Watchdog     string            `env:"XPD_WATCHDOG" type:"path" placeholder:"DEVICE" help:"Watchdog device that resets the host if a primary cannot be fenced, such as /dev/watchdog."`
	TLSDir       string            `name:"tls-dir" env:"XPD_TLS_DIR" type:"path" placeholder:"DIR" help:"Directory with this node's ca.crt, node.crt and node.key from xpd certs. Replaced files are reloaded without a restart."`
	Tokens       string            `env:"XPD_TOKENS" type:"path" placeholder:"FILE" help:"Token file written by xpd token create. Changes take effect within a second."`
	ListenAll    bool              `env:"XPD_LISTEN_ALL" help:"Serve the API, the console and the endpoints on all addresses of the host, and not only on the address in --cluster. Use this flag if the host's address can change, as in a container."`
	HealthListen string            `env:"XPD_HEALTH_LISTEN" placeholder:"ADDR" help:"Additional address for load balancers and Prometheus, such as 10.0.0.1:8301. Serves /live, /ready, /primary, /replica, /sync and /metrics over plain HTTP without authentication. Omits Prometheus metrics that name databases or experiments."`
	Unprotected  bool              `env:"XPD_UNPROTECTED" help:"Allow listening on non-loopback addresses without --tls-dir or --tokens. Warning: anyone who can reach these addresses controls the cluster."`
	HostName     []string          `env:"XPD_HOST_NAME" placeholder:"NAME" help:"Additional host name to accept in requests, such as a load balancer's name. Without --tokens, a node accepts only IP addresses, localhost, the members' hosts and the names in its certificate. Repeatable."`
	AllowOrigin  []string          `env:"XPD_ALLOW_ORIGIN" placeholder:"ORIGIN" help:"Origin from which browser clients can request treatments and send events, such as https://shop.example. With --tokens, browser clients need a signed user token or a token with the page role. Repeatable."`
	PageProxy    []string          `env:"XPD_PAGE_PROXY" placeholder:"ADDR" help:"Address or network of a trusted proxy that forwards browser requests and appends the visitor's address to X-Forwarded-For. Unsigned browser clients are then also rate-limited by that address. Repeatable."`
	PageRate     int               `default:"1000" env:"XPD_PAGE_RATE" placeholder:"EVENTS" help:"Events per second that this node accepts from all unsigned browser clients together. Signed clients have a separate limit of the same size. The request limit is five times as high."`
	SignInProxy  []string          `env:"XPD_SIGN_IN_PROXY" placeholder:"ADDR" help:"Address or network of a trusted proxy that authenticates console users and names them in --sign-in-header. Requires --tokens. Repeatable."`
	SignInHeader string            `default:"X-Forwarded-User" env:"XPD_SIGN_IN_HEADER" placeholder:"NAME" help:"Header in which the sign-in proxy names the user. The proxy must remove this header from incoming requests."`
	SignInRole   []string          `sep:";" default:"experimenter" env:"XPD_SIGN_IN_ROLE" placeholder:"ROLES" help:"Roles of users who sign in through the proxy: default roles, such as assign,experimenter, or NAME=ROLES for one user. Repeat the flag, or separate entries with semicolons."`
	Notify       receivers         `env:"XPD_NOTIFY" placeholder:"YAML" help:"Receivers of notifications about failovers, problems and experiments, identical on every node. Each named receiver has a webhook, slack, mail, command or heartbeat."`
	NotifyAs     string            `default:"xpd" env:"XPD_NOTIFY_AS" placeholder:"NAME" help:"Name of this cluster in notifications and in the console's header, such as production."`
	Drain        time.Duration     `default:"5s" env:"XPD_DRAIN" placeholder:"DURATION" help:"Time that running requests get to finish at shutdown."`
	Timeout      time.Duration     `default:"15s" env:"XPD_TIMEOUT" placeholder:"DURATION" help:"Maximum time that a request waits for a primary."`
	CacheUnits   int               `default:"200000" env:"XPD_CACHE_UNITS" placeholder:"N" help:"Number of units whose assignments are cached in memory."`
	LogLevel     slog.Level        `default:"info" env:"XPD_LOG_LEVEL" placeholder:"LEVEL" help:"Log level: debug, info, warn or error."`
	OIDC         oidcFlags         `embed:""`
	Endpoints    endpoints.Config  `embed:""`

	ReportEngine daemon.ReportEngine `embed:""`
}

// BeforeResolve is a kong hook that reads the configuration file.
func (c *Run) BeforeResolve(ctx *kong.Context) error { return flagfile.Read(ctx, "config") }

// Validate is a kong hook that requires the flags for which only --single-node and --generate-credentials have defaults.
func (c *Run) Validate() error {
	if err := pgcluster.CheckSiteName(c.StandbySite); err != nil && c.StandbySite != "" {
		return fmt.Errorf("--standby-site: %w", err)
	}
	var missing []string
	for flag, value := range map[string]string{"--cluster=MEMBERS": c.Cluster, "--dir=DIR": c.Dir, "--node=NAME": c.Node, "--secret-file=FILE": c.SecretFile} {
		isGenerated := c.Generate && flag == "--secret-file=FILE"
		if value == "" && !isGenerated {
			missing = append(missing, flag)
		}
	}
	if c.SingleNode || len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf("missing flags: %s", strings.Join(missing, ", "))
}

// Run serves until ctx ends.
func (c *Run) Run(ctx context.Context, s command.Streams) error {
	logger := NewDaemonLogger(s.Err, c.LogLevel)
	if err := c.CheckUnfinishedRestore(); err != nil {
		return err
	}
	if c.SingleNode {
		self, err := c.parseSingleMember()
		if err != nil {
			return err
		}
		c.Node, c.Cluster, c.Generate = string(self.ID), self.String(), true
	}
	if c.Generate {
		return c.runWithGeneratedCredentials(ctx, s, logger)
	}
	return c.runNode(ctx, logger)
}

func (c *Run) runNode(ctx context.Context, logger *slog.Logger) error {
	node, members, err := c.parseMembers()
	if err != nil {
		return err
	}
	if c.PageRate < 1 || c.PageRate > 1_000_000 {
		return fmt.Errorf("--page-rate must be between 1 and 1000000 events per second, got %d", c.PageRate)
	}
	if c.HostShare < 1 {
		return fmt.Errorf("--host-share must be at least 1, got %d", c.HostShare)
	}
	secret, err := accesscmd.ReadSecret(c.SecretFile)
	if err != nil {
		return err
	}
	logger = logger.With("self", c.Node)
	c.checkSecretFile(ctx, logger)
	if err := c.checkPort(ctx, node, members); err != nil {
		return err
	}
	// When xpd runs as root, PostgreSQL's OS user must be able to traverse the directory.
	if err := os.MkdirAll(c.Dir, 0o755); err != nil { //nolint:gosec // see above
		return fmt.Errorf("--dir: %w", err)
	}
	dir, err := filepath.EvalSymlinks(c.Dir)
	if err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	proxy, err := c.parseSignInProxy()
	if err != nil {
		return err
	}
	pageProxy, err := c.parsePageProxy()
	if err != nil {
		return err
	}
	oidc, err := c.OIDC.Parse(credentials.PathNextTo(c.SecretFile))
	if err != nil {
		return err
	}
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)
	// command starts the fence helper. /proc/self/exe refers to this binary even after an upgrade has replaced the file.
	command := []string{"/proc/self/exe", "fence"}
	if c.Watchdog != "" {
		if c.Fence == daemon.FenceOff {
			return errors.New("--watchdog requires fencing, but --fence is off: set --fence to auto or always, or omit --watchdog")
		}
		command = append(command, "--watchdog", c.Watchdog)
	}
	return runDaemon(ctx, daemon.Options{
		Fence: c.Fence, FenceCommand: command, Endpoints: c.Endpoints, ReportEngine: c.ReportEngine, SingleNode: c.SingleNode, ListenAll: c.ListenAll,
		OrphanGuardCommand: []string{"/proc/self/exe", "orphan-guard"}, Container: c.Container,
		Node: node, Members: members, Join: c.Join, StandbySite: c.StandbySite, Dir: dir, Replaced: c.Replaced, Secret: secret, Keys: credentials.PathNextTo(c.SecretFile),
		PGBin: c.PGBin, PGUntried: c.PGUntried, PGUser: c.PGUser, PGSettings: c.PGSetting, HostShare: c.HostShare,
		PGData: cmp.Or(c.Adopt, c.PGData), Adopt: c.Adopt != "", AdoptFrom: c.AdoptFrom, StopPostgres: c.StopPostgres,
		// ForbidPrograms omits PostgreSQL settings that run programs. With --program-settings=auto it is nil, and the choice
		// made at the cluster's creation (BeginForbidding) applies.
		ForbidPrograms: map[string]*bool{"allow": new(false), "forbid": new(true)}[c.Programs], BeginForbidding: c.NewPrograms == "forbid",
		TLSDir: c.TLSDir, TokenFile: c.Tokens, HealthListen: c.HealthListen, Reload: reload,
		Unprotected: c.Unprotected, HostNames: c.HostName, Origins: c.AllowOrigin, Proxy: proxy, OIDC: oidc,
		Drain: c.Drain, Timeout: c.Timeout, CacheUnits: c.CacheUnits, PageProxy: pageProxy, PageRate: c.PageRate,
		Notify: c.Notify.List, NotifyAs: strings.Join(strings.Fields(c.NotifyAs), " "), Logger: logger,
	})
}

// parseMembers returns the values of --node and --cluster.
func (c *Run) parseMembers() (pgcluster.NodeID, []pgcluster.Member, error) {
	members, err := pgcluster.ParseMembers(c.Cluster)
	if err != nil {
		return "", nil, fmt.Errorf("--cluster: %w", err)
	}
	node, err := pgcluster.ParseNodeID(c.Node)
	if err != nil {
		return "", nil, fmt.Errorf("--node: %w", err)
	}
	return node, members, nil
}

// runDaemon runs the daemon. It restarts the daemon in this process after a restore, or if a node without data learns
// that the cluster runs a different PostgreSQL version.
func runDaemon(ctx context.Context, o daemon.Options) error {
	for {
		o.Registry = newProcessRegistry()
		err := daemon.Run(ctx, o)
		if restored, ok := errors.AsType[*daemon.RestoredError](err); ok && ctx.Err() == nil {
			o.Logger.InfoContext(ctx, "restarting the daemon because the cluster was restored from a backup", "epoch", restored.Epoch)
			o.Restored = restored.Epoch
			continue
		}
		other, ok := errors.AsType[*agent.VersionError](err)
		if !ok {
			return err
		}
		o.Logger.InfoContext(ctx, "restarting the daemon with the cluster's PostgreSQL version", "version", other.Major)
		o.PGMajor = other.Major
	}
}

// newProcessRegistry returns a registry with the standard Prometheus metrics of a Go process.
func newProcessRegistry() *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewBuildInfoCollector(),
	)
	return registry
}

// parseSignInProxy returns the configuration of the console's sign-in proxy, or nil if there is none.
func (c *Run) parseSignInProxy() (*access.Proxy, error) {
	if len(c.SignInProxy) == 0 {
		return nil, nil //nolint:nilnil // see above
	}
	p, err := access.ParseProxy(c.SignInProxy, c.SignInHeader, c.SignInRole)
	if err != nil {
		return nil, fmt.Errorf("--sign-in-proxy, --sign-in-header, --sign-in-role: %w", err)
	}
	return p, nil
}

// parsePageProxy returns the configuration of the proxy that forwards the addresses of browser clients, or nil if there
// is none.
func (c *Run) parsePageProxy() (*access.Proxy, error) {
	if len(c.PageProxy) == 0 {
		return nil, nil //nolint:nilnil // see above
	}
	p, err := access.ParseProxy(c.PageProxy, "X-Forwarded-For", nil)
	if err != nil {
		return nil, fmt.Errorf("--page-proxy: %w", err)
	}
	return p, nil
}
