package backups_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// extension is an extension with sample data, and a query whose plan must use the index named in the data.
type extension struct{ name, data, index, query, want string }

var (
	postgis = extension{
		name: "postgis", index: "stores_place", want: "7 779236",
		data: `CREATE TABLE stores AS SELECT id, ST_Point(id, 0, 4326) AS place FROM generate_series(1, 170) id;
			CREATE INDEX stores_place ON stores USING gist (place)`,
		query: `SELECT id || ' ' || round(ST_X(ST_Transform(place, 3857))) FROM stores ORDER BY place <-> ST_Point(7.2, 0, 4326) LIMIT 1`,
	}
	pgvector = extension{
		name: "vector", index: "items_embedding", want: "7",
		data: `CREATE TABLE items AS SELECT id, ARRAY[id, id % 10, 1]::vector(3) AS embedding FROM generate_series(1, 500) id;
			CREATE INDEX items_embedding ON items USING hnsw (embedding vector_l2_ops)`,
		query: `SELECT id::text FROM items ORDER BY embedding <-> '[7.1,7,1]' LIMIT 1`,
	}
)

// TestExtensions follows docs/operations/extensions.md, and takes pg_cron, PostGIS and pgvector through a failover, a reclone and
// a restore. Debian 12 has no pgvector.
func TestExtensions(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	extensions := []extension{postgis}
	if pgtest.Major(t) != "15" {
		extensions = append(extensions, pgvector)
	}
	b := newBed(t, localcluster.Options{Settings: []string{"shared_preload_libraries=pg_stat_statements,pg_cron", "cron.database_name=xpd"}}).start()
	b.pgctl("settings", "set", "cron.use_background_workers=on")
	b.pgctl("restart", "--all", "-y")
	b.sql("CREATE EXTENSION pg_cron", "CREATE ROLE shop LOGIN PASSWORD 'shop'", "GRANT CONNECT ON DATABASE xpd TO shop", "GRANT USAGE ON SCHEMA cron, public TO shop",
		"CREATE TABLE runs (port int DEFAULT current_setting('port')::int, who text DEFAULT current_user, at timestamptz DEFAULT now())",
		"GRANT INSERT ON runs TO shop")
	schedule := "1 second"
	if queryNode[bool](b, b.primary(), "SELECT extversion LIKE '1.4%' FROM pg_extension WHERE extname = 'pg_cron'") {
		schedule = "* * * * *" // This version has no shorter interval.
	}
	b.sql("SET ROLE shop", fmt.Sprintf("SELECT cron.schedule('count', '%s', 'INSERT INTO runs DEFAULT VALUES')", schedule))
	for _, e := range extensions {
		b.sql("CREATE EXTENSION "+e.name, e.data)
	}
	b.pgctl("backup", "set", "-y", "--repository", b.makeRepositoryDir())
	b.awaitRun(pgcluster.JobTest, time.Time{})
	b.pgctl("backup", "kit", filepath.Join(t.TempDir(), "kit.tar"))
	b.expectExtensions("at the start", extensions)

	old := b.primary()
	testkit.NoError(b.t, b.KillPostgres(old))
	b.await("failover", func() bool { return b.primary() != old })
	b.expectExtensions("after the failover", extensions)

	b.pgctl("reclone", "-y", string(old))
	b.ready()
	b.pgctl("switchover", "-y", "--to", string(old))
	b.expectExtensions("on the recloned node", extensions)

	moment := b.awaitNextSecond()
	for _, e := range extensions {
		b.sql("DROP EXTENSION " + e.name + " CASCADE")
	}
	b.sql("DROP EXTENSION pg_cron", "SELECT pg_switch_wal()")
	b.restoreCluster("--at", moment)
	b.expectExtensions("after the restore", extensions)

	b.sql("UPDATE cron.job SET nodename = 'warehouse.invalid'")
	b.awaitFinding("XPD-D090", true)
	b.sql("UPDATE cron.job SET nodename = 'localhost'")
	b.awaitFinding("XPD-D090", false)
	b.pgctl("settings", "set", "cron.use_background_workers=off")
	b.pgctl("restart", "--all", "-y")
	b.awaitFinding("connection failed", true)
}

// expectExtensions checks the queries of the extensions on every node, and that pg_cron runs its job on the primary.
func (b *bed) expectExtensions(when string, extensions []extension) {
	b.t.Helper()
	b.ready()
	primary, began := b.primary(), time.Now()
	b.await("run of the pg_cron job "+when, func() bool {
		return queryNode[bool](b, primary, fmt.Sprintf(
			"SELECT EXISTS (SELECT FROM runs WHERE port = current_setting('port')::int AND who = 'shop' AND at > to_timestamp(%d))", began.Unix()))
	})
	for _, m := range b.Members() {
		conn, err := b.Admin(b.timeoutContext(), m.ID)
		testkit.NoError(b.t, err)
		for _, e := range extensions {
			results, err := conn.PgConn().Exec(b.timeoutContext(), "SET enable_seqscan = off; EXPLAIN (FORMAT JSON) "+e.query+"; "+e.query).ReadAll()
			testkit.NoError(b.t, err)
			if plan, got := string(results[1].Rows[0][0]), string(results[2].Rows[0][0]); got != e.want || !strings.Contains(plan, e.index) {
				b.t.Errorf("%s, %s on %s returns %q, want %q from the index %s; the plan is %s", when, e.name, m.ID, got, e.want, e.index, plan)
			}
		}
		testkit.NoError(b.t, conn.Close(b.t.Context()))
	}
}
