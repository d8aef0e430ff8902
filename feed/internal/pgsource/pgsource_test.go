package pgsource_test

import (
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/feed/internal/pgsource"
)

func TestTrimStatement(t *testing.T) {
	t.Parallel()
	for _, query := range []string{
		`SELECT 1`, `SELECT ';--'`, `SELECT 'it''s; $1'`, `SELECT E'\'; ('`, `SELECT '\'`, `SELECT 1 AS "a;""b"`, `SELECT $$;'$$`, `SELECT $a$ $$; $a$`,
		"SELECT -- it's; )\n1", `SELECT /* a /* ; */ ' */ 1`, `SELECT a$1, b$ FROM t`, `SELECT '{{1}}'::int[]`, `SELECT date'\'`,
		`SELECT t.limit, (SELECT 1 LIMIT 1) AS offset FROM t`,
	} {
		for _, end := range []string{"", ";", " ; ;\n", " -- done", "; -- it's done;\n/* ; */"} {
			if got, err := pgsource.TrimStatement(query + end); got != query || err != nil {
				t.Errorf("%q: got %q, %v", query+end, got, err)
			}
		}
	}
	for query, want := range map[string]string{
		"-- nothing": "is missing", "SELECT 1; SELECT 2": "single statement", "SELECT $1": "parameters", "SELECT {{since}}": "placeholders",
		"SELECT * FROM t limit 2": "must not have LIMIT", "TABLE t FETCH FIRST ROW ONLY": "must not have FETCH",
		"SELECT 'a": "not closed", "SELECT $a$ b": "not closed", "SELECT /* /* */ 1": "not closed", "SELECT (1": "not closed", "SELECT 1) a, (SELECT 2": "not open",
	} {
		if _, err := pgsource.TrimStatement(query); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", query, err, want)
		}
	}
}

func TestCursor_rewindCoversClockChanges(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		kind             pgsource.CursorType
		zone, from, want string
	}{
		{pgsource.Timestamp, "Europe/Berlin", "2026-07-01 12:00:00", "2026-07-01 11:50:00"},
		{pgsource.Timestamp, "Europe/Berlin", "2026-03-29 03:01:00", "2026-03-29 01:51:00"},
		{pgsource.Timestamp, "Europe/Berlin", "2026-10-25 02:59:00", "2026-10-25 02:00:00"},
		{pgsource.Timestamp, "Europe/Berlin", "2026-10-25 03:05:00", "2026-10-25 02:55:00"},
		{pgsource.Timestamp, "Europe/Berlin", "2026-10-25 03:11:00", "2026-10-25 03:01:00"},
		{pgsource.Timestamp, "Europe/Berlin", "2026-10-25 02:05:00", "2026-10-25 01:55:00"},
		{pgsource.Timestamp, "America/New_York", "2026-11-01 01:59:00", "2026-11-01 01:00:00"},
		{pgsource.Timestamptz, "Europe/Berlin", "2026-10-25 02:59:00", "2026-10-25T02:49:00Z"},
		{pgsource.Date, "UTC", "1999-07-02 00:00:00", "1999-07-01"},
		{pgsource.Timestamptz, "UTC", "0001-01-01 00:00:00", "-infinity"},
	} {
		zone, err := time.LoadLocation(tt.zone)
		if err != nil {
			t.Fatal(err)
		}
		from, _ := time.Parse(time.DateTime, tt.from)
		value := pgsource.Cursor{Type: pgsource.Timestamptz}.ValueAt(from)
		if got := tt.kind.Format(pgsource.Cursor{Type: tt.kind, Zone: zone}.Rewind(value, (10 * time.Minute).Microseconds())); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
