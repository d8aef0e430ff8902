package backups_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/clustertest"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/appschema"
)

// runGuide runs a code block of the guide. The replacements are pairs of the guide's example and the test's value.
func (b *bed) runGuide(heading string, block int, replacements ...string) {
	b.t.Helper()
	script := strings.NewReplacer(append(replacements, "shop", appschema.Database)...).Replace(b.guideCommands(heading)[block])
	cmd := exec.CommandContext(b.t.Context(), "bash", "-euc", `pgctl() { "$0" "$@" <<<y; }`+"\n"+script, clustertest.Program(b.t, "pgctl"))
	cmd.Env = b.programEnv()
	out, err := cmd.CombinedOutput()
	if b.t.Logf("%s%s", script, out); err != nil {
		b.t.Fatal(err)
	}
}

const guideTime = "2026-12-20 14:05:30Z"

// insertSQL takes a value from a serial, an identity and an unusually named sequence. The partitioned table has a serial key too.
const insertSQL = `
INSERT INTO products (name, net_cents) VALUES ('Live product', 1);
INSERT INTO orders (year, customer, product) VALUES (2026, 1, 1);
INSERT INTO invoices (note) VALUES ('live')`

// keepInserting inserts rows until the returned function is called. That function inserts some more, and fails the test if any insert failed.
func (b *bed) keepInserting() (stop func()) {
	b.t.Helper()
	conn := b.connectToApp(b.primary())
	ctx, cancel := context.WithCancel(b.t.Context())
	done := make(chan error, 1)
	go func() {
		done <- poll.Until(ctx, 100*time.Millisecond, func(ctx context.Context) (bool, error) {
			_, err := conn.Exec(context.WithoutCancel(ctx), insertSQL)
			return false, err
		})
	}()
	return func() {
		b.t.Helper()
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			b.t.Errorf("an insert of the application failed: %v", err)
		}
		testkit.NoError(b.t, conn.Close(b.t.Context()))
		b.appSQL(insertSQL, insertSQL)
	}
}

// oldRowsSQL summarizes the rows that the test deletes and recovers.
const oldRowsSQL = `SELECT md5(concat(
	(SELECT string_agg(p::text, '' ORDER BY id) FROM products p WHERE name = 'Old product'),
	(SELECT string_agg(o::text, '' ORDER BY id) FROM orders o WHERE id <= 1000),
	(SELECT string_agg(i::text, '' ORDER BY id) FROM invoices i WHERE note = 'old'),
	(SELECT string_agg(v::text, '' ORDER BY v::text) FROM page_views v)))`

// The test runs the guide's own commands while the application inserts into the same tables.
func TestGuide_restoringTables(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	b.appSQL("CREATE TABLE invoices (id serial PRIMARY KEY, note text, written timestamptz)", "ALTER SEQUENCE invoices_id_seq RENAME TO invoice_numbers",
		"CREATE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.written = clock_timestamp(); RETURN NEW; END'",
		"CREATE TRIGGER stamp BEFORE INSERT ON invoices FOR EACH ROW EXECUTE FUNCTION stamp()",
		"INSERT INTO invoices (note) SELECT 'old' FROM generate_series(1, 100)",
		"INSERT INTO products (name, net_cents) SELECT 'Old product', i FROM generate_series(1, 100) i")
	want := b.queryApp(oldRowsSQL)
	b.awaitNextSecond()
	before := b.awaitNextSecond()
	delayed := b.delayAStandby()
	stop := b.keepInserting()
	deleteRows := func() {
		b.appSQL("DELETE FROM orders WHERE id BETWEEN 500 AND 1000", "DELETE FROM invoices WHERE note = 'old' AND id > 50",
			"DELETE FROM products WHERE name = 'Old product'", "DROP TABLE page_views")
	}
	expectOldRows := func(source string) {
		if got := b.queryApp(oldRowsSQL); got != want {
			t.Errorf("the rows from %s differ from the deleted rows", source)
		}
	}
	const tables = "orders --table invoices --table products"

	deleteRows()
	b.runGuide("Restoring deleted rows", 0, guideTime, before, "orders", tables)
	b.runGuide("Restoring a table", 0, guideTime, before, "orders", "page_views")
	expectOldRows("the backup")

	deleteRows()
	dir := filepath.Join(b.baseDir, "then")
	b.pgctl("restore", "--at", before, "--to", dir)
	b.runGuide("Copying from a running server", 0, "/var/tmp/then", dir, "orders", tables+" --table page_views")
	b.removeRestoredCopy(dir)
	expectOldRows("the restored directory")

	deleteRows()
	standby := "host=" + filepath.Join(b.Dir(), string(delayed), "pg", "run") + " port=" + queryNode[string](b, delayed, "SHOW port") + " user=xpd_admin"
	for block := 1; block <= 3; block++ {
		b.runGuide("Delayed standby", block, "host=db4 port=5433 user=dba", standby, "orders", tables+" --table page_views")
	}
	expectOldRows("the delayed standby")
	stop()
}

// delayAStandby delays a standby that has replayed everything so far.
func (b *bed) delayAStandby() pgcluster.NodeID {
	b.t.Helper()
	id := pgcluster.NodeID("n3")
	if b.primary() == id {
		id = "n2"
	}
	lsn := queryNode[string](b, b.primary(), "SELECT pg_current_wal_flush_lsn()::text")
	b.await("replay", func() bool { return queryNode[bool](b, id, "SELECT pg_last_wal_replay_lsn() >= '"+lsn+"'") })
	b.pgctl("node", "set", string(id), "delay=1h")
	b.await("delay", func() bool { return queryNode[string](b, id, "SHOW recovery_min_apply_delay") == "1h" })
	return id
}

// signalAt runs pgctl, and sends it a signal when it prints a step. It returns the rest of the output.
func (b *bed) signalAt(step string, signal os.Signal, args ...string) string {
	b.t.Helper()
	cmd := exec.CommandContext(b.t.Context(), clustertest.Program(b.t, "pgctl"), args...)
	cmd.Env = b.programEnv()
	stderr, err := cmd.StderrPipe()
	testkit.NoError(b.t, errors.Join(err, cmd.Start()))
	var out strings.Builder
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		if out.WriteString(lines.Text() + "\n"); strings.Contains(lines.Text(), step) {
			testkit.NoError(b.t, cmd.Process.Signal(signal))
		}
	}
	if err := cmd.Wait(); err == nil || !strings.Contains(out.String(), step) {
		b.t.Fatalf("pgctl was not interrupted at %q (%v):\n%s", step, err, &out)
	}
	return out.String()
}

func TestGuide_restoringADatabase(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	b.awaitNextSecond()
	want := b.writeApp()
	before := b.awaitNextSecond()
	damaged := b.writeApp()
	b.insertOrders("later")
	restore := []string{"restore", "--database", appschema.Database, "--at", before}
	workDir := filepath.Join(b.Dir(), string(b.primary()), "pg", "xpd-restore")
	expectState := func(checksum, databases string) {
		t.Helper()
		if got := b.queryApp(appschema.ChecksumSQL); got != checksum {
			t.Fatalf("the application has\n%s, want\n%s", got, checksum)
		}
		const others = "SELECT coalesce(string_agg(datname, ' ' ORDER BY datname), '') FROM pg_database WHERE oid > 16384 AND datname NOT IN ('xpd', 'app')"
		if got := queryNode[string](b, b.primary(), others); got != databases {
			t.Fatalf("the other databases are %q, want %q", got, databases)
		}
	}

	b.expect(exitFailed, restore, "Replace database app?", "not confirmed")
	b.expect(exitFailed, []string{"restore", "--database", "misspelled", "--at", before}, `database "misspelled" does not exist in the restored data`)
	b.expect(0, append(restore, "--dry-run"), "would restore database app", "app_replaced_", "Nothing was changed")
	if out := b.signalAt("creating the schema", os.Interrupt, append(restore, "-y")...); !strings.Contains(out, "interrupted") {
		t.Errorf("after an interrupt, pgctl prints:\n%s", out)
	}
	expectState(damaged, "")
	b.signalAt("creating the schema", os.Kill, append(restore, "-y")...)
	b.await("end of the temporary server", func() bool { _, err := os.Stat(filepath.Join(workDir, "data", "postmaster.pid")); return err != nil })
	expectState(damaged, "xpd_restoring")

	members := b.Members()
	standby := members[slices.IndexFunc(members, func(m pgcluster.Member) bool { return m.ID != b.primary() })].ID
	reader := b.connectToApp(standby)
	defer reader.Close(t.Context())
	b.runGuide("Restoring one database", 0, guideTime, before)
	kept := queryNode[string](b, b.primary(), "SELECT datname::text FROM pg_database WHERE starts_with(datname, 'app_replaced_')")
	expectState(want, kept)
	b.await("end of the standby's session in the replaced database", func() bool { return reader.Ping(t.Context()) != nil })
	if got := queryNode[string](b, b.primary(), ordersSQL); got != "later" {
		t.Errorf("another database has the orders %q", got)
	}
	if _, err := os.Stat(workDir); err == nil {
		t.Errorf("%s is left", workDir)
	}

	b.runGuide("The replaced database", 0, "shop_replaced_20261220_151000", kept)
	if got := b.queryApp(appschema.ChecksumSQL); got != damaged {
		t.Fatalf("after the restore was undone, the application has\n%s, want\n%s", got, damaged)
	}

	b.sql("DROP DATABASE " + appschema.Database + " WITH (FORCE)")
	out, code := b.runProgram("pgctl", "", append(restore, "--json", "--work-dir", b.baseDir)...)
	var result struct{ Database map[string]any }
	if err := json.Unmarshal([]byte(out[max(0, strings.Index(out, "{")):]), &result); err != nil || code != 0 || result.Database["database"] != appschema.Database {
		t.Fatalf("exit code %d, %v:\n%s", code, err, out)
	}
	if got := b.queryApp(appschema.ChecksumSQL); got != want {
		t.Errorf("the dropped database came back with\n%s, want\n%s", got, want)
	}
	b.writeApp()
}
