// Package faulttest runs a fault injection script on a cluster under load, and checks everything that the clients
// observed. The same checks apply to every fault and every kind of host. The calling test provides the cluster and the
// script.
//
// Only tests import this package.
package faulttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/history"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

const (
	// Patience is the default timeout of a whole script.
	Patience = 3 * time.Minute
	// Hung is the default latency above which a request counts as hung. It is far above the write pause of most faults,
	// and below the timeouts of nodes and simulated users.
	Hung = 12 * time.Second

	warmUpWrites = 10 // acknowledged writes of each kind to wait for before the script starts
)

// Rules configures the load and the checks of Run. Zero values select the defaults.
type Rules struct {
	MayFail  bool          // allow failed requests, because no availability guarantee covers this fault
	Patience time.Duration // timeout of the whole script
	Hung     time.Duration // latency above which a request counts as hung
	Shoppers time.Duration // request timeout of the simulated users
	Rate     float64       // treatment requests per second
}

// Run runs script on a ready cluster, while simulated users send requests to every node and a history.Ledger writes to
// every PostgreSQL server. It then checks that no acknowledged write is missing, that only one node acknowledged writes
// on each timeline, that the responses are linearizable and, unless rules.MayFail is set, that no request failed or hung.
func Run(t *testing.T, c *localcluster.Cluster, rules Rules, script func(context.Context, *simulation.Session) error) simulation.Report {
	t.Helper()
	if rules.Patience == 0 {
		rules.Patience = Patience
	}
	if rules.Hung == 0 {
		rules.Hung = Hung
	}
	ctx, cancel := context.WithTimeout(t.Context(), rules.Patience)
	defer cancel()
	ctx, release := c.Guard(ctx)
	defer release()
	seed := rand.Uint64N(1_000_000_000)
	t.Logf("seed %d", seed)
	o := simulation.Options{Rate: cmp.Or(rules.Rate, defaultRate()), Seed: seed, Progress: t.Output(), MayFail: rules.MayFail, Patience: rules.Shoppers}
	report, err := history.Drive(ctx, c, o, func(ctx context.Context, s *simulation.Session) error {
		if err := s.AwaitTraffic(ctx, warmUpWrites); err != nil {
			return err
		}
		return script(ctx, s)
	})
	if err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	t.Logf("%+v, acknowledged %+v", report.Requests, report.Acknowledged)
	if err := report.Err(); err != nil {
		t.Error(err)
		for _, c := range report.Complaints {
			t.Log(c)
		}
	}
	for _, line := range report.FaultLines() {
		t.Log(line)
	}
	if !rules.MayFail {
		expectNoHang(t, report, rules.Hung)
	}
	return report
}

// expectNoHang fails the test if a response took longer than hung plus the latency of the slowest empty request.
func expectNoHang(t *testing.T, r simulation.Report, hung time.Duration) {
	t.Helper()
	// The last stream consists of empty requests. Their latency is caused by the machine, so it is added to the limit.
	floor := r.Latency[len(r.Latency)-1]
	bound := hung + time.Duration(max(floor.Outside.Max, floor.During.Max))
	for _, l := range r.Latency {
		if slowest := time.Duration(max(l.Outside.Max, l.During.Max)); slowest > bound {
			t.Errorf("%s: the slowest response took %s: a request hung until a timeout", l.Stream, slowest)
		}
	}
}

// ExpectMove checks that every injected fault changed the primary if want is true, and that no fault did if want is false.
func ExpectMove(t *testing.T, r simulation.Report, want bool) {
	t.Helper()
	for _, d := range r.Disturbances {
		if got := d.From != d.To; got != want {
			t.Errorf("%s: the primary was %s and is %s", d.Name, d.From, d.To)
		}
	}
}

// Slow skips a test that takes more than ten seconds, unless XPD_FAULTS=all is set. make faults,
// make compat and make upgrades set that variable.
func Slow(t *testing.T) {
	t.Helper()
	if !isFullRun() {
		t.Skip("make test-all runs this test")
	}
}

func isFullRun() bool { return os.Getenv("XPD_FAULTS") == "all" }

// defaultRate returns the treatment requests per second. The rate is low in ordinary runs, because these tests must
// pass on a busy CI machine, where excess requests would queue until they fail.
func defaultRate() float64 {
	if isFullRun() {
		return 150
	}
	return 50
}

// Buffers keeps shared_buffers small, because tests start many servers and each start initializes all buffers.
const Buffers = "shared_buffers=128MB"

// MakeDir creates a temporary directory that PostgreSQL's OS user can enter.
func MakeDir(parent string) (string, error) {
	dir, err := os.MkdirTemp(parent, "xpdsim")
	if err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o755) //nolint:gosec // PostgreSQL's OS user needs access
}

// KeepLogs copies the nodes' logs to the directory in XPD_FAULT_LOGS, if that variable is set. The names include the parent of
// the cluster's directory, because many clusters' directories have the same name.
func KeepLogs(c *localcluster.Cluster) error {
	to := os.Getenv("XPD_FAULT_LOGS")
	if to == "" {
		return nil
	}
	for _, m := range c.Members() {
		for _, log := range []string{"xpd.log", "pg/log/postgres.log"} {
			text, err := os.ReadFile(filepath.Join(c.Dir(), string(m.ID), log))
			switch {
			case errors.Is(err, fs.ErrNotExist): // a witness has no PostgreSQL
				continue
			case err != nil:
				return err
			}
			name := fmt.Sprintf("%s-%s-%s-%s", filepath.Base(filepath.Dir(c.Dir())), filepath.Base(c.Dir()), m.ID, filepath.Base(log))
			if err := os.WriteFile(filepath.Join(to, name), text, 0o644); err != nil { //nolint:gosec // read by the user who ran the tests
				return err
			}
		}
	}
	return nil
}
