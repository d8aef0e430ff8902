package pgcluster_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/xpd-platform/xpd/pgcluster"
)

func TestParseRepository(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"/mnt/back ups/":       "/mnt/back ups",
		"file:///mnt/b":        "/mnt/b",
		"s3://shop":            "s3://shop",
		"s3://shop/a//b/":      "s3://shop/a/b",
		"backups":              "absolute path",
		"/mnt/a\nrepo1-host=x": "one line",
		"s3://shop/a%0Ab":      "one line",
		"s3://id:pw@shop/a":    "must not contain credentials",
		"s3://minio:9000/shop": "?endpoint=",
		"s3://shop?secret=pw":  `unknown repository option "secret"`,
		"s3://shop?key=a%0Ab":  "region and key must be names",

		"s3://shop?endpoint=http://minio":                    "must use https",
		"s3://shop/x?region=eu&endpoint=https://minio:9000/": "s3://shop/x?endpoint=minio:9000&region=eu",
	} {
		r, err := pgcluster.ParseRepository(text)
		switch again, _ := pgcluster.ParseRepository(r.String()); {
		case err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "pw")):
			t.Errorf("ParseRepository(%q) fails with %q, want %q", text, err, want)
		case err == nil && (r.String() != want || again != r):
			t.Errorf("ParseRepository(%q) = %s, then %s; want %s", text, r, again, want)
		}
	}
}

func TestParseMoment(t *testing.T) {
	t.Parallel()
	berlin := time.FixedZone("CET", 3600)
	for text, want := range map[string]string{
		"2026-12-20 14:05Z":             "2026-12-20 14:05:00Z",
		"2026-12-20T15:05:30+01:00":     "2026-12-20 14:05:30Z",
		"2026-12-20 15:05:30.123456+01": "2026-12-20 14:05:30.123456Z", // the format of psql
		"2026-12-20 14:05:30.123 UTC":   "2026-12-20 14:05:30.123Z",    // the format of PostgreSQL's log
		"2026-12-20 09:05:30 -0500":     "2026-12-20 14:05:30Z",
		"2026-12-20 14:05":              "needs a time zone: write '2026-12-20 14:05+01:00'",
		"2026-12-20 14:05:30 CET":       "expected a time",
		"2026-12-20":                    "expected a time",
	} {
		got, err := pgcluster.ParseMoment(text, berlin)
		if (err == nil && pgcluster.Moment(got) != want) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("ParseMoment(%q) = %s, %v, want %s", text, got, err, want)
		}
	}
	if got, err := pgcluster.ParseMoment("2026-12-20 14:05", time.UTC); err != nil || got.Hour() != 14 {
		t.Errorf("in UTC: %s, %v", got, err)
	}
}

func TestCatalog(t *testing.T) {
	t.Parallel()
	hour := func(h int) time.Time { return time.Date(2026, 12, 20, h, 0, 0, 0, time.UTC) }
	backup := func(name string, h int, timeline pgcluster.Timeline, end pgcluster.LSN) pgcluster.Backup {
		return pgcluster.Backup{Name: name, Began: hour(h - 1), Ended: hour(h), End: pgcluster.Position{Timeline: timeline, LSN: end}}
	}
	// At 8:00, the cluster was restored to 3:00. From 12:00 to 14:00, WAL was discarded.
	c := pgcluster.Catalog{backup("a", 2, 1, 100), backup("b", 5, 1, 300), backup("c", 11, 2, 250), backup("d", 16, 2, 900)}
	lineages := map[pgcluster.Timeline]pgcluster.Lineage{0: {{Parent: 1, At: 200, Child: 2}}}
	abandoned, gaps := []pgcluster.Abandoned{{At: hour(8), Timeline: 1}}, []pgcluster.Gap{{From: hour(12), To: hour(14)}}
	for h, want := range map[int]string{1: "before the oldest", 2: "a", 6: "b", 9: "a", 12: "c", 13: "is missing WAL", 15: "is missing WAL", 17: "d"} {
		target := pgcluster.RestoreTarget{At: hour(h)}.On(abandoned)
		b, err := c.For(target, lineages[target.Timeline], gaps)
		if (err == nil && b.Name != want) || (err != nil && (len(want) == 1 || !strings.Contains(err.Error(), want))) {
			t.Errorf("at %d: %q, %v, want %s", h, b.Name, err, want)
		}
	}
	if b, _ := c.For(pgcluster.RestoreTarget{Before: 800}, lineages[0], nil); b.Name != "c" {
		t.Errorf("before a position: %q", b.Name)
	}
	if diff := cmp.Diff([]pgcluster.Window{{From: hour(2), To: hour(12)}, {From: hour(16)}}, c.Windows(gaps)); diff != "" {
		t.Errorf("Windows() (-want +got):\n%s", diff)
	}
}

func TestBackupPlan(t *testing.T) {
	t.Parallel()
	p, wednesday := pgcluster.UsualBackupPlan(), time.Date(2026, 12, 23, 13, 59, 0, 0, time.UTC)
	if full, other := p.LastTurn(p.FullEvery, wednesday), p.LastTurn(p.Every, wednesday); pgcluster.Moment(full) != "2026-12-20 02:00:00Z" || pgcluster.Moment(other) != "2026-12-23 08:00:00Z" {
		t.Errorf("the last scheduled times are %s and %s", full, other)
	}
	const gb = 1 << 30
	for _, tt := range []struct{ free, waiting, want uint64 }{{90 * gb, 0, 20 * gb}, {10 * gb, 0, 5 * gb}, {6 * gb, 4 * gb, 5 * gb}, {0, 0, 128 << 20}} {
		if got := p.Bound(pgcluster.Disk{Total: 100 * gb, Free: tt.free}, tt.waiting); got != tt.want {
			t.Errorf("Bound(%+v) = %d", tt, got)
		}
	}
	for version, want := range map[string]bool{"2.45": false, "2.59": false, "2.59.3": true, "2.60.0": true, "2.100dev": true, "": false} {
		if pgcluster.ToolHas(version, pgcluster.ToolStrongKeys) != want {
			t.Errorf("ToolHas(%q) is not %v", version, want)
		}
	}
}

func TestMember_delay(t *testing.T) {
	t.Parallel()
	m, err := pgcluster.ParseMember("n4=h/delay=1h")
	if again, _ := pgcluster.ParseMember(m.String()); err != nil || again != m || m.Delay != time.Hour || !m.NoSync || !m.NoFailover {
		t.Fatalf("%+v, then %+v, %v", m, again, err)
	}
	for _, tag := range []string{"nosync=false", "nofailover=false", "witness", "delay", "delay=-1s", "delay=1", "delay=999h"} {
		if _, err := m.WithTags(tag); err == nil {
			t.Errorf("the tag %s was accepted", tag)
		}
	}
	if m, _ = m.WithTags("delay=0"); m.String() != "n4=h:8300:8400:5432" {
		t.Errorf("without its delay: %s", m)
	}
}
