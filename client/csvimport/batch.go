package csvimport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/xpd-platform/xpd/client"
	"github.com/xpd-platform/xpd/tabular"
)

// partOverhead is an upper bound on the bytes that IDs and numbers add to a row, beyond the size of the input line, in a bulk
// import. A bulk import sends each batch as one numbered request, called a part.
const partOverhead = 128

// defaultPartRows is large enough to amortize a transaction, and small enough not to block other requests.
const defaultPartRows = 25_000

// maxHeldBytes bounds the memory for the lines of one batch, which are kept until the batch is stored.
const maxHeldBytes = 16 << 20

// isFull reports whether the current batch is too full to take the given number of rows and bytes. In a bulk import,
// defaultPartRows replaces the default batch size.
func (im *importer[R]) isFull(rows, size int) bool {
	b, limit, maxRows, maxBytes := &im.batch, im.o.BatchRows, client.MaxImportRows, maxBatchBytes
	if im.plan.load != nil {
		maxRows, maxBytes = client.MaxPartRows, client.MaxPartBytes
		if limit == DefaultBatchRows {
			limit = defaultPartRows
		}
	}
	return len(b.rows)+rows > maxRows || b.bytes+size > maxBytes || len(b.rows) >= limit || b.lines >= int64(limit) || b.heldBytes > maxHeldBytes
}

// jsonSize returns the length of row's JSON encoding, plus one byte for a separator.
func jsonSize(row any) (int, error) {
	text, err := json.Marshal(row)
	return len(text) + 1, err
}

// send sends rows as one part of a bulk import, or as ordinary batches if the sender or the service does not support bulk
// imports. The service does not order ordinary batches, so send waits for the previous upload before it sends any of them.
func (im *importer[R]) send(ctx context.Context, rows []R, part client.ImportPart, previous *upload[R]) (client.ImportResult, error) {
	if im.plan.load == nil {
		if err := previous.wait(); err != nil {
			return client.ImportResult{}, err
		}
		return im.plan.send(ctx, rows)
	}
	result, err := im.plan.load(ctx, part, rows)
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusNotFound && p.Status != http.StatusMethodNotAllowed {
		return result, err
	}
	if err := previous.wait(); err != nil {
		return client.ImportResult{}, err
	}
	var total client.ImportResult
	for from := 0; from < len(rows); {
		to, size := from, 0
		for to < len(rows) && to-from < min(im.o.BatchRows, client.MaxImportRows) {
			n, err := jsonSize(rows[to])
			if size += n; err != nil || to > from && size > maxBatchBytes {
				break
			}
			to++
		}
		r, err := im.plan.send(ctx, rows[from:max(to, from+1)])
		if err != nil {
			return total, err
		}
		total.Inserted, total.Present = total.Inserted+r.Inserted, total.Present+r.Present
		for _, x := range r.Rejected {
			total.Rejected = append(total.Rejected, client.RejectedImport{Row: from + x.Row, Reason: x.Reason})
		}
		from = max(to, from+1)
	}
	return total, nil
}

// addRecord adds a record to the current batch. It flushes the batch first if the record does not fit.
func (im *importer[R]) addRecord(ctx context.Context, rec tabular.Row) error {
	rows, size, reason := im.parseRecord(rec)
	if im.isFull(len(rows), size) {
		if err := im.flush(ctx); err != nil {
			return err
		}
	}
	b := &im.batch
	b.lines++
	b.last, b.heldBytes = rec.Last, b.heldBytes+rec.Size()
	if reason != "" {
		b.rejects = append(b.rejects, reject{rec, reason})
		return nil
	}
	for _, row := range rows {
		b.rows = append(b.rows, row)
		b.records = append(b.records, rec)
	}
	b.bytes += size
	return nil
}

// parseRecord returns the rows of a record and their size, or the reason to reject the record.
func (im *importer[R]) parseRecord(rec tabular.Row) (rows []R, size int, reason string) {
	if rec.Bad != "" {
		return nil, 0, rec.Bad
	}
	if got, want := len(rec.Fields), len(im.src.Header); got != want {
		return nil, 0, fmt.Sprintf("the line has %d fields, but the header has %d", got, want)
	}
	im.protectNumbers(rec)
	rows, err := im.parser.parse(rec)
	if err != nil {
		return nil, 0, err.Error()
	}
	if im.plan.load != nil {
		size = len(rows) * (len(rec.Raw) + partOverhead)
		if im.plan.extraBytes != nil {
			size += im.plan.extraBytes(rows)
		}
		return rows, size, ""
	}
	for _, row := range rows {
		n, err := jsonSize(row)
		if err != nil {
			return nil, 0, "the row cannot be encoded as JSON: " + err.Error()
		}
		size += n
	}
	return rows, size, ""
}

// maxInFlight is the number of concurrent uploads. The service reads one part while it stores the previous part.
const maxInFlight = 2

// upload is a batch that is being sent and stored.
type upload[R any] struct {
	batch[R]

	result client.ImportResult
	err    error
	done   chan struct{} // closed once result and err are set
}

// wait blocks until the upload has finished and returns its error. A nil upload returns nil.
func (s *upload[R]) wait() error {
	if s == nil {
		return nil
	}
	<-s.done
	return s.err
}

// flush starts to upload the current batch, after waiting until fewer than maxInFlight uploads are pending. The caller
// can read the next batch during the upload.
func (im *importer[R]) flush(ctx context.Context) error {
	if im.batch.lines == 0 {
		return nil
	}
	for len(im.uploads) >= maxInFlight {
		if err := im.awaitOldest(); err != nil {
			return err
		}
	}
	b := &upload[R]{batch: im.batch, done: make(chan struct{})}
	b.bytesRead = im.src.raw.n
	var previous *upload[R]
	if n := len(im.uploads); n > 0 {
		previous = im.uploads[n-1]
	}
	im.uploads = append(im.uploads, b)
	im.batch, im.recycled = im.recycled, batch[R]{}
	if len(b.rows) == 0 {
		close(b.done)
		return nil
	}
	im.parts++
	part := client.ImportPart{Import: im.id, No: im.parts, Last: b.last == im.end}
	if im.lastRow = nil; !part.Last {
		im.lastRow = []R{b.rows[len(b.rows)-1]}
	}
	go func() {
		defer close(b.done)
		b.result, b.err = im.send(ctx, b.rows, part, previous)
	}()
	return nil
}

// sendLastPart ends a bulk import whose final lines yielded no rows. The service refuses an empty part, so the part
// repeats a row, which changes nothing.
func (im *importer[R]) sendLastPart(ctx context.Context) error {
	if !im.plan.needsLastPart || im.lastRow == nil {
		return nil
	}
	_, err := im.send(ctx, im.lastRow, client.ImportPart{Import: im.id, No: im.parts + 1, Last: true}, nil)
	return err
}

// awaitAll waits for all pending uploads, in order.
func (im *importer[R]) awaitAll() error {
	for len(im.uploads) > 0 {
		if err := im.awaitOldest(); err != nil {
			return err
		}
	}
	return nil
}

// abortUploads cancels and discards the pending uploads, because a checkpoint for a later batch would make a resumed import
// skip the batch that failed.
func (im *importer[R]) abortUploads() {
	im.cancel()
	for _, b := range im.uploads {
		<-b.done
	}
	im.uploads = nil
}

// awaitOldest waits for the oldest pending upload, writes its rejected lines and saves a checkpoint.
func (im *importer[R]) awaitOldest() error {
	b := im.uploads[0]
	if err := b.wait(); err != nil {
		im.abortUploads()
		return err
	}
	im.uploads = im.uploads[1:]
	next := im.state
	next.Inserted += int64(b.result.Inserted)
	next.Present += int64(b.result.Present)
	for _, r := range b.result.Rejected {
		if r.Row < 0 || r.Row >= len(b.rows) {
			return fmt.Errorf("invalid response: the service rejected row %d, but the batch has %d rows", r.Row, len(b.rows))
		}
		b.rejects = append(b.rejects, reject{b.records[r.Row], r.Reason})
	}
	rejects := onePerLine(b.rejects)
	for _, r := range rejects {
		if len(r.Fields) == len(im.src.Header) {
			im.parser.normalize(r.Row)
		}
	}
	if err := im.rejects.add(rejects); err != nil {
		return fmt.Errorf("write the rejects file, which needs a writable path: %w", err)
	}
	next.Lines += b.lines
	next.Rejected += int64(len(rejects))
	next.Line = b.last
	next.RejectsBytes = im.rejects.size
	im.state = next
	im.saveCheckpoint()
	im.o.Progress(Progress{Bytes: b.bytesRead, Size: im.src.id.Size, Result: next.Result})
	clear(b.records) // releases the lines' memory
	clear(b.rejects)
	im.recycled = batch[R]{rows: b.rows[:0], records: b.records[:0], rejects: b.rejects[:0]}
	return nil
}

// onePerLine sorts rejects by line and keeps only the first for each line. A line can have several rejected events.
func onePerLine(rejects []reject) []reject {
	slices.SortStableFunc(rejects, func(a, b reject) int { return cmp.Compare(a.Line, b.Line) })
	return slices.CompactFunc(rejects, func(a, b reject) bool { return a.Line == b.Line })
}
