package endpoints

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/failover/wire"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// floodClients opens idle clients of a role until the endpoint rejects one, and returns the number of open clients.
func (n *node) floodClients(t *testing.T, kind pgcluster.EndpointKind, role string) int {
	t.Helper()
	for count := 0; ; count++ {
		conn, err := n.login(t.Context(), kind, role, "ann")
		if err != nil {
			return count
		}
		t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
		n.changePools(t, wire.PoolRefresh) // Before version 1.24, the limit takes effect with the port's next step.
	}
}

//nolint:paralleltest,tparallel // the subtests share a node
func TestLimits(t *testing.T) {
	t.Parallel()
	const odd = `a "b" = c`
	s := startServer(t)
	for _, sql := range []string{
		"CREATE ROLE small LOGIN PASSWORD 'p'", "ALTER ROLE small SET xpd.max_clients = 3", "ALTER ROLE small SET xpd.pool_size = 1",
		"CREATE ROLE ODD LOGIN PASSWORD 'p'", "ALTER ROLE ODD SET xpd.max_clients = 4",
		"CREATE ROLE large LOGIN PASSWORD 'p'", "ALTER ROLE large SET xpd.pool_size = 4",
		"CREATE ROLE limited LOGIN PASSWORD 'p' CONNECTION LIMIT 1",
	} {
		s.Exec(0, strings.ReplaceAll(sql, "ODD", quoteName(odd)))
	}
	n := startNode(t, s, func(o *Options) { o.MaxClients, o.IgnoredParameters = 6, []string{"options"} })

	for _, kind := range []pgcluster.EndpointKind{primary, pooled} {
		t.Run("clients of the "+string(kind)+" endpoint", func(t *testing.T) {
			for _, role := range []struct {
				name  string
				limit int
			}{{"ann", 6}, {"small", 3}} {
				if got := n.floodClients(t, kind, role.name); got != role.limit {
					t.Errorf("%s opened %d clients, want %d", role.name, got, role.limit)
				}
				n.awaitFinding(t, codeClientLimit, fmt.Sprintf("%s (%[2]d of %[2]d)", role.name, role.limit))
			}
			n.open(t, kind, "bob", "ann", "SELECT 1")
		})
	}
	t.Run("clients of a role that PgBouncer's configuration cannot name", func(t *testing.T) {
		if got := n.floodClients(t, standby, odd); got != 4 {
			t.Errorf("opened %d clients, want 4", got)
		}
	})
	t.Run("readmission", func(t *testing.T) {
		for _, role := range []string{"ann", "small"} {
			eventually(t, func() error { return n.tryQuery(t.Context(), pooled, role) })
		}
	})
	t.Run("pool sizes", func(t *testing.T) {
		for role, size := range map[string]int{"small": 1, "ann": 2, odd: 2, "large": 4} {
			n.checkPoolSize(t, role, size)
		}
		s.Exec(0, "ALTER ROLE small RESET xpd.pool_size")
		s.Exec(0, "ALTER ROLE small RESET xpd.max_clients")
		n.changePools(t, wire.PoolRefresh)
		n.checkPoolSize(t, "small", 2)
	})
	t.Run("a role cannot raise its limits", func(t *testing.T) {
		_, err := n.open(t, primary, "large", "ann").Exec(t.Context(), "ALTER ROLE CURRENT_USER SET xpd.max_clients = 100")
		if !strings.Contains(describeError(err), "permission denied") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("invalid limits", func(t *testing.T) {
		s.Exec(0, "ALTER ROLE bob SET xpd.pool_size = 'many'")
		s.Exec(0, "ALTER ROLE bob IN DATABASE ann SET xpd.max_clients = 5")
		n.awaitFinding(t, codeInvalidLimit, "xpd.max_clients=5 in one database of bob, xpd.pool_size=many of bob")
	})
	t.Run("connection limit", func(t *testing.T) {
		n.open(t, primary, "limited", "ann", "SELECT 1")
		n.changePools(t, wire.PoolRefresh)
		if err := n.tryQuery(t.Context(), primary, "limited"); !strings.Contains(describeError(err), "too many connections for role") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("connection limit reached elsewhere", func(t *testing.T) {
		eventually(t, func() error { return n.tryQuery(t.Context(), primary, "limited") })
		s.WaitUntil(0, "SELECT count(*) = 0 FROM pg_stat_activity WHERE usename = 'limited'")
		n.open(t, direct, "limited", "ann")
		eventually(t, func() error {
			if err := n.tryQuery(t.Context(), primary, "limited"); !strings.Contains(describeError(err), "too many connections for role") {
				return fmt.Errorf("got %w", err)
			}
			return nil
		})
	})
	t.Run("ignored parameter", func(t *testing.T) {
		conn, err := n.login(t.Context(), primary, "bob", "ann", "options='-c geqo=off'")
		testkit.NoError(t, err)
		testkit.NoError(t, conn.Close(t.Context()))
		if _, err := n.login(t.Context(), primary, "bob", "ann", "geqo=off"); !strings.Contains(describeError(err), "unsupported startup parameter") {
			t.Errorf("got %v", err)
		}
	})
}

func (n *node) tryQuery(ctx context.Context, kind pgcluster.EndpointKind, role string) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	conn, err := n.login(ctx, kind, role, "ann")
	if err != nil {
		return err
	}
	_, err = conn.Exec(ctx, "SELECT 1")
	return errors.Join(err, conn.Close(ctx))
}

// checkPoolSize checks that exactly size transactions of the role can be open on the pooled endpoint.
func (n *node) checkPoolSize(t *testing.T, role string, size int) {
	t.Helper()
	var running []*pgx.Conn
	extra := n.open(t, pooled, role, "ann", "SELECT 1")
	for range size {
		running = append(running, n.open(t, pooled, role, "ann", "BEGIN"))
	}
	var wg sync.WaitGroup
	var err error
	wg.Go(func() { _, err = extra.Exec(t.Context(), "SELECT 1") })
	n.awaitPool(t, func(p wire.EndpointPool) bool {
		return p.Role == role && p.PoolSize == size && p.ActiveServers == size && p.WaitingClients == 1 && p.LongestWait > idleInterval
	})
	for _, conn := range running {
		execSQL(t, conn, "COMMIT")
		testkit.NoError(t, conn.Close(t.Context()))
	}
	wg.Wait()
	testkit.NoError(t, errors.Join(err, extra.Close(t.Context())))
}

func (n *node) awaitPool(t *testing.T, matches func(wire.EndpointPool) bool) {
	t.Helper()
	eventually(t, func() error {
		if list, err := n.ListPools(t.Context()); err != nil || !slices.ContainsFunc(list.Pools, matches) {
			return errors.Join(err, fmt.Errorf("no such pool in %+v", list))
		}
		return nil
	})
}
