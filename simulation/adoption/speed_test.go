package adoption

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/simulation/localcluster"
)

// TestSpeed logs the pauses of an adoption and a release for each size in GB. The baseline adopts without --adopt-from.
func TestSpeed(t *testing.T) { //nolint:paralleltest // a benchmark needs the whole machine
	if os.Getenv("XPD_BENCH") != "adoption" {
		t.Skip("make bench-adoption runs this test")
	}
	for size := range strings.FieldsSeq(cmp.Or(os.Getenv("GB"), "1 5")) { //nolint:paralleltest // see above
		gigabytes, err := strconv.Atoi(size)
		if err != nil {
			t.Fatalf("GB: %v", err)
		}
		t.Run(size+"GB/online", func(t *testing.T) { measurePauses(t, gigabytes, true) })
		t.Run(size+"GB/baseline", func(t *testing.T) { measurePauses(t, gigabytes, false) })
	}
}

func measurePauses(t *testing.T, gigabytes int, online bool) {
	t.Helper()
	f := newFixture(t, localcluster.Options{})
	f.timeout = time.Hour
	old := f.startOldServer("")
	// Each row takes one page, so that the table fills quickly.
	f.psql(old, "dba", fmt.Sprintf("CREATE TABLE ballast WITH (fillfactor = 10) AS SELECT repeat(md5(i::text), 16) FROM generate_series(1, %d) i", gigabytes<<17),
		"VACUUM (FREEZE, ANALYZE) ballast", "CHECKPOINT")
	t.Log("size:", f.psql(old, "dba", "SELECT pg_size_pretty(sum(pg_database_size(oid))) FROM pg_database"))
	f.writeClonerPassword()
	if !online {
		f.flags["n2"], f.flags["n3"] = nil, nil
	}
	app := f.startApplication("sslmode=disable")
	began := time.Now()
	f.startNodes()
	f.awaitReady()
	t.Logf("healthy after %.0f s", time.Since(began).Seconds())
	app.verify("adoption")
	f.awaitOutput("end the cluster", "release", "n1", "--dry-run")
	f.release("n1", "dba")
	app.verify("release")
}
