package tabular

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"

	"github.com/xpd-platform/xpd/tabular/internal/limit"
)

// meter counts the bytes that were read from the caller's input, and stops reads after a cancellation.
type meter struct {
	canceled func() error // may be nil
	bytes    int64
}

func (m *meter) checkCanceled() error {
	if m.canceled == nil {
		return nil
	}
	return m.canceled()
}

// meteredReader reads the caller's input as a stream.
type meteredReader struct {
	in    io.Reader
	meter *meter
}

// Read implements io.Reader.
func (r meteredReader) Read(p []byte) (int, error) {
	if err := r.meter.checkCanceled(); err != nil {
		return 0, err
	}
	n, err := r.in.Read(p)
	r.meter.bytes += int64(n)
	return n, err
}

// meteredFile reads the caller's input with random access.
type meteredFile struct {
	in    io.ReaderAt
	meter *meter
}

// ReadAt implements io.ReaderAt.
func (f meteredFile) ReadAt(p []byte, offset int64) (int, error) {
	if err := f.meter.checkCanceled(); err != nil {
		return 0, err
	}
	n, err := f.in.ReadAt(p, offset)
	f.meter.bytes += int64(n)
	return n, err
}

// unpackedReader enforces the limits on decompressed data. The ratio is relative to the caller's
// input, so that nested archives do not multiply the limit.
type unpackedReader struct {
	in    io.Reader
	meter *meter
	bytes int64
}

// limitUnpacked wraps a decompressed stream, so that reading fails once its size or compression ratio exceeds the limit.
func (t *Table) limitUnpacked(in io.Reader) io.Reader {
	return &unpackedReader{in: in, meter: &t.meter}
}

// Read implements io.Reader.
func (r *unpackedReader) Read(p []byte) (int, error) {
	if err := r.meter.checkCanceled(); err != nil {
		return 0, err
	}
	if err := limit.CheckUnpacked(r.bytes, r.meter.bytes); err != nil {
		return 0, err
	}
	n, err := r.in.Read(p)
	r.bytes += int64(n)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		err = limit.SizeError("the Zstandard window", limit.Window, "compress the file with the default settings")
	}
	return n, err
}

// boundedReader fails when a decoder reads beyond the offset end. Decoders buffer an entire value, so the reader's owner
// moves end forward before each value.
type boundedReader struct {
	in          io.Reader
	offset, end int64
	err         error // sticky, because a decoder may ignore an error
}

// Read implements io.Reader.
func (r *boundedReader) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	if r.offset >= r.end {
		return 0, limit.ValueError()
	}
	n, err := r.in.Read(p[:min(int64(len(p)), r.end-r.offset)])
	r.offset, r.err = r.offset+int64(n), err
	return n, err
}

// budgetedFile returns err once more than remaining bytes are read.
type budgetedFile struct {
	in        io.ReaderAt
	remaining int64
	err       error
}

// ReadAt implements io.ReaderAt.
func (f *budgetedFile) ReadAt(p []byte, offset int64) (int, error) {
	if f.remaining -= int64(len(p)); f.remaining < 0 {
		return 0, f.err
	}
	return f.in.ReadAt(p, offset)
}

// createTemp returns a temporary file that Close removes. Where the system allows it, the file is
// unlinked at once, so that a killed process leaves nothing behind.
func (t *Table) createTemp() (*os.File, error) {
	f, err := os.CreateTemp(t.tempDir, "xpd-import-*")
	if err != nil {
		return nil, err
	}
	if os.Remove(f.Name()) != nil {
		t.closers = append(t.closers, func() error { return os.Remove(f.Name()) })
	}
	t.closers = append(t.closers, f.Close)
	return f, nil
}

func copyLimitError() error {
	return limit.SizeError("the unpacked size in a temporary file", limit.Copy, "decompress or split the file")
}

// recoverPanic turns a panic into an error, because readers of untrusted files run inside the daemon.
func recoverPanic(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("is probably damaged, because the reader failed unexpectedly: %v", cause)
	}
}
