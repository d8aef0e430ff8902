package csvimport

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/xpd-platform/xpd/tabular"
)

// headBytes of an input identify it, with its size.
const headBytes = 64 << 10

// source is an open input past its header.
type source struct {
	*tabular.Table

	id    inputID
	raw   *countedReader
	close func() error
}

// inputID tells one input from another. It is zero for a stream.
type inputID struct {
	Size int64  `json:"size"`
	Head string `json:"head"` // SHA-256 of the first headBytes
}

// Format says how a file is to be read, where that shall not be recognised.
type Format struct {
	Separator string `json:",omitempty"` // comma, semicolon, tab or one character
	Encoding  string `json:",omitempty"` // such as windows-1252
	Sheet     string `json:",omitempty"` // of a workbook
}

// open opens the input of an import that needs the columns, and reads objects as one each.
func open(o Options, columns, objects []string) (*source, error) {
	s := &source{raw: &countedReader{in: o.Stdin}, close: func() error { return nil }}
	in := io.Reader(s.raw)
	if o.File != "-" {
		f, err := os.Open(o.File)
		if err != nil {
			return nil, err
		}
		s.close = f.Close
		if s.id, err = identify(f); err != nil {
			return nil, errors.Join(fmt.Errorf("read %s: %w", o.File, err), f.Close())
		}
		s.raw.in = f
		in = countedFile{s.raw, f}
	}
	var err error
	s.Table, err = tabular.Open(in, tabular.Options{
		Columns: columns, Objects: objects, Separator: o.Format.Separator, Encoding: o.Format.Encoding, Sheet: o.Format.Sheet,
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read %s: %w", o.File, err), s.close())
	}
	return s, nil
}

// Close lets go of the input.
func (s *source) Close() error { return errors.Join(s.Table.Close(), s.close()) }

// sameFile reports whether both paths lead to one file that is there.
func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// identify leaves f at its beginning.
func identify(f *os.File) (inputID, error) {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return inputID{}, err
	}
	h := sha256.New()
	if _, err := io.CopyN(h, f, headBytes); err != nil && !errors.Is(err, io.EOF) {
		return inputID{}, err
	}
	_, err = f.Seek(0, io.SeekStart)
	return inputID{Size: info.Size(), Head: hex.EncodeToString(h.Sum(nil))}, err
}

// countedReader knows how far its input was read, for progress.
type countedReader struct {
	in io.Reader
	n  int64
}

// Read implements io.Reader.
func (c *countedReader) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	c.n += int64(n)
	return n, err
}

// countedFile is a file that can also be read in any order.
type countedFile struct {
	*countedReader

	file *os.File
}

// ReadAt implements io.ReaderAt.
func (f countedFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.file.ReadAt(p, off)
	f.n = off + int64(n)
	return n, err
}

// Stat returns what the system knows of the file.
func (f countedFile) Stat() (os.FileInfo, error) { return f.file.Stat() }
