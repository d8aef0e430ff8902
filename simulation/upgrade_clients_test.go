package simulation_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/released"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/edgeproc"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// A loaded cluster of release 0.4 or later with frozen results, flags, an edge and endpoints is upgraded one node at a time,
// and the edge is upgraded last. No API request fails, no acknowledged write is lost, and no result or flag value changes.
func TestCompat_connectedClients(t *testing.T) { //nolint:paralleltest // see faults_test.go
	slow(t)
	forReleases(t, released.All()[3:], upgradeWithClients)
}

func upgradeWithClients(t *testing.T, release released.Release) {
	t.Helper()
	u := newUpgrade(t, release, func(o *localcluster.Options) { o.KeepPostgres, o.Endpoints = true, true })
	f := format2{t, u.use(t), "n1"}
	ctx, cancel := context.WithTimeout(t.Context(), 4*faultTimeout)
	defer cancel()

	results := &storedResults{format2: f, now: time.Now().UTC()}
	results.storeFinishedRuns(ctx, release)
	testkit.NoError(f.t, f.archive(ctx, u.xpd, results.monthsAgo(2)))
	results.storeRecentRuns(ctx, release)
	results.want = f.readReports(ctx)
	results.checkCoverage(release)
	flags := f.storeFlags(ctx)
	orders := f.connectToPooledEndpoint(ctx)
	shopper, spool := newEdgeShopper("ranking_test", "reader"), t.TempDir()

	faulttest.Run(t, f.cluster, faulttest.Rules{Patience: 3 * faultTimeout}, func(ctx context.Context, s *simulation.Session) error {
		primary, standbys, err := s.Roles(ctx)
		testkit.NoError(f.t, err)
		nodes := []pgcluster.NodeID{standbys[0], standbys[1], primary}
		edge, edgeClient := f.startEdge(ctx, filepath.Join(u.old, "xpd"), spool)
		stop := keepCalling(ctx, t, orders.insert,
			func(ctx context.Context) error { return shopper.visit(ctx, edgeClient) },
			func(ctx context.Context) error { return flags.check(ctx, edgeClient) })
		defer stop()

		testkit.NoError(f.t, u.startNew())
		for _, id := range nodes {
			testkit.NoError(f.t, s.Disturb(ctx, "upgrade of "+string(id), func(ctx context.Context) error { return upgradeXPD(ctx, s, id) }))
			results.expectOn(ctx, "after the upgrade of "+string(id), nodes...)
			for _, node := range nodes {
				testkit.NoError(f.t, flags.check(ctx, f.newStrictClient(f.on(node).url())))
			}
			before := orders.acknowledged.Load()
			testkit.NoError(f.t, testkit.Until(ctx, "a commit through the pooled endpoint", func() bool { return orders.acknowledged.Load() > before }))
		}
		f.awaitAggregatesDropped(ctx)
		results.expectOn(ctx, "without the aggregates", nodes...)
		stop()

		edge.Kill() // The new edge must send the rest of the old edge's spool.
		edge, edgeClient = f.startEdge(ctx, clustertest.Program(t, "xpd"), spool)
		testkit.NoError(f.t, flags.check(ctx, edgeClient))
		testkit.NoError(f.t, edge.Stop(ctx))
		shopper.expectStored(ctx, t, s.Client)
		return orders.checkStored(ctx)
	})
	t.Logf("%d visits through the edge; %d pooled commits, with %d retries", len(shopper.events), orders.acknowledged.Load(), orders.retries)
}

// keepCalling repeats each call in the background, and fails the test at a call's first error. The function stop waits for
// the running calls.
func keepCalling(ctx context.Context, t *testing.T, calls ...func(context.Context) error) (stop func()) {
	t.Helper()
	var running sync.WaitGroup
	var stopped atomic.Bool
	for _, call := range calls {
		running.Go(func() {
			if err := poll.Until(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) { return stopped.Load(), call(ctx) }); err != nil {
				t.Error(err)
			}
		})
	}
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

func (f format2) newStrictClient(url string) *client.Client {
	f.t.Helper()
	c, err := client.NewWith([]string{url}, client.Options{Strict: true})
	testkit.NoError(f.t, err)
	return c
}

// startEdge starts an edge with the given xpd binary, and waits until the edge has sent its spool.
func (f format2) startEdge(ctx context.Context, program, dir string) (*edgeproc.Process, *client.Client) {
	f.t.Helper()
	edge, err := edgeproc.Start(ctx, edgeproc.Options{Program: program, Servers: f.cluster.URLs(), Dir: dir, Flags: []string{"--timeout=1m"}})
	testkit.NoError(f.t, err)
	f.t.Cleanup(edge.Kill)
	_, err = edge.Await(ctx, edgeproc.Status.IsIdle)
	testkit.NoError(f.t, err)
	return edge, f.newStrictClient(edge.URL)
}

// flagValues holds the values that the released xpd returned for each reader.
type flagValues []string

// storeFlags creates a percentage rollout, a switched-off flag, a flag with a running experiment and a flag with a shipped treatment.
func (f format2) storeFlags(ctx context.Context) flagValues {
	f.t.Helper()
	f.send(ctx, `PUT /v1/flags/rollout {"unit_type": "reader", "default": "off", "rules": [{"value": "on", "percent": 40}]}`)
	f.send(ctx, `PUT /v1/flags/killed {"unit_type": "reader", "default": "off", "rules": [{"value": "on"}]}`)
	f.send(ctx, `POST /v1/flags/killed/switch-off`)
	for _, key := range []string{"ranking", "banner"} {
		f.send(ctx, fmt.Sprintf(`PUT /v1/flags/%s {"unit_type": "reader", "default": "off"}`, key))
		f.send(ctx, fmt.Sprintf(`POST /v1/layers {"key": %q, "unit_type": "reader"}`, key))
		f.send(ctx, fmt.Sprintf(`POST /v1/experiments {"key": "%s_test", "layer": %[1]q, "slots": [{"from": 0, "to": 10000}], "treatments": [
			{"key": "old", "control": true, "weight": 1, "values": {%[1]q: "off"}}, {"key": "new", "weight": 1, "values": {%[1]q: "on"}}]}`, key))
		f.send(ctx, "POST /v1/experiments/"+key+"_test/start")
	}
	f.send(ctx, `POST /v1/experiments/banner_test/ship {"treatment": "new", "percent": 50}`)

	values, c := make(flagValues, 50), f.newStrictClient(f.url())
	for i := range values {
		var err error
		values[i], err = readFlags(ctx, c, i)
		testkit.NoError(f.t, err)
	}
	for _, want := range []string{"rollout=on", "rollout=off", "killed=off", "ranking=on", "ranking=off", "banner=on", "banner=off"} {
		if !strings.Contains(strings.Join(values, ""), want) {
			f.t.Fatalf("no reader has %s: %v", want, values)
		}
	}
	return values
}

func readFlags(ctx context.Context, c *client.Client, reader int) (string, error) {
	keys := []string{"rollout", "killed", "ranking", "banner"}
	response, err := c.Ask(ctx, client.Question{Unit: client.Unit{Type: "reader", ID: fmt.Sprint(reader)}, Flags: keys})
	var values strings.Builder
	for _, key := range keys {
		fmt.Fprintf(&values, "%s=%s ", key, response.StringOr(key, "missing"))
	}
	return values.String(), err
}

func (v flagValues) check(ctx context.Context, c *client.Client) error {
	for reader, want := range v {
		got, err := readFlags(ctx, c, reader)
		if err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("reader %d had the flags %q, and now has %q", reader, want, got)
		}
	}
	return nil
}

// pooledOrders is an application that inserts consecutive numbers through the pooled endpoint, and reconnects after an error.
type pooledOrders struct {
	pool         *pgxpool.Pool
	acknowledged atomic.Int64
	retries      int
}

func (f format2) connectToPooledEndpoint(ctx context.Context) *pooledOrders {
	f.t.Helper()
	status, err := localcluster.WaitEndpoints(ctx, f.cluster)
	testkit.NoError(f.t, err)
	admin, err := f.cluster.Admin(ctx, status.Primary)
	testkit.NoError(f.t, err)
	defer admin.Close(ctx)
	for _, sql := range []string{"CREATE ROLE shop LOGIN PASSWORD 'shop'", "CREATE DATABASE shop OWNER shop"} {
		_, err := admin.Exec(ctx, sql)
		testkit.NoError(f.t, err)
	}
	dsn, err := exec.CommandContext(ctx, clustertest.Program(f.t, "pgctl"), "dsn", "--endpoint=pooled", "--user=shop", "--database=shop", "--server", f.url()).Output()
	testkit.NoError(f.t, err)
	pool, err := pgxpool.New(ctx, strings.TrimSpace(string(dsn))+"&default_query_exec_mode=exec&password=shop")
	testkit.NoError(f.t, err)
	f.t.Cleanup(pool.Close)
	testkit.NoError(f.t, testkit.Until(ctx, "a login on the pooled endpoint", func() bool { return pool.Ping(ctx) == nil }))
	_, err = pool.Exec(ctx, "CREATE TABLE orders (id bigint PRIMARY KEY)")
	testkit.NoError(f.t, err)
	return &pooledOrders{pool: pool}
}

func (o *pooledOrders) insert(ctx context.Context) error {
	if _, err := o.pool.Exec(ctx, "INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING", o.acknowledged.Load()); err != nil {
		o.retries++
	} else {
		o.acknowledged.Add(1)
	}
	return ctx.Err()
}

func (o *pooledOrders) checkStored(ctx context.Context) error {
	var stored int64
	want := o.acknowledged.Load()
	if err := o.pool.QueryRow(ctx, "SELECT count(*) FROM orders WHERE id < $1", want).Scan(&stored); err != nil || stored == want {
		return err
	}
	return fmt.Errorf("the pooled endpoint acknowledged %d orders, but %d are stored", want, stored)
}
