package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/alecthomas/kong"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/xpd-platform/xpd/cmd/xpd/internal/daemon"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagfile"
	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/credentials"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/agent"
)

// runCmd runs the daemon. The command line takes precedence over the environment, and the environment over the
// configuration file.
type runCmd struct {
	Config       flagfile.Path     `env:"XPD_CONFIG" placeholder:"FILE" help:"File with these flags, a line each: node: n1. The environment and the command line win over it."`
	Node         string            `required:"" env:"XPD_NODE" help:"Name of this node in --cluster."`
	Cluster      string            `required:"" env:"XPD_CLUSTER" help:"All nodes at the first start, the same on each: NAME=HOST[:HTTP[:RAFT[:POSTGRES]]][/TAG]…,… with the tags witness, zone=NAME, priority=NUMBER, delay=DURATION, nofailover and nosync. Later only this node's own entry counts."`
	Join         bool              `env:"XPD_JOIN" help:"Join a cluster that exists: --cluster then names this node only, and pgctl node add makes it a member."`
	Dir          string            `required:"" env:"XPD_DIR" type:"path" help:"Folder of this node's data."`
	Replaced     string            `env:"XPD_REPLACED" placeholder:"FOLDER" help:"Start with an empty folder in place of FOLDER, which is lost for good; a refused start says its name. Later it changes nothing."`
	SecretFile   string            `required:"" env:"XPD_SECRET_FILE" type:"path" help:"File with the cluster's secret, the same on each node: at least 32 random characters. The keys of other systems are in the file keys beside it."`
	PGBin        string            `name:"pg-bin" env:"XPD_PG_BIN" help:"Folder of PostgreSQL's programs (default: those of the data's version, else of the cluster's, else the newest)."`
	PGUntried    bool              `name:"pg-untried" env:"XPD_PG_UNTRIED" help:"Also run a version of PostgreSQL that xpd was never tried with."`
	PGUser       string            `name:"pg-user" default:"postgres" env:"XPD_PG_USER" help:"Run PostgreSQL as this user when xpd runs as root."`
	PGSetting    map[string]string `name:"pg-setting" help:"A PostgreSQL setting, NAME=VALUE; repeat for more."`
	Programs     string            `name:"program-settings" default:"auto" enum:"auto,allow,forbid" env:"XPD_PROGRAM_SETTINGS" help:"Whether this host takes PostgreSQL settings by the API that name programs or libraries, such as archive_command: allow, forbid, or as the cluster began (auto)."`
	NewPrograms  string            `name:"init-program-settings" default:"allow" enum:"allow,forbid" env:"XPD_INIT_PROGRAM_SETTINGS" help:"What auto means in a cluster that begins on this host; later it changes nothing."`
	HostShare    int               `default:"1" env:"XPD_HOST_SHARE" placeholder:"NODES" help:"How many nodes of the cluster run on this host: PostgreSQL begins with settings for its share of the memory and the processors."`
	PGData       string            `name:"pg-data" env:"XPD_PG_DATA" type:"path" xor:"data" help:"PostgreSQL's data directory (default: pg/data in --dir)."`
	Adopt        string            `env:"XPD_ADOPT" type:"path" xor:"data" help:"Take over the data directory of a PostgreSQL that was set up without xpd, running or not; later it changes nothing."`
	StopPostgres bool              `env:"XPD_STOP_POSTGRES" help:"Stop PostgreSQL on exit. Otherwise it runs on and the next xpd adopts it."`
	Fence        daemon.FenceMode  `default:"auto" enum:"auto,always,off" env:"XPD_FENCE" help:"Close PostgreSQL when xpd is dead or hangs past its lease: where only the lease protects its commits (auto), whenever it is primary (always), or never (off)."`
	Watchdog     string            `env:"XPD_WATCHDOG" type:"path" help:"Watchdog device that resets the host if a primary cannot be closed, such as /dev/watchdog."`
	TLSDir       string            `name:"tls-dir" env:"XPD_TLS_DIR" type:"path" help:"Folder with this node's certificate, as xpd certs makes it: ca.crt, node.crt and node.key. Replaced files are taken without a restart."`
	Tokens       string            `env:"XPD_TOKENS" type:"path" help:"File with the tokens of services and people, as xpd token makes it. Changes count within a second."`
	HealthListen string            `env:"XPD_HEALTH_LISTEN" placeholder:"ADDR" help:"Also serve /live, /ready, /primary, /replica, /sync and /metrics at this address, such as 10.0.0.1:8301, in plain HTTP and without tokens: for load balancers and Prometheus. Metrics that name databases or experiments are left out there."`
	Unprotected  bool              `env:"XPD_UNPROTECTED" help:"Serve addresses other than loopback without --tls-dir or --tokens. Anyone who can reach them controls the cluster."`
	HostName     []string          `env:"XPD_HOST_NAME" placeholder:"NAME" help:"Without --tokens a request must name this node by an address, as localhost, or by a host of the members or of its certificate; this name will do as well, such as a load balancer's. Repeat for more."`
	AllowOrigin  []string          `env:"XPD_ALLOW_ORIGIN" placeholder:"ORIGIN" help:"Pages in browsers that may ask for treatments and report, such as https://shop.example; with --tokens they send a signed id, or a token with the role page. Repeat for more."`
	PageProxy    []string          `env:"XPD_PAGE_PROXY" placeholder:"ADDR" help:"Address or network of a proxy that passes requests of pages on and appends the visitor's address to X-Forwarded-For. Unsigned pages are then limited by that address, too. Repeat for more."`
	PageRate     int               `default:"1000" env:"XPD_PAGE_RATE" placeholder:"EVENTS" help:"Events a second that this node takes from all unsigned pages together, and as many from signed ones; five times as many requests."`
	SignInProxy  []string          `env:"XPD_SIGN_IN_PROXY" placeholder:"ADDR" help:"Address or network of a proxy that has people sign in before they come to the console, which then believes whom --sign-in-header names. Needs --tokens. Repeat for more."`
	SignInHeader string            `default:"X-Forwarded-User" env:"XPD_SIGN_IN_HEADER" placeholder:"NAME" help:"Header by which that proxy says who has signed in. It must remove one that a browser sends."`
	SignInRole   []string          `sep:";" default:"experimenter" env:"XPD_SIGN_IN_ROLE" placeholder:"ROLES" help:"What people may do who have signed in there: roles for everybody, such as assign,experimenter, and NAME=ROLES for one of them. Repeat, or put a ; between them."`
	Notify       receivers         `env:"XPD_NOTIFY" placeholder:"YAML" help:"Whom to tell of failovers, trouble and experiments, the same on each node: receivers by name, each with a webhook, slack, mail, command or heartbeat."`
	NotifyAs     string            `default:"xpd" env:"XPD_NOTIFY_AS" placeholder:"NAME" help:"What messages call this cluster."`
	Drain        time.Duration     `default:"5s" env:"XPD_DRAIN" help:"Time for requests to finish on exit."`
	Timeout      time.Duration     `default:"15s" env:"XPD_TIMEOUT" help:"Longest time that a request waits for a primary."`
	CacheUnits   int               `default:"200000" env:"XPD_CACHE_UNITS" help:"Units whose assignments are kept in memory."`
	LogLevel     slog.Level        `default:"info" env:"XPD_LOG_LEVEL" help:"debug, info, warn or error."`
}

// BeforeResolve is a kong hook that reads the configuration file.
func (c *runCmd) BeforeResolve(ctx *kong.Context) error { return flagfile.Read(ctx, "config") }

// Run serves until ctx ends.
func (c *runCmd) Run(ctx context.Context, s streams) error {
	members, err := pgcluster.ParseMembers(c.Cluster)
	if err != nil {
		return fmt.Errorf("--cluster: %w", err)
	}
	node, err := pgcluster.ParseNodeID(c.Node)
	if err != nil {
		return fmt.Errorf("--node: %w", err)
	}
	if c.PageRate < 1 || c.PageRate > 1_000_000 {
		return fmt.Errorf("--page-rate %d: want 1 to 1000000 events a second", c.PageRate)
	}
	if c.HostShare < 1 {
		return fmt.Errorf("--host-share %d: want 1 or more nodes", c.HostShare)
	}
	secret, err := readSecret(c.SecretFile)
	if err != nil {
		return err
	}
	logger := newDaemonLogger(s.err, c.LogLevel).With("self", c.Node)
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
	reload := make(chan os.Signal, 1)
	signal.Notify(reload, syscall.SIGHUP)
	defer signal.Stop(reload)
	command := []string{"/proc/self/exe", "fence"} // stays this binary even after an upgrade replaces the file
	if c.Watchdog != "" {
		if c.Fence == daemon.FenceOff {
			return errors.New("--watchdog needs the fence, but that is off")
		}
		command = append(command, "--watchdog", c.Watchdog)
	}
	return runDaemon(ctx, daemon.Options{
		Fence: c.Fence, FenceCommand: command,
		Node: node, Members: members, Join: c.Join, Dir: dir, Replaced: c.Replaced, Secret: secret, Keys: credentials.Beside(c.SecretFile),
		PGBin: c.PGBin, PGUntried: c.PGUntried, PGUser: c.PGUser, PGSettings: c.PGSetting, HostShare: c.HostShare, PGData: cmp.Or(c.Adopt, c.PGData), Adopt: c.Adopt != "", StopPostgres: c.StopPostgres,
		ForbidPrograms: map[string]*bool{"allow": new(false), "forbid": new(true)}[c.Programs], BeginForbidding: c.NewPrograms == "forbid",
		TLSDir: c.TLSDir, TokenFile: c.Tokens, HealthListen: c.HealthListen, Reload: reload, Unprotected: c.Unprotected, HostNames: c.HostName, Origins: c.AllowOrigin, Proxy: proxy,
		Drain: c.Drain, Timeout: c.Timeout, CacheUnits: c.CacheUnits, PageProxy: pageProxy, PageRate: c.PageRate,
		Notify: c.Notify.all, NotifyAs: strings.Join(strings.Fields(c.NotifyAs), " "), Logger: logger,
	})
}

// runDaemon runs the daemon. It restarts the daemon in this process after a restore, or if a node without data learns
// that the cluster runs a different PostgreSQL version.
func runDaemon(ctx context.Context, o daemon.Options) error {
	for {
		o.Registry = prometheus.NewRegistry()
		o.Registry.MustRegister(
			collectors.NewGoCollector(),
			collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
			collectors.NewBuildInfoCollector(),
		)
		err := daemon.Run(ctx, o)
		if restored, ok := errors.AsType[*daemon.RestoredError](err); ok && ctx.Err() == nil {
			o.Logger.InfoContext(ctx, "beginning again, since the data were restored", "epoch", restored.Epoch)
			o.Restored = restored.Epoch
			continue
		}
		other, ok := errors.AsType[*agent.VersionError](err)
		if !ok {
			return err
		}
		o.Logger.InfoContext(ctx, "beginning again with the cluster's version of PostgreSQL", "version", other.Major)
		o.PGMajor = other.Major
	}
}

// parseSignInProxy returns the configuration of the console's sign-in proxy, or nil if there is none.
func (c *runCmd) parseSignInProxy() (*access.Proxy, error) {
	if len(c.SignInProxy) == 0 {
		return nil, nil //nolint:nilnil // see above
	}
	p, err := access.ParseProxy(c.SignInProxy, c.SignInHeader, c.SignInRole)
	if err != nil {
		return nil, fmt.Errorf("--sign-in-proxy, --sign-in-header, --sign-in-role: %w", err)
	}
	return p, nil
}

func readSecret(file string) (pgcluster.Secret, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("--secret-file: %w", err)
	}
	secret, err := pgcluster.ParseSecret(text)
	if err != nil {
		return nil, fmt.Errorf("--secret-file %s: %w", file, err)
	}
	return secret, nil
}

// parsePageProxy returns the configuration of the proxy that forwards the addresses of browser clients, or nil if there
// is none.
func (c *runCmd) parsePageProxy() (*access.Proxy, error) {
	if len(c.PageProxy) == 0 {
		return nil, nil //nolint:nilnil // see above
	}
	p, err := access.ParseProxy(c.PageProxy, "X-Forwarded-For", nil)
	if err != nil {
		return nil, fmt.Errorf("--page-proxy: %w", err)
	}
	return p, nil
}
