// Package extsort sorts more records than fit into memory. It writes sorted runs to a temporary file, and merges the runs
// while they are read. Records are byte strings, and are ordered by bytes.Compare.
package extsort

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"

	"github.com/xpd-platform/xpd/internal/words"
)

const (
	defaultRunBytes = 8 << 20
	maxRuns         = 2048 // with bufferBytes, bounds the memory of a Reader
	bufferBytes     = 16 << 10
	spanBytes       = 16
)

// Sorter collects records. The zero value is ready to use. It needs no file while all records fit into one run.
type Sorter struct {
	Dir      string // the directory of the temporary file; "" for the system's default
	RunBytes int    // the memory for the records of one run; 8 MiB by default

	data  []byte // the records that are in no run yet
	spans []span // the position of each record in data

	file *os.File // unlinked, so that it disappears even if the process is killed
	runs []*io.SectionReader
	size int64 // the size of file
}

type span struct{ from, to int }

// Add copies a record, which must not be empty.
func (s *Sorter) Add(record []byte) error {
	s.spans = append(s.spans, span{len(s.data), len(s.data) + len(record)})
	if s.data = append(s.data, record...); len(s.data)+spanBytes*len(s.spans) < cmp.Or(s.RunBytes, defaultRunBytes) {
		return nil
	}
	return s.spill()
}

// writeRun writes the records in memory in sorted order, each after its length, and forgets them. It returns the bytes written.
func (s *Sorter) writeRun(out io.Writer) (size int64, err error) {
	slices.SortFunc(s.spans, func(a, b span) int { return bytes.Compare(s.data[a.from:a.to], s.data[b.from:b.to]) })
	w := bufio.NewWriterSize(out, bufferBytes)
	var framed []byte
	for _, at := range s.spans {
		record := s.data[at.from:at.to]
		framed = append(binary.AppendUvarint(framed[:0], uint64(len(record))), record...)
		size += int64(len(framed))
		_, _ = w.Write(framed) // Flush reports the error.
	}
	s.data, s.spans = s.data[:0], s.spans[:0]
	return size, w.Flush()
}

// spill moves the records in memory to a new run in the file.
func (s *Sorter) spill() (err error) {
	if s.file == nil {
		if s.file, err = os.CreateTemp(s.Dir, "sort-*"); err != nil {
			return err
		}
		if err := os.Remove(s.file.Name()); err != nil {
			return err
		}
	}
	if err := s.checkLimits(); err != nil {
		return err
	}
	size, err := s.writeRun(s.file)
	s.runs, s.size = append(s.runs, io.NewSectionReader(s.file, s.size, size)), s.size+size
	return err
}

// checkLimits keeps the file from taking more than half of the free disk space, because PostgreSQL may share the disk.
func (s *Sorter) checkLimits() error {
	var disk syscall.Statfs_t
	if err := syscall.Fstatfs(int(s.file.Fd()), &disk); err != nil {
		return err
	}
	switch free := int64(disk.Bavail) * disk.Bsize; { //nolint:gosec // no disk is large enough to overflow
	case len(s.runs) >= maxRuns:
		return fmt.Errorf("the temporary file has reached its limit of %s", words.Size(s.size))
	case s.size+int64(len(s.data)) > free:
		return fmt.Errorf("the temporary file would take more than half of the free disk space (%s)", words.Size(s.size+free))
	}
	return nil
}

// Read returns a Reader at the smallest record. Several Readers can be in use at the same time. Do not call Add afterwards.
func (s *Sorter) Read() (*Reader, error) {
	switch {
	case len(s.spans) == 0:
	case s.file != nil:
		if err := s.spill(); err != nil {
			return nil, err
		}
	default:
		var run bytes.Buffer
		size, _ := s.writeRun(&run) // Writing to memory cannot fail.
		s.runs = append(s.runs, io.NewSectionReader(bytes.NewReader(run.Bytes()), 0, size))
	}
	s.data, s.spans = nil, nil
	r := &Reader{}
	for _, run := range s.runs {
		c := &runCursor{in: bufio.NewReaderSize(io.NewSectionReader(run, 0, run.Size()), bufferBytes)}
		if err := c.advance(); err != nil { // No run is empty.
			return nil, err
		}
		r.cursors = append(r.cursors, c)
	}
	heap.Init(&r.cursors)
	return r, nil
}

// Close discards all records, and frees the disk space.
func (s *Sorter) Close() error {
	file := s.file
	if s.file, s.runs, s.size, s.data, s.spans = nil, nil, 0, nil, nil; file == nil {
		return nil
	}
	return file.Close()
}

// Reader reads the records of a Sorter in ascending order.
type Reader struct{ cursors cursorHeap }

// Record returns the current record, or nil after the last record. The bytes are valid until the next call of Advance.
func (r *Reader) Record() []byte {
	if len(r.cursors) == 0 {
		return nil
	}
	return r.cursors[0].record
}

// Advance moves from the current record, which must exist, to the next.
func (r *Reader) Advance() error {
	switch err := r.cursors[0].advance(); {
	case errors.Is(err, io.EOF):
		heap.Pop(&r.cursors)
	case err != nil:
		return fmt.Errorf("read the temporary file: %w", err)
	default:
		heap.Fix(&r.cursors, 0)
	}
	return nil
}

// runCursor reads one run.
type runCursor struct {
	in     *bufio.Reader
	record []byte
}

// advance reads the next record, or returns io.EOF.
func (c *runCursor) advance() error {
	size, err := binary.ReadUvarint(c.in)
	if err != nil {
		return err
	}
	c.record = slices.Grow(c.record[:0], int(size))[:size] //nolint:gosec // writeRun has written the length of a slice
	_, err = io.ReadFull(c.in, c.record)
	return err
}

// cursorHeap implements heap.Interface, and orders cursors by their records.
type cursorHeap []*runCursor

func (h *cursorHeap) Len() int           { return len(*h) }
func (h *cursorHeap) Less(i, j int) bool { return bytes.Compare((*h)[i].record, (*h)[j].record) < 0 }
func (h *cursorHeap) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *cursorHeap) Push(c any)         { *h = append(*h, c.(*runCursor)) }

func (h *cursorHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
