package drain

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/internal/tracking"
)

func TestTrigger_survivesMigrations(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.createTrigger()
	createFunction, _, _ := strings.Cut(s.readExample("sdks/sql.md", "sql"), ";")
	migrate := func(sql string) {
		t.Helper()
		s.exec("shop", sql) // The application's session keeps its cached plans.
	}
	s.change("INSERT INTO orders DEFAULT VALUES")

	migrate("ALTER TABLE orders RENAME total TO amount; ALTER TABLE orders RENAME status TO state; ALTER TABLE orders RENAME TO sales")
	s.change("INSERT INTO sales (amount) VALUES (20); UPDATE sales SET state = 'cancelled' WHERE id = 1")
	migrate("ALTER TABLE sales RENAME TO orders; ALTER TABLE orders RENAME amount TO total; ALTER TABLE orders RENAME state TO status")
	s.syncAndExpectTable()

	migrate("ALTER TABLE orders ADD note varchar(5), DROP updated_at CASCADE; ALTER TABLE orders ALTER note TYPE varchar(9)")
	s.change("INSERT INTO orders (total) VALUES (30)")
	s.syncAndExpectTable()

	const changeTypes = "ALTER TABLE orders ALTER total TYPE numeric(14, 3), ALTER status TYPE varchar(30);"
	if err := s.tryExec("shop", changeTypes); err == nil {
		t.Error("PostgreSQL has changed the types, but the manual says that it refuses")
	}
	migrate("DROP FUNCTION version_of_order;" + changeTypes + createFunction)
	s.change("INSERT INTO orders (total) VALUES (40)")
	s.syncAndExpectTable()
	s.expect("shop", "SELECT reason FROM xpd.rejected", "")

	s.change("INSERT INTO orders (id, user_id) VALUES (1042, 7)") // The manual cancels this order.
	migrate("ALTER TABLE orders DROP currency CASCADE")
	s.change("INSERT INTO orders (total) VALUES (50); DELETE FROM orders WHERE id = 1042")
	s.expect("shop", "SELECT DISTINCT reason LIKE '%version_of_order%does not exist%' FROM xpd.rejected", "true")
	migrate("ALTER TABLE orders ADD currency text DEFAULT 'EUR';" + createFunction + ";" + s.readResendStatement())
	s.change(s.findInManual(`SELECT xpd.track\('purchase', 'user', 7,[^;]+`))
	s.change("INSERT INTO orders (total) VALUES (60)")
	s.syncAndExpectTable()
}

func TestStandaloneSQL_worksForAnOrdinaryOwnerAndInDumps(t *testing.T) {
	t.Parallel()
	s := &shop{fixture: &fixture{t: t, cluster: pgtest.NewCluster(t, 1)}}
	for _, sql := range []string{"CREATE ROLE app LOGIN", "CREATE DATABASE shop OWNER app", "CREATE DATABASE loaded OWNER app"} {
		s.cluster.Exec(0, sql)
	}
	sql := tracking.StandaloneSQL()
	if strings.ContainsAny(sql, `%\`) {
		t.Error("the statement has a character that drivers or string literals interpret")
	}
	s.conn = s.connect("shop user=app")
	for range 2 { // The extended protocol accepts only one statement.
		testkit.NoError(t, s.conn.PgConn().ExecParams(t.Context(), sql, nil, nil, nil, nil).Read().Err)
	}
	s.change(ordersTableSQL)
	s.createTrigger()
	s.change("INSERT INTO orders DEFAULT VALUES; ALTER TABLE orders RENAME total TO amount")

	dump := filepath.Join(t.TempDir(), "dump")
	for _, args := range [][]string{
		{"pg_dump", "-Fc", "-f", dump, s.cluster.DSN(0) + " dbname=shop user=app"},
		{"pg_restore", "--no-owner", "--no-acl", "-d", s.cluster.DSN(0) + " dbname=loaded user=app", dump},
	} {
		if out, err := exec.CommandContext(t.Context(), filepath.Join(pgtest.BinDir(t), args[0]), args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", args[0], err, out)
		}
	}
	s.exec("loaded user=app", sql+"ALTER TABLE orders RENAME amount TO price; INSERT INTO orders (price) VALUES (2); TRUNCATE orders")
	s.expect("loaded user=app", "SELECT data ->> 'items_total' FROM xpd.queue", "10000 | 200")
}
