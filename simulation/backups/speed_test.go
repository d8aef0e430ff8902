package backups_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pgcluster"
	"github.com/xpd-platform/xpd/simulation/localcluster"
	"github.com/xpd-platform/xpd/simulation/s3test"
)

// TestSpeed measures an encrypted backup from a standby to S3, and its restore, beside cp.
func TestSpeed(t *testing.T) { //nolint:paralleltest // the test needs the whole machine
	if os.Getenv("XPD_BENCH") != "backup" {
		t.Skip("make bench-backup runs this test")
	}
	s3, b := s3test.Start(t, "127.0.0.1"), newBed(t, localcluster.Options{Witnesses: 1}).start()
	gigabytes, err := strconv.ParseFloat(os.Getenv("GB"), 64)
	testkit.NoError(b.t, err)
	b.sql("CREATE TABLE public.orders (id uuid, unit uuid, at timestamptz, total bigint, what text)")
	for queryNode[float64](b, b.primary(), "SELECT pg_relation_size('public.orders') / 1024.0 ^ 3") < gigabytes {
		b.sql(`INSERT INTO public.orders SELECT gen_random_uuid(), md5((i / 10)::text)::uuid, clock_timestamp(), i % 9999,
			repeat('{"device": "phone", "country": "DE", "page": "/basket"} ', 4) FROM generate_series(1, 300000) i`)
	}
	b.sql("CHECKPOINT")
	b.pgctl("backup", "set", "-y", "--repository", s3.URL("shop"), "--repository-ca", s3.CA, "--test-every=0")
	run := b.awaitRun(pgcluster.JobFull, time.Time{})
	lines := fmt.Sprintf("\n%-32s %4.0f s\n", "a full backup", run.Ended.Sub(run.Began).Seconds())
	timed := func(what string, do func()) {
		testkit.NoError(b.t, exec.Command("sync").Run())
		began := time.Now()
		do()
		lines += fmt.Sprintf("%-32s %4.0f s\n", what, time.Since(began).Seconds())
	}
	timed("an incremental one", func() { b.pgctl("backup", "now") })
	copied := filepath.Join(b.baseDir, "copy")
	timed("a restore, until it answers", func() { b.pgctl("restore", "--latest", "--to", copied) })
	b.removeRestoredCopy(copied)
	timed("cp and sync of the same files", func() {
		testkit.NoError(b.t, exec.Command("sh", "-c", `cp -r "$0" "$1" && sync -f "$1"`, filepath.Join(b.Dir(), string(run.Node), "pg", "data", "base"), copied).Run())
	})
	b.pgctl("backup", "list")
	t.Log(lines)
}
