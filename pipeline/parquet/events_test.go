package parquet_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	parquetgo "github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/simulation/readback"
)

func newMarchQuery() pipeline.EventQuery {
	return pipeline.EventQuery{Generation: 7, From: time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC), To: time.Date(2026, 4, 1, 0, 0, 0, 0, time.UTC)}
}

func expectEvents(t *testing.T, w pipeline.Writer, want ...string) {
	t.Helper()
	got, wanted := map[uint64]bool{}, map[uint64]bool{}
	for _, id := range want {
		wanted[pipeline.FingerprintEvent(id, "visit", "u")] = true
	}
	for q := newMarchQuery(); ; {
		page, err := pipeline.ListEvents(t.Context(), w, q)
		if err != nil || page.Unreadable != "" {
			t.Fatalf("ListEvents() = %q, %v", page.Unreadable, err)
		}
		for i := 0; i < len(page.Fingerprints); i += pipeline.FingerprintSize {
			got[binary.BigEndian.Uint64(page.Fingerprints[i:])] = true
		}
		if q.Cursor = page.Next; q.Cursor == "" {
			break
		}
	}
	if !maps.Equal(got, wanted) {
		t.Errorf("the sink lists %d events, which differ from the %d wanted", len(got), len(wanted))
	}
}

func TestListEvents_selectsTheGenerationAndThePeriod(t *testing.T) {
	t.Parallel()
	dir, q := t.TempDir(), newMarchQuery()
	w := openWriter(t, dir, "events")
	expectEvents(t, w)
	visit := func(position int64, id string, change map[string]any) pipeline.Record {
		values := map[string]any{"type": "visit", "unit_key": "u", "occurred_at": q.From}
		maps.Copy(values, change)
		return readback.Row("events", position, id, values)
	}
	early := readback.Batch(visit(1, "sent before its time", nil))
	early.Day = q.From.AddDate(0, -1, 0)
	writeBatches(t, w, early, readback.Batch(
		visit(2, "first", nil), visit(3, "last", map[string]any{"occurred_at": q.To.Add(-time.Microsecond)}),
		visit(4, "too early", map[string]any{"occurred_at": q.From.Add(-time.Microsecond)}), visit(5, "too late", map[string]any{"occurred_at": q.To}),
		visit(6, "deleted", map[string]any{"deleted": true}), visit(7, "other generation", map[string]any{"generation": int64(6)}),
	))
	expectEvents(t, w, "sent before its time", "first", "last")

	if err := os.Truncate(filepath.Join(dir, "events/day=2026-03-01/7-0000000000007.parquet"), 100); err != nil {
		t.Fatal(err)
	}
	expectEvents(t, w, "sent before its time")
}

// Compaction tools write every column as optional, and write several row groups.
func TestListEvents_readsManyFilesAndCompactedFiles(t *testing.T) {
	t.Parallel()
	type compactedEvent struct {
		Extra      string    `parquet:"extra"`
		OccurredAt time.Time `parquet:"occurred_at,optional,timestamp(microsecond)"`
		Generation *int64    `parquet:"generation"`
		Key        *string   `parquet:"key"`
		Deleted    *bool     `parquet:"deleted"`
		UnitKey    *string   `parquet:"unit_key,dict"`
		Type       *string   `parquet:"type,dict"`
	}
	dir := t.TempDir()
	var ids []string
	for file := range 205 {
		rows, padding := 1, ""
		if file == 3 { // More than one page, in a file that is too large for a single read.
			rows, padding = pipeline.EventPageSize+60_000, strings.Repeat("x", 20)
		}
		events := make([]compactedEvent, rows)
		for i := range events {
			ids = append(ids, fmt.Sprint(file, "/", i))
			events[i] = compactedEvent{padding, newMarchQuery().From, new(int64(7)), new(ids[len(ids)-1]), new(false), new("u"), new("visit")}
		}
		day := filepath.Join(dir, fmt.Sprintf("events/day=2026-03-0%d", 1+file%3))
		err := errors.Join(os.MkdirAll(day, 0o700), parquetgo.WriteFile(fmt.Sprintf("%s/%03d.parquet", day, file), events, parquetgo.MaxRowsPerRowGroup(50_000)))
		if err != nil {
			t.Fatal(err)
		}
	}
	expectEvents(t, openWriter(t, dir), ids...)
}

func TestListEvents_namesTheMissingS3Permission(t *testing.T) {
	t.Parallel()
	writeOnly := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		}
	}))
	defer writeOnly.Close()
	page, err := pipeline.ListEvents(t.Context(), openWriter(t, "s3://lake/shop?endpoint="+writeOnly.URL), newMarchQuery())
	if err != nil || !strings.HasSuffix(page.Unreadable, "the action s3:ListBucket on lake") {
		t.Errorf("ListEvents() = %+v, %v", page, err)
	}
}
