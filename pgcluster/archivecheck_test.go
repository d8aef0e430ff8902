package pgcluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

func atHour(h int) time.Time { return time.Date(2026, 12, 20, h, 0, 0, 0, time.UTC) }

// catalogMissing returns the backups a, b and c, which end at 2:00, 8:00 and 14:00, each with the given missing WAL.
// The LSN is 100 times the hour.
func catalogMissing(missing ...pgcluster.MissingWAL) pgcluster.Catalog {
	var c pgcluster.Catalog
	for i, h := range []int{2, 8, 14} {
		c = append(c, pgcluster.Backup{
			Name: string(rune('a' + i)), Began: atHour(h - 1), Ended: atHour(h), Missing: missing[i],
			End: pgcluster.Position{Timeline: 1, LSN: pgcluster.LSN(100 * h)},
		})
	}
	return c
}

func missingAt(h int) pgcluster.MissingWAL {
	return pgcluster.MissingWAL{File: "wal-" + atHour(h).Format("15"), From: pgcluster.LSN(100 * h), After: atHour(h)}
}

func TestCatalog_windowsEndAtMissingWAL(t *testing.T) {
	t.Parallel()
	var none pgcluster.MissingWAL
	own := pgcluster.MissingWAL{File: "wal-13", From: 1300}
	for name, tt := range map[string]struct {
		catalog pgcluster.Catalog
		want    []pgcluster.Window
		since   time.Time
		missing pgcluster.MissingWAL
	}{
		"complete":                {catalogMissing(none, none, none), []pgcluster.Window{{From: atHour(2)}}, atHour(2), none},
		"between backups":         {catalogMissing(missingAt(10), missingAt(10), none), []pgcluster.Window{{From: atHour(2), To: atHour(10)}, {From: atHour(14)}}, atHour(14), missingAt(10)},
		"after the newest backup": {catalogMissing(missingAt(16), missingAt(16), missingAt(16)), []pgcluster.Window{{From: atHour(2), To: atHour(16)}}, time.Time{}, missingAt(16)},
		"on a later timeline":     {catalogMissing(none, none, missingAt(16)), []pgcluster.Window{{From: atHour(2), To: atHour(16)}}, time.Time{}, missingAt(16)},
		"in the newest backup":    {catalogMissing(missingAt(13), missingAt(13), own), []pgcluster.Window{{From: atHour(2), To: atHour(13)}}, time.Time{}, missingAt(13)},
		"no backup":               {},
	} {
		if diff := cmp.Diff(tt.want, tt.catalog.Windows(nil)); diff != "" {
			t.Errorf("%s: Windows() (-want +got):\n%s", name, diff)
		}
		check := tt.catalog.SummarizeCheck(pgcluster.Repository{Path: "/b"}, atHour(20))
		if check.Since != tt.since || check.Missing != tt.missing || check.Broken() != tt.since.IsZero() {
			t.Errorf("%s: SummarizeCheck() = %+v", name, check)
		}
	}
}

func TestCatalog_refusesTargetsBehindMissingWAL(t *testing.T) {
	t.Parallel()
	c := catalogMissing(pgcluster.MissingWAL{File: "wal-01", From: 100}, missingAt(13), pgcluster.MissingWAL{File: "wal-13", From: 1300})
	for target, want := range map[pgcluster.RestoreTarget]string{
		{At: atHour(3)}:  "cannot restore backup a: the repository is missing WAL file wal-01",
		{At: atHour(13)}: "b",
		{At: atHour(15)}: "is missing WAL file wal-13",
		{Before: 1299}:   "b",
		{Before: 1300}:   "is missing WAL file wal-13",
		{}:               "b",
	} {
		b, err := c.For(target, nil, nil)
		if (err == nil && b.Name != want) || (err != nil && (len(want) == 1 || !strings.Contains(err.Error(), want))) {
			t.Errorf("For(%s) = %q, %v, want %s", target, b.Name, err, want)
		}
	}
}

func TestCatalog_offersLatestAtAGap(t *testing.T) {
	t.Parallel()
	var none pgcluster.MissingWAL
	target := pgcluster.RestoreTarget{At: atHour(18)}
	_, missing := catalogMissing(none, none, missingAt(16)).For(target, nil, nil)
	_, discarded := catalogMissing(none, none, none).For(target, nil, []pgcluster.Gap{{From: atHour(16), To: atHour(17)}})
	for _, err := range []error{missing, discarded} {
		if err == nil || !strings.Contains(err.Error(), "--latest") {
			t.Errorf("For() = %v, want an error that offers --latest", err)
		}
	}
}

func TestRepository_bucketWithADotNeedsANewerTool(t *testing.T) {
	t.Parallel()
	dotted := pgcluster.Repository{Bucket: "a.b", Path: "/"}
	for version, refused := range map[string]bool{"2.45": true, "2.55.1": true, "2.58.0": false, "2.60.0": false} {
		if err := dotted.CheckTool(version); (err != nil) != refused {
			t.Errorf("CheckTool(%s) = %v", version, err)
		}
	}
	if err := (pgcluster.Repository{Bucket: "a-b", Path: "/a.b"}).CheckTool("2.45"); err != nil {
		t.Error(err)
	}
}
