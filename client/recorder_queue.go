package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// entry is a queued event, exposure, merge or decision. It is encoded when it is queued, so that the caller cannot modify it
// and encoding cannot fail later.
type entry struct {
	text json.RawMessage
	end  int64 // the offset after the entry's line, if the entry is in a file
}

// queue is a first-in, first-out queue of the entries of one kind. Entries on disk take no memory: the queue holds only
// their positions, and reads them back when they are sent. Recorder.mu guards the queue, and only one goroutine at a time
// removes entries.
type queue struct {
	kind     string
	spans    []span
	inMemory int // the number of entries that are not in a file

	// These fields count all entries so far that were queued, that were stored or dropped, and that were left at Close.
	added, finished, abandoned int
}

// span is a sequence of consecutive entries of a queue, either in one file or in memory.
type span struct {
	count  int
	file   *segment // nil if the entries are in memory
	offset int64    // the position in file from which to read
	memory []entry
}

func (q *queue) length() int { return q.added - q.finished - q.abandoned }

// pushFile appends the n entries of q's kind that file has from offset onwards.
func (q *queue) pushFile(file *segment, offset int64, n int) {
	if len(q.spans) == 0 || q.spans[len(q.spans)-1].file != file {
		q.spans = append(q.spans, span{file: file, offset: offset})
	}
	q.spans[len(q.spans)-1].count += n
	q.added += n
}

func (q *queue) pushMemory(text []byte) {
	q.pushFile(nil, 0, 1)
	last := &q.spans[len(q.spans)-1]
	last.memory = append(last.memory, entry{text: text})
	q.inMemory++
}

// pop removes n entries of the first span. The next entry of a span in a file is at or after the offset end.
func (q *queue) pop(n int, end int64) {
	first := &q.spans[0]
	first.count, first.offset, q.finished = first.count-n, end, q.finished+n
	if first.file == nil {
		clear(first.memory[:n])
		first.memory, q.inMemory = first.memory[n:], q.inMemory-n
	}
	if first.count == 0 {
		q.spans = slices.Delete(q.spans, 0, 1)
	}
}

// damagedLineError reports a line of a queue file whose JSON is invalid.
type damagedLineError struct{ end int64 }

func (e *damagedLineError) Error() string {
	return fmt.Sprintf("the line that ends at byte %d is not valid JSON", e.end)
}

// read returns up to limit leading entries of s, and stops once they have maxBytes. If an entry is unreadable, read
// returns the entries before that entry, and an error.
func (s span) read(kind string, limit, maxBytes int) ([]entry, error) {
	var batch []entry
	size := 0
	add := func(e entry) (wantsMore bool) {
		batch, size = append(batch, e), size+len(e.text)
		return len(batch) < min(limit, s.count) && size < maxBytes
	}
	if s.file == nil {
		slices.Values(s.memory)(add)
		return batch, nil
	}
	for l, err := range s.file.lines(s.offset) {
		switch {
		case err != nil:
			return batch, err
		case l.kind != kind: // files of earlier releases mix the kinds
		case !json.Valid(l.text):
			return batch, &damagedLineError{l.end}
		case !add(l.entry):
			return batch, nil
		}
	}
	return batch, errors.New("the file was truncated")
}

func (r *Recorder) queues() [kindCount]*queue {
	return [...]*queue{&r.decisions, &r.events, &r.exposures, &r.merges}
}

// peekBatch returns the next entries to send, at most limit. They stay in the queue until dequeue removes them. peekBatch
// drops and reports unreadable entries, so that they do not block the queue.
func (r *Recorder) peekBatch(ctx context.Context, q *queue, limit int) []entry {
	for {
		r.mu.Lock()
		if len(q.spans) == 0 {
			r.mu.Unlock()
			return nil
		}
		first := q.spans[0]
		r.mu.Unlock()
		batch, err := first.read(q.kind, limit, recorderBytes)
		if len(batch) > 0 {
			return batch
		}
		n, end := first.count, first.offset
		if damaged, ok := errors.AsType[*damagedLineError](err); ok {
			n, end = 1, damaged.end
		}
		r.reportUnreadable(ctx, n, fmt.Errorf("read a queue file in %s: %w", r.spool.dir, err))
		r.remove(q, n, end)
	}
}

// dequeue removes the leading entries of a batch from peekBatch, which have been stored or dropped.
func (r *Recorder) dequeue(q *queue, finished []entry) {
	if n := len(finished); n > 0 {
		r.remove(q, n, finished[n-1].end)
	}
}

// remove is like queue.pop. It also wakes Flush, and deletes the file after its last entry.
func (r *Recorder) remove(q *queue, n int, end int64) {
	r.mu.Lock()
	file := q.spans[0].file
	q.pop(n, end)
	isFinished := file != nil && r.spool.release(file, n)
	close(r.progress)
	r.progress = make(chan struct{})
	r.mu.Unlock()
	if isFinished {
		file.delete() // outside the lock, because a busy disk would block Record
	}
}
