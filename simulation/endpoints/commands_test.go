package endpoints_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
)

// testChangedDefaults connects as soon as pgctl has exited, as a deployment script does.
func (c *cluster) testChangedDefaults(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	testkit.NoError(t, os.WriteFile(file, []byte("roles:\n  shop:\n    settings: {timezone: Asia/Tokyo, xpd.pool_size: 30, xpd.max_clients: 500}\n"), 0o600))
	for _, step := range []struct{ command, want string }{
		{"settings set timezone=America/Lima --yes", "America/Lima"},
		{"apply --yes -f " + file, "Asia/Tokyo"},
	} {
		c.pgctl(t, strings.Fields(step.command)...)
		for _, kind := range []pgcluster.EndpointKind{primary, pooled} {
			var zone string
			testkit.NoError(t, connect(t, c.shopDSN(witness, kind)).QueryRow(t.Context(), "SHOW timezone", pgx.QueryExecModeExec).Scan(&zone))
			if zone != step.want {
				t.Errorf("after pgctl %s, the %s endpoint has the time zone %s", step.command, kind, zone)
			}
		}
	}
}

func (c *cluster) testPoolCommands(t *testing.T) {
	running, waiting := connect(t, c.shopDSN("n1", pooled)), connect(t, c.shopDSN(witness, pooled))
	execSQL(t, running, "BEGIN")
	paused, queried := make(chan error, 1), make(chan error, 1)
	runInBackground(t, func() {
		_, err := c.tryPgctl(t.Context(), t, "pools", "pause", "shop", "--yes", "--for=5m", "--reason=migration")
		paused <- err
	})
	c.awaitOutput(t, "pools", "shop is paused on "+witness)
	runInBackground(t, func() {
		_, err := waiting.Exec(t.Context(), "SELECT note FROM orders")
		queried <- err
	})
	c.awaitOutput(t, "pools", witness+" pooled shop shop 1/500 1 (")
	if len(paused) > 0 {
		t.Fatalf("the pause did not wait for the transaction: %v", <-paused)
	}
	execSQL(t, running, "COMMIT")
	testkit.NoError(t, <-paused)
	execSQL(t, connect(t, c.shopDSN(witness, primary)), "ALTER TABLE orders ADD note text")
	c.pgctl(t, "pools", "resume")
	testkit.NoError(t, <-queried)
	c.awaitOutput(t, "audit", "pause the pools of shop")

	c.pgctl(t, "pools", "reconnect", "shop")
	testkit.AwaitSuccess(t, "the pooled endpoint has no server connections", func(ctx context.Context) error {
		out, err := c.tryPgctl(ctx, t, "pools", "--json")
		var list client.EndpointPools
		testkit.NoError(t, err)
		testkit.NoError(t, json.Unmarshal([]byte(out), &list))
		for _, p := range list.Pools {
			if p.Endpoint == pooled && p.Database == "shop" && (p.IdleServers > 0 || p.PoolSize != 30) {
				return fmt.Errorf("the pool is %+v", p)
			}
		}
		return nil
	})
	if _, err := c.tryPgctl(t.Context(), t, "pools", "pause", "typo", "--yes"); err == nil || !strings.Contains(err.Error(), `n1: the database "typo" does not exist`) {
		t.Errorf("pausing an unknown database: %v", err)
	}
	execSQL(t, connect(t, c.shopDSN(witness, primary)), "ALTER TABLE orders DROP note")
}

// testMigration checks that a new pooled client sees an added column, with prepared statements if PgBouncer supports them.
func (c *cluster) testMigration(t *testing.T) {
	dsn := c.shopDSN(witness, pooled)
	if !c.endpointsOf(witness).PreparedStatements {
		dsn += "&default_query_exec_mode=exec"
	}
	migrator := connect(t, c.shopDSN(witness, primary))
	for i, sql := range []string{"CREATE TABLE items AS SELECT 1 AS id", "ALTER TABLE items ADD a int", "ALTER TABLE items ADD b int"} {
		execSQL(t, migrator, sql)
		testkit.AwaitSuccess(t, "a new client sees all columns", func(ctx context.Context) error {
			conn, err := pgx.Connect(ctx, dsn)
			if err != nil {
				return err
			}
			defer conn.Close(ctx)
			rows, _ := conn.Query(ctx, "SELECT * FROM items") // CollectOneRow returns the error.
			row, err := pgx.CollectOneRow(rows, pgx.RowToMap)
			if err == nil && len(row) != i+1 {
				return fmt.Errorf("the row is %v", row)
			}
			return err
		})
	}
}

// testPsql checks that psql's own ways to name a database still lead to the cluster's primary.
func (c *cluster) testPsql(t *testing.T) {
	for _, database := range []string{"-d shop", "--dbname=shop", "shop"} {
		args := append([]string{"psql", "--", "-XAtc", "SELECT current_database(), current_user"}, strings.Fields(database)...)
		if got := c.pgctl(t, args...); got != "shop|xpd_admin" {
			t.Errorf("pgctl psql -- %s: %s", database, got)
		}
	}
}

func (c *cluster) testOptions(t *testing.T) {
	for _, m := range c.Members() {
		isPrimary := m.ID == c.status.Primary
		for path, passes := range map[string]bool{"/": isPrimary, "/primary": isPrimary, "/master": isPrimary, "/live": true} {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodOptions, "http://"+m.HTTPAddr()+path, nil)
			testkit.NoError(t, err)
			response, err := http.DefaultClient.Do(request)
			testkit.NoError(t, err)
			testkit.NoError(t, response.Body.Close())
			if want := map[bool]int{true: http.StatusOK, false: http.StatusServiceUnavailable}[passes]; response.StatusCode != want {
				t.Errorf("OPTIONS %s on %s: status %d, want %d", path, m.ID, response.StatusCode, want)
			}
		}
	}
}
