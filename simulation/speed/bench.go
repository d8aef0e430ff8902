package speed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/access"
	"github.com/xpd-platform/xpd/internal/words"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/tuning/hostfacts"
)

// Options configures the load and the duration of the benchmarks.
type Options struct {
	Rate     float64       // requests per second
	Mix      Mix           // the share of each kind of request
	Each     time.Duration // the duration of each measurement
	Seed     uint64
	Progress io.Writer
}

// Report holds the benchmark results. The fields of skipped benchmarks are empty.
type Report struct {
	Machine string  `json:"machine"`
	Rate    float64 `json:"rate"`
	Mix     Mix     `json:"mix"`

	Idle       []Idle      `json:"idle,omitempty"`                  // the resource usage of nodes without load
	IdleFloor  float64     `json:"idle_floor_processors,omitempty"` // the share of a CPU that wakeups alone cost on this machine
	Runs       []Run       `json:"runs,omitempty"`                  // xpd's latency compared with that of empty requests
	Table      []Row       `json:"table,omitempty"`                 // latency and throughput of each compared service
	Tail       *Tail       `json:"slowest_thousandth,omitempty"`    // the breakdown of the slowest 0.1 % of requests
	Curves     []Curve     `json:"curves,omitempty"`                // latency at increasing request rates
	Statements []Statement `json:"statements,omitempty"`            // statistics of the SQL statements
	Bytes      []Bytes     `json:"bytes,omitempty"`                 // storage size per row
	Growth     []Size      `json:"growth,omitempty"`                // latency by the number of stored assignments
	Edge       *Edge       `json:"edge,omitempty"`                  // latency, throughput and memory of xpd edge
}

// Bench measures one cluster.
type Bench struct {
	Options

	Cluster *localcluster.Cluster

	admin      *pgx.Conn // connection to the primary
	empty, xpd *caller   // the load generators for empty requests and for xpd's API
	peers      []*caller // the load generators for the baseline services with which xpd is compared
	stopPeers  func() error
}

// New starts two experiments that enroll every unit, on a ready cluster. The caller must close the Bench.
func New(ctx context.Context, c *localcluster.Cluster, o Options) (*Bench, error) {
	api, err := c.Client()
	if err != nil {
		return nil, err
	}
	if err := simulation.Install(ctx, api, simulation.Samples()); err != nil {
		return nil, err
	}
	primary, err := c.Primary(ctx)
	if err != nil {
		return nil, err
	}
	b := &Bench{Options: o, Cluster: c, stopPeers: func() error { return nil }}
	b.empty = newCaller("an empty request", c.URLs(), c.Trust(), "", nil)
	b.xpd = newCaller("xpd", c.URLs(), c.Trust(), b.authHeader(), newPopulation(o.Seed))
	if b.admin, err = c.Admin(ctx, primary); err != nil {
		return nil, err
	}
	if err := b.awaitDefinitions(ctx); err != nil {
		return nil, errors.Join(err, b.Close(ctx))
	}
	return b, nil
}

// authHeader returns the complete Authorization header line for the load, or "" if the cluster is not secured.
func (b *Bench) authHeader() string {
	if token := b.Cluster.Token(access.RoleAssign, access.RoleIngest); token != "" {
		return "Authorization: Bearer " + token + "\r\n"
	}
	return ""
}

// awaitDefinitions sends one treatment request to each node, which makes the node load the new experiments.
func (b *Bench) awaitDefinitions(ctx context.Context) error {
	defer b.xpd.close()
	for _, s := range b.xpd.servers {
		r, answered := b.xpd.population.nextRequest(Mix{New: 1})
		if _, err := s.send(ctx, r); err != nil {
			return err
		}
		answered()
	}
	return nil
}

// Close stops the baseline services and leaves the cluster running.
func (b *Bench) Close(ctx context.Context) error {
	return errors.Join(b.stopPeers(), b.admin.Close(context.WithoutCancel(ctx)))
}

// Machine describes the hardware and software on which the benchmark runs.
func (b *Bench) Machine() string {
	version, _, _ := strings.Cut(b.admin.PgConn().ParameterStatus("server_version"), " ")
	text := fmt.Sprintf("%d nodes and the load generator on %s, PostgreSQL %s", len(b.Cluster.Members()), words.CountNoun(runtime.NumCPU(), "CPU"), version)
	if host, err := hostfacts.Read(b.Cluster.Dir(), b.Cluster.Dir()); err == nil && len(host.Disks) > 0 {
		text += fmt.Sprintf(", %s of memory, %s", words.Size(host.Memory), host.Disks[0].Filesystem)
	}
	return text
}

func (b *Bench) logf(format string, args ...any) { fmt.Fprintf(b.Progress, format+"\n", args...) }

// StartPeers starts the baseline services of simulation/peers, with which xpd is compared. They use the cluster's primary.
func (b *Bench) StartPeers(ctx context.Context, program string) error {
	cmd := exec.CommandContext(ctx, program, b.admin.Config().ConnString())
	cmd.Stderr = b.Progress
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the baseline services (make bench builds their binary): %w", err)
	}
	b.stopPeers = func() error { return errors.Join(in.Close(), cmd.Wait()) }
	var served []struct {
		Name string `json:"name"`
		URL  string `json:"url"`
	}
	if err := json.NewDecoder(out).Decode(&served); err != nil {
		return fmt.Errorf("read the list of services from %s: %w", program, err)
	}
	for _, s := range served {
		users := newPopulation(b.Seed)
		users.peer = true
		b.peers = append(b.peers, newCaller(s.Name, []string{s.URL}, nil, "", users))
	}
	return nil
}

func (b *Bench) allCallers() []*caller {
	return slices.Concat([]*caller{b.empty}, b.peers, []*caller{b.xpd})
}

func median[T ~int64 | ~float64](values []T) T {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
