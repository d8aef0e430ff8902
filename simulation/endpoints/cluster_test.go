package endpoints_test

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/failover"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/netns"
)

const (
	password    = "test-password"
	waitTimeout = time.Minute

	primary = pgcluster.EndpointPrimary
	standby = pgcluster.EndpointStandby
	pooled  = pgcluster.EndpointPooled
	direct  = pgcluster.EndpointKind("") // a multi-host connection string without endpoints
)

// cluster has endpoints on all nodes, and a role and database named shop with the table orders.
type cluster struct {
	*localcluster.Cluster
	status failover.Status // as of the last call of awaitHealthy
}

func startCluster(t *testing.T, o localcluster.Options, flags ...string) *cluster {
	t.Helper()
	o.Endpoints, o.Flags = true, map[pgcluster.NodeID][]string{"n1": flags, "n2": flags, "n3": flags}
	c := &cluster{Cluster: clustertest.Start(t, o, "")}
	c.awaitHealthy(t)
	c.execAsAdmin(t, c.status.Primary, "CREATE ROLE shop LOGIN PASSWORD '"+password+"'", "CREATE DATABASE shop OWNER shop")
	for _, m := range c.Members() {
		for _, kind := range pgcluster.EndpointKinds() {
			awaitLogin(t, c.shopDSN(m.ID, kind), "")
		}
	}
	execSQL(t, connect(t, c.shopDSN("n1", primary)), "CREATE TABLE orders (writer text, n int, PRIMARY KEY (writer, n))")
	return c
}

// startInNamespaces starts a cluster with TLS whose nodes have their own addresses, and so different certificates.
func startInNamespaces(t *testing.T, flags ...string) (*cluster, *netns.Network) {
	t.Helper()
	if err := netns.Probe(t.Context()); err != nil {
		t.Skip(err)
	}
	network, err := netns.New(t.Context(), 3)
	testkit.NoError(t, err)
	t.Cleanup(func() { testkit.NoError(t, network.Close()) })
	var hosts []localcluster.Host
	for _, h := range network.Hosts() {
		hosts = append(hosts, localcluster.Host{Address: h.Address, Command: h.Command()})
	}
	return startCluster(t, localcluster.Options{Hosts: hosts, Secure: true}, flags...), network
}

func (c *cluster) awaitHealthy(t *testing.T) {
	t.Helper()
	testkit.AwaitSuccess(t, "the cluster and its endpoints are healthy", func(ctx context.Context) (err error) {
		if err := c.WaitReady(ctx); err != nil {
			return err
		}
		c.status, err = localcluster.WaitEndpoints(ctx, c.Cluster)
		return err
	})
}

// awaitNewEpoch waits until a later primary than that of c.status accepts writes.
func (c *cluster) awaitNewEpoch(t *testing.T) {
	t.Helper()
	testkit.AwaitSuccess(t, "a new epoch has begun", func(ctx context.Context) error {
		_, err := c.WaitStatus(ctx, "the primary is open", func(s failover.Status) bool { return s.Epoch > c.status.Epoch && s.Op == nil })
		return err
	})
}

// otherNode returns a node that is not the primary.
func (c *cluster) otherNode() pgcluster.NodeID {
	if c.status.Primary == "n1" {
		return "n2"
	}
	return "n1"
}

func (c *cluster) endpointsOf(id pgcluster.NodeID) *pgcluster.Endpoints {
	return c.status.Nodes[slices.IndexFunc(c.status.Nodes, func(n failover.NodeStatus) bool { return n.ID == id })].Endpoints
}

// nodeDSN returns the connection string for one endpoint of one node.
func (c *cluster) nodeDSN(id pgcluster.NodeID, kind pgcluster.EndpointKind, user, password, database string) string {
	port, _ := c.endpointsOf(id).Port(kind)
	u := url.URL{Scheme: "postgresql", User: url.UserPassword(user, password), Host: port.Address, Path: "/" + database, RawQuery: "sslmode=disable"}
	if c.CAFile() != "" {
		u.RawQuery = "sslmode=verify-full&sslrootcert=" + c.CAFile()
	}
	return u.String()
}

func (c *cluster) shopDSN(id pgcluster.NodeID, kind pgcluster.EndpointKind) string {
	return c.nodeDSN(id, kind, "shop", password, "shop")
}

// clusterDSN returns the connection string from pgctl dsn, with the password.
func (c *cluster) clusterDSN(t *testing.T, kind pgcluster.EndpointKind, format string) string {
	t.Helper()
	args := []string{"dsn", "--user=shop", "--database=shop", "--format", format}
	if kind != direct {
		args = append(args, "--endpoint", string(kind))
	}
	if c.CAFile() != "" {
		args = append(args, "--ssl-root-cert", c.CAFile())
	}
	return c.pgctl(t, args...) + "&password=" + password
}

func (c *cluster) tryPgctl(ctx context.Context, t *testing.T, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(ctx, clustertest.Program(t, "pgctl"), args...)
	cmd.Env = append(os.Environ(), c.Env()...)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("pgctl %v: %w\n%s%s", args, err, out, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (c *cluster) pgctl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.tryPgctl(t.Context(), t, args...)
	testkit.NoError(t, err)
	return out
}

// awaitOutput waits until a pgctl command prints the text, ignoring line breaks and the exit code.
func (c *cluster) awaitOutput(t *testing.T, command, text string) {
	t.Helper()
	testkit.AwaitSuccess(t, "pgctl "+command+" prints "+text, func(ctx context.Context) error {
		if out, _ := c.tryPgctl(ctx, t, command); !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			return errors.New(out)
		}
		return nil
	})
}

func (c *cluster) awaitWitnessMetric(t *testing.T, line string) {
	t.Helper()
	testkit.AwaitSuccess(t, "the metrics contain "+line, func(ctx context.Context) error {
		if status, text := c.Get(ctx, witness, "/metrics"); !strings.Contains(text, line+"\n") {
			return fmt.Errorf("status %d, and no such line", status)
		}
		return nil
	})
}

func (c *cluster) execAsAdmin(t *testing.T, id pgcluster.NodeID, statements ...string) {
	t.Helper()
	conn, err := c.Admin(t.Context(), id)
	testkit.NoError(t, err)
	defer conn.Close(t.Context())
	execSQL(t, conn, statements...)
}

func connect(t *testing.T, dsn string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	testkit.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	return conn
}

func execSQL(t *testing.T, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
}

// checkLogin returns an error unless a login and a query fail with the text wantErr, or succeed if wantErr is empty.
func checkLogin(ctx context.Context, dsn, wantErr string) error {
	conn, err := pgx.Connect(ctx, dsn)
	if err == nil {
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, "SELECT 1")
	}
	switch {
	case wantErr == "":
		return err
	case err == nil:
		return fmt.Errorf("the login %s succeeded, want %q", dsn, wantErr)
	case !strings.Contains(err.Error(), wantErr):
		return fmt.Errorf("want %q, got: %w", wantErr, err)
	}
	return nil
}

func awaitLogin(t *testing.T, dsn, wantErr string) {
	t.Helper()
	testkit.AwaitSuccess(t, "a login has the expected result", func(ctx context.Context) error { return checkLogin(ctx, dsn, wantErr) })
}
