package warehouse

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/xpd-platform/xpd/internal/testkit"
	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/simulation/clickhousetest"
)

func TestListEvents_coversEveryRangeOfKeys(t *testing.T) {
	t.Parallel()
	s := clickhousetest.Start(t)
	w := open(t, startProxy(t, s, "xpd", func(w http.ResponseWriter, _ *http.Request, sql string) string {
		if strings.HasPrefix(sql, "SELECT count() FROM `xpd`.events_versions") { // A large table is read in several pages.
			fmt.Fprintln(w, 6*pipeline.EventPageSize)
			return ""
		}
		return sql
	}))
	from := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	q := pipeline.EventQuery{Generation: 7, From: from, To: from.AddDate(0, 1, 0)}
	records := []pipeline.Record{
		record("events", 6, 1, "other generation", "type", "view", "occurred_at", from),
		record("events", 7, 1, "deleted", "deleted", true, "occurred_at", from),
		record("events", 7, 2, "too early", "type", "view", "occurred_at", from.Add(-time.Microsecond)),
		record("events", 7, 3, "too late", "type", "view", "occurred_at", q.To),
	}
	want, got := map[uint64]bool{}, map[uint64]bool{}
	for i := range int64(200) {
		records = append(records, record("events", 7, 4+i, fmt.Sprint(i), "type", specialCharacters, "unit_key", "u", "occurred_at", from))
		want[pipeline.FingerprintEvent(fmt.Sprint(i), specialCharacters, "u")] = true
	}
	testkit.NoError(t, w.Write(t.Context(), batch(7, 300, records...)))
	pages := 0
	for ; pages == 0 || q.Cursor != ""; pages++ {
		page, err := pipeline.ListEvents(t.Context(), w, q)
		testkit.NoError(t, err)
		for i := 0; i < len(page.Fingerprints); i += pipeline.FingerprintSize {
			got[binary.BigEndian.Uint64(page.Fingerprints[i:])] = true
		}
		q.Cursor = page.Next
	}
	if pages != 7 || !maps.Equal(got, want) {
		t.Errorf("%d pages list %d events, want 7 pages with the %d events of the period", pages, len(got), len(want))
	}
}

func TestOpen_warnsOnlyIfFsyncIsRefused(t *testing.T) {
	t.Parallel()
	s := clickhousetest.Start(t)
	if warning := pipeline.ReadWarning(open(t, s.URL("xpd"))); warning != "" {
		t.Errorf("with full privileges: %s", warning)
	}
	w := open(t, startProxy(t, s, "xpd", func(w http.ResponseWriter, _ *http.Request, sql string) string {
		switch {
		case strings.Contains(sql, "MODIFY SETTING"):
			http.Error(w, "Code: 497. DB::Exception: Not enough privileges.", http.StatusForbidden)
		case strings.Contains(sql, "'fsync_after_insert'"):
			fmt.Fprintln(w, "places")
		default:
			return sql
		}
		return ""
	}))
	if warning := pipeline.ReadWarning(w); !strings.Contains(warning, "does not sync inserts into xpd.places") || !strings.Contains(warning, "Not enough privileges") {
		t.Errorf("without the ALTER privilege, the warning is %q", warning)
	}
}
