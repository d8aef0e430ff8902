package pgtest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/xpd-platform/xpd/internal/pgtemp"
)

// Cluster is a primary and its streaming standbys. Servers are numbered from 0, and server 0 is the initial primary.
// There is no automatic failover: the test kills, promotes and repoints servers. The methods fail the test on an error,
// and must not be called concurrently for the same server.
type Cluster struct {
	t       testing.TB
	servers []*pgtemp.Server
	ports   []int
}

// NewCluster starts n servers on loopback and waits until all standbys stream. Replication is asynchronous until
// SetSync is called. The servers are removed when the test ends.
func NewCluster(tb testing.TB, n int) *Cluster {
	tb.Helper()
	dir := Dir(tb)
	c := &Cluster{t: tb, ports: FreePorts(tb, n)}
	for i, port := range c.ports {
		id := c.Name(i)
		s, err := pgtemp.NewServer(dir, id, c.dsn(i),
			"listen_addresses = '127.0.0.1'", "port = "+strconv.Itoa(port), "unix_socket_directories = ''",
			"wal_keep_size = 128MB", "wal_retrieve_retry_interval = 100ms", "restart_after_crash = off",
			"cluster_name = "+id, "primary_conninfo = '"+c.conninfo(0, i)+"'")
		if err != nil {
			tb.Fatalf("prepare %s: %v", id, err)
		}
		c.servers = append(c.servers, s)
		if i > 0 {
			// A copy of a cleanly stopped primary can start as a standby.
			if err := os.WriteFile(filepath.Join(s.Data, "standby.signal"), nil, 0o644); err != nil {
				tb.Fatal(err)
			}
		}
	}
	ctx, cancel := context.WithTimeout(tb.Context(), waitTimeout)
	defer cancel()
	var g errgroup.Group
	for _, s := range c.servers {
		g.Go(func() error { return s.Start(ctx) })
	}
	if err := g.Wait(); err != nil {
		tb.Fatal(err)
	}
	c.WaitUntil(0, "SELECT count(*) = $1 FROM pg_stat_replication WHERE state = 'streaming'", n-1)
	return c
}

// Name returns the name of server i: n1, n2 and so on.
func (*Cluster) Name(i int) string { return fmt.Sprintf("n%d", i+1) }

// Ports returns the servers' ports on 127.0.0.1.
func (c *Cluster) Ports() []int { return c.ports }

// DSN returns a connection string for the superuser in server i's database
// postgres.
func (c *Cluster) DSN(i int) string { return c.servers[i].DSN }

// Exec runs SQL on server i in a new session.
func (c *Cluster) Exec(i int, sql string, args ...any) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	if err := c.servers[i].Exec(ctx, sql, args...); err != nil {
		c.t.Fatalf("%s: %s: %v", c.Name(i), sql, err)
	}
}

// WaitUntil repeats a query on server i, in a new session, until the query returns true.
func (c *Cluster) WaitUntil(i int, sql string, args ...any) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	conn, err := pgx.Connect(ctx, c.DSN(i))
	if err != nil {
		c.t.Fatalf("%s: %v", c.Name(i), err)
	}
	defer conn.Close(context.WithoutCancel(ctx))
	err = pgtemp.Poll(ctx, func() (bool, error) {
		var ok bool
		err := conn.QueryRow(ctx, sql, args...).Scan(&ok)
		return ok, err
	})
	if err != nil {
		c.t.Fatalf("%s: wait until %s, %v: %v", c.Name(i), sql, args, err)
	}
}

// SetSync sets synchronous_standby_names on server i and waits until the setting applies. The standbys are named n1, n2
// and so on.
func (c *Cluster) SetSync(i int, names string) {
	c.t.Helper()
	c.alterSystem(i, "synchronous_standby_names", names)
}

// Promote promotes server i and waits until it accepts writes.
func (c *Cluster) Promote(i int) {
	c.t.Helper()
	c.Exec(i, "SELECT pg_promote(false)")
	c.WaitUntil(i, "SELECT NOT pg_is_in_recovery()")
}

// Follow repoints standby i to server upstream and waits until the standby streams.
func (c *Cluster) Follow(i, upstream int) {
	c.t.Helper()
	c.alterSystem(i, "primary_conninfo", c.conninfo(upstream, i))
	c.WaitUntil(upstream, "SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming' AND application_name = $1", c.Name(i))
}

// Kill9 kills all processes of server i with SIGKILL, its postmaster first.
func (c *Cluster) Kill9(i int) { c.t.Helper(); c.runOnServer(i, (*pgtemp.Server).Kill9) }

// Hang freezes all processes of server i with SIGSTOP. Only Kill9 can end them.
func (c *Cluster) Hang(i int) { c.t.Helper(); c.runOnServer(i, (*pgtemp.Server).Hang) }

// Stop shuts server i down cleanly; its clients are disconnected.
func (c *Cluster) Stop(i int) { c.t.Helper(); c.runOnServer(i, (*pgtemp.Server).Stop) }

// Start restarts the stopped server i in its previous role.
func (c *Cluster) Start(i int) { c.t.Helper(); c.runOnServer(i, (*pgtemp.Server).Start) }

func (c *Cluster) runOnServer(i int, f func(*pgtemp.Server, context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), waitTimeout)
	defer cancel()
	if err := f(c.servers[i], ctx); err != nil {
		c.t.Fatalf("%s: %v", c.Name(i), err)
	}
}

// alterSystem changes a setting of server i and waits until new sessions see it.
func (c *Cluster) alterSystem(i int, setting, value string) {
	c.t.Helper()
	quoted := "'" + value + "'"
	c.Exec(i, "ALTER SYSTEM SET "+pgx.Identifier{setting}.Sanitize()+" = "+quoted)
	c.Exec(i, "SELECT pg_reload_conf()")
	c.WaitUntil(i, "SELECT current_setting($1) = $2", setting, value)
}

func (c *Cluster) dsn(i int) string {
	return fmt.Sprintf("host=127.0.0.1 port=%d user=postgres dbname=postgres", c.ports[i])
}

// conninfo returns the primary_conninfo with which standby i streams from server upstream. The result contains no
// quotes.
func (c *Cluster) conninfo(upstream, i int) string {
	return fmt.Sprintf("host=127.0.0.1 port=%d user=postgres application_name=%s", c.ports[upstream], c.Name(i))
}

// ExecInBackground runs a statement in the background, where it is expected to block until the test ends. A cleanup waits for the
// statement to return, so that a cleanup that was registered earlier can safely close the connection.
func ExecInBackground(tb testing.TB, conn *pgx.Conn, sql string) {
	tb.Helper()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = conn.Exec(tb.Context(), sql)
	}()
	tb.Cleanup(func() { <-ended })
}
