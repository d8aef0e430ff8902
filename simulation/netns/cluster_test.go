package netns_test

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/netns"
)

const (
	startTimeout = 2 * time.Minute
	stopTimeout  = time.Minute
	dataNodes    = 3
)

// bed is a test bed: a cluster whose nodes run in their own network namespaces. Fault tests take turns on the shared
// test bed.
type bed struct {
	witnesses int
	ownClocks bool // gives each host's PostgreSQL its own clock
	secure    bool // XPD_SECURE enables this for every test bed.

	mu      sync.Mutex
	dir     string // parent of the clusters' directories
	network *netns.Network
	cluster *localcluster.Cluster
	clocks  *clocks
}

var shared bed

func TestMain(m *testing.M) {
	defer shared.remove()
	m.Run()
}

// use starts the cluster if necessary, and waits until it is ready. If the test fails, the cluster is discarded, so
// that the next test gets a new cluster.
func (b *bed) use(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a cluster of real processes")
	}
	bin := pgtest.BinDir(t)
	requireNetns(t)
	b.mu.Lock()
	t.Cleanup(b.mu.Unlock)
	t.Cleanup(func() {
		if !t.Failed() {
			return
		}
		b.printLogs(t)
		if err := b.close(); err != nil {
			t.Logf("stop the cluster: %v", err)
		}
	})
	if b.cluster == nil {
		if err := b.open(t.Context(), bin); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	if err := b.cluster.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
}

// printLogs prints the end of each node's log.
func (b *bed) printLogs(t *testing.T) {
	t.Helper()
	if b.cluster == nil {
		return
	}
	for _, m := range b.cluster.Members() {
		t.Logf("end of the log of %s:\n%s", m.ID, b.cluster.Log(m.ID))
	}
}

// open starts a new cluster on new hosts.
func (b *bed) open(ctx context.Context, bin string) error {
	if b.dir == "" {
		dir, err := faulttest.MakeDir("")
		if err != nil {
			return err
		}
		b.dir = dir
	}
	xpd, err := clustertest.ProgramPath("xpd")
	if err != nil {
		return err
	}
	dir, err := faulttest.MakeDir(b.dir)
	if err != nil {
		return err
	}
	if b.network, err = netns.New(ctx, dataNodes+b.witnesses); err != nil {
		return err
	}
	hosts, err := b.buildHosts(ctx)
	if err != nil {
		return err
	}
	b.cluster, err = localcluster.Open(localcluster.Options{
		Dir: dir, Binary: xpd, Hosts: hosts, Witnesses: b.witnesses, PGBin: bin, PGUser: "postgres",
		Secure: b.secure || os.Getenv("XPD_SECURE") != "", Settings: []string{faulttest.Buffers},
	})
	if err != nil {
		return err
	}
	return b.cluster.Start()
}

// buildHosts returns the address and the command prefix of each node.
func (b *bed) buildHosts(ctx context.Context) (hosts []localcluster.Host, err error) {
	if b.ownClocks {
		if b.clocks, err = newClocks(ctx, b.dir); err != nil {
			return nil, err
		}
	}
	for _, h := range b.network.Hosts() {
		command := h.Command()
		if b.clocks != nil {
			if command, err = b.clocks.buildCommand(ctx, b.dir, h); err != nil {
				return nil, err
			}
		}
		hosts = append(hosts, localcluster.Host{Address: h.Address, Command: command})
	}
	return hosts, nil
}

// close heals the network, stops the cluster and removes its hosts.
func (b *bed) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	var errs []error
	if b.cluster != nil {
		errs = append(errs, b.network.Heal(ctx), b.cluster.Stop(ctx), faulttest.KeepLogs(b.cluster), faulttest.CheckNoPanics(b.cluster))
	}
	if b.network != nil {
		errs = append(errs, b.network.Close())
	}
	b.cluster, b.network = nil, nil
	return errors.Join(errs...)
}

// remove stops and deletes the cluster. An unclean shutdown fails the test run.
func (b *bed) remove() {
	if err := b.close(); err != nil {
		panic(err)
	}
	if b.dir != "" {
		_ = os.RemoveAll(b.dir)
	}
}

// skipUnlessSlow skips a test that takes more than ten seconds, unless the full fault suite was requested.
func skipUnlessSlow(t *testing.T) {
	t.Helper()
	faulttest.Slow(t)
}

// faultRun is a cluster under load, and the network that a test disrupts.
type faultRun struct {
	*simulation.Session
	*netns.Network
}

// runUnderLoad runs script on the shared cluster. See faulttest.Run. Clients can reach every host that is not
// unplugged, even a host that is isolated from the other hosts.
func runUnderLoad(t *testing.T, script func(context.Context, faultRun) error) simulation.Report {
	t.Helper()
	return runUnderLoadWithRules(t, faulttest.Rules{}, script)
}

// runUnderLoadWithRules is like runUnderLoad, but with custom rules.
func runUnderLoadWithRules(t *testing.T, by faulttest.Rules, script func(context.Context, faultRun) error) simulation.Report {
	t.Helper()
	return shared.runUnderLoad(t, by, script)
}

func (b *bed) runUnderLoad(t *testing.T, by faulttest.Rules, script func(context.Context, faultRun) error) simulation.Report {
	t.Helper()
	b.use(t)
	return faulttest.Run(t, b.cluster, by, func(ctx context.Context, s *simulation.Session) error {
		return script(ctx, faultRun{s, b.network})
	})
}
