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

// partOverhead is more than a row has in a part beyond what its line has: ids and numbers.
const partOverhead = 128

// defaultPartRows makes parts that are worth a transaction and do not keep others waiting.
const defaultPartRows = 25_000

// isFull reports whether more rows have to wait for the next batch. Where the service takes
// large parts, the usual number of rows is no more than a default.
func (im *importer[R]) isFull(rows, size int) bool {
	b, limit, maxRows, maxBytes := &im.batch, im.o.BatchRows, client.MaxImportRows, maxBatchBytes
	if im.plan.load != nil {
		maxRows, maxBytes = client.MaxPartRows, client.MaxPartBytes
		if limit == DefaultBatchRows {
			limit = defaultPartRows
		}
	}
	return len(b.rows)+rows > maxRows || b.bytes+size > maxBytes || len(b.rows) >= limit || b.lines >= int64(limit)
}

func jsonSize(row any) (int, error) {
	text, err := json.Marshal(row)
	return len(text) + 1, err
}

// send sends rows as a part of a large import, or in batches if the service is of a version
// that takes no parts. Batches have no order of their own, so they wait for the part before.
func (im *importer[R]) send(ctx context.Context, rows []R, part client.ImportPart, before *sending[R]) (client.ImportResult, error) {
	if im.plan.load == nil {
		if err := before.wait(); err != nil {
			return client.ImportResult{}, err
		}
		return im.plan.send(ctx, rows)
	}
	result, err := im.plan.load(ctx, part, rows)
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusNotFound && p.Status != http.StatusMethodNotAllowed {
		return result, err
	}
	if err := before.wait(); err != nil {
		return client.ImportResult{}, err
	}
	var all client.ImportResult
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
			return all, err
		}
		all.Inserted, all.Present = all.Inserted+r.Inserted, all.Present+r.Present
		for _, x := range r.Rejected {
			all.Rejected = append(all.Rejected, client.RejectedImport{Row: from + x.Row, Reason: x.Reason})
		}
		from = max(to, from+1)
	}
	return all, nil
}

// add puts a record into the batch, which it sends first if there is no room.
func (im *importer[R]) add(ctx context.Context, rec tabular.Row) error {
	rows, size, reason := im.read(rec)
	if im.isFull(len(rows), size) {
		if err := im.flush(ctx); err != nil {
			return err
		}
	}
	b := &im.batch
	b.lines++
	b.last = rec.Last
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

// read returns the rows of a record and their size, or the reason to reject it.
func (im *importer[R]) read(rec tabular.Row) (rows []R, size int, reason string) {
	if rec.Bad != "" {
		return nil, 0, rec.Bad
	}
	if got, want := len(rec.Fields), len(im.src.Header); got != want {
		return nil, 0, fmt.Sprintf("has %d fields, the header has %d", got, want)
	}
	rows, err := im.parser.parse(rec.Fields)
	if err != nil {
		return nil, 0, err.Error()
	}
	if im.plan.load != nil {
		size = len(rows) * (len(rec.Raw) + partOverhead)
		if im.plan.extra != nil {
			size += im.plan.extra(rows)
		}
		return rows, size, ""
	}
	for _, row := range rows {
		n, err := jsonSize(row)
		if err != nil {
			return nil, 0, "cannot be sent: " + err.Error()
		}
		size += n
	}
	return rows, size, ""
}

// maxSent is how many parts are under way: while the service stores one it reads the next.
const maxSent = 2

// sending is a batch that is being stored.
type sending[R any] struct {
	batch[R]

	result client.ImportResult
	err    error
	done   chan struct{} // closed when the two are there
}

// wait returns once the batch is stored, or why it is not. There may be none.
func (s *sending[R]) wait() error {
	if s == nil {
		return nil
	}
	<-s.done
	return s.err
}

// flush begins to send the batch, once there are not too many under way. Meanwhile the next one
// is read.
func (im *importer[R]) flush(ctx context.Context) error {
	if im.batch.lines == 0 {
		return nil
	}
	for len(im.sent) >= maxSent {
		if err := im.settleFirst(); err != nil {
			return err
		}
	}
	b := &sending[R]{batch: im.batch, done: make(chan struct{})}
	b.read = im.src.raw.n
	var before *sending[R]
	if n := len(im.sent); n > 0 {
		before = im.sent[n-1]
	}
	im.sent = append(im.sent, b)
	im.batch, im.spare = im.spare, batch[R]{}
	if len(b.rows) == 0 {
		close(b.done)
		return nil
	}
	im.parts++
	part := client.ImportPart{Import: im.id, No: im.parts, Last: b.last == im.end}
	go func() {
		defer close(b.done)
		b.result, b.err = im.send(ctx, b.rows, part, before)
	}()
	return nil
}

// settle waits for all batches that were sent.
func (im *importer[R]) settle() error {
	for len(im.sent) > 0 {
		if err := im.settleFirst(); err != nil {
			return err
		}
	}
	return nil
}

// giveUp ends what is under way, and forgets it: nothing is done that comes after a batch that
// is not.
func (im *importer[R]) giveUp() {
	im.cancel()
	for _, b := range im.sent {
		<-b.done
	}
	im.sent = nil
}

// settleFirst waits for the first of the batches that were sent, and notes that it is done.
func (im *importer[R]) settleFirst() error {
	b := im.sent[0]
	if err := b.wait(); err != nil {
		im.giveUp()
		return err
	}
	im.sent = im.sent[1:]
	next := im.state
	next.Inserted += int64(b.result.Inserted)
	next.Present += int64(b.result.Present)
	for _, r := range b.result.Rejected {
		if r.Row < 0 || r.Row >= len(b.rows) {
			return fmt.Errorf("the service rejected row %d of %d", r.Row, len(b.rows))
		}
		b.rejects = append(b.rejects, reject{b.records[r.Row], r.Reason})
	}
	rejects := onePerLine(b.rejects)
	for _, r := range rejects {
		if len(r.Fields) == len(im.src.Header) {
			im.parser.restate(r.Fields)
		}
	}
	if err := im.rejects.add(rejects); err != nil {
		return fmt.Errorf("write rejects: %w", err)
	}
	next.Lines += b.lines
	next.Rejected += int64(len(rejects))
	next.Line = b.last
	next.RejectsBytes = im.rejects.size
	im.state = next
	if im.keepsNotes() {
		if err := next.save(im.o.File + stateSuffix); err != nil {
			return fmt.Errorf("note progress: %w", err)
		}
	}
	im.o.Progress(Progress{Bytes: b.read, Size: im.src.id.Size, Result: next.Result})
	clear(b.records) // lets go of the lines
	im.spare = batch[R]{rows: b.rows[:0], records: b.records[:0], rejects: b.rejects[:0]}
	return nil
}

// onePerLine sorts rejects and keeps the first of each line, which may have lost
// several events.
func onePerLine(rejects []reject) []reject {
	slices.SortStableFunc(rejects, func(a, b reject) int { return cmp.Compare(a.Line, b.Line) })
	return slices.CompactFunc(rejects, func(a, b reject) bool { return a.Line == b.Line })
}
