package nodecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/alecthomas/kong"

	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/edge"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/flagfile"
	"github.com/xpd-platform/xpd/experiment"
)

// Edge runs an edge. Its own environment variables start with XPD_EDGE_, so that an edge on a node's host does not take over
// the node's directory or token file.
type Edge struct {
	Config flagfile.Path `env:"XPD_EDGE_CONFIG" placeholder:"FILE" help:"YAML configuration file with one flag per line, such as lease: 30s. Environment variables and command-line flags take precedence."`

	clientflags.Flags `envprefix:"XPD_"`

	Dir          string        `required:"" env:"XPD_EDGE_DIR" type:"path" placeholder:"DIR" help:"Directory for the spool and the cached definitions. The directory must survive restarts."`
	MaxSpoolMB   int64         `name:"max-spool-mb" default:"1024" env:"XPD_EDGE_MAX_SPOOL_MB" placeholder:"MB" help:"Size of the spool at which the edge refuses events and exposures with status 503."`
	Listen       []string      `default:"127.0.0.1:8310" env:"XPD_EDGE_LISTEN" placeholder:"ADDR" help:"Address to serve: HOST:PORT or unix:PATH. An address other than loopback or a Unix socket requires --tokens. Repeatable."`
	HealthListen string        `env:"XPD_EDGE_HEALTH_LISTEN" placeholder:"ADDR" help:"Additional address that serves only the health checks, /status and /metrics, over plain HTTP without authentication."`
	Tokens       string        `env:"XPD_EDGE_TOKENS" placeholder:"FILE" help:"Token file written by xpd token create --file. Callers then need a token on every address of --listen. Changes take effect within a second."`
	TLSCert      string        `name:"tls-cert" env:"XPD_EDGE_TLS_CERT" placeholder:"FILE" help:"Certificate with which the edge serves HTTPS on its TCP addresses. A replaced file is reloaded without a restart."`
	TLSKey       string        `name:"tls-key" env:"XPD_EDGE_TLS_KEY" placeholder:"FILE" help:"Private key of --tls-cert."`
	Name         string        `env:"XPD_EDGE_NAME" placeholder:"NAME" help:"Name of the edge's lease, which experimenters see when an edit waits (default: the host name and process ID)."`
	Lease        time.Duration `default:"10s" env:"XPD_EDGE_LEASE" placeholder:"DURATION" help:"How long the edge enrolls new units without reaching a node. Edits wait this long for an edge that is killed or unreachable."`
	Timeout      time.Duration `default:"200ms" env:"XPD_EDGE_TIMEOUT" placeholder:"DURATION" help:"Maximum time that an evaluation waits for a node. The edge then returns the values that it knows. Keep this well below the timeout of your SDKs."`
	MergeDelay   time.Duration `default:"500ms" env:"XPD_EDGE_MERGE_DELAY" placeholder:"DURATION" help:"Time that the response to a new merge of IDs waits, so that other edges learn of the merge first. Use 0 if each user stays on one edge."`
	CacheUnits   int           `default:"25000" env:"XPD_EDGE_CACHE_UNITS" placeholder:"N" help:"Number of recent units that keep their treatments while the edge is offline."`
	Drain        time.Duration `default:"5s" env:"XPD_EDGE_DRAIN" placeholder:"DURATION" help:"Time that running requests get to finish at shutdown. Sending the spool then gets the same time."`
	LogLevel     slog.Level    `default:"info" env:"XPD_EDGE_LOG_LEVEL" placeholder:"LEVEL" help:"Log level: debug, info, warn or error."`
}

// BeforeResolve is a kong hook that reads the configuration file.
func (c *Edge) BeforeResolve(ctx *kong.Context) error { return flagfile.Read(ctx, "config") }

// Run serves until ctx ends.
func (c *Edge) Run(ctx context.Context, s command.Streams) error {
	if err := c.checkFlags(); err != nil {
		return err
	}
	cluster, err := c.Open(command.TokenEnv, s.Err)
	if err != nil {
		return err
	}
	if os.Getenv("GOGC") == "" {
		tuning, stop := context.WithCancel(ctx)
		var tuner sync.WaitGroup
		defer tuner.Wait()
		defer stop()
		tuner.Go(func() { edge.TuneGC(tuning) })
	}
	return edge.Run(ctx, edge.Options{
		Cluster: cluster, Listen: c.Listen, HealthListen: c.HealthListen, TokenFile: c.Tokens, TLSCert: c.TLSCert, TLSKey: c.TLSKey,
		Dir: c.Dir, MaxSpoolBytes: c.MaxSpoolMB << 20, Name: c.Name, Lease: c.Lease, Timeout: c.Timeout, Drain: c.Drain, CacheUnits: c.CacheUnits,
		MergeDelay: c.MergeDelay,
		Logger:     NewDaemonLogger(s.Err, c.LogLevel), Registry: newProcessRegistry(),
	})
}

func (c *Edge) checkFlags() error {
	switch {
	case len(c.Listen) == 0:
		return errors.New("--listen needs at least one address, such as 127.0.0.1:8310")
	case (c.TLSCert == "") != (c.TLSKey == ""):
		return errors.New("--tls-cert and --tls-key must be used together")
	case c.Lease < experiment.MinLease || c.Lease > experiment.MaxLease:
		return fmt.Errorf("--lease must be between %s and %s, got %s", experiment.MinLease, experiment.MaxLease, c.Lease)
	case c.Timeout <= 0:
		return fmt.Errorf("--timeout must be positive, got %s", c.Timeout)
	case c.MaxSpoolMB < 2 || c.MaxSpoolMB > 1<<30: // The spool must have room for the largest request.
		return fmt.Errorf("--max-spool-mb must be between 2 and %d, got %d", 1<<30, c.MaxSpoolMB)
	case c.CacheUnits < 1:
		return fmt.Errorf("--cache-units must be at least 1, got %d", c.CacheUnits)
	}
	return nil
}
