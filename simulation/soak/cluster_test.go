package soak_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/internal/enginetest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/netns"
)

const (
	waitTimeout = 3 * time.Minute
	password    = "test-password"
	// experimentKey names the experiment of the load that enrolls every user.
	experimentKey = "search_columns"
	// smallCache makes the caches fill within minutes, so that later growth of the memory indicates a leak.
	smallCache = "--cache-units=2000"
)

// cluster has three nodes in network namespaces, with TLS, tokens and endpoints.
type cluster struct {
	*localcluster.Cluster

	network *netns.Network
	api     *client.Client
	engine  string // the path of xpd-engine
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	testkit.NoError(t, netns.Probe(t.Context()))
	network, err := netns.New(t.Context(), 3)
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, network.Close()) })
	o := localcluster.Options{
		Secure: true, Endpoints: true, Flags: map[pgcluster.NodeID][]string{},
		Settings: []string{"max_wal_size=128MB", "wal_keep_size=64MB"}, // pg_wal reaches its steady size early
	}
	for _, h := range network.Hosts() {
		o.Hosts = append(o.Hosts, localcluster.Host{Address: h.Address, Command: h.Command()})
		o.Flags[h.ID] = []string{smallCache}
	}
	c := &cluster{Cluster: clustertest.Start(t, o, "backup-passphrase = test passphrase\nshop.password = "+password+"\n"), network: network}
	c.engine = enginetest.Program(t)
	c.api, err = c.Client()
	testkit.NoError(t, err)
	return c
}

// sharedPath returns a path that all nodes can reach, outside the nodes' own directories.
func (c *cluster) sharedPath(name string) string { return filepath.Join(filepath.Dir(c.Dir()), name) }

func (c *cluster) makeSharedDir(t *testing.T, name string) string {
	t.Helper()
	dir := c.sharedPath(name)
	testkit.NoError(t, errors.Join(os.Mkdir(dir, 0o700), os.Chmod(dir, 0o777)))
	return dir
}

// runProgram runs xpd or pgctl against the cluster, and returns the standard output.
func (c *cluster) runProgram(t *testing.T, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, clustertest.Program(t, program), args...)
	cmd.Env = slices.Concat(os.Environ(), c.Env(), []string{
		"XPD_SERVER=" + strings.Join(c.URLs(), ","), "XPD_CA=" + c.CAFile(), "XPD_TOKEN_FILE=" + c.TokenFile(),
		"XPD_SECRET_FILE=" + filepath.Join(c.Dir(), "secret"),
	})
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// adminConfig returns the settings of a superuser connection to a node's PostgreSQL.
func (c *cluster) adminConfig(ctx context.Context, id pgcluster.NodeID) (*pgx.ConnConfig, error) {
	conn, err := c.Admin(ctx, id)
	if err != nil {
		return nil, err
	}
	return conn.Config(), conn.Close(ctx)
}

// queryNode runs queryPairs on a node.
func (c *cluster) queryNode(ctx context.Context, id pgcluster.NodeID, database, sql string) (map[string]string, error) {
	config, err := c.adminConfig(ctx, id)
	if err != nil {
		return nil, err
	}
	return queryPairs(ctx, config, database, sql)
}

// queryPrimary runs queryPairs on the primary.
func (c *cluster) queryPrimary(ctx context.Context, t *testing.T, database, sql string) map[string]string {
	t.Helper()
	primary, err := c.Primary(ctx)
	testkit.NoError(t, err)
	pairs, err := c.queryNode(ctx, primary, database, sql)
	testkit.NoError(t, err)
	return pairs
}

// queryPairs runs a query that returns two text columns, a key and a value. A repeated key is an error.
func queryPairs(ctx context.Context, config *pgx.ConnConfig, database, sql string) (map[string]string, error) {
	config.Database = database
	conn, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, sql)
	if err != nil {
		return nil, err
	}
	pairs, key, value := map[string]string{}, "", ""
	_, err = pgx.ForEachRow(rows, []any{&key, &value}, func() error {
		if _, repeated := pairs[key]; repeated {
			return fmt.Errorf("%s is stored twice", key)
		}
		pairs[key] = value
		return nil
	})
	return pairs, errors.Join(err, rows.Err())
}

// awaitRows waits until the query returns all acknowledged rows on every node. Further rows are allowed, because a failed
// request may have committed.
func (c *cluster) awaitRows(t *testing.T, name string, acknowledged map[string]string, database, sql string) {
	t.Helper()
	if len(acknowledged) == 0 {
		t.Fatalf("no %s were acknowledged", name)
	}
	for _, m := range c.Members() {
		eventually(t.Context(), t, func(ctx context.Context) error {
			stored, err := c.queryNode(ctx, m.ID, database, sql)
			if err != nil {
				return err
			}
			lost, example := 0, ""
			for key, want := range acknowledged {
				if stored[key] != want {
					lost, example = lost+1, key
				}
			}
			if lost == 0 {
				return nil
			}
			return fmt.Errorf("%s has lost or changed %d of %d %s: for example, %s is %q, but %q was acknowledged",
				m.ID, lost, len(acknowledged), name, example, stored[example], acknowledged[example])
		})
	}
	t.Logf("every node has all %d %s", len(acknowledged), name)
}

func writeYAML(t *testing.T, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "input.yaml")
	testkit.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// eventually waits until check succeeds, and otherwise fails the test with the last error.
func eventually(ctx context.Context, t *testing.T, check func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	var last error
	if poll.Until(ctx, 250*time.Millisecond, func(ctx context.Context) (bool, error) {
		err := check(ctx)
		if last == nil || ctx.Err() == nil {
			last = err
		}
		return err == nil, nil
	}) != nil {
		t.Fatalf("%v: %v", context.Cause(ctx), last)
	}
}
