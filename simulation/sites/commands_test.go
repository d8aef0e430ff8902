package sites

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// expectOutput runs pgctl once, and returns its output, which must contain each of the parts.
func (b bed) expectOutput(site, args string, parts ...string) string {
	b.t.Helper()
	out := b.tryPgctl(site, args)
	b.t.Logf("%s$ pgctl %s\n%s", site, args, out)
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
			b.t.Fatalf("the output lacks %q", part)
		}
	}
	return out
}

// connectAsShop opens a session with the connection string that pgctl dsn has printed last.
func (b bed) connectAsShop(output string) *pgx.Conn {
	b.t.Helper()
	lines := strings.Fields(output)
	conn, err := pgx.Connect(b.t.Context(), lines[len(lines)-1]+"&password=shop&default_query_exec_mode=exec")
	testkit.NoError(b.t, err)
	b.t.Cleanup(func() { _ = conn.Close(context.WithoutCancel(b.t.Context())) })
	return conn
}

func TestCommands_coverBothSites(t *testing.T) { //nolint:paralleltest // a cluster needs the whole machine
	faulttest.Slow(t)
	o := localcluster.Options{Nodes: 2, SecondSiteNodes: 1, Endpoints: true}
	b := bed{t: t, Cluster: clustertest.Start(t, o, "backup-passphrase = 0123456789abcdef0123456789abcdef\n")}
	b.expectOutput(east, "history", "covers only site east")
	b.expectOutput(west, "settings", "covers only site west")
	b.expectQuery("n1", "CREATE ROLE shop LOGIN PASSWORD 'shop'", "")
	b.expectQuery("n1", "CREATE DATABASE shop OWNER shop", "")
	b.expectOutput(east, "settings set max_files_per_process=900", "restart pending on n1", "In site west: max_files_per_process: restart pending on n2")

	b.enableBackups()
	for _, id := range []pgcluster.NodeID{"n1", "n2"} {
		b.expectQuery(id, "SHOW archive_mode", "on")
	}
	kit := "backup kit --secret-file " + filepath.Join(b.Dir(), "secret") + " " + t.TempDir()
	b.awaitOutput(west, kit+"/first.tar", "Wrote the recovery bundle")

	const pooled = "dsn --endpoint pooled --user shop --database shop"
	b.await("the endpoints of both sites accept changes", func() bool { return !strings.Contains(b.tryPgctl(east, "pools reconnect shop"), "FAILED") })
	inWest := b.connectAsShop(b.expectOutput(west, pooled, ","))
	b.pgctl(east, "pools pause --yes shop")
	written := make(chan error, 1)
	go func() {
		_, err := inWest.Exec(t.Context(), "CREATE TABLE orders ()")
		written <- err
	}()
	b.awaitOutput(east, "pools", "n2 pooled shop shop 1/2000 1")
	b.expectOutput(east, "pools", "shop is paused on n1", "shop is paused on n2")
	b.pgctl(west, "pools resume")
	testkit.NoError(t, <-written)

	direct := b.expectOutput(east, "dsn --user shop --database shop")
	b.pgctl(east, "site switchover --yes")
	_, err := b.connectAsShop(direct).Exec(t.Context(), "INSERT INTO orders DEFAULT VALUES")
	testkit.NoError(t, err)
	b.awaitHealthy()
	b.pgctl(west, "site switchover --yes")
	b.awaitHealthy()

	// Without the other site, the commands say what they have left out.
	testkit.NoError(t, b.KillNode(t.Context(), "n1"))
	b.awaitOutput(west, "dsn", "lacks the nodes of site east")
	b.expectOutput(west, kit+"/second.tar", "no primary is available", "Wrote the recovery bundle")

	// The active node has lost its disk, and starts as a new cluster.
	files, err := filepath.Glob(filepath.Join(b.Dir(), "n1", "*"))
	testkit.NoError(t, err)
	for _, name := range files {
		testkit.NoError(t, os.RemoveAll(name))
	}
	testkit.NoError(t, b.StartNode("n1"))
	b.awaitOutput(west, "status", "a different cluster responds at the address of site east")
	b.pgctl(west, "site promote --yes")
	b.expectOutput(west, "pools resume", "covers only site west", "resumed all pools")
}
