package simulation_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	startTimeout = 2 * time.Minute
	faultTimeout = faulttest.Patience
	stopTimeout  = time.Minute
	hung         = faulttest.Hung
)

// bed is a test bed, which manages a cluster for fault tests. Tests take turns on the shared test bed.
type bed struct {
	mu      sync.Mutex
	dir     string // contains the cluster's directory
	cluster *localcluster.Cluster

	postgresSettings []string                                  // passed to every node
	tune             func(*localcluster.Options)               // changes any other option
	prepare          func(t *testing.T, dir string) error      // runs on each node's directory before the first start
	cleanUp          func(c *localcluster.Cluster) (err error) // runs after the cluster has stopped
}

var shared bed

func TestMain(m *testing.M) {
	defer closeSharedCluster()
	m.Run()
}

// closeSharedCluster stops and deletes the shared cluster. An unclean shutdown fails the test run.
func closeSharedCluster() {
	if err := shared.close(); err != nil {
		panic(err)
	}
}

// slow skips a test that takes more than ten seconds, unless the full fault suite was requested.
func slow(t *testing.T) {
	t.Helper()
	faulttest.Slow(t)
}

// dedicated returns a test bed that only this test uses, and stops it when the test ends.
func dedicated(t *testing.T, b *bed) *bed {
	t.Helper()
	t.Cleanup(func() {
		if err := b.close(); err != nil {
			t.Errorf("stop the cluster: %v", err)
		}
	})
	return b
}

// use returns a ready cluster. If the test fails, the cluster is discarded, so that the next test gets a new cluster.
func (b *bed) use(t *testing.T) *localcluster.Cluster {
	t.Helper()
	if testing.Short() {
		t.Skip("starts a cluster of real processes")
	}
	bin := pgtest.BinDir(t)
	b.mu.Lock()
	t.Cleanup(b.mu.Unlock)
	t.Cleanup(func() {
		if !t.Failed() || b.cluster == nil {
			return
		}
		for _, m := range b.cluster.Members() {
			t.Logf("end of the log of %s:\n%s", m.ID, b.cluster.Log(m.ID))
		}
		if err := b.close(); err != nil {
			t.Logf("stop the cluster: %v", err)
		}
	})
	if b.cluster == nil {
		if err := b.open(t, bin); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	if err := b.cluster.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	return b.cluster
}

// open starts a new cluster.
func (b *bed) open(t *testing.T, bin string) error {
	t.Helper()
	binary, err := clustertest.ProgramPath("xpd")
	if err != nil {
		return err
	}
	if b.dir, err = faulttest.MakeDir(""); err != nil {
		return err
	}
	o := localcluster.Options{Dir: b.dir, Binary: binary, Nodes: 3, PGBin: bin, PGUser: "postgres", Secure: os.Getenv("XPD_SECURE") != ""}
	o.Settings = append([]string{faulttest.Buffers}, b.postgresSettings...)
	if b.tune != nil {
		b.tune(&o)
	}
	c, err := localcluster.Open(o)
	if err != nil {
		return err
	}
	b.cluster = c
	for _, m := range c.Members() {
		if b.prepare == nil {
			break
		}
		if err := b.prepare(t, filepath.Join(c.Dir(), string(m.ID))); err != nil {
			return err
		}
	}
	return c.Start()
}

func (b *bed) close() error {
	if b.cluster == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	err := errors.Join(b.cluster.Stop(ctx), faulttest.KeepLogs(b.cluster), faulttest.CheckNoPanics(b.cluster))
	if b.cleanUp != nil {
		err = errors.Join(err, b.cleanUp(b.cluster))
	}
	b.cluster = nil
	_ = os.RemoveAll(b.dir) // a test may have left a mount in it
	return err
}

// runUnderLoad runs script on the shared cluster. See faulttest.Run.
func runUnderLoad(t *testing.T, script func(context.Context, *simulation.Session) error) simulation.Report {
	t.Helper()
	return runUnderLoadWithRules(t, faulttest.Rules{}, script)
}

// runUnderLoadWithRules is like runUnderLoad, but with custom rules.
func runUnderLoadWithRules(t *testing.T, by faulttest.Rules, script func(context.Context, *simulation.Session) error) simulation.Report {
	t.Helper()
	return shared.runUnderLoad(t, by, script)
}

func (b *bed) runUnderLoad(t *testing.T, by faulttest.Rules, script func(context.Context, *simulation.Session) error) simulation.Report {
	t.Helper()
	return faulttest.Run(t, b.use(t), by, script)
}
