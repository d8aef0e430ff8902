package parquet

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/xpd-platform/xpd/pipeline"
)

const (
	eventsDir   = "events"
	listedFiles = 200             // The most files that one page covers.
	pageTime    = 5 * time.Second // After this time, a page ends with the current row group.
	smallFile   = 8 << 20         // A file up to this size is read with one request.
)

// object is a file in a store.
type object struct {
	name string
	size int64
}

// deniedError means that the sink's credentials do not allow reading.
type deniedError struct{ error }

// eventCursor is a position in the files of events. Files are partitioned by the day of export, so most events of a
// period are in the files from its first day on. Those files come first, and the caller can usually stop early.
type eventCursor struct {
	After   string `json:"after"`             // The last file that was read in full.
	Group   int    `json:"group,omitempty"`   // The next row group of the following file.
	Wrapped bool   `json:"wrapped,omitempty"` // The scan has reached the files from before the period.
}

// storedEvent holds the columns that ListEvents reads. They are optional, because compaction tools write them that way.
type storedEvent struct {
	Generation int64  `parquet:"generation,optional"` // Identifies the numbering of the export stream that the row belongs to.
	Key        string `parquet:"key,optional"`
	Deleted    bool   `parquet:"deleted,optional"`
	UnitKey    string `parquet:"unit_key,optional"`
	Type       string `parquet:"type,optional"`
	OccurredAt int64  `parquet:"occurred_at,optional,timestamp(microsecond)"`
}

// eventScan reads one page.
type eventScan struct {
	store store
	query pipeline.EventQuery
	at    eventCursor // How far the scan has read.
	until time.Time   // The time after which the page ends, even if it has room for more events.
	page  pipeline.EventPage
}

// ListEvents returns the events in the next files, including files that a user has compacted.
func (w *writer) ListEvents(ctx context.Context, q pipeline.EventQuery) (pipeline.EventPage, error) {
	start := eventsDir + "/day=" + q.From.UTC().Format(time.DateOnly)
	s := &eventScan{store: w.store, query: q, at: eventCursor{After: start}, until: time.Now().Add(pageTime)}
	if q.Cursor != "" && json.Unmarshal([]byte(q.Cursor), &s.at) != nil {
		return pipeline.EventPage{}, fmt.Errorf("%.40q is not a cursor of a Parquet sink", q.Cursor)
	}
	more, err := s.readFiles(ctx, start)
	if denied, ok := errors.AsType[deniedError](err); ok {
		return pipeline.EventPage{Unreadable: denied.Error()}, nil
	}
	if err != nil || !more {
		return s.page, err
	}
	next, err := json.Marshal(s.at)
	s.page.Next = string(next)
	return s.page, err
}

func (s *eventScan) isFull() bool {
	return len(s.page.Fingerprints) >= pipeline.EventPageSize*pipeline.FingerprintSize || time.Now().After(s.until)
}

// readFiles fills the page, and reports whether files remain. start is the path prefix of the files of the
// query's first day. The scan begins there, wraps around to the earliest file, and ends when it reaches start again.
func (s *eventScan) readFiles(ctx context.Context, start string) (more bool, err error) {
	files, err := s.store.list(ctx, eventsDir, s.at.After, listedFiles)
	if err != nil {
		return false, err
	}
	for _, f := range files {
		if s.at.Wrapped && f.name > start {
			return false, nil
		}
		if err := s.readFile(ctx, f); err != nil {
			return false, fmt.Errorf("read %s: %w", f.name, err)
		}
		if s.isFull() {
			return true, nil
		}
	}
	switch {
	case len(files) == listedFiles:
	case s.at.Wrapped:
		return false, nil
	default:
		s.at = eventCursor{Wrapped: true}
	}
	return true, nil
}

// readFile reads row groups until the file ends or the page is full, and moves the cursor past them. A damaged file
// is not an error. Its unreadable events count as missing from the sink, and a replay of the sink writes them to new files.
// Only a failure of the store is an error.
func (s *eventScan) readFile(ctx context.Context, f object) (err error) {
	if !strings.HasSuffix(f.name, ".parquet") || f.size == 0 {
		s.at.After, s.at.Group = f.name, 0
		return nil
	}
	var content io.ReaderAt = readerAt(func(p []byte, offset int64) (int, error) {
		part, failure := s.store.readRange(ctx, f.name, offset, min(int64(len(p)), f.size-offset))
		if failure != nil {
			err = failure
			return 0, failure
		}
		return bytes.NewReader(part).ReadAt(p, 0)
	})
	if f.size <= smallFile {
		data, err := s.store.readRange(ctx, f.name, 0, f.size)
		if err != nil {
			return err
		}
		content = bytes.NewReader(data)
	}
	if !s.readRowGroups(content, f.size) {
		s.at.After, s.at.Group = f.name, 0
	}
	return err
}

type readerAt func(p []byte, offset int64) (int, error)

func (r readerAt) ReadAt(p []byte, offset int64) (int, error) { return r(p, offset) }

// readRowGroups adds the events of a file to the page, and reports whether the file has row groups that did not fit on the page.
func (s *eventScan) readRowGroups(content io.ReaderAt, size int64) (more bool) {
	defer func() { _ = recover() }() // The library panics on some malformed files and on incompatible columns.
	file, err := parquet.OpenFile(content, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.ReadBufferSize(int(min(size, 1<<20))))
	if err != nil {
		return false
	}
	for groups := file.RowGroups(); s.at.Group >= 0 && s.at.Group < len(groups); {
		s.readRowGroup(groups[s.at.Group])
		if s.at.Group++; s.isFull() {
			return s.at.Group < len(groups)
		}
	}
	return false
}

func (s *eventScan) readRowGroup(group parquet.RowGroup) {
	reader := parquet.NewGenericRowGroupReader[storedEvent](group)
	defer reader.Close()
	from, to, events := s.query.From.UnixMicro(), s.query.To.UnixMicro(), make([]storedEvent, 512)
	for {
		clear(events)
		n, err := reader.Read(events)
		for _, e := range events[:n] {
			if e.Generation == s.query.Generation && !e.Deleted && e.OccurredAt >= from && e.OccurredAt < to {
				s.page.Add(e.Key, e.Type, e.UnitKey)
			}
		}
		if err != nil || n == 0 {
			return
		}
	}
}
