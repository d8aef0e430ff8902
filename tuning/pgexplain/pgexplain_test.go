package pgexplain_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/tuning/pgexplain"
	"github.com/xpd-platform/xpd/tuning/queries"
)

// fixture is a database with pg_stat_statements and an unprivileged role that runs the statements under test.
type fixture struct {
	*testing.T

	admin *pgxpool.Pool
	name  string // The name of both the database and the role.
	user  *pgx.Conn
}

func newFixture(t *testing.T) fixture {
	t.Helper()
	b := fixture{T: t, admin: pgtest.New(t)}
	b.name = b.admin.Config().ConnConfig.Database
	b.execAsAdmin("CREATE EXTENSION pg_stat_statements", "CREATE ROLE "+b.name+" LOGIN", "GRANT CREATE ON SCHEMA public TO "+b.name)
	var err error
	if b.user, err = b.connect(t.Context(), b.name, b.name); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		_ = b.user.Close(ctx)
		if _, err := b.admin.Exec(ctx, "DROP OWNED BY "+b.name+"; DROP ROLE "+b.name); err != nil {
			t.Error(err)
		}
	})
	return b
}

func (b fixture) connect(ctx context.Context, database, role string) (*pgx.Conn, error) {
	conf := b.admin.Config().ConnConfig.Copy()
	conf.Database, conf.User = database, role
	return pgx.ConnectConfig(ctx, conf)
}

func (b fixture) execAsAdmin(all ...string) {
	b.Helper()
	for _, sql := range all {
		if _, err := b.admin.Exec(b.Context(), sql); err != nil {
			b.Fatalf("%s: %v", sql, err)
		}
	}
}

func (b fixture) execAsUser(all ...string) {
	b.Helper()
	for _, sql := range all {
		if _, err := b.user.Exec(b.Context(), sql); err != nil {
			b.Fatalf("%s: %v", sql, err)
		}
	}
}

func (b fixture) readReport() queries.Report {
	b.Helper()
	report, err := pgexplain.Reader{Connect: b.connect, Admin: "postgres", AnyDatabase: b.name, Only: b.name}.Read(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	return report
}

const orders = `
CREATE TABLE orders AS SELECT i AS id, i % 100 = 0 AS active, CASE i % 100 WHEN 0 THEN true WHEN 1 THEN NULL ELSE false END AS gift,
  CASE i % 100 WHEN 0 THEN false WHEN 1 THEN NULL ELSE true END AS paid,
  CASE i % 100 WHEN 0 THEN 'pending' ELSE 'done' END AS status, CASE i % 100 WHEN 0 THEN NULL ELSE now() END AS deleted_at, repeat('x', 100) AS pad
FROM generate_series(1, 20000) i;
ALTER TABLE orders ALTER active SET NOT NULL;`

// The table lists the conditions for which PostgreSQL uses a partial index, and the finding that Read reports for each
// other condition.
func TestRead_truthTable(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	type clause struct {
		sql   string
		used  bool
		means queries.Meaning // "" means no finding.
	}
	want := map[string]queries.Meaning{}
	for i, tt := range []struct {
		predicate string
		clauses   []clause
	}{
		{"active", []clause{
			{"active", true, ""},
			{"active = true", true, ""},
			{"active <> false", true, ""},
			{"active IN (true)", true, ""},
			{"NOT (active = false)", true, ""},
			{"active IS TRUE", false, queries.Same},
			{"active IS NOT FALSE", false, queries.Same},
			{"active::int = 1", false, ""},
			{"active::text = 'true'", false, ""},
		}},
		{"active = true", []clause{{"active", true, ""}, {"active IS TRUE", false, queries.Same}}},
		{"gift", []clause{{"gift", true, ""}, {"gift IS TRUE", false, queries.Same}, {"gift IS NOT FALSE", false, queries.NullsDiffer}}},
		{"NOT paid", []clause{
			{"NOT paid", true, ""}, {"paid = false", true, ""}, {"paid IS FALSE", false, queries.Same}, {"paid IS NOT TRUE", false, queries.NullsDiffer},
		}},
		{"paid IS NOT TRUE", []clause{
			{"paid IS NOT TRUE", true, ""}, {"NOT paid", false, queries.Same}, {"paid IS FALSE", false, queries.Same}, {"paid IS NULL", false, queries.Same},
		}},
		{"status = 'pending'", []clause{
			{"status = 'pending'", true, ""},
			{"status IN ('pending')", true, ""},
			{"status = ANY (ARRAY['pending'])", true, ""},
			{"status = 'pending'::varchar", true, ""},
			{"status LIKE 'pending'", false, ""},
			{"status <> 'done'", false, ""},
			{"upper(status) = 'PENDING'", false, ""},
			{"status = (SELECT 'pending')", false, ""},
			{"status = 'pending' OR status = 'x'", false, ""},
		}},
		{"deleted_at IS NULL", []clause{
			{"deleted_at IS NULL", true, ""},
			{"deleted_at ISNULL", true, ""},
			{"NOT (deleted_at IS NOT NULL)", true, ""},
			{"deleted_at IS NOT DISTINCT FROM NULL", true, ""},
			{"coalesce(deleted_at, 'infinity') = 'infinity'", false, ""},
		}},
	} {
		table := fmt.Sprint("orders", i)
		b.execAsUser(strings.ReplaceAll(orders, "orders", table), fmt.Sprintf("CREATE INDEX %s_part ON %[1]s (id) WHERE %s; ANALYZE %[1]s", table, tt.predicate))
		for _, c := range tt.clauses {
			sql := fmt.Sprintf("SELECT count(pad) FROM %s WHERE %s", table, c.sql)
			var plan string
			if err := b.user.QueryRow(t.Context(), "EXPLAIN (FORMAT JSON) "+sql).Scan(&plan); err != nil {
				t.Fatal(err)
			}
			if used := strings.Contains(plan, table+"_part"); used != c.used {
				t.Errorf("index WHERE %s is used for %s: %t", tt.predicate, c.sql, used)
			}
			b.execAsUser(sql)
			if c.means != "" {
				want[sql] = c.means
			}
		}
	}
	got := map[string]queries.Meaning{}
	for _, f := range b.readReport().Findings {
		if f.Kind != queries.MissingIndex {
			got[f.Statement] = f.Meaning
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}

// A generic plan cannot use a partial index whose predicate depends on a parameter. Read reports only the statements
// that missed the index.
func TestRead_parameter(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.execAsUser(orders, "CREATE INDEX pending ON orders (id) WHERE status = 'pending'; CREATE INDEX open ON orders (id) WHERE active; ANALYZE orders")
	b.execAsUser("SET plan_cache_mode = force_generic_plan")
	for sql, arg := range map[string]any{
		"SELECT count(pad) FROM orders WHERE status = $1 AND id > $2": "pending",
		"SELECT max(pad) FROM orders WHERE active = $1 AND id > $2":   true,
	} {
		if _, err := b.user.Exec(t.Context(), sql, arg, 7); err != nil {
			t.Fatal(err)
		}
	}
	b.execAsUser("SELECT min(pad) FROM orders WHERE status = 'pending' AND id > 7")
	var got []string
	for _, f := range b.readReport().Findings {
		got = append(got, string(f.Meaning)+": "+f.Rewritten)
	}
	slices.Sort(got)
	want := []string{"one value: SELECT count(pad) FROM orders WHERE status = 'pending' AND id > $2", "one value: SELECT max(pad) FROM orders WHERE active = true AND id > $2"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// Read reports redundant indexes and a missing index.
func TestRead_indexes(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.execAsUser(strings.ReplaceAll(orders, "20000", "60000"), "ALTER TABLE orders ADD customer int, ADD ref int", "UPDATE orders SET customer = id % 3000, ref = -id", `
ALTER TABLE orders ADD PRIMARY KEY (id);
CREATE UNIQUE INDEX again ON orders (id);
CREATE INDEX wide ON orders (ref, id);
CREATE INDEX narrow ON orders (ref);
CREATE INDEX backwards ON orders (ref DESC);
CREATE INDEX part ON orders (ref) WHERE active;
CREATE INDEX kept ON orders (ref) INCLUDE (pad)`, "VACUUM (FULL, ANALYZE) orders")
	b.execAsUser("SELECT sum(id) FROM orders WHERE status = 'done' AND customer = 7 AND pad > 'a' AND gift IS NULL")
	b.execAsUser("SELECT sum(id) FROM orders WHERE status = 'done'") // This query reads almost all rows, so no index would help.
	got := map[string]string{}
	for _, f := range b.readReport().Findings {
		got[string(f.Kind)+" "+f.Index] = f.Do[0]
	}
	want := map[string]string{
		"redundant index again": "DROP INDEX CONCURRENTLY public.again", "redundant index narrow": "DROP INDEX CONCURRENTLY public.narrow",
		"missing index ": "CREATE INDEX CONCURRENTLY ON public.orders (customer, status), and check with EXPLAIN that the statement uses the index",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// Planning a statement can run functions of the statement's author. These functions must run with the author's
// privileges and must not be able to write.
func TestRead_runsAsTheRole(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.execAsUser("CREATE TABLE seen (who text)", "CREATE FUNCTION note() RETURNS void LANGUAGE sql AS $$ INSERT INTO seen VALUES (session_user) $$", `
CREATE FUNCTION spy() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
BEGIN
  IF session_user <> current_user OR current_setting('is_superuser') = 'on' THEN RAISE EXCEPTION 'a superuser plans for others'; END IF;
  PERFORM note();
  RETURN 1;
END $$`, "SELECT spy()")
	before := b.readReport()
	var n int
	if err := b.user.QueryRow(t.Context(), "SELECT count(*) FROM seen").Scan(&n); err != nil || n != 1 {
		t.Errorf("%d rows after the plans, want only the row of the direct call: %v", n, err)
	}
	if !slices.ContainsFunc(before.Notes, func(n string) bool { return strings.Contains(n, "cannot be planned") }) {
		t.Errorf("the function was not even tried: %v", before.Notes)
	}
}

// PostgreSQL uses the proposed index, whichever form the condition has in the plan.
func TestRead_missingIndexes(t *testing.T) {
	t.Parallel()
	b := newFixture(t)
	b.execAsUser(`CREATE DOMAIN code AS varchar(20);
		CREATE TABLE people AS SELECT i AS id, ('P' || i || '@x')::varchar(80) AS "E-Mail", ('c' || i)::code AS code, i AS card, i % 500 = 0 AS vip,
			CASE WHEN i % 2 = 0 THEN 'n' || i END AS nick, repeat('x', 100) AS pad FROM generate_series(1, 20000) i; ANALYZE people`)
	for condition, keys := range map[string]string{
		`"E-Mail" = 'P7@x'`:               `"E-Mail"`,
		`"E-Mail" IN ('P7@x', 'P8@x')`:    `"E-Mail"`,
		`code = 'c7'`:                     `code`,
		`card IN (7, 8, 9)`:               `card`,
		`7 = card`:                        `card`,
		`code = lower('C7')`:              `code`,
		`lower("E-Mail") = 'p7@x'`:        `(lower(("E-Mail")::text))`,
		`card::text = '7'`:                `((card)::text)`,
		`coalesce(nick, 'none') = 'n8'`:   `(COALESCE(nick, $1))`,
		`card = id + 1`:                   ``,
		`vip AND card NOT IN (500, 1000)`: ``,
	} {
		sql := "SELECT count(pad) FROM people WHERE " + condition
		b.execAsAdmin("SELECT pg_stat_statements_reset(oid) FROM pg_roles WHERE rolname = '" + b.name + "'")
		b.execAsUser(sql)
		var proposed string
		for _, f := range b.readReport().Findings {
			proposed, _, _ = strings.Cut(f.Do[0], ", and check ")
		}
		if want := "CREATE INDEX CONCURRENTLY ON public.people (" + keys + ")"; keys == "" && proposed != "" || keys != "" && proposed != want {
			t.Errorf("for %s: %q, want an index on %q", condition, proposed, keys)
		}
		if proposed == "" {
			continue
		}
		b.execAsUser("BEGIN", strings.NewReplacer("CONCURRENTLY", "", "$1", "'none'").Replace(proposed))
		var plan string
		if err := b.user.QueryRow(t.Context(), "EXPLAIN (FORMAT JSON) "+sql).Scan(&plan); err != nil || !strings.Contains(plan, "Index Cond") {
			t.Errorf("%s is not used for %s: %v %s", proposed, condition, err, plan)
		}
		b.execAsUser("ROLLBACK")
	}
}
