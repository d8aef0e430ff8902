package pool_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/pgcluster/pool"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	maxConns    = 4
	minConns    = 2
	maxWaiting  = 8
	waitTimeout = time.Minute
)

// prepareInsert prepares the statement that insertRow uses.
func prepareInsert(ctx context.Context, c *pgx.Conn) error {
	_, err := c.Prepare(ctx, "write", "INSERT INTO written VALUES ($1) ON CONFLICT DO NOTHING")
	return err
}

// insertRow returns an idempotent function that inserts x. If pid is not nil, the function stores the PID of its
// backend there.
func insertRow(x int, pid *uint32) pool.Func {
	return func(ctx context.Context, c *pgx.Conn) error {
		if pid != nil {
			*pid = c.PgConn().PID()
		}
		_, err := c.Exec(ctx, "write", x)
		return err
	}
}

// runningPools is a Pools whose Run method runs until the test ends or stop is called.
type runningPools struct {
	*pool.Pools

	reg  *prometheus.Registry
	stop func()
}

// startPools creates the table written, starts pools for the cluster, and waits until every node has the minimum number
// of prepared connections.
func startPools(t *testing.T, c *pgtest.Cluster) runningPools {
	t.Helper()
	return startPoolsWith(t, c, func(*pool.Options) {})
}

func defaultOptions(c *pgtest.Cluster, reg *prometheus.Registry) pool.Options {
	return pool.Options{
		Members: membersOf(c), Database: "postgres", User: "postgres", Prepare: prepareInsert,
		MaxConns: maxConns, MinConns: minConns, MaxWaiting: maxWaiting,
		Logger: slog.New(slog.DiscardHandler), Registry: reg,
	}
}

// startPoolsWith is like startPools, but calls change on the options.
func startPoolsWith(t *testing.T, c *pgtest.Cluster, change func(*pool.Options)) runningPools {
	t.Helper()
	c.Exec(0, "CREATE TABLE IF NOT EXISTS written (x int PRIMARY KEY)")
	reg := prometheus.NewRegistry()
	o := defaultOptions(c, reg)
	change(&o)
	p, err := pool.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	stop := sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run() = %v", err)
		}
	})
	t.Cleanup(stop)
	for i := range membersOf(c) {
		c.WaitUntil(i, "SELECT count(*) >= $1 FROM pg_stat_activity WHERE application_name = 'xpd-pool' AND state = 'idle' AND query LIKE 'INSERT%'", minConns)
	}
	return runningPools{Pools: p, reg: reg, stop: stop}
}

// commitWaitsSQL returns true while one session of the pool waits for a synchronous standby.
const commitWaitsSQL = "SELECT count(*) = 1 FROM pg_stat_activity WHERE application_name = 'xpd-pool' AND wait_event = 'SyncRep'"

func openTarget(epoch uint64, c *pgtest.Cluster, i int) pool.Target {
	return pool.Target{Node: membersOf(c)[i].ID, Epoch: epoch, Open: true}
}

func readGauge(reg *prometheus.Registry, name string) (float64, error) {
	return readMetric(reg, name, "")
}

func countRetries(reg *prometheus.Registry, reason string) (float64, error) {
	return readMetric(reg, "xpd_pool_retries_total", reason)
}

// readMetric returns the value of the series whose only label has the given value.
func readMetric(reg *prometheus.Registry, name, label string) (float64, error) {
	families, err := reg.Gather()
	if err != nil {
		return 0, err
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == name && (label == "" || m.GetLabel()[0].GetValue() == label) {
				return m.GetGauge().GetValue() + m.GetCounter().GetValue(), nil
			}
		}
	}
	return 0, fmt.Errorf("no metric %s %s", name, label)
}

func membersOf(c *pgtest.Cluster) (all []pgcluster.Member) {
	for i, port := range c.Ports() {
		all = append(all, pgcluster.Member{ID: pgcluster.NodeID(c.Name(i)), Host: "127.0.0.1", PGPort: port})
	}
	return all
}
