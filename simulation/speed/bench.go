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

// Options say what is sent, and for how long.
type Options struct {
	Rate     float64
	Mix      Mix
	Each     time.Duration // one figure is measured
	Seed     uint64
	Progress io.Writer
}

// Report is what was measured; a part that was left out is empty.
type Report struct {
	Machine string  `json:"machine"`
	Rate    float64 `json:"rate"`
	Mix     Mix     `json:"mix"`

	Idle       []Idle      `json:"idle,omitempty"`
	IdleFloor  float64     `json:"idle_floor_processors,omitempty"`
	Runs       []Run       `json:"runs,omitempty"`
	Table      []Row       `json:"table,omitempty"`
	Tail       *Tail       `json:"slowest_thousandth,omitempty"`
	Curves     []Curve     `json:"curves,omitempty"`
	Statements []Statement `json:"statements,omitempty"`
	Bytes      []Bytes     `json:"bytes,omitempty"`
	Growth     []Size      `json:"growth,omitempty"`
}

// Bench measures one cluster.
type Bench struct {
	Options

	Cluster *localcluster.Cluster

	admin      *pgx.Conn // to the primary
	empty, xpd *caller
	peers      []*caller
	endPeers   func() error
}

// New starts two experiments that take everybody in a cluster that is ready. The caller closes
// the Bench.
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
	b := &Bench{Options: o, Cluster: c, endPeers: func() error { return nil }}
	b.empty = newCaller("an empty request", c.URLs(), c.Trust(), "", nil)
	b.xpd = newCaller("xpd", c.URLs(), c.Trust(), b.credentials(), newPeople(o.Seed))
	if b.admin, err = c.Admin(ctx, primary); err != nil {
		return nil, err
	}
	if err := b.awaitDefinitions(ctx); err != nil {
		return nil, errors.Join(err, b.Close(ctx))
	}
	return b, nil
}

func (b *Bench) credentials() string {
	if token := b.Cluster.Token(access.RoleAssign, access.RoleIngest); token != "" {
		return "Authorization: Bearer " + token + "\r\n"
	}
	return ""
}

// awaitDefinitions has each node look a unit up, at which it finds out what has been started.
func (b *Bench) awaitDefinitions(ctx context.Context) error {
	defer b.xpd.close()
	for _, s := range b.xpd.servers {
		r, answered := b.xpd.people.draw(Mix{New: 1})
		if _, err := s.send(ctx, r); err != nil {
			return err
		}
		answered()
	}
	return nil
}

// Close ends the peers, and leaves the cluster running.
func (b *Bench) Close(ctx context.Context) error {
	return errors.Join(b.endPeers(), b.admin.Close(context.WithoutCancel(ctx)))
}

// Machine says what the figures are of.
func (b *Bench) Machine() string {
	version, _, _ := strings.Cut(b.admin.PgConn().ParameterStatus("server_version"), " ")
	text := fmt.Sprintf("%d nodes and the caller on %s, PostgreSQL %s", len(b.Cluster.Members()), words.Counted(runtime.NumCPU(), "processor"), version)
	if host, err := hostfacts.Read(b.Cluster.Dir(), b.Cluster.Dir()); err == nil && len(host.Disks) > 0 {
		text += fmt.Sprintf(", %s of memory, %s", words.Size(host.Memory), host.Disks[0].Filesystem)
	}
	return text
}

func (b *Bench) say(format string, args ...any) { fmt.Fprintf(b.Progress, format+"\n", args...) }

// StartPeers runs the program of simulation/peers beside the primary.
func (b *Bench) StartPeers(ctx context.Context, program string) error {
	cmd := exec.CommandContext(ctx, program, b.admin.Config().ConnString())
	cmd.Stderr = b.Progress
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the peers, which make bench builds: %w", err)
	}
	b.endPeers = func() error { return errors.Join(in.Close(), cmd.Wait()) }
	var served []struct {
		Name string `json:"name"`
		URL  string `json:"url"`
	}
	if err := json.NewDecoder(out).Decode(&served); err != nil {
		return fmt.Errorf("ask %s what it serves: %w", program, err)
	}
	for _, s := range served {
		who := newPeople(b.Seed)
		who.peer = true
		b.peers = append(b.peers, newCaller(s.Name, []string{s.URL}, nil, "", who))
	}
	return nil
}

func (b *Bench) all() []*caller { return slices.Concat([]*caller{b.empty}, b.peers, []*caller{b.xpd}) }

func median[T ~int64 | ~float64](values []T) T {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}
