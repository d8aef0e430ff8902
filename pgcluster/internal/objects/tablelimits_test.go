package objects_test

import (
	"fmt"
	"strings"
	"testing"
)

// assertReadable checks for each relation whether the role reader has the privilege to select from it.
func (f fixture) assertReadable(want bool, relations ...string) {
	f.t.Helper()
	for _, r := range relations {
		f.assert("d", fmt.Sprintf("has_table_privilege('reader', '%s', 'select') = %t", r, want))
	}
}

// expectWarnings checks that the dry run of text has one warning for each of the given parts, and no others.
func (f fixture) expectWarnings(text string, parts ...string) {
	f.t.Helper()
	plan := f.reconcile(text, false)
	ok := len(plan.Warnings) == len(parts) && len(plan.Errors) == 0
	for _, part := range parts {
		ok = ok && strings.Contains(fmt.Sprint(plan.Warnings), part)
	}
	if !ok {
		f.t.Errorf("%s\nhas the warnings %q and the errors %q, want warnings with %q", text, plan.Warnings, plan.Errors, parts)
	}
}

func TestReconcile_limitsOtherPathsToATable(t *testing.T) {
	t.Parallel()
	f := startServer(t)
	f.apply(`{roles: {app: {}, reader: {}}, databases: {d: {owner: app, schemas: {s: {}, far: {}}}}}`)
	f.exec("d", `SET ROLE app; SET search_path = s;
CREATE TABLE cards (y int, n int) PARTITION BY LIST (y);
CREATE TABLE cards_1 PARTITION OF cards FOR VALUES IN (1) PARTITION BY HASH (n);
CREATE TABLE cards_1a PARTITION OF cards_1 FOR VALUES WITH (MODULUS 1, REMAINDER 0);
CREATE TABLE far.cards_2 PARTITION OF cards FOR VALUES IN (2); GRANT SELECT ON far.cards_2 TO reader;
CREATE TABLE cards_demo PARTITION OF cards FOR VALUES IN (0);
CREATE TABLE open (m int); CREATE TABLE notes (n int); CREATE TABLE heir () INHERITS (open, notes);
CREATE VIEW all_cards AS SELECT * FROM cards; CREATE VIEW nested AS SELECT 1 WHERE EXISTS (SELECT FROM all_cards);
CREATE VIEW of_partition AS SELECT * FROM cards_1a; CREATE VIEW of_open AS SELECT * FROM ONLY open;
CREATE VIEW invoker WITH (security_invoker) AS SELECT * FROM cards; CREATE MATERIALIZED VIEW stored AS SELECT * FROM invoker;
CREATE VIEW masked AS SELECT y FROM cards; CREATE VIEW of_masked AS SELECT * FROM masked;
CREATE VIEW cycle_a AS SELECT 1 AS n; CREATE VIEW cycle_b AS SELECT * FROM cycle_a; CREATE OR REPLACE VIEW cycle_a AS SELECT * FROM cycle_b`)
	const text = `databases: {d: {schemas: {s: {tables: {"*": {reader: [select, update]},
  cards: {reader: []}, notes: {reader: [select, insert]}, masked: {reader: [select]}, cards_demo: {reader: [select]}}}}}}`
	f.apply(text)
	f.assertReadable(false, "s.cards", "s.cards_1", "s.cards_1a", "far.cards_2", "s.all_cards", "s.nested", "s.of_partition", "s.stored")
	f.assertReadable(true, "s.cards_demo", "s.open", "s.heir", "s.of_open", "s.invoker", "s.masked", "s.of_masked", "s.cycle_a")
	f.assert("d", `NOT has_table_privilege('reader', 's.heir', 'update, insert')`, `has_table_privilege('reader', 's.open', 'update')`)
	const newPartitions = "a new partition of s.cards gives select, update to reader"
	f.expectWarnings(text, newPartitions)

	// An export keeps privileges that go beyond a limit, and the file removes them again.
	f.exec("d", `SET ROLE app; CREATE TABLE s.cards_3 PARTITION OF s.cards FOR VALUES IN (3); GRANT SELECT, UPDATE ON s.nested TO reader;
CREATE VIEW s.of_new AS SELECT * FROM s.cards_3`)
	if plan := f.reconcile(f.export(), false); len(plan.Changes)+len(plan.Errors) > 0 {
		t.Errorf("the export has the plan %v", plan)
	}
	if plan := fmt.Sprint(f.reconcile(text, false).Changes); !strings.Contains(plan, "on table s.cards_3 from reader (has rows of s.cards)") {
		t.Errorf("the plan %s does not explain the change", plan)
	}
	f.apply(text)
	f.assertReadable(false, "s.cards_3", "s.nested", "s.of_new")

	f.exec("d", `SET ROLE app; CREATE VIEW far.leak AS SELECT * FROM s.cards; GRANT SELECT ON far.leak TO reader; GRANT SELECT (n) ON far.cards_2 TO reader`)
	f.expectWarnings(text, newPartitions, "select on the rows of s.cards through the view far.leak", "select on columns of table far.cards_2")

	const closedChild = `databases: {d: {schemas: {s: {tables: {heir: {reader: []}, notes: {reader: [select, insert]}}}}}}`
	f.apply(closedChild)
	f.expectWarnings(closedChild, "select, update on the rows of s.heir through the parent table s.open")

	// An entry opens no partition, whose rows the parent's row security policies would not protect.
	f.apply(`databases: {d: {schemas: {s: {tables: {cards: {reader: [select]}}}}}}`)
	f.assertReadable(false, "s.cards_1", "s.all_cards")
}
