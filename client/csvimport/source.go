package csvimport

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/xpd-platform/xpd/tabular"
)

// headBytes is the length of the prefix that, together with the size, identifies an input file.
const headBytes = 64 << 10

// source is an open input whose header has been read.
type source struct {
	*tabular.Table

	id    inputID
	raw   *countedReader
	close func() error
}

// inputID is the fingerprint of an input file. It is zero for a stream.
type inputID struct {
	Size int64  `json:"size"`
	Head string `json:"head"` // SHA-256 of the first headBytes
}

// Format overrides the automatic detection of a file's format.
type Format struct {
	Separator string `json:",omitempty"` // comma, semicolon, tab or one character
	Encoding  string `json:",omitempty"` // such as windows-1252
	Sheet     string `json:",omitempty"` // the sheet to read from a workbook, or * for all visible sheets that have the columns

	ColumnNames string `json:",omitempty"` // the names of all columns, separated by commas, for a file without a header
	FillMerged  string `json:",omitempty"` // the columns, separated by commas, whose merged cells count for each of their rows
	NullValues  string `json:",omitempty"` // the texts, separated by commas, that stand for an empty cell
}

// splitList returns the items of a list that is separated by commas, or nil for an empty list.
func splitList(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

// openSource opens the input with the columns that p needs. If the header of a file lacks some of them, openSource searches
// the rest of the file for those columns and opens the file again. Reading stops when ctx ends.
func openSource[R any](ctx context.Context, o Options, p plan[R]) (*source, error) {
	s, err := openWithLateColumns(ctx, o, p, nil)
	if err != nil || s.id == (inputID{}) { // a stream can be read only once
		return s, err
	}
	missing := slices.DeleteFunc(slices.Concat(p.columns, p.extraColumns), func(name string) bool {
		_, err := s.Column(name)
		return err == nil
	})
	if len(missing) == 0 {
		return s, nil
	}
	late, err := s.SearchColumns(missing)
	if err = errors.Join(err, s.Close()); err != nil {
		return nil, fmt.Errorf("read %s: %w", o.File, err)
	}
	return openWithLateColumns(ctx, o, p, late)
}

// openWithLateColumns opens the input. The argument late names columns that first occur far down in a JSON file.
func openWithLateColumns[R any](ctx context.Context, o Options, p plan[R], late []string) (*source, error) {
	s := &source{raw: &countedReader{in: o.Stdin}, close: func() error { return nil }}
	in := io.Reader(s.raw)
	if o.File != "-" {
		f, err := os.Open(o.File)
		if err != nil {
			return nil, err
		}
		s.close = f.Close
		if s.id, err = fingerprint(f); err != nil {
			return nil, errors.Join(fmt.Errorf("read %s: %w", o.File, err), f.Close())
		}
		s.raw.in = f
		in = countedFile{s.raw, f}
	}
	var err error
	s.Table, err = tabular.Open(in, tabular.Options{
		Columns: p.columns, Later: slices.Concat(late, p.objects), Objects: p.objects, Canceled: ctx.Err, Needed: p.needsColumn,
		Separator: o.Format.Separator, Encoding: o.Format.Encoding, Sheet: o.Format.Sheet, ColumnNames: splitList(o.Format.ColumnNames),
		FillMerged: splitList(o.Format.FillMerged), NullValues: splitList(o.Format.NullValues),
	})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("read %s: %w", o.File, err), s.close())
	}
	return s, nil
}

// peekNext returns the next row without consuming it.
func (s *source) peekNext() (tabular.Row, error) { return s.Peek(0) }

// Close closes the input.
func (s *source) Close() error { return errors.Join(s.Table.Close(), s.close()) }

// sameFile reports whether both paths refer to the same existing file.
func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// fingerprint returns the inputID of f, and rewinds f. The inputID is zero if f is not a regular file.
func fingerprint(f *os.File) (inputID, error) {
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

// countedReader counts the bytes read, for progress reports.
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

// countedFile is a countedReader that also supports random access.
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

// Stat returns the file's metadata.
func (f countedFile) Stat() (os.FileInfo, error) { return f.file.Stat() }
