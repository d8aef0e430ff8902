package lake_test

import (
	"testing"
	"time"

	"github.com/xpd-platform/xpd/pipeline"
	"github.com/xpd-platform/xpd/pipeline/parquet"
	"github.com/xpd-platform/xpd/simulation/readback"
)

func TestS3_listsEvents(t *testing.T) {
	t.Parallel()
	_, sink := startBucket(t, "a shop/größe+1")
	early := readback.Batch(readback.Events(0, 30)...)
	early.Day = early.Day.AddDate(0, -1, 0)
	writeBatches(t, sink, validCredentials, early, readback.Batch(readback.Events(30, 500)...))
	w, err := parquet.Open(t.Context(), sink, validCredentials)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	from := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	events, q := 0, pipeline.EventQuery{Generation: 7, From: from, To: from.AddDate(0, 1, 0)}
	for first := true; first || q.Cursor != ""; first = false {
		page, err := pipeline.ListEvents(t.Context(), w, q)
		if err != nil {
			t.Fatal(err)
		}
		events, q.Cursor = events+len(page.Fingerprints)/pipeline.FingerprintSize, page.Next
	}
	if events != 530 {
		t.Errorf("the sink lists %d events, want 530", events)
	}
}
