package democmd

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/client/local"
	"github.com/xpd-platform/xpd/cmd/internal/clientflags"
	"github.com/xpd-platform/xpd/cmd/internal/output"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/command"
	"github.com/xpd-platform/xpd/cmd/xpd/internal/localcmd"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/play"
)

const (
	usersPerSecond = 30               // default rate if --people is not set
	faultInterval  = 30 * time.Second // much longer than a cluster needs to recover
	appLease       = 10 * time.Second // duration of a simulated application's SDK lease
	maxApps        = 32               // limit of --shops and of --edges
)

// Simulate runs simulated users against a cluster and checks every response with test oracles.
// In its flags and in package play, "people" are simulated users, and "shops" are applications that use local evaluation.
type Simulate struct {
	Duration time.Duration `default:"10m" placeholder:"DURATION" help:"Duration of the simulated traffic."`
	People   int           `placeholder:"N" help:"Number of simulated users (default: 30 per second of --duration)."`
	Seed     uint64        `placeholder:"N" help:"Random seed for users and edits (default: a new seed)."`
	Shops    int           `default:"3" placeholder:"N" help:"Number of applications that use local evaluation, in addition to those that call the nodes."`
	Edges    int           `default:"2" placeholder:"N" help:"Number of edges (xpd edge) that serve a share of the visits."`
	Faults   bool          `default:"true" negatable:"" help:"Kill and hang nodes, applications and edges, cut off edges, and perform switchovers during the simulation."`
	JSON     bool          `name:"json" help:"Print the report as JSON."`
	Keep     bool          `help:"Keep the cluster's directory and logs afterward."`

	// These flags deliberately ignore the environment, because simulated users and experiments stay in the cluster
	// permanently.
	Server    []string `placeholder:"ADDRESS" help:"Use the existing cluster at these addresses, and inject no faults. The simulated data stays in that cluster."`
	CA        string   `name:"ca" placeholder:"FILE" help:"With --server: the cluster's CA certificate (ca.crt)."`
	TokenFile string   `placeholder:"FILE" help:"With --server: file with a token that has all roles except dba (default: the token in XPD_TOKEN)."`
	localcmd.PGFlags
	localcmd.SecureFlag
}

// Run prints the report, and fails if a guarantee was violated.
func (c *Simulate) Run(ctx context.Context, s command.Streams) error {
	if c.Duration < time.Second {
		return fmt.Errorf("--duration must be at least 1s, got %s", c.Duration)
	}
	if c.People < 0 {
		return fmt.Errorf("--people must be at least 1, got %d", c.People)
	}
	if c.Shops < 0 || c.Shops > maxApps {
		return fmt.Errorf("--shops must be between 0 and %d, got %d", maxApps, c.Shops)
	}
	if c.Edges < 0 || c.Edges > maxApps {
		return fmt.Errorf("--edges must be between 0 and %d, got %d", maxApps, c.Edges)
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	if c.People == 0 {
		c.People = int(usersPerSecond * c.Duration.Seconds())
	}
	if c.Seed == 0 {
		c.Seed = rand.Uint64N(1_000_000) + 1 //nolint:gosec // short enough to type
	}
	o := play.Options{Seed: c.Seed, People: c.People, Duration: c.Duration, Progress: s.Err, Shops: &play.Shops{Number: c.Shops, Lease: appLease}}
	o.Edges = &play.Edges{Number: c.Edges, Program: program, Lease: appLease}
	fmt.Fprintf(s.Err, "Simulating %d users for %s, seed %d\n", o.People, o.Duration, o.Seed)
	if len(c.Server) > 0 {
		o.Shops.Command = play.ShopCommand(program, c.Server, c.CA, c.TokenFile)
		o.Edges.CAFile, o.Edges.TokenFile = c.CA, c.TokenFile
		return c.runOnExistingCluster(ctx, s, o)
	}
	return withTempDir(ctx, s, "xpd-simulate-", c.Keep, func(dir string) error {
		var report play.Report
		err := withCluster(ctx, s, dir, c.PGFlags, c.SecureFlag, func(ctx context.Context, cluster *localcluster.Cluster) (err error) {
			if o.Cluster = cluster; c.Faults {
				o.Faults = max(1, int(o.Duration/faultInterval))
				o.Shops.Faults, o.Edges.Faults = o.Faults, 2*o.Faults // Edges have more kinds of fault.
			}
			o.Edges.CAFile, o.Edges.TokenFile = cluster.CAFile(), cluster.TokenFile()
			o.Shops.Command = play.ShopCommand(program, cluster.URLs(), cluster.CAFile(), cluster.TokenFile())
			report, err = play.Run(ctx, play.On(cluster), o)
			return err
		})
		if err != nil {
			return err
		}
		return c.print(s, report)
	})
}

// runOnExistingCluster runs the simulation on the cluster that --server names.
func (c *Simulate) runOnExistingCluster(ctx context.Context, s command.Streams, o play.Options) error {
	conn, err := clientflags.Flags{Server: c.Server, CA: c.CA, TokenFile: c.TokenFile}.Open(command.TokenEnv, s.Err)
	if err != nil {
		return err
	}
	hc := &http.Client{Transport: conn.Transport()}
	report, err := play.Run(ctx, play.Service{
		URLs:   conn.Servers,
		Client: func(urls []string) (*client.Client, error) { return conn.Client(urls, hc) },
	}, o)
	if err != nil {
		return conn.Explain(err)
	}
	return c.print(s, report)
}

func (c *Simulate) print(s command.Streams, r play.Report) error {
	err := output.Print(s.Out, c.JSON, r, r.WriteText)
	if r.Err() != nil { // The report already includes the error.
		return errors.Join(err, command.ExitError{Code: 1})
	}
	return err
}

// SimulateApp runs one simulated application with local evaluation, as a separate process that the simulation can
// kill.
// Name identifies the process, Folder is the directory of its queue on disk, and Lease is the duration of its SDK lease.
type SimulateApp struct {
	Name      string
	Folder    string
	Lease     time.Duration
	Server    []string
	CA        string `name:"ca"`
	TokenFile string
}

// Run reads requests from stdin and writes responses to stdout, until stdin ends.
func (c *SimulateApp) Run(ctx context.Context, s command.Streams) error {
	conn, cl, err := command.OpenService(clientflags.Flags{Server: c.Server, CA: c.CA, TokenFile: c.TokenFile}, s)
	if err != nil {
		return err
	}
	return conn.Explain(play.ServeShop(ctx, cl, local.Options{Name: c.Name, Folder: c.Folder, Lease: c.Lease}, s.In, s.Out))
}
