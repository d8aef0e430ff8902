package backup

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/internal/pgtest"
	"github.com/xpd-platform/xpd/pgcluster"
)

// The restore test detects a missing or changed row, and ignores rows that are older than one day.
func TestSummarizeTables(t *testing.T) {
	t.Parallel()
	conn, err := pgtest.New(t).Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Release()
	tables, since := []Table{{"event", "at"}}, time.Now().Add(-24*time.Hour)
	execAndSummarize := func(sql string) []tableSummary {
		t.Helper()
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
		got, err := summarizeTables(t.Context(), conn.Conn(), tables, since)
		if err != nil {
			t.Fatal(err)
		}
		return got
	}
	want := execAndSummarize("CREATE TABLE event AS SELECT i, now() - i * interval '10 hours' AS at FROM generate_series(1, 3) i")
	if found, err := compareSummaries(tables, execAndSummarize("DELETE FROM event WHERE i = 3"), want); found != "2 events" {
		t.Errorf("without an old row: %q, %v", found, err)
	}
	for _, sql := range []string{"UPDATE event SET i = 7 WHERE i = 1", "DELETE FROM event WHERE i = 7"} {
		if _, err := compareSummaries(tables, execAndSummarize(sql), want); err == nil {
			t.Errorf("%s is not noticed", sql)
		}
	}
}

func TestToolConfig(t *testing.T) {
	t.Parallel()
	plan := pgcluster.UsualBackupPlan()
	for _, text := range []string{"s3://shop/a?region=eu-central-1&key=instance-role", "s3://shop/b?endpoint=minio:9000"} {
		r, err := pgcluster.ParseRepository(text)
		if err != nil {
			t.Fatal(err)
		}
		plan.Repositories = append(plan.Repositories, r)
	}
	conf := toolConfig{plan: plan, dir: "/d"}.render(map[string]string{pgcluster.Passphrase: "p", "s3.id": "i", "s3.secret": "s"}, "2.45")
	for line, want := range map[string]bool{
		"repo1-s3-endpoint=s3.eu-central-1.amazonaws.com\n": true, "repo1-s3-key-type=auto\n": true, "repo1-s3-key=": false, "repo1-s3-uri-style": false,
		"repo2-storage-port=9000\n": true, "repo2-s3-key-secret=s\n": true, "repo2-cipher-pass=p\n": true, "repo2-retention-full=30\n": true, "-block": false,
	} {
		if strings.Contains(conf, line) != want {
			t.Errorf("%q: want %v in\n%s", line, want, conf)
		}
	}
}

func TestRecoveryBundle(t *testing.T) {
	t.Parallel()
	plan := pgcluster.UsualBackupPlan()
	plan.Repositories = []pgcluster.Repository{{Path: "/b"}}
	pack := func(passphrase string) ([]byte, string) {
		kit, sum, err := PackKit(plan, map[string][]byte{KitKeys: []byte("backup-passphrase = " + passphrase), KitSecret: bytes.Repeat([]byte("0123456789abcdef"), 4)}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return kit, sum
	}
	kit, sum := pack("one")
	if _, other := pack("another"); other == sum {
		t.Error("a different passphrase does not change the bundle's checksum")
	}
	path := filepath.Join(t.TempDir(), "kit")
	for _, content := range [][]byte{nil, kit[:600], []byte("Salted__"), kit} {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		got, keys, err := ReadKit(path)
		if whole := len(content) == len(kit); !whole {
			if err == nil || !strings.Contains(err.Error(), "is not a recovery bundle") {
				t.Errorf("of %d bytes: %v", len(content), err)
			}
			continue
		}
		if values, _ := keys.Get(pgcluster.Passphrase); err != nil || values[pgcluster.Passphrase] != "one" || !cmp.Equal(got, plan) {
			t.Errorf("ReadKit() = %+v, %v", got, err)
		}
	}
}
