package backups_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/pgtemp"
	"github.com/xpd-platform/xpd/internal/poll"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/faulttest"
	"github.com/xpd-platform/xpd/simulation/internal/appschema"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

// guideCommands returns the code blocks under a heading of the backup guide.
func (b *bed) guideCommands(heading string) []string {
	b.t.Helper()
	_, section, _ := strings.Cut(b.readFile("../../docs/operations/backups.md"), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	blocks := regexp.MustCompile(`(?m)(^    .*\n)+`).FindAllString(section, -1)
	if len(blocks) == 0 {
		b.t.Fatalf("the guide has no commands under %q", heading)
	}
	return blocks
}

// runRecipe runs commands of the guide. The replacements are pairs of the guide's example and the test's value.
func (b *bed) runRecipe(copyOptions, commands string, replacements ...string) {
	b.t.Helper()
	bin, err := pgtemp.BinDir()
	b.must(err)
	script := strings.NewReplacer(append(replacements, "shop", appschema.Database)...).Replace(commands)
	cmd := exec.CommandContext(b.t.Context(), "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = b.t.TempDir(), append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "copy="+copyOptions, "live="+b.socketOptions(b.primary()))
	if out, err := cmd.CombinedOutput(); err != nil {
		b.t.Fatalf("%s%v\n%s", script, err, out)
	}
}

func (b *bed) socketOptions(id pgcluster.NodeID) string {
	b.t.Helper()
	return fmt.Sprintf("-h %s -p %s -U xpd_admin", filepath.Join(b.Dir(), string(id), "pg", "run"), ask[string](b, id, "SHOW port"))
}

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
		done <- poll.Until(ctx, 20*time.Millisecond, func(ctx context.Context) (bool, error) {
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
		b.must(conn.Close(b.t.Context()))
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
func TestGuide_copyingDataBack(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	b, _ := startWithBackups(t, 1)
	b.appSQL("CREATE TABLE invoices (id serial PRIMARY KEY, note text)", "ALTER SEQUENCE invoices_id_seq RENAME TO invoice_numbers",
		"INSERT INTO invoices (note) SELECT 'old' FROM generate_series(1, 100)",
		"INSERT INTO products (name, net_cents) SELECT 'Old product', i FROM generate_series(1, 100) i")
	want, checksum := b.queryApp(oldRowsSQL), b.queryApp(appschema.ChecksumSQL)
	before := b.awaitNextSecond()
	delayed := b.delayAStandby()

	stop := b.keepInserting()
	dir := filepath.Join(b.top, "then")
	b.pgctl("restore", "--at", before, "--to", dir)
	defer b.removeRestoredCopy(dir)
	restored, standby := "-h "+dir+" -p 5432 -U xpd_admin", b.socketOptions(delayed)
	delay := b.guideCommands("Delayed standby")
	b.runRecipe(standby, delay[1])
	for _, source := range []string{restored, standby} {
		b.appSQL("DELETE FROM orders WHERE id BETWEEN 500 AND 1000", "DELETE FROM invoices WHERE note = 'old' AND id > 50",
			"DELETE FROM products WHERE name = 'Old product'", "DROP TABLE page_views")
		for _, table := range []string{"products", "invoices", "'orders*'"} {
			b.runRecipe(source, b.guideCommands("Recovering deleted rows")[0], "orders", table)
		}
		b.runRecipe(source, b.guideCommands("Recovering a dropped table")[0], "orders", "page_views")
		if got := b.queryApp(oldRowsSQL); got != want {
			t.Errorf("the rows from %s differ from the deleted rows", source)
		}
	}
	b.runRecipe(standby, delay[2])
	stop()

	b.sql("DROP DATABASE " + appschema.Database + " WITH (FORCE)")
	b.runRecipe(restored, b.guideCommands("Recovering a dropped database")[0])
	if got := b.queryApp(appschema.ChecksumSQL); got != checksum {
		t.Errorf("the recovered database has\n%s, want\n%s", got, checksum)
	}
	b.writeApp()
}

// delayAStandby delays a standby that has replayed everything so far.
func (b *bed) delayAStandby() pgcluster.NodeID {
	b.t.Helper()
	id := pgcluster.NodeID("n3")
	if b.primary() == id {
		id = "n2"
	}
	lsn := ask[string](b, b.primary(), "SELECT pg_current_wal_flush_lsn()::text")
	b.await("replay", func() bool { return ask[bool](b, id, "SELECT pg_last_wal_replay_lsn() >= '"+lsn+"'") })
	b.pgctl("node", "set", string(id), "delay=1h")
	b.await("delay", func() bool { return ask[string](b, id, "SHOW recovery_min_apply_delay") == "1h" })
	return id
}

// The test deletes a whole repository in a versioned bucket, as a host's credentials can, and follows the guide.
func TestGuide_recoveringADeletedS3Repository(t *testing.T) {
	t.Parallel()
	faulttest.Slow(t)
	if os.Getenv("XPD_PG") != "" {
		t.Skip("the chroots have no AWS CLI: make backups without PG runs this test")
	}
	if _, err := exec.LookPath("aws"); err != nil {
		t.Skip("the AWS CLI is not installed: make backups installs it")
	}
	s3 := s3test.StartVersioned(t, "127.0.0.1")
	b := open(t, localcluster.Options{Settings: []string{"archive_mode=on"}}).start()
	runWithAWS := func(commands string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "bash", "-euc", `aws() { command aws --endpoint-url "https://$ENDPOINT" "$@"; }`+"\n"+commands)
		cmd.Env = []string{
			"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "ENDPOINT=" + s3.Endpoint, "AWS_CA_BUNDLE=" + s3.CA, "AWS_EC2_METADATA_DISABLED=true",
			"AWS_ACCESS_KEY_ID=" + s3test.ID, "AWS_SECRET_ACCESS_KEY=" + s3test.Secret, "AWS_DEFAULT_REGION=us-east-1",
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s%v\n%s", commands, err, out)
		}
	}
	runWithAWS("aws s3api put-bucket-versioning --versioning-configuration Status=Enabled --bucket " + s3test.Bucket)
	b.installApp()
	b.pgctl("backup", "set", "-y", "--test-every=0", "--repository", s3.URL("shop"), "--repository-ca", s3.CA)
	b.awaitRun(pgcluster.JobFull, time.Time{})
	want := b.writeApp()
	b.pgctl("restore", "--cluster", "--latest", "--dry-run")

	runWithAWS("aws s3 rm --recursive s3://" + s3test.Bucket + "/shop/")
	b.expect(1, []string{"backup", "list"}, "cannot read the repository")
	runWithAWS(strings.ReplaceAll(b.guideCommands("Recovering a deleted S3 repository")[0], "BUCKET", s3test.Bucket))
	b.awaitArchived(filepath.Join(s3.Files, "shop"), b.switchWAL())
	b.expectRestored(want, "--latest")
	b.expectNoGap()
}
