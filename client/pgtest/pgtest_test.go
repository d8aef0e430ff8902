package pgtest_test

import (
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/client/pgtest"
	host "github.com/xpd-platform/xpd/internal/pgtest"
)

const shop = `
CREATE ROLE shop;
CREATE SCHEMA sales;
CREATE TABLE customers (id int PRIMARY KEY);
CREATE TABLE audit (n int);
CREATE TABLE sales.orders (id int, customer int REFERENCES customers, total int CHECK (total > 0)) PARTITION BY RANGE (id);
CREATE TABLE sales.orders_1 PARTITION OF sales.orders DEFAULT;
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO audit VALUES (1); RETURN NULL; END $$;
CREATE TRIGGER note AFTER INSERT ON sales.orders FOR EACH ROW EXECUTE FUNCTION note();
ALTER TABLE customers OWNER TO shop;
GRANT SELECT ON audit TO shop;
INSERT INTO customers VALUES (1);`

func TestNew_chosenTablesOfASnapshot(t *testing.T) {
	t.Parallel()
	host.BinDir(t)
	snapshot, err := pgtest.Snapshot(t.Context(), pgtest.New(t, pgtest.Schema{SQL: shop}).URL)
	if err != nil || strings.Contains(snapshot, "TO shop") {
		t.Fatalf("Snapshot() failed or includes roles: %v", err)
	}
	schema := pgtest.Schema{SQL: snapshot, Tables: []string{"sales.orders"}}
	a, b := pgtest.New(t, schema), pgtest.New(t, schema)
	if _, err := a.Pool.Exec(t.Context(), `INSERT INTO sales.orders VALUES (1, 7, 5)`); err != nil {
		t.Errorf("an order without the other tables: %v", err)
	}
	if _, err := a.Pool.Exec(t.Context(), `INSERT INTO sales.orders VALUES (2, 7, -5)`); err == nil {
		t.Error("the table has lost its CHECK constraint")
	}
	var orders, tables int
	const count = `SELECT (SELECT count(*) FROM sales.orders), (SELECT count(*) FROM pg_tables WHERE schemaname = 'public')`
	if err := b.Pool.QueryRow(t.Context(), count).Scan(&orders, &tables); err != nil || orders != 0 || tables != 0 {
		t.Errorf("the second database has %d orders and %d other tables: %v", orders, tables, err)
	}
}

func TestOpen_namesMistakes(t *testing.T) {
	t.Parallel()
	host.BinDir(t)
	for want, s := range map[string]pgtest.Schema{
		`line 2: ERROR: syntax error at or near "TABEL"`: {SQL: "CREATE TABLE a ();\nCREATE TABEL b ()"},
		`relation "b" does not exist`:                    {SQL: "CREATE TABLE a ()", Tables: []string{"b"}},
	} {
		if _, err := pgtest.Open(t.Context(), s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func BenchmarkOpen(b *testing.B) {
	schema := pgtest.Schema{SQL: `CREATE TABLE orders (id int PRIMARY KEY)`}
	pgtest.New(b, schema)
	for b.Loop() {
		db, err := pgtest.Open(b.Context(), schema)
		if b.StopTimer(); err != nil || db.Close() != nil {
			b.Fatal(err)
		}
		b.StartTimer()
	}
}
