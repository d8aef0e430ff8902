package recovery_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/xpd-platform/xpd/cmd/pgctl/internal/recovery"
	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/internal/testkit"
)

// fixture holds two databases that start out equal: the restored copy (source) and the live database.
type fixture struct {
	t            *testing.T
	source, live recovery.Conninfo
	name         string // of the live database
	onStep       func(step string)
	restorer     *recovery.Restorer
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	live := pgtest.New(t).Config().ConnConfig
	s := &fixture{t: t, source: recovery.Conninfo(pgtest.New(t).Config().ConnString()), live: recovery.Conninfo(live.ConnString()), name: live.Database}
	execute(t, s.source, shopSQL)
	execute(t, s.live, shopSQL)
	s.restorer = openRestorer(t, s.live, func(step string) {
		if s.onStep != nil {
			s.onStep(step)
		}
	})
	return s
}

func (s *fixture) restore(ctx context.Context, request recovery.TableRequest) (recovery.TableResult, error) {
	request.Database = s.name
	return s.restorer.RestoreTables(ctx, s.source, request)
}

func missingRows(tables ...string) recovery.TableRequest {
	return recovery.TableRequest{Tables: tables, MissingRows: true}
}

func wholeTables(tables ...string) recovery.TableRequest {
	return recovery.TableRequest{Tables: tables}
}

const oddTable = `"Odd ""one""; --"."Größe.*, 'x'"`

// After each mistake and its restore, the whole database must equal the copy, which also shows that no trigger has fired.
func TestRestoreTables_undoesMistakes(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	want := dumpDatabase(t, s.source)
	keyless := missingRows("visits")
	keyless.WithoutKey = true
	for _, c := range []struct {
		mistake           string
		request           recovery.TableRequest
		inserted, removed int64
	}{
		{"DELETE FROM payments WHERE id = 5", missingRows("payments"), 1, 0},
		{"DELETE FROM customers WHERE name = 'Cy'", missingRows("payments", "public.customers"), 3, 0},
		{"TRUNCATE customers RESTART IDENTITY CASCADE", missingRows("refunds", "payments", "orders", "customers"), 34, 0},
		{"DELETE FROM orders WHERE id % 3 = 0; TRUNCATE audit", missingRows("orders", "orders_2025"), 6, 0},
		{"DELETE FROM seats", missingRows("seats"), 2, 0},
		{"DELETE FROM visits WHERE ctid <> '(0,2)'", keyless, 4, 0},
		{"DELETE FROM " + oddTable, missingRows(oddTable), 2, 0},
		{"UPDATE payments SET cents = 11 WHERE id < 3; DELETE FROM payments WHERE id = 9", wholeTables("payments"), 3, 2},
		{"UPDATE customers SET email = upper(email); UPDATE orders SET year = 2026 WHERE id = 1; TRUNCATE audit", wholeTables("customers", "orders"), 4, 4},
		{"INSERT INTO visits VALUES ('/', '{}'); UPDATE old_visits SET year = 1; UPDATE " + oddTable + " SET t = 'x'", wholeTables("visits", `Größe.*, 'x'`), 3, 4},
		{"DROP TABLE payments CASCADE", wholeTables("payments"), 10, 0},
		{"DROP TABLE orders", wholeTables("orders"), 20, 0},
		{"DROP TABLE orders_2026", wholeTables("orders_2026"), 10, 0},
		{"DROP TABLE orders_2025; DELETE FROM orders WHERE id = 20; TRUNCATE audit", missingRows("orders"), 11, 0},
		{"DROP TABLE customers, visits, seats, " + oddTable + " CASCADE", wholeTables("customers", "visits", "seats", oddTable), 12, 0},
	} {
		t.Log(c.mistake)
		execute(t, s.live, c.mistake)
		var result recovery.TableResult
		for _, c.request.DryRun = range []bool{true, false} { // If the dry run changed anything, the real run would count other rows.
			var err error
			result, err = s.restore(t.Context(), c.request)
			testkit.NoError(t, err)
			var inserted, removed int64
			for _, change := range result.Tables {
				inserted, removed = inserted+change.Inserted, removed+change.Removed
			}
			if inserted != c.inserted || removed != c.removed {
				t.Fatalf("%+v has the result %+v, want %d inserted and %d removed rows", c.request, result, c.inserted, c.removed)
			}
		}
		if result.KeptSchema != "" {
			execute(t, s.live, "DROP SCHEMA "+result.KeptSchema+" CASCADE")
		}
		expectValue(t, s.live, "SELECT count FROM totals", "10")
		if expectDump(t, s.live, want); t.Failed() {
			t.Fatalf("the result was %+v", result)
		}
	}
}

func TestRestoreTables_respectsLaterChanges(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	execute(t, s.live, "DELETE FROM payments WHERE id IN (2, 3)", "UPDATE payments SET cents = 7 WHERE id = 4", "INSERT INTO payments (cents) VALUES (1)",
		"ALTER TABLE payments ALTER ratio TYPE text, ADD note text DEFAULT 'new'")
	request := missingRows("payments")
	request.Where = "id <> 3 AND is_valid(cents) -- row 3 was deleted on purpose"
	result, err := s.restore(t.Context(), request)
	if testkit.NoError(t, err); result.Tables[0].Inserted != 1 || result.Tables[0].Differing != 1 || len(result.Warnings) != 1 {
		t.Errorf("the result is %+v", result)
	}
	expectValue(t, s.live, "SELECT concat_ws(':', id, cents, note) FROM payments WHERE id IN (2, 3, 4, 11) ORDER BY id", "2:10:new 4:7:new 11:1:new")

	execute(t, s.live, "ALTER TABLE payments DROP note")
	result, err = s.restore(t.Context(), wholeTables("payments"))
	testkit.NoError(t, err)
	expectValue(t, s.live, "SELECT id || ':' || cents FROM "+result.Tables[0].KeptIn+" ORDER BY id", "4:7 11:1")
	expectValue(t, s.live, "SELECT has_schema_privilege('pg_monitor', '"+result.KeptSchema+"', 'USAGE')", "false")
	expectValue(t, s.live, "INSERT INTO payments (cents) VALUES (1) RETURNING id", "12")

	execute(t, s.live, "DELETE FROM customers WHERE name = 'Cy'")
	result, err = s.restore(t.Context(), missingRows("customers"))
	if testkit.NoError(t, err); !slices.ContainsFunc(result.Warnings, func(w string) bool { return strings.Contains(w, "public.payments") }) {
		t.Errorf("no warning names the table to which the deletion cascaded: %+v", result)
	}

	// The table is restored, with a warning, even if newer rows violate a foreign key to the table.
	execute(t, s.live, "DROP TABLE payments CASCADE", "INSERT INTO refunds VALUES (99)")
	result, err = s.restore(t.Context(), wholeTables("payments"))
	if testkit.NoError(t, err); len(result.Warnings) != 1 || !strings.Contains(result.Warnings[0], "(payment)=(99)") {
		t.Errorf("the result is %+v", result)
	}
}

func TestRestoreTables_refusals(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	execute(t, s.source, "CREATE UNLOGGED TABLE cache (); CREATE SCHEMA other; CREATE TABLE other.audit ()")
	dryRun, badCondition := missingRows("payments"), missingRows("payments")
	dryRun.DryRun, badCondition.Where = true, "nonsense"
	for _, c := range []struct {
		change  string // adds to the changes of the earlier cases
		request recovery.TableRequest
		want    string
	}{
		{"", missingRows("Payments"), "has no table Payments"},
		{"", missingRows("audit"), "ambiguous"},
		{"", missingRows("totals"), "is a view"},
		{"", missingRows("visits"), "--without-key"},
		{"", badCondition, `column "nonsense" does not exist`},
		{"CREATE UNLOGGED TABLE cache ()", wholeTables("cache"), "unlogged"},
		{"DELETE FROM customers WHERE name = 'Cy'", missingRows("payments"), "no row for (customer)=(cy@example.com): restore both tables together by adding --table public.customers"},
		{"", dryRun, "--table public.customers"},
		{"INSERT INTO customers VALUES ('new'); INSERT INTO payments (customer, cents) VALUES ('NEW', 1)", wholeTables("customers"), "--table public.payments"},
		{"DROP TABLE payments CASCADE", wholeTables("payments"), "(customer)=(cy@example.com)"},
		{"UPDATE seats SET id = 3 WHERE id = 1", missingRows("seats"), "(place)=(1) already exists"},
		{"ALTER TABLE seats ADD note text", wholeTables("seats"), "newer columns (note)"},
		{"ALTER TABLE seats ALTER price TYPE numeric(5, 1)", missingRows("seats"), "new type of column price"},
		{"ALTER TABLE seats DROP price", missingRows("seats"), "ADD COLUMN price numeric"},
	} {
		execute(t, s.live, c.change)
		before := dumpDatabase(t, s.live, "--data-only")
		_, err := s.restore(t.Context(), c.request)
		expectError(t, err, c.want)
		expectDump(t, s.live, before, "--data-only")
	}
}

func TestRestoreTables_concurrency(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	_, err := recovery.Open(t.Context(), s.live, nil)
	expectError(t, err, "another restore")

	// An interrupted restore leaves the rows and the triggers as they were.
	execute(t, s.live, "DELETE FROM orders", "DELETE FROM payments WHERE id > 8")
	before := dumpDatabase(t, s.live)
	ctx, cancel := context.WithCancel(t.Context())
	s.onStep = func(step string) {
		if step == "checking constraints" {
			cancel()
		}
	}
	_, err = s.restore(ctx, missingRows("orders"))
	expectError(t, err, "canceled")
	expectDump(t, s.live, before)

	// The restore waits for a transaction that deletes a referenced row, tries again, and then finds the row gone.
	app := connect(t, s.live)
	_, err = app.Exec(t.Context(), "BEGIN; DELETE FROM customers WHERE name = 'Cy'")
	testkit.NoError(t, err)
	s.onStep = func(step string) {
		if strings.HasPrefix(step, "waiting for other sessions") {
			_, err := app.Exec(t.Context(), "COMMIT")
			testkit.NoError(t, err)
		}
	}
	_, err = s.restore(t.Context(), missingRows("payments"))
	expectError(t, err, "would violate foreign key")
}

// A delayed standby on another host admits no superuser of xpd.
func TestRestoreTables_readsAsAnOrdinaryRole(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	want := dumpDatabase(t, s.source)
	execute(t, s.live, "CREATE ROLE reader_"+s.name+" LOGIN IN ROLE pg_read_all_data", "DROP TABLE orders")
	s.source = s.source.With("user", "reader_"+s.name)
	_, err := s.restore(t.Context(), wholeTables("orders"))
	testkit.NoError(t, err)
	_, err = s.restore(t.Context(), wholeTables("payments")) // The policy would hide every row from this role.
	expectError(t, err, "row-level security")
	expectDump(t, s.live, want)
}
