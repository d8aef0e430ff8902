// Package clustertest is the shared fixture of tests that need the real xpd and pgctl programs or a
// cluster of real processes on loopback. Only tests import this package.
package clustertest

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtemp"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	defaultNodes = 3
	stopTimeout  = 2 * time.Minute
	logTailBytes = 1000
)

// Open prepares a cluster without starting it. Open chooses the directory, and by default uses three
// nodes and this checkout's xpd. Tests may put their own files into the parent of the cluster's
// directory, which PostgreSQL's user can reach.
//
// When the test ends, the cluster is stopped and removed. A failed test also prints the nodes' logs.
func Open(tb testing.TB, o localcluster.Options) *localcluster.Cluster {
	tb.Helper()
	if testing.Short() {
		tb.Skip("starts a cluster of real processes")
	}
	if o.Binary == "" {
		o.Binary = Program(tb, "xpd")
	}
	parent, err := pgtemp.NewDir()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if err := parent.Remove(); err != nil {
			tb.Error(err)
		}
	})
	if o.PGBin == "" {
		if o.PGBin, err = pgtemp.BinDir(); err != nil {
			tb.Fatal(err)
		}
	}
	o.Dir, o.Nodes, o.PGUser = filepath.Join(parent.Path, "c"), cmp.Or(o.Nodes, defaultNodes), "postgres"
	o.Settings = append([]string{faulttest.Buffers}, o.Settings...)
	c, err := localcluster.Open(o)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		if tb.Failed() {
			printLogs(tb, c)
		}
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		if err := errors.Join(c.Stop(ctx), faulttest.KeepLogs(c), faulttest.CheckNoPanics(c)); err != nil {
			tb.Errorf("stop the cluster: %v", err)
		}
	})
	return c
}

// Start opens and starts a cluster, and waits until the cluster accepts writes. If credentials is
// not empty, it becomes the content of the nodes' credentials file.
func Start(tb testing.TB, o localcluster.Options, credentials string) *localcluster.Cluster {
	tb.Helper()
	c := Open(tb, o)
	if credentials != "" {
		WriteCredentials(tb, c, credentials)
	}
	if err := c.Start(); err != nil {
		tb.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(tb.Context(), faulttest.Patience)
	defer cancel()
	if err := c.WaitReady(ctx); err != nil {
		tb.Fatal(err)
	}
	return c
}

// WriteCredentials replaces the credentials file that all nodes of the cluster read.
func WriteCredentials(tb testing.TB, c *localcluster.Cluster, credentials string) {
	tb.Helper()
	if err := os.WriteFile(filepath.Join(c.Dir(), "keys"), []byte(credentials), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// printLogs prints the end of each node's xpd log and PostgreSQL log.
func printLogs(tb testing.TB, c *localcluster.Cluster) {
	tb.Helper()
	for _, m := range c.Members() {
		postgres, _ := os.ReadFile(filepath.Join(c.Dir(), string(m.ID), "pg", "log", "postgres.log")) // a witness has no PostgreSQL log
		tb.Logf("end of the logs of %s:\n%s\n%s", m.ID, c.Log(m.ID), postgres[max(0, len(postgres)-logTailBytes):])
	}
}
